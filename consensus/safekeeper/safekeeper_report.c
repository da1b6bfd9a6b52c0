/* A safekeeper's report about itself, as JSON (report.h). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "consensus/client/report.h"
#include "consensus/safekeeper/safekeeper_impl.h"

struct listing {
    struct pfs_safekeeper *sk;
    json_t *branches, *damaged;
    uint64_t until_ns;           /* until then, unused branches are opened */
    struct pfs_acceptor *peeked; /* buffer for the state of a branch that isn't open */
};

#define OPENING_NS (PFS_NS_PER_S / 5) /* everything else waits meanwhile */

static json_t *hex(uint64_t number)
{
    char text[20];

    snprintf(text, sizeof(text), "%" PRIx64, number);
    return json_string(text);
}

static void tell(const struct listing *l, struct sk_branch *b, const struct pfs_acceptor *core)
{
    json_array_append_new(l->branches, pfs_report_branch(b->whose.branch, core, sk_branch_heard(b),
                                                         b->heard_at, b->heard_on));
}

/* For a branch that was used and closed, the control file tells enough. A branch that nobody has
 * used yet is opened for a moment, which finds damage, until OPENING_NS have passed. */
static void add_branch(void *ctx, struct sk_branch *b)
{
    const struct listing *l = ctx;
    bool was_closed = !b->hosted;
    int err;

    if (b->deleted)
        return;
    if (was_closed && !b->err && l->peeked && (b->left_write || pfs_mono_ns() > l->until_ns) &&
        sk_branch_peek(b, l->peeked) == 0) {
        tell(l, b, l->peeked);
        return;
    }
    err = sk_branch_open(b, false);
    if (!err)
        tell(l, b, pfs_disk_acceptor_core(b->hosted));
    else if (err != PFS_ENOENT)
        json_array_append_new(l->damaged,
                              json_pack("{s:I, s:s}", "branch", (json_int_t)b->whose.branch, "why",
                                        b->why ? b->why : pfs_err_message()));
    if (!err && was_closed)
        sk_branch_close(b);
}

static json_t *volume_object(struct pfs_safekeeper *sk, const struct sk_volume *v,
                             struct pfs_acceptor *storage, uint64_t until_ns)
{
    struct listing l = {sk, json_array(), json_array(), until_ns, storage};

    sk_volume_each(sk, v->uuid, add_branch, &l);
    return json_pack("{s:s, s:I, s:I, s:b, s:I, s:o, s:o}", "uuid", v->text, "bytes",
                     (json_int_t)v->bytes, "quota_bytes", (json_int_t)sk->config.quota_bytes,
                     "over_quota", v->over, "root", (json_int_t)v->root, "branches", l.branches,
                     "damaged", l.damaged);
}

static bool may_see(const struct pfs_rights *rights, const struct sk_volume *v)
{
    return rights->safekeeper || pfs_rights_allow(rights, PFS_MAY_READ, v->uuid, PFS_ANY_BRANCH);
}

/* NULL: none. Unlike volume_object(), this opens no branch, so every report can afford it. */
static const char *impairment_of(const struct sk_volume *v)
{
    for (const struct sk_branch *b = v->branches; b; b = b->next_in_volume)
        if (b->err && !b->deleted)
            return "damage";
    return v->over ? "quota" : NULL;
}

static json_t *impaired_volumes(const struct pfs_safekeeper *sk, const struct pfs_rights *rights)
{
    json_t *all = json_object();

    for (const struct sk_volume *v = sk->volumes; v; v = v->next) {
        const char *impairment = impairment_of(v);

        if (impairment && may_see(rights, v))
            json_object_set_new(all, v->text, json_string(impairment));
    }
    return all;
}

char *sk_report_make(struct pfs_safekeeper *sk, const struct pfs_rights *rights,
                     const uint8_t uuid[16])
{
    static const uint8_t any[16];
    const uint64_t until_ns = pfs_mono_ns() + OPENING_NS;
    struct pfs_acceptor *storage = malloc(sizeof(*storage));
    json_t *volumes = json_array(), *doc;
    char *text;

    for (const struct sk_volume *v = sk->volumes; v; v = v->next)
        if (may_see(rights, v) &&
            (memcmp(uuid, any, 16) == 0 || pfs_uuid_same_volume(uuid, v->uuid)))
            json_array_append_new(volumes, volume_object(sk, v, storage, until_ns));
    free(storage);
    doc = json_pack(
        "{s:I, s:o, s:s, s:s, s:{s:I, s:I, s:I, s:b}, s:o}", "id", (json_int_t)sk->node.id,
        "incarnation", hex(sk->node.incarnation), "version",
        sk->config.version ? sk->config.version : "", "address", sk->address, "disk", "free_bytes",
        (json_int_t)sk->disk_free, "total_bytes", (json_int_t)sk->disk_total, "reserve_bytes",
        (json_int_t)sk->config.reserve_bytes, "full", (int)sk->disk_full, "volumes", volumes);
    json_object_set_new(doc, "impaired", impaired_volumes(sk, rights));
    if (doc && sk->config.zone)
        json_object_set_new(doc, "zone", json_string(sk->config.zone));
    if (doc && *sk->missed_by && pfs_rights_allow(rights, PFS_MAY_READ, any, PFS_ANY_BRANCH))
        json_object_set_new(doc, "missed_by", json_string(sk->missed_by));
    text = doc ? json_dumps(doc, JSON_COMPACT) : NULL;
    json_decref(doc);
    return text;
}
