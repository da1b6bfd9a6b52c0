/* Compares the databases of two *sides*: temporary servers at two points in history
 * (pg/history/side.h). It reports the differences, or writes them as SQL. */
#ifndef PFS_APPS_MISTAKES_PG_DIFF_H
#define PFS_APPS_MISTAKES_PG_DIFF_H

#include "pg/history/changed_rows.h"

#define PFS_PG_DIFF_TABLES_MAX 64

struct pfs_pg_table_change {
    const char *name;
    const char *old_name; /* NULL unless it was renamed */
    uint64_t inserted, updated, deleted;
    bool unlogged; /* the table is unlogged, so it can't be compared */
    /* The two sides have different columns; pfs_pg_changed_rows() says how rows are compared
     * then. */
    bool columns_differ;
};

/* Callbacks that receive the differences. All texts are borrowed, and UTF-8 unless the database has
 * no encoding. `object` is first called for what is outside the databases, such as roles. Then
 * calls come in this order for each database. A nonzero result of `row` ends the comparison. */
struct pfs_pg_diff_report {
    void *ctx;
    void (*database)(void *ctx, const char *name);
    /* A definition is NULL on a side that lacks the object. */
    void (*object)(void *ctx, const char *kind, const char *name, const char *const definitions[2]);
    /* Called only if the request names tables: for each changed row, before `table` reports the
     * totals. */
    int (*row)(void *ctx, const struct pfs_pg_table *table, const struct pfs_pg_row_change *change);
    void (*table)(void *ctx, const struct pfs_pg_table_change *change);
    /* A sequence's state has the form of setval()'s arguments, such as "42, true". It is "" on a
     * side that lacks the sequence. */
    void (*sequence)(void *ctx, const char *name, const char *old_state, const char *new_state);
    /* Called periodically with the name of a table, and with NULL at the end. */
    void (*progress)(void *ctx, const char *what);
};

struct pfs_pg_diff_request {
    const char *database; /* NULL: all but templates */
    /* NULL-terminated. If any tables are named, the schema isn't compared. */
    const char *tables[PFS_PG_DIFF_TABLES_MAX + 1];
    FILE *sql; /* write SQL here instead of reporting; nothing is written after an error */
};

/* Compare two sides. They must have been started, and needn't have sessions. With request->sql, the
 * first side is modified. *is_incomplete: the SQL leaves out a difference that is outside the
 * databases, and a notice has named it.
 * Errors: PFS_ENOENT no such database or table; PFS_ENOTSUP SQL can't express something. */
int pfs_pg_diff(struct pfs_pg_side sides[2], const struct pfs_pg_diff_request *request,
                const struct pfs_pg_diff_report *report, bool *is_incomplete) PFS_MUST_USE;

#endif
