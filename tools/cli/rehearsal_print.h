/* Prints a rehearsal's report for people. */
#ifndef PFS_TOOLS_CLI_REHEARSAL_PRINT_H
#define PFS_TOOLS_CLI_REHEARSAL_PRINT_H

#include <stdio.h>

#include "pg/rehearse/verdict.h"

/* As text, or as GitHub's and GitLab's Markdown. */
void cmd_print_rehearsal(FILE *f, const struct pfs_rehearsal_report *report, bool markdown);

#endif
