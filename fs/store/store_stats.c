/* Defines a store's metrics, and collects their values. */
#include <string.h>

#include "base/bytes.h"
#include "fs/store/layer/layer_indexes.h"
#include "fs/store/store_impl.h"

#define AT(field)                PFS_METRIC_AT(struct pfs_store_stats, field)
#define ROW(field, k, u, text)   .name = #field, .kind = (k), .unit = (u), .help = (text), AT(field)
#define LSN(field, text)         ROW(field, PFS_GAUGE, PFS_UNIT_LSN, text)
#define BYTES(field, text)       ROW(field, PFS_GAUGE, PFS_UNIT_BYTES, text)
#define NUMBER(field, text)      ROW(field, PFS_GAUGE, PFS_UNIT_NONE, text)
#define COUNT(field, text)       ROW(field, PFS_COUNTER, PFS_UNIT_NONE, text)
#define COUNT_BYTES(field, text) ROW(field, PFS_COUNTER, PFS_UNIT_BYTES, text)
#define COUNT_NS(field, text)    ROW(field, PFS_COUNTER, PFS_UNIT_NS, text)

const struct pfs_metric pfs_store_metrics[] = {
    {LSN(head, "end of the last commit")},
    {LSN(durable, "everything below is on disk, or on a quorum of safekeepers")},
    {LSN(flushed, "everything below is in layers")},
    {LSN(journal_start, "beginning of the oldest journal that is kept")},
    {LSN(start, "beginning of the branch's own journal")},
    {NUMBER(parent_id, "number of the parent branch, if any"), .optional = true},
    {LSN(fork, "up to here the branch shows its parent"), .optional = true},
    {BYTES(journal_bytes, "journal on disk, including segments kept for reuse")},
    {NUMBER(layers, "number of layers, the files of flushed versions")},
    {NUMBER(runs, "sorted runs of layers; a read may have to search each run")},
    {BYTES(layer_bytes, "size of the layers on disk")},
    {BYTES(layer_raw_bytes, "size of the layers before compression")},
    {NUMBER(layer_versions, "versions of pages, inodes and names in layers")},
    {NUMBER(memtables, "memtables, the indexes of data that isn't in layers yet")},
    {BYTES(memtable_bytes, "memory used by memtables")},
    {NUMBER(memtable_versions, "versions in memtables")},
    {COUNT(commits, "records written to the journal")},
    {COUNT_BYTES(payload_bytes, "data in the records written to the journal")},
    {COUNT(delta_bases, "pages read back, to write only how they have changed")},
    {COUNT(syncs, "syncs of the journal")},
    {COUNT(syncs_shared, "calls that shared another call's sync")},
    {COUNT(flushes, "memtables written to layers")},
    {COUNT(stalls, "commits slowed down because flushing was behind")},
    {COUNT(cache_hits, "blocks of layers found in memory")},
    {COUNT(cache_misses, "blocks of layers that had to be read")},
    {BYTES(cache_bytes, "memory used by cached blocks of layers")},
    {"layers_touched", PFS_COUNTER, PFS_UNIT_NONE,
     "reads that searched 0, 1, 2, 3, and more layers", AT(touched)},
    {LSN(horizon, "history below this may have been collected")},
    {COUNT(merges, "merges of layers")},
    {COUNT_BYTES(merged_bytes_in, "data read by merges, before compression")},
    {COUNT_BYTES(merged_bytes_out, "data written by merges, before compression")},
    {BYTES(merge_done_bytes, "data read so far by the current merge; 0: none is running")},
    {BYTES(merge_total_bytes, "data to be read by the current merge")},
    {COUNT(merge_stalls, "commits slowed down because merges were behind")},
    {NUMBER(doomed_layers, "merged layers that still have readers")},
    {NUMBER(next_ino, "number of the next inode")},
    {NUMBER(recovered_records, "journal records replayed when the branch was opened")},
    {NUMBER(recovery_ms, "time that opening the branch took")},
    {BYTES(disk_free, "free space on the disk")},
    {BYTES(disk_total, "size of the disk")},
    {BYTES(disk_room,
           "free space for ordinary writes; the rest is reserved for operations that free space")},
    {ROW(poisoned, PFS_GAUGE, PFS_UNIT_SWITCH, "true: a sync has failed, and all writes fail")},
    {NUMBER(stores, "stores that a read may have to search: the branch's own and its ancestors'")},
    {BYTES(index_bytes, "memory used by the indexes of layers, in the whole process")},
    {COUNT(journal_writes, "writes to the journal; concurrent commits share one")},
    {COUNT_BYTES(merged_bytes_kept, "data that merges passed on unchanged, before compression")},
    {COUNT_NS(commit_busy_ns, "time during which a thread was writing to the journal")},
    {COUNT_NS(flush_busy_ns, "time during which a memtable was being flushed")},
    {COUNT_NS(merge_busy_ns, "time during which layers were being merged")},
    {COUNT_NS(commit_wait_ns, "time that commits waited for other commits")},
    {COUNT_NS(sync_wait_ns, "time that writers waited for the disk or the safekeepers")},
    {COUNT_NS(flush_wait_ns, "time that commits waited because flushing was behind")},
    {COUNT_NS(merge_wait_ns, "time that commits waited because merges were behind")},
    {0},
};

