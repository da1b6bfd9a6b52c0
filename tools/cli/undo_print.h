/* Prints the result of pfs_pg_undo() for people: tables to standard output, and the rest to
 * standard error. */
#ifndef PFS_TOOLS_CLI_UNDO_PRINT_H
#define PFS_TOOLS_CLI_UNDO_PRINT_H

#include <jansson.h>
#include <stdbool.h>

/* How many conflicts there are for each table and reason. */
void cmd_undo_print_reasons(const json_t *result);
/* The details. After a refusal they fit a terminal, so that its beginning stays on the screen. */
void cmd_undo_print_result(const json_t *result, bool is_refused, bool is_dry_run);
/* What --model shows. */
void cmd_undo_print_model(const json_t *result);

#endif
