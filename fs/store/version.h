/* A version of a key, as returned by every source of versions (memtable, layer). */
#ifndef PFS_STORE_VERSION_H
#define PFS_STORE_VERSION_H

#include <stdint.h>

#include "base/bytes.h"
#include "wal/key.h"
#include "wal/lsn.h"

/* The kind of a *lost version*, which occurs only in layers and isn't part of enum pfs_kind. A lost
 * version is a placeholder for versions that were in a damaged block (layer_damage.h), and reading
 * it is an error. The missing versions were written at the lost version's LSN. If it has 8 bytes of
 * data, these are a second LSN, and the versions were written anywhere between the two. */
#define PFS_KIND_LOST 5

/* The order of versions is the same everywhere: key ascending, then LSN descending. So the first
 * version at or after (key, L) is the one visible to a reader at L. */
struct pfs_version {
    struct pfs_key key;
    pfs_lsn lsn;   /* end of the record that wrote it: visible to readers at or past this LSN */
    uint8_t kind;  /* enum pfs_kind */
    uint8_t depth; /* upper bound on the deltas needed for the page, including this one (delta.h) */
    uint32_t len;  /* bytes of data */
    const void *data; /* borrowed; the source says how long */
};

/* The effective LSN of a lost version for a reader at `lsn`: the latest LSN at which the missing
 * data may have been written. So only a truncation after that LSN hides the loss. */
static inline pfs_lsn pfs_lost_version_lsn(const struct pfs_version *v, pfs_lsn lsn)
{
    return v->len == 8 ? pfs_min64(pfs_get64(v->data), lsn) : v->lsn;
}

static inline int pfs_version_cmp(const struct pfs_key *xk, pfs_lsn xl, const struct pfs_key *yk,
                                  pfs_lsn yl)
{
    int c = pfs_key_cmp(xk, yk);

    if (c != 0)
        return c;
    return xl > yl ? -1 : xl < yl;
}

#endif
