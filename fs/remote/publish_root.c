/* A round: uploads the journal of all branches in use, the catalog if it has changed, and the root.
 *
 * Manifests are those from before the catalog was read, journal is from after it. So everything in
 * the catalog is covered: it was written already, and no merge has dropped it yet. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/remote/publish_impl.h"
#include "fs/remote/writer.h"

/* Writers are slowed down if more journal than this isn't uploaded, by at most DRAG_NS_MAX. */
#define LAG_BYTES   (UINT64_C(1) << 30)
#define DRAG_NS_MAX (UINT64_C(50) * 1000000)

/* --- the current root ------------------------------------------------------------------------- */

static int fenced(struct pfs_publisher *p, const struct pfs_root *now)
{
    char writer[512];

    pthread_mutex_lock(&p->mu);
    p->stats.fenced = true;
    pthread_mutex_unlock(&p->mu);
    if (p->config.hold == PFS_HOLD_HOME)
        return pfs_writer_put_out(p->config.volume, p->config.store, now);
    pfs_writer_say(now, writer, sizeof(writer));
    return pfs_fail(PFS_EFENCED,
                    "%s: this clone isn't valid, because another was made there meanwhile by %s",
                    p->config.store->url, writer);
}

/* A new root was stored: update everything that depends on it. Takes over *next. */
static int adopt(struct pfs_publisher *p, struct pfs_root *next)
{
    struct pfs_root old = p->root;
    int err = 0;

    assert(next->generation == old.generation && strcmp(next->uuid, old.uuid) == 0);
    p->root = *next;
    for (unsigned i = 0; i < next->n_branches; i++) {
        struct pub_branch *b = pfs_pub_branch(p, next->branches[i].id);

        b->end = pfs_root_branch_end(&next->branches[i]);
        pfs_pub_drop_pieces(p, b, next->branches[i].flushed);
    }
    for (unsigned i = 0; i < old.n_branches && !err; i++) {
        char prefix[64];

        snprintf(prefix, sizeof(prefix), "branches/%u/", (unsigned)old.branches[i].id);
        if (!pfs_root_find(next, old.branches[i].id)) /* the branch was deleted */
            err = pfs_pub_drop_all(p, prefix);
    }
    pfs_pub_drop_refs(p, &old);
    pfs_root_release(&old);
    if (p->config.replaced)
        p->config.replaced(p->config.replaced_ctx, &p->root);
    return err;
}

/* Whether the root is ours. Each writer that takes over a root increments its generation. But if
 * there was no root, several writers may have begun with the first generation; then the owner
 * decides. */
static bool is_ours(const struct pfs_publisher *p, const struct pfs_root *now)
{
    return now->generation == p->root.generation && strcmp(now->uuid, p->root.uuid) == 0 &&
           (p->etag[0] || now->writer_id == p->root.writer_id);
}

/* Another writer has replaced the root, or we did and never received the response. */
static int look_again(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p, 0);
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root now;
    int err = pfs_root_get(p->config.store, &call, &now, etag);

    if (err == PFS_ENOENT && !p->etag[0]) { /* the first root: it wasn't stored after all */
        p->unsure = false;
        return 0;
    }
    if (err)
        return err;
    if (!is_ours(p, &now)) {
        err = fenced(p, &now);
        pfs_root_release(&now);
        return err;
    }
    p->unsure = false;
    if (strcmp(etag, p->etag) == 0) {
        pfs_root_release(&now);
        return 0;
    }
    memcpy(p->etag, etag, sizeof(p->etag));
    return adopt(p, &now);
}

/* --- the next root ---------------------------------------------------------------------------- */

/* Use the manifests that were uploaded. */
static void plan_manifests(struct pfs_publisher *p)
{
    pthread_mutex_lock(&p->mu);
    for (struct pub_branch *b = p->branches; b; b = b->next) {
        strcpy(b->tag, b->sent.tag);
        b->flushed = b->sent.flushed;
        b->busy = false;
    }
    pthread_mutex_unlock(&p->mu);
}

