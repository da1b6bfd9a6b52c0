/* Prints tables on standard output: for people, aligned and with units and ages; for scripts (-H),
 * without headings, with tabs between cells, numbers in bytes, and full times. */
#ifndef PFS_APPS_CLI_TABLE_H
#define PFS_APPS_CLI_TABLE_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/json.h"

#define CMD_COLUMNS_MAX 12

struct cmd_table {
    FILE *out; /* stdout, unless the caller sets another */
    bool script;
    uint64_t now_ns;
    unsigned n_columns;
    const char *titles[CMD_COLUMNS_MAX]; /* ">SIZE" is right-aligned */
    char **cells;
    unsigned n_cells;
};

/* titles ends with NULL and is borrowed. */
void cmd_table_init(struct cmd_table *t, bool script, const char *const *titles);

/* Add the next cell. NULL or "" is shown as a dash. cmd_table_text() escapes control characters,
 * cmd_table_plain() expects them to be escaped already. */
void cmd_table_text(struct cmd_table *t, const char *text);
void cmd_table_plain(struct cmd_table *t, const char *text);
void cmd_table_bytes(struct cmd_table *t, uint64_t bytes);
void cmd_table_number(struct cmd_table *t, uint64_t number);

/* Add the next cell from a field of a JSON object; a missing field gives an empty cell. */
typedef void cmd_cell_fn(struct cmd_table *t, const json_t *object, const char *field);
cmd_cell_fn cmd_table_text_of, cmd_table_bytes_of, cmd_table_number_of, cmd_table_when_of;

/* Print the table and free it. For people, empty columns are omitted, and an empty table prints
 * nothing. */
void cmd_table_print(struct cmd_table *t);

struct cmd_column {
    const char *title;
    cmd_cell_fn *cell;
    const char *field; /* for `cell` */
};

/* Print a table with a row for each object in the list. `columns` is terminated by an entry whose
 * title is NULL. */
void cmd_table_list(const json_t *list, const struct cmd_column *columns, bool script);

#endif
