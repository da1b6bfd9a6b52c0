/* Reads the records of Postgres' WAL. The framing is the same in all versions since 9.5; numbers
 * have the machine's byte order, and LSNs are those of Postgres.
 *
 * The WAL is a stream of pages, cut into segment files. Each page begins with a header:
 *
 *      0  2  magic: the version, 0xD0.. or 0xD1..
 *      2  2  flags
 *      4  4  timeline
 *      8  8  the LSN at which the page begins; another one in a recycled file
 *     16  4  how much is left of a record from the page before
 *            padding; on the first page of a segment, 16 more bytes
 *
 * Records follow one another across pages, each at an aligned LSN:
 *
 *      0  4  length, with this header
 *      4  4  transaction
 *      8  8  the LSN of the record before
 *     16  1  kind, in the upper four bits
 *     17  1  resource manager
 *     20  4  CRC-32C of the bytes from 24 on, and then of the first 20
 *     24     headers of its parts, then the parts; the main data is the last of each
 *
 * The WAL ends at the first page or record that isn't valid. The reader checks no more than
 * Postgres does, so it never stops before a recovery would. */
#ifndef PFS_FS_POSTGRES_WAL_PG_WAL_READER_H
#define PFS_FS_POSTGRES_WAL_PG_WAL_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/postgres/pg_control.h"

#define PFS_PG_MAGIC_15 0xD110

enum pfs_pg_manager { PFS_PG_TRANSACTIONS = 1, PFS_PG_DATABASES = 4 };

/* A resource manager and a kind of its records. */
enum pfs_pg_record_type {
    PFS_PG_CHECKPOINT_SHUTDOWN = 0 << 8 | 0x00,
    PFS_PG_CHECKPOINT_ONLINE = 0 << 8 | 0x10,
    PFS_PG_SWITCH = 0 << 8 | 0x40, /* the rest of the segment is unused */
    PFS_PG_RESTORE_POINT = 0 << 8 | 0x70,
    PFS_PG_TABLESPACE_CREATE = 5 << 8 | 0x00,
    PFS_PG_HEAP_INPLACE = 10 << 8 | 0x70, /* changes a row permanently, even without a commit */
};

struct pfs_pg_record {
    pfs_lsn lsn;
    pfs_lsn end;  /* just after its last byte, aligned */
    pfs_lsn next; /* where reading continues: `end`, except after a segment switch */
    uint32_t len_bytes, xid;
    unsigned type;  /* as in enum pfs_pg_record_type */
    uint16_t magic; /* of its page: the version of Postgres */
    bool is_shared; /* the first page that the record refers to belongs to a shared catalog */
    /* The record's main data. NULL if the record refers to a page, or exceeds 8 KiB (64 MiB for a
     * transaction record). */
    const unsigned char *data;
    size_t data_bytes;
    /* The raw record, for pg_record_parts.h. A long record may be truncated, but not below 4
     * MiB. */
    const unsigned char *bytes;
    size_t kept_bytes;
};

/* Where WAL comes from: a directory (below), a state of a branch (cluster_state.h), or a branch's
 * history (wal_history.h). */
struct pfs_pg_wal_source {
    struct pfs_pg_wal_shape shape;
    /* Read whole pages of one segment. *got is less than size only at the end of its file. Errors:
     * PFS_ENOENT there is no such segment. */
    int (*read)(void *ctx, pfs_lsn lsn, void *buf, size_t size, size_t *got);
    void *ctx;
};

/* Call cb for each record from `from` to the end of the WAL. from: where a record begins, or the
 * `next` of one. A nonzero result of cb ends the walk and is returned.
 * Ownership: the record is valid during the call.
 * Errors:    PFS_ENOENT the first segment isn't there; those of reading. A file that can't be read
 *            is never taken for the end. */
typedef int pfs_pg_record_cb(void *ctx, const struct pfs_pg_record *record);
int pfs_pg_wal_read(const struct pfs_pg_wal_source *source, pfs_lsn from, pfs_pg_record_cb *cb,
                    void *ctx) PFS_MUST_USE;

/* Like pfs_pg_wal_read(), but avoids copying where the source has whole pages in memory. `lend`
 * sets *pages to the pages from lsn on, which stay valid until its next call. If it sets *got to 0,
 * the pages are read from the source as usual. */
typedef int pfs_pg_wal_lender(void *ctx, pfs_lsn lsn, const unsigned char **pages, size_t *got);
int pfs_pg_wal_read_lent(const struct pfs_pg_wal_source *source, pfs_pg_wal_lender *lend,
                         void *lend_ctx, pfs_lsn from, pfs_pg_record_cb *cb,
                         void *ctx) PFS_MUST_USE;

/* Find a starting point for a walk that must see all records that end at or after lsn. The result
 * is shortly before the page of lsn, but not before `floor`, which must itself be a valid starting
 * point. *out is 0 if the WAL doesn't reach the page before the page of lsn. Errors: those of
 * reading. */
int pfs_pg_wal_seek(const struct pfs_pg_wal_source *source, pfs_lsn floor, pfs_lsn lsn,
                    pfs_lsn *out) PFS_MUST_USE;

/* Find the end of the WAL, the `next` of its last record, without reading every record after
 * `floor`. A record must begin at `floor`. */
int pfs_pg_wal_end(const struct pfs_pg_wal_source *source, pfs_lsn floor,
                   pfs_lsn *out) PFS_MUST_USE;

/* Like pfs_pg_wal_read(), for the segment files in `dir` of a timeline and its ancestors. control:
 * used to find the WAL's segment size, page size and alignment; PFS_PG_CONTROL_HEAD is enough.
 * Errors: also PFS_ECORRUPT a timeline's history is damaged; PFS_ENOTSUP these sizes can't be
 * determined. */
int pfs_pg_wal_walk(const char *dir, const struct pfs_pg_control *control, uint32_t timeline,
                    pfs_lsn from, pfs_pg_record_cb *cb, void *ctx) PFS_MUST_USE;

/* Like pfs_pg_wal_end(), for those files of the timeline that the last checkpoint is on. */
int pfs_pg_wal_end_of_dir(const char *dir, const struct pfs_pg_control *control,
                          pfs_lsn *out) PFS_MUST_USE;

/* Get the last record that pfs_pg_wal_walk() would visit, without its data. out->lsn is 0 if there
 * is none. */
int pfs_pg_wal_last(const char *dir, const struct pfs_pg_control *control, uint32_t timeline,
                    pfs_lsn from, struct pfs_pg_record *out) PFS_MUST_USE;

#endif