/* Upload the first manifest of a new branch. */
static int plan_new(struct pfs_publisher *p, struct pub_branch *b)
{
    int err = pfs_pub_send_one(p, b->id);

    pthread_mutex_lock(&p->mu);
    strcpy(b->tag, b->sent.tag);
    b->flushed = b->sent.flushed;
    pthread_mutex_unlock(&p->mu);
    return err;
}

static int send_journals(struct pfs_publisher *p, const struct pfs_catalog *c, bool sync)
{
    uint32_t *ids;
    unsigned n;
    int err = pfs_pub_busy(p, &ids, &n);

    if (err)
        return err;
    for (unsigned i = 0; i < n && !err; i++) {
        const struct pfs_branch_ref *ref = pfs_catalog_branch(c, ids[i]);
        struct pub_branch *b = ref && ref->made ? pfs_pub_branch(p, ids[i]) : NULL;

        if (b && !b->tag[0])
            err = plan_new(p, b);
        if (!err && b && b->tag[0])
            err = pfs_pub_send_journal(p, b, sync);
        if (b)
            b->busy = true;
    }
    free(ids);
    return err;
}

/* False if the root has the branch that wrote a state, but doesn't show that state yet. */
static bool covers(const struct pfs_root *root, const struct pfs_catalog *c, uint32_t id,
                   pfs_lsn lsn)
{
    const struct pfs_root_branch *origin = pfs_root_find(root, pfs_catalog_origin(c, id, &lsn));

    return !origin || pfs_root_branch_end(origin) >= lsn;
}

/* Add the branches of the catalog as they are in the store. *covered is false if one isn't there
 * yet, or not up to the LSN that the catalog needs. */
static int add_branches(struct pfs_publisher *p, const struct pfs_catalog *c, struct pfs_root *next,
                        bool *covered)
{
    int err = 0;

    *covered = true;
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const uint32_t id = c->branches[i].id;
        struct pfs_root_branch state;
        struct pub_branch *b;

        if (!c->branches[i].made)
            continue;
        b = pfs_pub_branch(p, id);
        if (!b)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        if (!b->tag[0]) {
            err = plan_new(p, b);
            if (!err && b->tag[0])
                err = pfs_pub_send_journal(p, b, false);
        }
        if (err)
            return err;
        if (!b->tag[0]) { /* it is being deleted */
            *covered = false;
            continue;
        }
        err = pfs_pub_state(b, &state);
        if (err)
            return err;
        err = pfs_root_add(next, &state);
    }
    for (unsigned i = 0; i < c->n_branches; i++)
        *covered &= covers(next, c, c->branches[i].parent, c->branches[i].fork);
    for (unsigned i = 0; i < c->n_snapshots; i++)
        *covered &= covers(next, c, c->snapshots[i].branch, c->snapshots[i].lsn);
    return err;
}

/* Journal covered by newer layers wasn't uploaded. If the root keeps referring to older layers, it
 * is missing, so upload it from there on. */
static void send_again(struct pub_branch *b, pfs_lsn from)
{
    if (b->journal <= from)
        return;
    b->journal = from;
    while (b->n_pieces && b->pieces[b->n_pieces - 1].to > from)
        b->n_pieces--; /* not dropped: new pieces may have the same names */
}

/* Add the branches of the current root with more journal but the same manifests, because these
 * belong to the catalog that the root keeps. */
static int keep_branches(struct pfs_publisher *p, struct pfs_root *next)
{
    int err = 0;

    for (unsigned i = 0; i < p->root.n_branches && !err; i++) {
        struct pub_branch *b = pfs_pub_branch(p, p->root.branches[i].id);
        struct pfs_root_branch state;

        if (b) {
            strcpy(b->tag, p->root.branches[i].manifest);
            b->flushed = p->root.branches[i].flushed;
        }
        err = b ? pfs_pub_state(b, &state) : pfs_fail(PFS_ENOMEM, "out of memory");
        if (!err) {
            send_again(b, pfs_root_branch_end(&state));
            err = pfs_root_add(next, &state);
        }
    }
    return err;
}

