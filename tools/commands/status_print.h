/* The human-readable output of `pagefs status`. */
#ifndef PFS_TOOLS_COMMANDS_STATUS_PRINT_H
#define PFS_TOOLS_COMMANDS_STATUS_PRINT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

/* Print the status object (cmd_status.c) on stdout, as tables for people. */
void cmd_status_print(const json_t *status);

/* Print the problems in a status object, each with advice. */
void cmd_status_print_problems(FILE *f, const json_t *status);

/* These parts are shared with `pagefs cluster status`. cmd_status_print_stages() prints the table
 * of each branch's positions and lag, and cmd_status_print_pageservers() prints the field
 * "pageservers" of an object. */
void cmd_status_print_stages(const json_t *cluster, bool script);
/* Print the notes in `j` about the safekeepers as a whole, such as that their membership is
 * changing, or that journal trimming is off. */
void cmd_status_print_notes(const json_t *j);
void cmd_status_print_pageservers(const json_t *j);

/* A safekeeper's state, worded for human-readable output. JSON and -H output use their own names
 * for the states. */
const char *cmd_safekeeper_state(const json_t *sk);
/* Print a line for each entry of the field "certificates", with its expiry. */
void cmd_status_print_certificates(const json_t *j);

#endif
