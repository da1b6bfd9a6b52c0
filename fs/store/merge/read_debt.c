#include "fs/store/merge/read_debt.h"

#include "fs/store/layer/layer_format.h"

/* A merge is due at a debt of one for each block that it rewrites, and at least DEBT_MIN. */
#define DETOUR_DEBT   3
#define DIRECT_CREDIT 1
#define WRITE_CREDIT  8 /* for each version */
#define DEBT_MIN      768
#define CHECK_EVERY   128

/* The newer runs must be this part of a merge, which limits what it writes for each new byte. */
#define NEWER_PART 16

static void forgive(struct pfs_run *run, uint64_t credit)
{
    uint64_t debt = run->read_debt;

    while (debt > 0 &&
           !atomic_compare_exchange_weak(&run->read_debt, &debt, debt - pfs_min64(debt, credit)))
        continue;
}

/* Count the writes since the run's last cold read. Those around a flush are missed. */
static void forgive_for_writes(const struct pfs_source_set *sources, struct pfs_run *run)
{
    uint64_t versions = 0, seen;

    for (unsigned i = 0; i < sources->n_memtables; i++)
        versions += pfs_memtable_count(sources->memtables[i]->mt);
    seen = atomic_exchange(&run->versions_seen, versions);
    if (versions > seen)
        forgive(run, WRITE_CREDIT * (versions - seen));
}

bool pfs_read_debt_note_read(const struct pfs_source_set *sources, pfs_lsn base_lsn,
                             unsigned layers)
{
    unsigned i = 0;
    uint64_t debt;

    while (i + 1 < sources->n_runs && sources->runs[i]->from >= base_lsn)
        i++;
    forgive_for_writes(sources, sources->runs[i]);
    if (layers <= 1) {
        forgive(sources->runs[i], DIRECT_CREDIT);
        return false;
    }
    debt = atomic_fetch_add(&sources->runs[i]->read_debt, DETOUR_DEBT);
    if (debt / CHECK_EVERY == (debt + DETOUR_DEBT) / CHECK_EVERY)
        return false;
    return pfs_read_debt_pick(sources, UINT64_MAX) > 0;
}

unsigned pfs_read_debt_pick(const struct pfs_source_set *sources, uint64_t max_bytes)
{
    uint64_t debt = 0, bytes = 0, blocks = 0;
    unsigned count = 0;

    for (unsigned i = 0; i < sources->n_runs; i++) {
        const struct pfs_run *run = sources->runs[i];
        const uint64_t newer_bytes = bytes, own_debt = run->read_debt;
        const uint64_t own_blocks = run->raw_bytes / PFS_LAYER_BLOCK_TARGET;

        debt += own_debt;
        blocks += own_blocks;
        bytes += run->size_bytes;
        if (bytes > max_bytes)
            break;
        if (own_debt <= own_blocks / 2 || newer_bytes <= bytes / NEWER_PART)
            continue; /* only worth merging on the way to an older one */
        if (debt >= pfs_max64(blocks, DEBT_MIN))
            count = i + 1;
    }
    return count;
}

unsigned pfs_read_debt_forgive(const struct pfs_source_set *sources, pfs_lsn lsn)
{
    unsigned n = sources->n_runs;

    while (n > 0 && sources->runs[n - 1]->to <= lsn)
        sources->runs[--n]->read_debt = 0;
    return n;
}
