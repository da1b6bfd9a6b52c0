/* Slows writers down while flushes or merges are behind, so that writers don't stop suddenly when
 * all memtables are full, and reads don't have to search ever more runs (compact.h).
 *
 * For flushes, each commit is delayed in proportion to its size, by a factor that grows without
 * limit as the last memtable fills. So writers settle at the speed at which memtables are emptied,
 * whatever that is. A flush empties a whole memtable at once, so delays begin when the last
 * memtable is half full. A pageserver consumes the journal gradually, so with a pageserver, delays
 * begin with the second memtable. */
#include <time.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/merge/compact.h"
#include "fs/store/store_impl.h"

#define NS_PER_BYTE  10        /* in the middle of that range: 100 MB/s for each thread */
#define ENTRY_BYTES  1024      /* 24 MiB of index fill a memtable as 256 MiB of journal do */
#define DELAY_MAX_NS 50000000  /* of one commit */
#define ASK_NS       100000000 /* pause before asking again how far the pageserver is */

static double ratio(uint64_t part, uint64_t whole)
{
    return whole ? (double)part / (double)whole : 0;
}

/* The number of full memtables, without what the pageserver already has of them. */
static double fullness(struct pfs_store *s)
{
    const pfs_lsn there = s->served_end;
    double journal, index, frozen = 0;

    pthread_mutex_lock(&s->sources_mu);
    journal = ratio(s->head - pfs_memtable_start(s->active->mt), pfs_store_flush_bytes(s));
    index = ratio(pfs_memtable_bytes(s->active->mt), s->config.memtable_bytes);
    for (unsigned i = 0; i < s->n_frozen; i++) {
        const pfs_lsn start = pfs_memtable_start(s->frozen[i].memtable->mt), end = s->frozen[i].end;

        frozen += ratio(end - pfs_min64(end, pfs_max64(start, there)), end - start);
    }
    pthread_mutex_unlock(&s->sources_mu);
    return frozen + (journal > index ? journal : index);
}

uint64_t pfs_store_delay_ns(struct pfs_store *s, uint64_t bytes)
{
    const double from = s->config.server ? 1 : PFS_FROZEN_MAX + 0.5, to = PFS_FROZEN_MAX + 1;
    double part, ns;

    if (s->n_frozen < (unsigned)from)
        return 0;
    part = (fullness(s) - from) / (to - from);
    if (part <= 0)
        return 0;
    if (part >= 1) /* here the commit will wait for a flush */
        return s->config.server ? DELAY_MAX_NS : 0;
    ns = (double)(bytes * NS_PER_BYTE) * part / (1 - part);
    return ns < DELAY_MAX_NS ? (uint64_t)ns : DELAY_MAX_NS;
}

/* Log once when the pageserver is so far behind that writers notice. */
static void note_slow(struct pfs_store *s, bool notable)
{
    if (notable && !atomic_exchange(&s->slowed, true))
        pfs_log_warn("store",
                     "branch %u: the pageserver is %llu MiB behind, so writers are slowed down",
                     s->config.branch_id, (unsigned long long)(s->head - s->served_end) >> 20);
    if (pfs_mono_ns() - s->asked_ns > ASK_NS)
        pfs_store_upkeep_kick(s);
}

/* Returns how long it has slept. */
static uint64_t sleep_ns(uint64_t ns)
{
    const uint64_t began_ns = pfs_mono_ns();
    const struct timespec span = pfs_timespec_of_ns(ns);

    pfs_blocking();
    nanosleep(&span, NULL);
    return pfs_mono_ns() - began_ns;
}

static void wait_for_flushes(struct pfs_store *s, uint64_t bytes)
{
    const uint64_t ns = pfs_store_delay_ns(s, bytes);

    if (ns == 0)
        return;
    s->stalls++;
    if (s->config.server)
        note_slow(s, ns > bytes * NS_PER_BYTE / 4);
    s->flush_wait_ns += sleep_ns(ns);
}

static void wait_for_merges(struct pfs_store *s, uint64_t bytes)
{
    const unsigned n_runs = pfs_store_merge_backlog(s);

    if (s->compactor.started && s->n_runs >= PFS_COMPACT_SLOW_FROM && !s->compact_error)
        pfs_task_hurry(&s->compactor);
    if (n_runs < PFS_COMPACT_SLOW_FROM)
        return;
    s->merge_stalls++;
    s->merge_wait_ns += sleep_ns(pfs_compact_delay_ns(n_runs, bytes, ++s->slowed_writers));
    s->slowed_writers--;
}

void pfs_store_slow_down(struct pfs_store *s, const struct pfs_entry *entries, unsigned n_entries)
{
    const uint64_t upload_delay_ns = s->commit_delay_ns;
    uint64_t bytes = (uint64_t)n_entries * ENTRY_BYTES;

    for (unsigned i = 0; i < n_entries; i++)
        bytes += entries[i].len;
    wait_for_flushes(s, bytes);
    wait_for_merges(s, bytes);
    if (upload_delay_ns > 0)
        (void)sleep_ns(upload_delay_ns);
}
