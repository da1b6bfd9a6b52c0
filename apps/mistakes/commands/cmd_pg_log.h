/* The filter options and the output format of `pagefs pg log`, for other commands that work with
 * transactions. */
#ifndef PFS_APPS_MISTAKES_COMMANDS_CMD_PG_LOG_H
#define PFS_APPS_MISTAKES_COMMANDS_CMD_PG_LOG_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* The options of `pg log` that choose transactions, as they were typed. Any may be NULL. */
struct cmd_log_filter {
    const char *branch, *since, *until, *table, *database, *kinds, *pgdata;
    uint64_t min_rows;
};

/* Make the request for pg.log. Release *out in any case. */
int cmd_pg_log_request(const char *volume, const struct cmd_log_filter *f,
                       json_t **out) PFS_MUST_USE;

/* Print the headings for people. */
void cmd_pg_log_titles(void);

/* Print one transaction from the reply to pg.log. script: use the format for scripts (-H). */
void cmd_pg_log_print(const json_t *transaction, bool script);

#endif
