/* What `pagefs db` and `pagefs dev` share: running a user's command on a database, and printing. */
#ifndef PFS_APPS_CLI_DB_COMMAND_H
#define PFS_APPS_CLI_DB_COMMAND_H

#include <stdatomic.h>

#include "apps/cli/cmd.h"
#include "base/err.h"

/* As with env(1) and timeout(1). */
enum { CMD_RUN_FAILED = 125, CMD_RUN_CANT = 126, CMD_RUN_NOT_FOUND = 127 };
#define CMD_RUN_EXIT_CODES                                                                         \
    "the command's, or 128 plus the signal that has ended it; 125 there is no database, or wrong " \
    "usage; 126 the command can't be run; 127 it isn't found"

extern atomic_int cmd_run_caught; /* a signal that came while no command ran */
/* Set by such a signal, and when the command exits; cancels a request. */
extern atomic_bool cmd_run_cancel;

/* From now on, signals go to the command, also after pfs_cancel_on_signals(). Those that are
 * ignored, as under nohup, stay so. */
void cmd_run_catch_signals(void);

/* Put a database into the environment. url: postgresql://USER:PASSWORD@HOST:PORT/NAME[?QUERY]. */
int cmd_run_set_variables(const char *name, const char *url) PFS_MUST_USE;

/* Run the command at argv[optind], and meanwhile call `tick` now and then, unless that is NULL.
 * `prepare` runs in the child process, as described for struct pfs_child; it may be NULL.
 * Returns its exit code, or minus the signal that has ended it. */
int cmd_run_command(char **argv, const char *(*prepare)(void *ctx), void *prepare_ctx,
                    void (*tick)(void *ctx), void *ctx);
/* Convert a result of cmd_run_command() to this process's exit code. Call it last: after a Ctrl-C
 * it doesn't return. */
int cmd_run_exit_code(int code);

/* Print parts of a schema, which may have control characters. */
void cmd_print_schema_text(const char *text);

#endif