static bool same_branch(const struct pfs_root_branch *a, const struct pfs_root_branch *b)
{
    return a->id == b->id && strcmp(a->manifest, b->manifest) == 0 && a->n_pieces == b->n_pieces &&
           (a->n_pieces == 0 ||
            memcmp(a->pieces, b->pieces, a->n_pieces * sizeof(*a->pieces)) == 0);
}

static bool same_root(const struct pfs_root *a, const struct pfs_root *b)
{
    bool same = a->n_branches == b->n_branches && strcmp(a->refs, b->refs) == 0;

    for (unsigned i = 0; i < a->n_branches && same; i++)
        same = same_branch(&a->branches[i], &b->branches[i]);
    return same;
}

/* Prepare everything except the root itself. */
static int make_root(struct pfs_publisher *p, const struct pfs_catalog *c, struct pfs_root *next,
                     bool *old_names)
{
    bool covered;
    int err;

    *next = p->root;
    next->writer = NULL;
    next->branches = NULL;
    next->n_branches = 0;
    next->sequence++;
    if (p->config.vouches)
        next->vouched = next->sequence;
    next->written_ns = pfs_wall_ns();
    next->writer = p->leaving       ? pfs_writer_leaving(p->root.writer)
                   : p->root.writer ? strdup(p->root.writer)
                                    : NULL;
    if (!next->writer && (p->leaving || p->root.writer))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = add_branches(p, c, next, &covered);
    if (err)
        return err;
    p->behind = !covered;
    if (covered)
        return pfs_pub_send_refs(p, c, next);
    if (!p->root.refs[0])
        return pfs_fail(PFS_EBUSY, "branches keep changing");
    for (unsigned i = 0; i < next->n_branches; i++)
        free(next->branches[i].pieces);
    next->n_branches = 0;
    *old_names = true;
    return keep_branches(p, next);
}

/* --- after a round ---------------------------------------------------------------------------- */

/* Tell the branch's store what was uploaded. */
static void update_store(struct pfs_publisher *p, struct pub_branch *b)
{
    const uint64_t over = b->lag > LAG_BYTES ? b->lag - LAG_BYTES : 0;
    struct pfs_store *store;

    if (p->config.hold != PFS_HOLD_HOME || /* a clone leaves no trace */
        pfs_mirror_look(p->config.volume, b->id, NULL, &store) || !store)
        return;
    pfs_store_note_elsewhere(store, b->flushed);
    pfs_store_drag(store, pfs_min64(DRAG_NS_MAX, over / (LAG_BYTES / DRAG_NS_MAX)));
    pfs_mirror_look_end(p->config.volume, store);
}

static void note_success(struct pfs_publisher *p)
{
    pthread_mutex_lock(&p->mu);
    p->stats.generation = p->root.generation;
    p->stats.sequence = p->root.sequence;
    p->stats.catalog = p->root.catalog;
    p->stats.published_s = pfs_wall_ns() / PFS_NS_PER_S;
    p->stats.branches = p->root.n_branches;
    pthread_mutex_unlock(&p->mu);
}

/* --- rounds ----------------------------------------------------------------------------------- */

static int replace(struct pfs_publisher *p, struct pfs_root *next, bool *replaced)
{
    const struct pfs_obj_call call = pfs_pub_call(p, 0);
    char etag[PFS_OBJ_ETAG_MAX];
    int err = PFS_FAILPOINT("publish-begins");

    assert(!p->stats.fenced && next->sequence == p->root.sequence + 1 && *next->refs);
    assert(next->binding.incarnation == p->root.binding.incarnation);
    memcpy(etag, p->etag, sizeof(etag));
    if (!err)
        err = pfs_pub_copy_root(p, next);
    if (!err)
        err = pfs_root_put(p->config.store, &call, next, etag);
    if (err == PFS_ECHANGED) {
        p->unsure = true;
        err = look_again(p);
        return err ? err : pfs_fail(PFS_EBUSY, "%s: the root was replaced", p->config.store->url);
    }
    if (!err)
        err = PFS_FAILPOINT("published");
    p->unsure = err != 0;
    if (err)
        return err;
    memcpy(p->etag, etag, sizeof(etag));
    *replaced = true;
    return adopt(p, next);
}

