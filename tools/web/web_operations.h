/* The calls that `pagefs web` serves besides those of the gateway's HTTP API. They have the same
 * checks and rights as the commands of the user who has started it. */
#ifndef PFS_TOOLS_WEB_WEB_OPERATIONS_H
#define PFS_TOOLS_WEB_WEB_OPERATIONS_H

#include "fs/api/operation.h"

/* The table of these calls. with_rows: they may read tables. with_project: they may use the project
 * of `pagefs dev` in the working directory. Threads: call it before any thread starts. */
const struct pfs_operation *web_operations(bool with_rows, bool with_project);

/* The main function of the child process that serves a call which starts servers. It reads a
 * request from standard input, prints the answer or an error, and returns the exit code. */
int web_answer_parent(char **argv, const char *volume);

#endif
