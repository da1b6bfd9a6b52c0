#include "fs/store/merge/compact.h"

static unsigned tier(uint64_t bytes)
{
    unsigned t = 0;

    while (bytes >= PFS_COMPACT_RATIO) {
        bytes /= PFS_COMPACT_RATIO;
        t++;
    }
    return t;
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
    }
    return false;
}
