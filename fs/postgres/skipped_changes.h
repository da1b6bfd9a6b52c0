/* Encodes and decodes the WAL messages about changes that a logical follower (apps/follow) has
 * skipped. It skips the changes to tables that it must copy again or doesn't follow. So that the
 * transaction's WAL still shows them, it writes one message for each such table, with
 * pg_logical_emit_message():
 *
 *     INSERTED UPDATED DELETED IS_TRUNCATED OID LENGTH_OF_SCHEMA SCHEMA.TABLE
 *
 * The names aren't quoted. OID is 0 if the follower doesn't have the table. The three row counts
 * are 0 if they are unknown. A message with empty names marks the start or the end of a period in
 * which the follower missed changes.
 * Threads: any. */
#ifndef PFS_FS_POSTGRES_SKIPPED_CHANGES_H
#define PFS_FS_POSTGRES_SKIPPED_CHANGES_H

#include "fs/postgres/names/pg_names.h"
#include "fs/postgres/wal/pg_heap_record.h"

#define PFS_PG_SKIPPED_PREFIX "pagefs_skipped"

/* Starts out zeroed. The caller frees `tables`. */
struct pfs_pg_skipped {
    size_t n;
    struct pfs_pg_skipped_table {
        struct pfs_pg_relation relation; /* only its OIDs, schema and table */
        struct pfs_pg_row_counts rows;
        bool is_truncated;
    } * tables;
};

/* Find a table, or add it without changes. NULL: out of memory. */
struct pfs_pg_skipped_table *pfs_pg_skipped_find(struct pfs_pg_skipped *s, uint32_t oid,
                                                 const char *schema, const char *table);

/* The content of a table's message. */
struct pfs_path pfs_pg_skipped_encode(const struct pfs_pg_skipped_table *t);
/* If the WAL record is such a message, add the message's changes to *s. Errors: PFS_ENOMEM. */
int pfs_pg_skipped_decode(const struct pfs_pg_record *record,
                          struct pfs_pg_skipped *s) PFS_MUST_USE;

#endif
