/* Decodes the records with which Postgres ends a transaction. Their main data is the same since
 * Postgres 9.5, except for newer parts, which flags announce:
 *
 *      0  8  time: microseconds since 2000
 *      8  4  flags, if the record's kind has 0x80. They say which of these follow, in this order:
 *         8  database and tablespace
 *            subtransactions: a count, and 4 bytes for each
 *            relations to be dropped: a count, and 12 bytes for each
 *            statistics to be dropped (Postgres 15): a count, and 12 bytes for each; 16 since 18
 *            cache invalidations: a count, and 16 bytes for each
 *         4  the prepared transaction that it ends, and its name
 *        16  on a subscriber: the LSN and the time of the commit on the publisher */
#ifndef PFS_FS_POSTGRES_WAL_PG_XACT_RECORD_H
#define PFS_FS_POSTGRES_WAL_PG_XACT_RECORD_H

#include "fs/postgres/wal/pg_wal_reader.h"

struct pfs_pg_xact {
    bool commits;       /* false: the transaction is rolled back */
    bool is_forced;     /* flushed to disk at once, since it has created or removed directories */
    uint64_t time_ns;   /* since 1970 */
    uint64_t origin_ns; /* the commit's time on the publisher; 0: there is none */
    pfs_lsn origin_lsn; /* where the commit ends in the publisher's WAL, if there is a publisher */
    uint32_t xid;       /* also set for a prepared transaction */
    uint32_t n_subxids;
    const unsigned char *subxids; /* borrowed from the record; 4 bytes each, not aligned */
    uint32_t database;            /* 0: the record doesn't say */
    uint32_t n_dropped;
    const unsigned char *dropped; /* borrowed and unaligned, too; each is a struct pfs_pg_file_id */
};

/* Whether a record commits or rolls back a transaction, a prepared one or a subtransaction. */
bool pfs_pg_xact_is_end(const struct pfs_pg_record *record);

/* Decode such a record. layout: the layout version of the cluster's control file. Errors:
 * PFS_ECORRUPT. */
int pfs_pg_xact_decode(const struct pfs_pg_record *record, uint32_t layout,
                       struct pfs_pg_xact *out) PFS_MUST_USE;

/* Whether xid is this transaction, or one of its subtransactions. */
bool pfs_pg_xact_has(const struct pfs_pg_xact *xact, uint32_t xid);

/* The xid of the i-th subtransaction, counted from 0. */
uint32_t pfs_pg_xact_subxid(const struct pfs_pg_xact *xact, size_t i);

/* Extend a 32-bit xid with the epoch that puts it nearest to next_xid. An xid that has an epoch is
 * returned unchanged. */
uint64_t pfs_pg_xid_with_epoch(uint64_t xid, uint64_t next_xid);

#endif
