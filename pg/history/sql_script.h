/* Generates the script of `pg diff --format sql`, which turns a database of side A into that of
 * side B. A *side* is a temporary server at a point in history (side.h).
 *
 * The script is collected in a temporary file, so that nothing is printed if something must be
 * refused. Changes of the schema aren't trusted, but tried on A, which is a throw-away copy: a
 * statement that fails there is left out, and in the end pg_dump must see the same schema on both
 * sides. Otherwise an error names the objects that still differ. The script has these steps:
 *
 *     1. new labels of enums, which can't be used in the transaction that adds them
 *     2. BEGIN; renames, drops, and all that must exist before the rows
 *     3. rows. A has B's columns by now, so they are compared with that
 *     4. constraints, indexes, triggers and the like; sequences; materialized views; COMMIT */
#ifndef PFS_PG_HISTORY_SQL_SCRIPT_H
#define PFS_PG_HISTORY_SQL_SCRIPT_H

#include "pg/history/schema_dump.h"
#include "pg/history/table_pairs.h"

struct pfs_pg_script {
    struct pfs_pg_side *sides;
    FILE *f;              /* statements, each ended by '\0' */
    off_t run_bytes;      /* how much of `f` has run on A */
    uint64_t n_changes;   /* number of statements, without framing such as BEGIN and COMMIT */
    json_t *failures;     /* by kind and name of an object: why its last statement has failed */
    struct pfs_path what; /* the object that statements are tried for */
    json_t *created;      /* as keys: the objects that were made from B's definition */
    /* Only for an undo, which runs on a later state than A: as keys, the objects that exist there
     * already. Columns may then end up in another order, and no sequence is restarted. */
    const json_t *existing;
};

/* Write the script for the database of the sessions. names, found: see pfs_pg_pairs_list(); if
 * tables are named, the script changes only their rows. *out is NULL if nothing differs; else the
 * caller closes it.
 * Errors: PFS_ENOTSUP something can't be expressed. */
int pfs_pg_script_make(struct pfs_pg_side sides[2], struct pfs_pg_changed_pages *pages,
                       const char *const *names, bool *found, FILE **out) PFS_MUST_USE;
/* Print a script from pfs_pg_script_make() as text. */
int pfs_pg_script_print(FILE *script, FILE *to) PFS_MUST_USE;

/* --- between its parts ------------------------------------------------------------------------ */

/* Set up an empty script, with the session of A. Release it in any case. */
int pfs_pg_script_init(struct pfs_pg_script *s, struct pfs_pg_side sides[2]) PFS_MUST_USE;
void pfs_pg_script_release(struct pfs_pg_script *s);
/* End a statement that was written to s->f. It runs on A only if another is tried later. */
void pfs_pg_script_end(struct pfs_pg_script *s);
/* Run the script's statements that haven't run on A yet. */
int pfs_pg_script_catch_up(struct pfs_pg_script *s) PFS_MUST_USE;
/* Try a statement on A, and add it to the script if it succeeds. Returns 0 if it was added, and 1
 * if A has refused it. */
int pfs_pg_script_try(struct pfs_pg_script *s, const char *fmt, ...)
    __attribute__((format(printf, 2, 3))) PFS_MUST_USE;

/* schema_sql.c: steps 1, 2 and 4. schemas[0] is dumped again whenever A has changed. */
enum pfs_pg_step { PFS_PG_LABELS, PFS_PG_BEFORE_ROWS, PFS_PG_AFTER_ROWS };
int pfs_pg_script_schema(struct pfs_pg_script *s, struct pfs_pg_schema schemas[2],
                         enum pfs_pg_step step) PFS_MUST_USE;
/* alter_sql.c: rename tables and columns; alter a table, a sequence or an enum in place. */
int pfs_pg_script_renames(struct pfs_pg_script *s) PFS_MUST_USE;
int pfs_pg_script_alter(struct pfs_pg_script *s, const struct pfs_pg_object *a,
                        const struct pfs_pg_object *b, enum pfs_pg_step step) PFS_MUST_USE;
/* rows_sql.c: the rows of a table that has the same columns on both sides. */
int pfs_pg_script_rows(struct pfs_pg_script *s, const struct pfs_pg_loaded_pair *l,
                       struct pfs_pg_pages *pages) PFS_MUST_USE;

#endif
