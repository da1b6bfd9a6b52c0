/* Remembers where records end after their journal was deleted, so that an LSN given by a user can
 * be rounded down to the end of a record, and the result reported. The end LSNs are stored in
 * *stretches*, lists of consecutive ends, under a special key (wal/key.h):
 *
 *   key        a    b    value
 *   ---------  ---  ---  ------------------------------------------------------------------------
 *   MARK       3    0    a stretch of ends: the version's LSN is the first of them, each further
 *                        one follows as (end - first) / 8, u32, rising; 2,048 ends at most
 *
 * These versions aren't in the journal: a flush adds them to the layer that it writes. All
 * stretches are versions of one key, so one get finds the last end at or below an LSN, on any
 * branch, and garbage collection keeps exactly those of the history that it keeps. Padding in the
 * journal isn't recorded. */
#ifndef PFS_STORE_RECORD_ENDS_H
#define PFS_STORE_RECORD_ENDS_H

#include <stddef.h>

#include "base/err.h"
#include "fs/store/layer/layer.h"
#include "fs/store/memtable.h"

/* The key of all stretches. */
struct pfs_key pfs_record_ends_key(void);

/* Write the stretches for a memtable's records to a layer, newest first. Earlier keys in the layer
 * must be smaller. Errors: PFS_ENOMEM, those of the writer. */
int pfs_record_ends_write(const struct pfs_memtable *mt, struct pfs_layer_writer *w) PFS_MUST_USE;

/* Find the last end at or below lsn in a stretch that begins at `first` <= lsn. Errors:
 * PFS_ECORRUPT. */
int pfs_record_ends_find(const void *data, size_t len, pfs_lsn first, pfs_lsn lsn,
                         pfs_lsn *out) PFS_MUST_USE;

#endif
