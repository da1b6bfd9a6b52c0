/* Turns a changed row into a statement for the follower's table. Rows that differ only in their
 * values give the same statement, so it can be prepared once. */
#ifndef PFS_PG_LOGICAL_CHANGE_SQL_H
#define PFS_PG_LOGICAL_CHANGE_SQL_H

#include <stdio.h>

#include "pg/logical/change.h"

/* Part of each statement that has to scan its table for the row. */
#define PFS_CHANGE_SCAN " and ctid = (select ctid from only "

/* The columns of pg_temp.layout() in ledger.sql. The first five are the same in all rows. */
enum pfs_layout_field {
    PFS_LAYOUT_OID,
    PFS_LAYOUT_TABLE,
    PFS_LAYOUT_TREATMENT,
    PFS_LAYOUT_SNAPSHOT,
    PFS_LAYOUT_IS_FULL,
    PFS_LAYOUT_COLUMN,
    PFS_LAYOUT_QUOTED,
    PFS_LAYOUT_TYPE,
    PFS_LAYOUT_EQUALS, /* the operator, if the column is in the key */
    PFS_LAYOUT_IS_GENERATED,
    PFS_LAYOUT_IS_IDENTITY,
    PFS_LAYOUT_IS_ADDED,
};

/* Write the statement for an INSERT, UPDATE or DELETE, and its *n_arguments arguments as
 * "'a',NULL". The statement deliberately fails with a division by zero unless it finds one row. It
 * ends with a WHERE clause that is evaluated once, to which the caller may add a condition that is
 * true.
 * layout: the table's rows of pg_temp.layout(), as copied by pfs_pg_sql_keep(). may_lack_columns:
 * the row may have fewer columns than the table. Returns NULL, or why the change can't be
 * applied. */
const char *pfs_pg_change_sql(const struct pfs_pg_change *c, const json_t *layout,
                              bool may_lack_columns, FILE *statement, FILE *arguments,
                              unsigned *n_arguments);

/* Whether an INSERT has all columns of its table, so that it can be a row of a COPY. The other two
 * functions write the COPY statement, and the row in COPY's text format. */
bool pfs_pg_change_can_be_copied(const struct pfs_pg_change *c, const json_t *layout);
void pfs_pg_change_copy_sql(const json_t *layout, FILE *statement);
void pfs_pg_change_copy_row(const struct pfs_pg_change *c, const json_t *layout, FILE *rows);

#endif
