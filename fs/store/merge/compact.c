#include "fs/store/merge/compact.h"

#include "base/bytes.h"

/* Each run that is too many adds this much delay for a MiB. So writers get 800 MiB/s with one, and
 * 16 MiB/s with fifty. */
#define NS_PER_MIB   1250000
#define DELAY_MAX_NS 50000000 /* of one commit, times the number of delayed writers */

#define MANY_LAYERS 32768 /* a manifest that lists so many layers has about 12 MiB */

static unsigned tier(uint64_t bytes)
{
    unsigned t = 0;

    while (bytes >= PFS_COMPACT_RATIO) {
        bytes /= PFS_COMPACT_RATIO;
        t++;
    }
    return t;
}

/* Find the smallest PFS_COMPACT_RATIO neighbours among the runs [first, end), if they fit. */
static bool pick_smallest(const uint64_t *bytes, unsigned first, unsigned end, uint64_t max_bytes,
                          unsigned *first_out)
{
    bool found = false;

    for (unsigned i = first; i + PFS_COMPACT_RATIO <= end; i++) {
        uint64_t sum = 0;

        for (unsigned k = 0; k < PFS_COMPACT_RATIO; k++)
            sum += bytes[i + k];
        if (sum <= max_bytes) {
            max_bytes = sum;
            *first_out = i;
            found = true;
        }
    }
    return found;
}

bool pfs_compact_pick(const uint64_t *bytes, unsigned n, uint64_t max_bytes, unsigned *first_out,
                      unsigned *count_out)
{
    unsigned i = 0, at = 0;

    while (i < n) {
        unsigned first = i;
        uint64_t sum = 0;

        if (tier(bytes[i]) > at)
            at = tier(bytes[i]);
        for (; i < n && tier(bytes[i]) <= at; i++)
            sum += bytes[i];
        if (i - first >= PFS_COMPACT_RATIO && sum <= max_bytes) {
            *first_out = first;
            *count_out = i - first;
            return true;
        }
        /* Otherwise a group that once didn't fit would grow for ever on a nearly full disk. */
        if (pick_smallest(bytes, first, i, max_bytes, first_out)) {
            *count_out = PFS_COMPACT_RATIO;
            return true;
        }
    }
    return false;
}

bool pfs_compact_may_keep(uint64_t raw_bytes, unsigned n_layers, uint64_t layer_bytes,
                          uint64_t branch_layers)
{
    return branch_layers < MANY_LAYERS || raw_bytes >= n_layers * (layer_bytes * 3 / 4);
}

uint64_t pfs_compact_delay_ns(unsigned n_runs, uint64_t bytes, unsigned writers)
{
    const uint64_t excess = n_runs < PFS_COMPACT_SLOW_FROM ? 0 : n_runs - PFS_COMPACT_SLOW_FROM + 1;

    return pfs_min64(excess * bytes * NS_PER_MIB >> 20, DELAY_MAX_NS) * writers;
}
