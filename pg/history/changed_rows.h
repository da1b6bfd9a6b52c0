/* Finds the rows of a table that differ between two *sides*: temporary servers at two points in
 * history (side.h).
 *
 * Each server reads the given pages, and sorts their rows by the text of the key. The two streams
 * are merged here, so memory holds one row of each. Values are compared as text, which also works
 * for types without equality. Without a primary key the whole row is the key, and equal rows count
 * as often as they occur. */
#ifndef PFS_PG_HISTORY_CHANGED_ROWS_H
#define PFS_PG_HISTORY_CHANGED_ROWS_H

#include <stdint.h>
#include <stdio.h>

#include "pg/history/side.h"

/* A set of a table's pages, by block number across all its segment files. A zeroed struct is an
 * empty set. */
struct pfs_pg_pages {
    bool all;
    bool with_places; /* pfs_pg_changed_rows() is to report each new row's ctid and xmin */
    size_t n;
    struct pfs_pg_page_run {
        uint32_t first, last;
    } * runs;
};
/* Add the pages from `first` to `last`. Ranges may come in any order, and may repeat. If there are
 * too many ranges, `all` is set instead. */
int pfs_pg_pages_add(struct pfs_pg_pages *p, uint32_t first, uint32_t last) PFS_MUST_USE;
void pfs_pg_pages_release(struct pfs_pg_pages *p);

struct pfs_pg_column {
    char *name, *quoted; /* unquoted, and quoted for SQL */
    char *type;          /* for SQL, with its modifier */
    char *missing;       /* its value in rows that are older than the column; or NULL */
    char *type_id;       /* see PFS_PG_TYPE_ID_SQL */
    char *equals;        /* for a key whose type needs a cast: its operator. Or NULL */
    int number;          /* attnum */
    bool key;            /* in the primary key */
    bool unique;         /* a unique index or an exclusion constraint may depend on it */
    bool generated, identity_always;
};

/* A table or materialized view, without its children and partitions. */
struct pfs_pg_table {
    uint32_t oid;
    char *name; /* with its schema, and quoted for SQL */
    char *file; /* below the data directory; "" if it has none, or is no heap */
    char kind;  /* relkind */
    bool unlogged, populated, has_key;
    int last_number; /* the highest attnum, dropped columns included */
    unsigned n_columns;
    struct pfs_pg_column *columns; /* without dropped ones */
};
/* Read a table's description. Release it in any case. Errors: PFS_ENOENT. */
int pfs_pg_table_load(struct pfs_pg_session *s, uint32_t oid,
                      struct pfs_pg_table *out) PFS_MUST_USE;
void pfs_pg_table_release(struct pfs_pg_table *t);
/* Find the column of the table `in` that corresponds to `column` of the table `of`: by name or, if
 * it was renamed, by attnum. Returns NULL if there is none. */
const struct pfs_pg_column *pfs_pg_column_match(const struct pfs_pg_table *of,
                                                const struct pfs_pg_column *column,
                                                const struct pfs_pg_table *in);

/* One row that differs. `old_row` and `new_row` both have the columns of the second side's table,
 * or of the first side's if the second has no such table. */
struct pfs_pg_row_change {
    const char *const *old_row; /* NULL: it was inserted. A value that is NULL is SQL's NULL */
    const char *const *new_row; /* NULL: it was deleted */
    const char *key;            /* ROW(the key's columns, or all)::text, in the table's order */
    bool by_key;                /* both tables have the same primary key */
    bool contested;    /* Set only by changes_replay.c: other work conflicts with this change. */
    bool is_other_row; /* Set only for an undo: the new row isn't a version of the old row. */
    const char *ctid, *xmin; /* of the new row, if with_places */
};
/* The change is borrowed. The sessions are busy meanwhile. A nonzero result ends the loop. */
typedef int pfs_pg_row_cb(void *ctx, const struct pfs_pg_row_change *change);

/* Call cb for each row that differs. tables[i] is on sides[i], or NULL if it doesn't exist there.
 * pages: all pages that may have such rows; this function sorts the set. The set is ignored, and
 * the tables are compared whole, if their files differ, or if equal pages may mean different rows.
 * A column that only the first table has is ignored; one that only the second has counts as having
 * its `missing` value in the first. */
int pfs_pg_changed_rows(struct pfs_pg_side sides[2], const struct pfs_pg_table *const tables[2],
                        struct pfs_pg_pages *pages, pfs_pg_row_cb *cb, void *ctx) PFS_MUST_USE;

#endif
