/* A version of a key, as returned by every source of versions (memtable, layer). */
#ifndef PFS_STORE_VERSION_H
#define PFS_STORE_VERSION_H

#include <stdint.h>

#include "wal/key.h"
#include "wal/lsn.h"

/* The order of versions is the same everywhere: key ascending, then LSN descending. So the first
 * version at or after (key, L) is the one visible to a reader at L. */
struct pfs_version {
    struct pfs_key key;
    pfs_lsn lsn;      /* end of the record that wrote it: visible to readers at or past this LSN */
    uint8_t kind;     /* enum pfs_kind */
    uint8_t depth;    /* at most so many deltas, including this one, make the page (delta.h) */
    uint32_t len;     /* bytes of data */
    const void *data; /* borrowed; the source says how long */
};

static inline int pfs_version_cmp(const struct pfs_key *xk, pfs_lsn xl, const struct pfs_key *yk,
                                  pfs_lsn yl)
{
    int c = pfs_key_cmp(xk, yk);

    if (c != 0)
        return c;
    return xl > yl ? -1 : xl < yl;
}

#endif
