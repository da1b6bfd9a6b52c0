/* The status and the metrics of the table of nodes. */
#include "fs/node/node_table_impl.h"

#include <stdlib.h>

#include "base/json.h"
#include "fs/store/stats_json.h"

#define STAT(field) PFS_METRIC_AT(struct pfs_node_table_stats, field)

const struct pfs_metric pfs_node_table_metrics[] = {
    {"known", PFS_GAUGE, PFS_UNIT_NONE, "volumes below the prefix", STAT(known)},
    {"assigned", PFS_GAUGE, PFS_UNIT_NONE, "volumes that this pageserver should have",
     STAT(assigned)},
    {"opening", PFS_GAUGE, PFS_UNIT_NONE, "volumes that are being opened, or wait for an election",
     STAT(opening)},
    {"open", PFS_GAUGE, PFS_UNIT_NONE, "volumes that are open here", STAT(open)},
    {"closing", PFS_GAUGE, PFS_UNIT_NONE, "volumes that are being closed", STAT(closing)},
    {"failed", PFS_GAUGE, PFS_UNIT_NONE, "volumes that could not be opened, or have failed since",
     STAT(failed)},
    {"copies", PFS_GAUGE, PFS_UNIT_NONE, "volumes whose reads are answered from a copy here",
     STAT(copies)},
    {"failed_copies", PFS_GAUGE, PFS_UNIT_NONE, "copies that can't be opened, and answer no reads",
     STAT(failed_copies)},
    {"opens", PFS_COUNTER, PFS_UNIT_NONE, "times that a volume was opened", STAT(opens)},
    {"failures", PFS_COUNTER, PFS_UNIT_NONE, "times that a volume couldn't be opened, or was lost",
     STAT(failures)},
    {0},
};

/* e may be NULL. The caller holds mu. */
static const char *count(const struct pfs_table_entry *e, struct pfs_node_table_stats *stats)
{
    if (e && e->err) {
        stats->failed++;
        return "failed";
    }
    switch (e ? e->state : PFS_VOLUME_CLOSED) {
    case PFS_VOLUME_OPENING:
        stats->opening++;
        return "opening";
    case PFS_VOLUME_OPEN:
        stats->open++;
        return "open";
    case PFS_VOLUME_CLOSING:
        stats->closing++;
        return "closing";
    default:
        return "closed";
    }
}

static void add_problems(const struct pfs_table_entry *e, json_t *volume)
{
    json_t *problems = pfs_problems_json(e->problems);

    if (json_array_size(problems) > 0)
        json_object_set(volume, "problems", problems);
    json_decref(problems);
}

/* *verified_ns: the oldest so far. */
static json_t *describe(struct pfs_node_table *t, const struct pfs_registry_entry *volume,
                        struct pfs_node_table_stats *stats, uint64_t *verified_ns)
{
    const char *other = pfs_peers_other(t->peers, volume->uuid);
    const struct pfs_table_entry *e;
    json_t *j = json_object(), *readers = pfs_peers_readers(t->peers, volume->uuid);
    char uuid[PFS_UUID_TEXT];

    stats->known++;
    stats->assigned += !other;
    pfs_uuid_print(volume->uuid, uuid);
    pfs_json_set_text(j, "name", volume->name);
    pfs_json_set_text(j, "uuid", uuid);
    pfs_json_set_text(j, "pageserver", other ? other : pfs_peers_self(t->peers));
    if (readers)
        json_object_set_new(j, "readers", readers);
    pthread_mutex_lock(&t->mu);
    e = pfs_table_find(t, volume->uuid);
    stats->copies += e && e->reader;
    stats->failed_copies += e && pfs_table_copy_has_failed(e);
    pfs_json_set_text(j, "state", count(e, stats));
    if (e && e->err)
        pfs_json_set_text(j, "error", e->why);
    if (e && (!other || e->state != PFS_VOLUME_CLOSED))
        add_problems(e, j);
    if (e && !other && e->scrub.verified_ns &&
        (!*verified_ns || e->scrub.verified_ns < *verified_ns))
        *verified_ns = e->scrub.verified_ns;
    pthread_mutex_unlock(&t->mu);
    return j;
}

json_t *pfs_node_table_status(struct pfs_node_table *t)
{
    struct pfs_node_table_stats stats = {0};
    struct pfs_registry_entry *all;
    json_t *status, *volumes, *peers;
    uint64_t verified_ns = 0;
    unsigned n;

    if (pfs_registry_list(t->registry, &all, &n))
        return NULL;
    status = json_object();
    volumes = json_array();
    peers = pfs_peers_status(t->peers);
    for (unsigned i = 0; i < n; i++)
        if (all[i].state == PFS_REGISTRY_LIVE)
            json_array_append_new(volumes, describe(t, &all[i], &stats, &verified_ns));
    free(all);
    pthread_mutex_lock(&t->mu);
    stats.opens = t->opens;
    stats.failures = t->failures;
    pthread_mutex_unlock(&t->mu);
    pfs_json_set_text(status, "address", pfs_peers_self(t->peers));
    pfs_json_set_bool(status, "drained", pfs_peers_is_drained(t->peers));
    pfs_json_set_metrics(status, pfs_node_table_metrics, &stats);
    pfs_scrubber_status(verified_ns, status);
    json_object_set_new(status, "pageservers", peers);
    json_object_set_new(status, "safekeepers", pfs_trunks_status(t->config.node.trunks));
    json_object_set_new(status, "volumes", volumes);
    return status;
}
