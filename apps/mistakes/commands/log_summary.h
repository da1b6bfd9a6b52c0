/* Adds up transactions by minute and table, for `pg log --summary`. A summary is a JSON object,
 * which is empty at first. */
#ifndef PFS_APPS_MISTAKES_COMMANDS_LOG_SUMMARY_H
#define PFS_APPS_MISTAKES_COMMANDS_LOG_SUMMARY_H

#include <jansson.h>
#include <stdbool.h>

/* Add one transaction from the reply to pg.log. */
void cmd_log_summary_add(json_t *summary, const json_t *transaction);

/* Print the summary as a table. If `answer` isn't NULL, print `answer` as JSON instead, with the
 * field "summary" added. */
void cmd_log_summary_print(json_t *summary, json_t *answer, bool script);

#endif
