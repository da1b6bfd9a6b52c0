/* Prints for `pagefs status`. */
#ifndef PFS_TOOLS_COMMANDS_STATUS_PRINT_H
#define PFS_TOOLS_COMMANDS_STATUS_PRINT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

/* Print the status object (cmd_status.c) on stdout, as tables for people. */
void cmd_status_print(const json_t *status);

/* Its problems, each with what to do. */
void cmd_status_print_problems(FILE *f, const json_t *status);

/* Parts of it that `pagefs cluster status` has, too: the table of that request's answer, and the
 * field "pageservers" of an object. */
void cmd_status_print_stages(const json_t *cluster, bool script);
/* What j says about the safekeepers as a whole: that they are changing, or keep all journal. */
void cmd_status_print_notes(const json_t *j);
void cmd_status_print_pageservers(const json_t *j);

/* The state of a safekeeper in the words that people see; JSON and -H keep their own. */
const char *cmd_safekeeper_state(const json_t *sk);
/* A line for each of the field "certificates", with its expiry. */
void cmd_status_print_certificates(const json_t *j);

#endif
