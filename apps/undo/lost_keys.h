/* Lists the keys that rows have lost, by a delete or an update. A foreign key can't tell such a
 * row from the next one with its key. The list is SQL that fills undo_key_events; see
 * plan_identity.sql. Threads: only the main one. */
#ifndef PFS_APPS_UNDO_LOST_KEYS_H
#define PFS_APPS_UNDO_LOST_KEYS_H

#include <stdio.h>

#include "pg/history/row_versions.h"
#include "pg/history/scratch_table.h"

/* Set the first fields, and leave the rest zeros. */
struct pfs_lost_keys {
    /* The kind of event if this transaction takes a key from a row, or gives it one; or NULL. */
    const char *(*classify)(void *ctx, uint32_t xid, bool gives);
    void *ctx;
    uint64_t near_xid; /* gives the epoch */

    json_t *tables;  /* {oid: {"[1, 2]": [1, 2], ...}}: the numbers of each key's columns */
    json_t *watched; /* the oid of each heap in `versions` */
    struct pfs_row_versions versions;
    struct pfs_scratch_table **decoded; /* for each heap; NULL until it has a key */
    struct pfs_buf raw;                 /* a statement for the base */
    FILE *statements;                   /* each ends with '\0' */
    size_t n_rows;                      /* in the unfinished one */
};

/* Release it in any case. */
int pfs_lost_keys_init(struct pfs_lost_keys *l) PFS_MUST_USE;
void pfs_lost_keys_release(struct pfs_lost_keys *l);

/* Add a key of a table. numbers: those of its columns, as Postgres prints a jsonb array. */
void pfs_lost_keys_add(struct pfs_lost_keys *l, const char *oid, const char *numbers);

/* Begin to follow the rows that a side has, until the next call. The caller reads their writes into
 * l->versions, and then calls pfs_lost_keys_collect(). */
int pfs_lost_keys_watch(struct pfs_lost_keys *l, struct pfs_pg_side *base) PFS_MUST_USE;
int pfs_lost_keys_collect(struct pfs_lost_keys *l) PFS_MUST_USE;

/* Where rows can't be followed, each row counts as lost that `to` lacks, or has with other values.
 * oid: the table on `to`. If `from` lacks it, its namesake stands in. */
int pfs_lost_keys_compare(struct pfs_lost_keys *l, const struct pfs_pg_side *from,
                          const struct pfs_pg_side *to, const char *oid, uint64_t xid,
                          const char *kind) PFS_MUST_USE;

/* Add a statement that names the files which are followed. */
int pfs_lost_keys_put_files(struct pfs_lost_keys *l) PFS_MUST_USE;

/* Get the statement at *offset, and advance that. Ownership: the caller frees *out, which is NULL
 * at the end. */
int pfs_lost_keys_next(struct pfs_lost_keys *l, off_t *offset, char **out) PFS_MUST_USE;

#endif
