/* Writes records in the format of Postgres' WAL (fs/postgres/wal/pg_wal_reader.h), page by page.
 * Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_REDO_WAL_WRITER_H
#define PFS_FS_POSTGRES_REDO_WAL_WRITER_H

#include "base/err.h"
#include "fs/postgres/data_page.h"
#include "fs/postgres/wal/pg_segments.h"

/* Offsets in a record's header. */
enum {
    PFS_RECORD_XID_AT = 4,
    PFS_RECORD_PREVIOUS_AT = 8,
    PFS_RECORD_TYPE_AT = 16, /* 2 bytes: the type, and PFS_RECORD_FLAGS */
    PFS_RECORD_CRC_AT = 20,
    PFS_RECORD_HEAD = 24,
};

#define PFS_RECORD_FLAGS 15u

/* The caller sets all fields. */
struct pfs_wal_writer {
    struct pfs_pg_segment_header model; /* for the version, timeline, cluster and sizes */
    pfs_lsn at, previous;               /* where the next record goes; where the last one began */
    /* Receives each page, in order. After a flush it gets the same page again. */
    int (*emit)(void *ctx, pfs_lsn lsn, const unsigned char *page);
    void *ctx;
    unsigned char page[PFS_REDO_PAGE]; /* the bytes before `at`, and then zeros */
};

/* Append a whole record; its `xl_prev` and checksum are replaced. Errors: those of emit. */
int pfs_wal_writer_add(struct pfs_wal_writer *w, const unsigned char *record) PFS_MUST_USE;
/* Append a record that has only main data. */
int pfs_wal_writer_add_data(struct pfs_wal_writer *w, unsigned type, const void *data,
                            uint8_t len_bytes) PFS_MUST_USE;
/* Append a filler: a record of this length whose only effect is that xid counts as used. */
int pfs_wal_writer_add_filler(struct pfs_wal_writer *w, uint32_t len_bytes,
                              uint32_t xid) PFS_MUST_USE;
/* Advance to a later LSN, by segment switches and a filler record. The gap must be empty, or large
 * enough for a record. */
int pfs_wal_writer_skip_to(struct pfs_wal_writer *w, pfs_lsn lsn, uint32_t xid) PFS_MUST_USE;
/* Emit the last page, if it isn't full. */
int pfs_wal_writer_flush(struct pfs_wal_writer *w) PFS_MUST_USE;

/* The length of the page header at this LSN; 0 if no page begins there. */
size_t pfs_wal_header_bytes(pfs_lsn lsn, uint32_t segment_bytes);
/* The aligned end of a record, which is the LSN that it gives to its pages. */
pfs_lsn pfs_wal_record_end(pfs_lsn lsn, uint32_t len_bytes, uint32_t segment_bytes);

#endif
