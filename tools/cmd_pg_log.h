/* The lines of `pagefs pg log`, for other commands that show transactions. */
#ifndef PFS_TOOLS_CMD_PG_LOG_H
#define PFS_TOOLS_CMD_PG_LOG_H

#include <jansson.h>
#include <stdbool.h>

/* Print the headings for people. */
void cmd_pg_log_titles(void);

/* Print an element of the answer to pg.log. script: as with -H. */
void cmd_pg_log_print(const json_t *transaction, bool script);

#endif
