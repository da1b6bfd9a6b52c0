/* Prints a rehearsal's report for people. */
#ifndef PFS_TOOLS_CLI_REHEARSAL_PRINT_H
#define PFS_TOOLS_CLI_REHEARSAL_PRINT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

/* As text, or as GitHub's and GitLab's Markdown. The report must have been judged. */
void cmd_print_rehearsal(FILE *f, const json_t *report, bool markdown);

#endif
