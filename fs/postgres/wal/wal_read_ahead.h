/* Readahead for a long scan of the WAL in a branch's history (wal_history.h). Background threads
 * read and decompress the next few MiB while the calling thread decodes. The calling thread itself
 * reads whatever they fail to read, so the data and the errors are the same as without readahead.
 * Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_WAL_WAL_READ_AHEAD_H
#define PFS_FS_POSTGRES_WAL_WAL_READ_AHEAD_H

#include "fs/postgres/wal/wal_history.h"

/* Like pfs_pg_wal_read(&w->wal, from, cb, ctx), for a walk that is expected to go on to `until`. */
int pfs_pg_wal_read_ahead(struct pfs_pg_wal_history *w, pfs_lsn from, pfs_lsn until,
                          pfs_pg_record_cb *cb, void *ctx) PFS_MUST_USE;

#endif