static void layer_stats(struct pfs_source_set *sources, struct pfs_store_stats *out)
{
    for (unsigned i = 0; i < sources->n_memtables; i++) {
        out->memtable_bytes += pfs_memtable_bytes(sources->memtables[i]->mt);
        out->memtable_versions += pfs_memtable_count(sources->memtables[i]->mt);
    }
    for (unsigned i = 0; i < sources->n_runs; i++) {
        out->layers += sources->runs[i]->n;
        out->layer_bytes += sources->runs[i]->size_bytes;
        out->layer_raw_bytes += sources->runs[i]->raw_bytes;
        out->layer_versions += sources->runs[i]->versions;
    }
    out->memtables = sources->n_memtables;
    out->runs = sources->n_runs;
}

/* The number of the next inode. A view creates no inodes, so use its branch's, which is higher than
 * all that the view contains. */
static uint64_t next_ino(const struct pfs_store *s)
{
    while (s->is_view)
        s = s->config.parent;
    return s->next_ino;
}

void pfs_store_stats(struct pfs_store *s, struct pfs_store_stats *out)
{
    struct pfs_block_cache_stats cache;
    struct pfs_journal_stats journal;
    struct pfs_source_set *sources;

    memset(out, 0, sizeof(*out));
    out->head = out->durable = out->flushed = s->head;
    out->fork = pfs_store_fork(s);
    out->parent_id = s->config.parent ? s->config.parent->config.branch_id : 0;
    out->start = s->config.start;
    out->next_ino = next_ino(s);
    if (s->io->ops->space(s->io, &out->disk_free, &out->disk_total))
        out->disk_free = out->disk_total = 0;
    out->disk_room = out->disk_free;
    if (s->config.reserve)
        out->disk_room = pfs_min64(pfs_reserve_available(s->config.reserve, s->io), out->disk_free);
    if (s->is_view)
        return;
    sources = pfs_store_sources(s);
    layer_stats(sources, out);
    pfs_source_set_put(sources);
    journal = (struct pfs_journal_stats){.start = s->head, .durable = s->head};
    if (s->journal) {
        pfs_journal_stats(s->journal, &journal);
        out->poisoned = pfs_journal_poisoned(s->journal);
    }
    pfs_block_cache_stats(s->cache, &cache);
    out->stores = pfs_store_chain(s);
    out->head = s->head;
    out->durable = journal.durable;
    out->flushed = s->flushed;
    out->journal_start = journal.start;
    out->journal_bytes = journal.bytes;
    out->syncs = journal.syncs;
    out->syncs_shared = journal.syncs_shared;
    for (unsigned i = 0; i < PFS_STORE_N_COUNTERS; i++)
        out->counters[i] = s->counters[i];
    for (unsigned i = 0; i < PFS_TOUCHED_MAX; i++)
        out->touched[i] = s->touched[i];
    out->horizon = s->horizon;
    out->merge_done_bytes = s->merge_done;
    out->merge_total_bytes = s->merge_total;
    out->doomed_layers = s->replaced_layers;
    out->cache_hits = cache.hits;
    out->cache_misses = cache.misses;
    out->cache_bytes = cache.bytes;
    out->index_bytes = pfs_block_cache_indexes(s->cache)->bytes;
    out->recovered_records = s->recovered_records;
    out->recovery_ms = s->recovery_ms;
}

uint64_t pfs_store_own_bytes(const struct pfs_store_stats *stats)
{
    return stats->layer_bytes + stats->head -
           pfs_min64(stats->head, pfs_max64(stats->flushed, stats->start));
}
