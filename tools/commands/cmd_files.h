/* `pagefs ls` for the web page. */
#ifndef PFS_TOOLS_COMMANDS_CMD_FILES_H
#define PFS_TOOLS_COMMANDS_CMD_FILES_H

#include <stdio.h>

#include "base/err.h"

/* Write to `out` what `pagefs ls --script POINT[:PATH]` prints. Threads: one at a time. */
int cmd_ls_script(const char *volume, const char *operand, FILE *out) PFS_MUST_USE;

#endif
