#include "fs/api/prefix_journals.h"

#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "consensus/client/journal_purge.h"
#include "consensus/client/quorum.h"
#include "consensus/client/safekeeper_reports.h"

#define ELECTION_NS (10 * PFS_NS_PER_S)
#define REPORT_MS   2000
#define CLOSING_NS  (3 * PFS_NS_PER_S) /* for safekeepers to notice that an owner has gone */

void pfs_prefix_safekeepers(const struct pfs_node_table *t, struct pfs_members *out)
{
    pfs_mount_options_safekeepers(pfs_node_table_options(t), out);
}

/* Where no place is recorded, a copy shows by a cluster that has none of its safekeepers. */
static bool is_in_place(const struct pfs_node_table *t, const struct pfs_registry_facts *facts)
{
    struct pfs_members ours;
    bool shared;

    if (facts->claim != PFS_JOURNALS_UNBOUND)
        return facts->claim == PFS_JOURNALS_OWN;
    pfs_prefix_safekeepers(t, &ours);
    shared = ours.n == 0;
    for (unsigned i = 0; i < ours.n; i++)
        shared |= pfs_members_at(&facts->safekeepers, ours.at[i].address) != NULL;
    return shared;
}

/* Those that the options no longer have may have been retired, and never answer again. */
static bool expects_majority(const struct pfs_node_table *t, const struct pfs_members *members)
{
    struct pfs_members current;
    unsigned n = 0;

    pfs_prefix_safekeepers(t, &current);
    for (unsigned i = 0; i < members->n; i++)
        n += pfs_members_at(&current, members->at[i].address) != NULL;
    return n > members->n / 2;
}

int pfs_prefix_check_journals(struct pfs_node_table *t, const struct pfs_registry_entry *entry,
                              const struct pfs_registry_facts *facts)
{
    struct pfs_registry_facts now = *facts;
    uint64_t newest = 0;

    if (!is_in_place(t, facts))
        return pfs_fail(PFS_ESTALE, "it may be a copy");
    if (facts->has_root && facts->safekeepers.n > 0 &&
        !pfs_reports_newest_root(&facts->safekeepers, pfs_node_table_tls(t), NULL, facts->journals,
                                 &newest))
        return pfs_fail(expects_majority(t, &facts->safekeepers) ? PFS_EAGAIN : PFS_ESTALE,
                        "most of its safekeepers don't answer");
    if (facts->vouched < newest) /* its owner may have stored further roots since */
        (void)!pfs_registry_inspect(pfs_node_table_registry(t), entry, &now);
    return now.vouched < newest ? pfs_fail(PFS_ESTALE, "it may be a copy") : 0;
}

/* --- writers ---------------------------------------------------------------------------------- */

/* Set the field "ID" of `writers` to the address of that branch's writer. */
static void add_writers(const json_t *volume, json_t *writers)
{
    const json_t *branch;
    size_t i;

    json_array_foreach(json_object_get(volume, "branches"), i, branch) {
        const unsigned id = (unsigned)pfs_json_uint(branch, "branch");

        if (id != 0 && pfs_json_bool(branch, "connected"))
            pfs_json_set_text(writers, pfs_path("%u", id).s, pfs_json_string(branch, "writer"));
    }
}

/* A writer that can commit is connected to one of any majority. *members become those that the
 * safekeepers name. The caller releases *writers, also after an error. */
static int find_writers(struct pfs_node_table *t, const uint8_t uuid[16],
                        struct pfs_members *members, json_t **writers)
{
    struct pfs_reports reports;
    int err;

    *writers = json_object();
    if (!*writers)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (members->n == 0)
        return 0;
    err = pfs_reports_ask_majority(members, pfs_node_table_tls(t), NULL, uuid, &reports);
    if (err)
        return err;
    for (unsigned i = 0; i < reports.n; i++)
        add_writers(pfs_report_volume(&reports.at[i], uuid), *writers);
    pfs_reports_release(&reports);
    return 0;
}

int pfs_prefix_check_unwritten(struct pfs_node_table *t, const uint8_t uuid[16],
                               const struct pfs_members *known)
{
    struct pfs_members members = *known;
    json_t *writers;
    int err = find_writers(t, uuid, &members, &writers);

    if (err == PFS_EAGAIN)
        err = pfs_context(PFS_EBUSY, "can't determine whether it is mounted");
    if (!err && json_object_size(writers) > 0)
        err = pfs_fail(PFS_EBUSY, "it is mounted writable at %s%s",
                       json_string_value(json_object_iter_value(json_object_iter(writers))),
                       json_object_size(writers) > 1 ? ", and has other writers" : "");
    json_decref(writers);
    return err;
}

static int fence_each(struct pfs_replication *all, const uint8_t uuid[16], json_t *writers)
{
    struct pfs_segment_id id = {0};
    const json_t *address;
    const char *branch;
    pfs_lsn end;
    int err = 0;

    memcpy(id.uuid, uuid, 16);
    json_object_foreach(writers, branch, address) {
        id.branch = (uint32_t)strtoul(branch, NULL, 10);
        pfs_cancel_at(pfs_mono_ns() + ELECTION_NS);
        err = all->ops->hold(all, &id, PFS_ACQUIRE_TAKEOVER, &end);
        pfs_cancel_at(0);
        if (err)
            return pfs_context(err, "fencing the writer at %s", json_string_value(address));
        all->ops->let_go(all, id.branch);
    }
    return 0;
}

