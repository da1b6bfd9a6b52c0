/* Prints a rehearsal's report for people. */
#ifndef PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_PRINT_H
#define PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_PRINT_H

#include <stdio.h>

#include "apps/rehearse/verdict.h"

/* Print the report as plain text or, with `markdown`, in the Markdown of GitHub and GitLab. */
void cmd_print_rehearsal(FILE *f, const struct pfs_rehearsal_report *report, bool markdown);

#endif
