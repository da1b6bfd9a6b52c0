/* Lists, for an undo, the key values that rows have lost by a delete or an update. A foreign key
 * can't distinguish the original row from a later row that reuses the key. The list is SQL that
 * fills undo_key_events; see plan_identity.sql. Threads: only the main one. */
#ifndef PFS_APPS_UNDO_LOST_KEYS_H
#define PFS_APPS_UNDO_LOST_KEYS_H

#include <stdio.h>

#include "pg/history/row_versions.h"
#include "pg/history/scratch_table.h"

/* The caller sets `classify`, `ctx` and `near_xid`, and zeroes the rest. */
struct pfs_lost_keys {
    /* Returns the kind of event to record when transaction `xid` removes a key from a row or, if
     * `gives` is set, assigns a key to a row. NULL: record nothing. */
    const char *(*classify)(void *ctx, uint32_t xid, bool gives);
    void *ctx;
    uint64_t near_xid; /* a nearby 64-bit XID, which supplies the epoch of 32-bit XIDs */

    json_t *tables;  /* {oid: {"[1, 2]": [1, 2], ...}}: the numbers of each key's columns */
    json_t *watched; /* the oid of each heap in `versions` */
    struct pfs_row_versions versions;
    /* A scratch table for each heap; NULL until there is a key to decode. */
    struct pfs_scratch_table **decoded;
    struct pfs_buf raw; /* the INSERT that is being built for the base server */
    FILE *statements;   /* the list: SQL statements, each terminated by '\0' */
    size_t n_rows;      /* rows in the statement that is being written */
};

/* Initialize the list. The caller releases it even if this fails. */
int pfs_lost_keys_init(struct pfs_lost_keys *l) PFS_MUST_USE;
void pfs_lost_keys_release(struct pfs_lost_keys *l);

/* Add a key of a table to the keys to track. numbers: the key's column numbers, as Postgres prints
 * a jsonb array. */
void pfs_lost_keys_add(struct pfs_lost_keys *l, const char *oid, const char *numbers);

/* Begin to track the rows that exist on the server `base`, which replaces any earlier base. The
 * caller reads the writes to these rows into l->versions, and then calls
 * pfs_lost_keys_collect(). */
int pfs_lost_keys_watch(struct pfs_lost_keys *l, struct pfs_pg_side *base) PFS_MUST_USE;
int pfs_lost_keys_collect(struct pfs_lost_keys *l) PFS_MUST_USE;

/* Compare two sides (temporary servers at points in history), for rows that can't be tracked
 * through the WAL. A row of `from` counts as having lost its key if `to` lacks the row or has it
 * with other values.
 * oid: the table on `to`. If `from` has no such OID, its table of the same name is used. */
int pfs_lost_keys_compare(struct pfs_lost_keys *l, const struct pfs_pg_side *from,
                          const struct pfs_pg_side *to, const char *oid, uint64_t xid,
                          const char *kind) PFS_MUST_USE;

/* Append a statement that lists the relation files of the tracked tables. */
int pfs_lost_keys_put_files(struct pfs_lost_keys *l) PFS_MUST_USE;

/* Get the statement at *offset, and advance *offset. Ownership: the caller frees *out, which is
 * NULL at the end. */
int pfs_lost_keys_next(struct pfs_lost_keys *l, off_t *offset, char **out) PFS_MUST_USE;

#endif