int pfs_prefix_fence(struct pfs_node_table *t, const uint8_t uuid[16],
                     const struct pfs_members *members, unsigned *n_out)
{
    struct pfs_quorum_config config = {.members = *members, .tls = pfs_node_table_tls(t)};
    struct pfs_quorum *q;
    json_t *writers;
    int err = find_writers(t, uuid, &config.members, &writers);

    memcpy(config.uuid, uuid, 16);
    *n_out = (unsigned)json_object_size(writers);
    if (!err && *n_out > 0 && !(err = pfs_quorum_create(&config, &q))) {
        err = fence_each(pfs_quorum_replication(q), uuid, writers);
        pfs_quorum_destroy(q);
    }
    json_decref(writers);
    return err;
}

/* --- purging ---------------------------------------------------------------------------------- */

/* Errors: PFS_EAGAIN a safekeeper says that the volume has an owner; PFS_ENOMEM. */
static int check_unowned(struct pfs_node_table *t, const uint8_t uuid[16],
                         const struct pfs_members *members)
{
    struct pfs_reports reports;
    int err = pfs_reports_ask(members, pfs_node_table_tls(t), uuid, REPORT_MS, &reports);

    if (err)
        return err;
    for (unsigned i = 0; i < reports.n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports.at[i], uuid, 0);

        if (pfs_json_bool(branch, "connected"))
            err = pfs_fail(PFS_EAGAIN,
                           "the mount or pageserver at %s still has it open; stop it first",
                           pfs_json_string(branch, "writer"));
    }
    pfs_reports_release(&reports);
    return err;
}

/* An owner may live on a copy of a volume that records no place, with the same journals. And one
 * that hasn't noticed the deletion would make them anew. */
static int await_unowned(struct pfs_node_table *t, const uint8_t uuid[16],
                         const struct pfs_members *members)
{
    const uint64_t until_ns = pfs_mono_ns() + CLOSING_NS;
    int err;

    while ((err = check_unowned(t, uuid, members)) == PFS_EAGAIN && pfs_mono_ns() < until_ns)
        if ((err = pfs_cancel_sleep(PFS_NS_PER_S / 10)))
            break;
    return err;
}

/* Those that a recovery has sealed. They don't hold up the purge: their safekeepers may be gone. */
static int forget_sealed(struct pfs_node_table *t, const struct pfs_registry_entry *entry,
                         const struct pfs_binding *binding)
{
    struct pfs_members ours;
    uint8_t id[16];

    pfs_prefix_safekeepers(t, &ours);
    for (unsigned i = 0; i < ours.n; i++) {
        int err = 0;

        for (unsigned k = 0; k < binding->n_sealed && !err; k++) {
            pfs_uuid_of_journals(entry->uuid, binding->sealed[k], id);
            err = pfs_journals_purge(ours.at[i].address, pfs_node_table_tls(t), id);
        }
        if (err == PFS_ECANCELED)
            return err;
        if (err)
            pfs_log_warn("registry", "volume %s may leave a sealed journal behind: %s", entry->name,
                         pfs_err_message());
    }
    return 0;
}

/* Journals that aren't known to be the volume's own stay. A safekeeper that the options no longer
 * have may have been retired since the volume was deleted, and doesn't hold up the purge. */
int pfs_prefix_forget(void *table, const struct pfs_registry_entry *entry)
{
    struct pfs_registry_facts facts;
    struct pfs_members current;
    struct pfs_path why = {""};
    unsigned n;
    int err = pfs_registry_inspect(pfs_node_table_registry(table), entry, &facts);

    if (err == PFS_ECORRUPT)
        pfs_log_warn("registry", "volume %s may leave journal data behind: %s", entry->name,
                     pfs_err_message());
    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    if (facts.safekeepers.n == 0 && facts.binding.n_sealed == 0)
        return 0;
    if ((err = pfs_prefix_check_journals(table, entry, &facts)) == PFS_ESTALE) {
        pfs_log_warn("registry", "volume %s leaves journal behind, since %s", entry->name,
                     pfs_err_message());
        return 0;
    }
    if (err || (err = forget_sealed(table, entry, &facts.binding)) || facts.safekeepers.n == 0)
        return err;
    if ((err = await_unowned(table, facts.journals, &facts.safekeepers)))
        return err;
    pfs_prefix_safekeepers(table, &current);
    (void)!pfs_prefix_fence(table, facts.journals, &facts.safekeepers, &n);
    for (unsigned i = 0; i < facts.safekeepers.n; i++) {
        const char *address = facts.safekeepers.at[i].address;

        err = pfs_journals_purge(address, pfs_node_table_tls(table), facts.journals);
        if (err == PFS_ECANCELED)
            return err;
        if (err && pfs_members_at(&current, address))
            why = pfs_path("%s", pfs_err_message());
        else if (err)
            pfs_log_warn("registry", "volume %s leaves journal behind: %s", entry->name,
                         pfs_err_message());
    }
    return *why.s ? pfs_fail(PFS_EAGAIN, "%s", why.s) : 0;
}
