/* A source for one long walk of a history's WAL. Threads of its own read and decompress the
 * next few MiB while the walk decodes. Whatever they can't read, the walk reads itself, so
 * the bytes and the errors are those of the history. Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_WAL_WAL_READ_AHEAD_H
#define PFS_FS_POSTGRES_WAL_WAL_READ_AHEAD_H

#include "fs/postgres/wal/wal_history.h"

/* Like pfs_pg_wal_read(&w->wal, from, cb, ctx), for a walk that is expected to go on to `until`. */
int pfs_pg_wal_read_ahead(struct pfs_pg_wal_history *w, pfs_lsn from, pfs_lsn until,
                          pfs_pg_record_cb *cb, void *ctx) PFS_MUST_USE;

#endif
