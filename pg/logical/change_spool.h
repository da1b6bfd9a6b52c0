/* Buffers the messages that were read from a logical replication slot, so that they can be read
 * again without a new stream: for that, the source would decode its WAL again from the oldest open
 * transaction on.
 *
 * The newest messages are in memory, and older ones in a file without a name. Nothing is durable.
 * What doesn't fit or can't be written is forgotten, so adding a message never fails.
 * Threads: one. */
#ifndef PFS_PG_LOGICAL_CHANGE_SPOOL_H
#define PFS_PG_LOGICAL_CHANGE_SPOOL_H

#include "base/buf.h"
#include "pg/sql/sql_bulk.h"

#define PFS_CHANGE_SPOOL_MEMORY_BYTES (1 << 20)

/* An offset counts all bytes that were ever added. */
struct pfs_change_spool {
    int fd; /* a ring of capacity_bytes; or -1 */
    uint64_t capacity_bytes;
    uint64_t first;  /* offset of the oldest message that is kept */
    uint64_t next;   /* offset of the next message to read; `end` if all were read */
    uint64_t stored; /* the bytes from here on are in `tail`, and earlier ones in the file */
    uint64_t end;
    bool has_written; /* since the file was last emptied */
    struct pfs_buf tail;
    struct pfs_buf message; /* the message that was last read from the spool */
};

/* Initialize an empty spool, whose file is created in `dir`. */
void pfs_change_spool_init(struct pfs_change_spool *spool, const char *dir,
                           uint64_t capacity_bytes);
void pfs_change_spool_release(struct pfs_change_spool *spool);

/* Append a message that the caller has just received, and advance `next` past it. All earlier
 * messages must have been read. */
void pfs_change_spool_add(struct pfs_change_spool *spool, const struct pfs_pg_wal_message *m);

/* Discard the messages before `offset`, which must be a current or earlier value of `next`. */
void pfs_change_spool_trim(struct pfs_change_spool *spool, uint64_t offset);
/* Forget all messages. */
void pfs_change_spool_clear(struct pfs_change_spool *spool);
/* Go back to `offset`, which must be a current or earlier value of `next`. Returns false if the
 * message there was discarded. */
bool pfs_change_spool_seek(struct pfs_change_spool *spool, uint64_t offset) PFS_MUST_USE;
/* Read the next message, as pfs_pg_sql_receive() does. Returns 0 if all were read. */
int pfs_change_spool_read(struct pfs_change_spool *spool,
                          struct pfs_pg_wal_message *out) PFS_MUST_USE;

#endif
