/* Decodes what a WAL record does to the rows of a table. The types of these records, and the fields
 * that matter here, haven't changed since Postgres 9.5. */
#ifndef PFS_FS_POSTGRES_WAL_PG_HEAP_RECORD_H
#define PFS_FS_POSTGRES_WAL_PG_HEAP_RECORD_H

#include "fs/postgres/wal/pg_record_parts.h"

struct pfs_pg_row_counts {
    uint64_t inserted, updated, deleted;
    uint64_t moved; /* how many of these rows got another unique value or partition */
};

struct pfs_pg_heap_change {
    struct pfs_pg_file_id file;
    bool creates; /* the record creates the file, which may also belong to an index */
    /* A row of INSERT ... ON CONFLICT counts when it is confirmed, and not if the speculative
     * insertion is aborted. */
    struct pfs_pg_row_counts rows;
    unsigned n_blocks;
    uint32_t blocks[2]; /* of the new row and the old one */
};

/* Whether a record creates a file, or inserts, updates or deletes rows. */
bool pfs_pg_heap_is_change(const struct pfs_pg_record *record);

/* Decode such a record. Errors: PFS_ECORRUPT. */
int pfs_pg_heap_decode(const struct pfs_pg_record *record,
                       struct pfs_pg_heap_change *out) PFS_MUST_USE;

static inline void pfs_pg_row_counts_add(struct pfs_pg_row_counts *to,
                                         const struct pfs_pg_row_counts *more)
{
    to->inserted += more->inserted;
    to->updated += more->updated;
    to->deleted += more->deleted;
    to->moved += more->moved;
}

static inline bool pfs_pg_file_id_equal(const struct pfs_pg_file_id *a,
                                        const struct pfs_pg_file_id *b)
{
    return a->number == b->number && a->database == b->database && a->tablespace == b->tablespace;
}

#endif