/* Copy the catalog for a clone that has no safekeepers. */
static int copy_alone(const struct pfs_catalog *c, bool rewinds, struct pfs_catalog *out)
{
    const int err = pfs_catalog_copy(c, out);

    if (!err)
        pfs_catalog_drop_safekeepers(out);
    if (!err && rewinds)
        pfs_catalog_rewind_all(out);
    return err;
}

/* Upload everything that the next root needs. */
static int send_parts(struct pfs_publisher *p, bool sync, struct pfs_root *next, bool *old_names)
{
    const struct pfs_catalog *current = pfs_volume_catalog(p->config.volume);
    struct pfs_catalog alone = {0};
    const struct pfs_catalog *c = p->config.alone ? &alone : current;
    int err = p->config.alone ? copy_alone(current, p->config.rewinds, &alone) : 0;

    p->keeps = current->keep_journal;
    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        if (!pfs_catalog_branch(current, b->id)) /* it was deleted, whether uploaded or not */
            pfs_pub_forget_damage(p, b);
    assert(!p->config.alone || c->safekeepers.n == 0 || err);
    if (!err)
        err = send_journals(p, c, sync);
    if (!err)
        err = make_root(p, c, next, old_names);
    pfs_catalog_release(&alone);
    pfs_volume_catalog_put(p->config.volume, current);
    return err;
}

bool pfs_pub_is_whole(const struct pfs_root *root, const struct pub_branch *b)
{
    const struct pfs_root_branch *ref = pfs_root_find(root, b->id);

    return ref && pfs_root_branch_end(ref) >= b->reach;
}

static bool all_whole(struct pfs_publisher *p, const struct pfs_root *next)
{
    for (const struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        if ((b->busy && !pfs_pub_is_whole(next, b)) || pfs_pub_is_damaged(p, b))
            return false;
    return !p->behind;
}

/* There is nothing new to publish: check that the root is still ours. */
static int check_ours(struct pfs_publisher *p)
{
    int err = pfs_pub_check_writer(p);

    return err == PFS_ECHANGED ? look_again(p) : err;
}

/* The result of a round. */
struct outcome {
    bool replaced;  /* a new root was stored, */
    bool old_names; /* which refers to older manifests */
};

static int make_round(struct pfs_publisher *p, bool sync, bool leave, struct outcome *out)
{
    struct pfs_root next = {0};
    int err;

    plan_manifests(p);
    err = send_parts(p, sync, &next, &out->old_names);
    leave = leave && !err && p->etag[0] /* the first root must have an owner: see is_ours() */ &&
            all_whole(p, &next);
    if (leave)
        next.writer_id = 0;
    if (!err &&
        (leave || !same_root(&p->root, &next) || (p->leaving && !pfs_writer_is_leaving(&p->root))))
        err = replace(p, &next, &out->replaced);
    else if (!err && sync)
        err = check_ours(p);
    if (!out->replaced)
        pfs_root_release(&next);
    return err;
}

int pfs_pub_round(struct pfs_publisher *p, bool sync, bool leave)
{
    struct pub_garbage *dropped;
    struct outcome outcome = {0};
    int err;

    err = p->stats.fenced ? pfs_fail(PFS_EFENCED, "another mount writes to the volume now") : 0;
    if (!err && p->unsure)
        err = look_again(p);
    dropped = pfs_pub_take_dropped(p);
    if (!err)
        err = make_round(p, sync, leave, &outcome);
    pfs_pub_put_dropped(p, dropped, outcome.replaced && !outcome.old_names);
    if (!err) {
        note_success(p);
        p->settled = true;
        for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
            if (b->busy)
                update_store(p, b);
    }
    return err;
}
