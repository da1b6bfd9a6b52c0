/* What `pagefs db` and `pagefs dev` share: running a user's command on a database, and printing. */
#ifndef PFS_APPS_CLI_DB_COMMAND_H
#define PFS_APPS_CLI_DB_COMMAND_H

#include <stdatomic.h>

#include "apps/cli/cmd.h"
#include "base/err.h"

/* Exit codes, with the same meanings as in env(1) and timeout(1). */
enum { CMD_RUN_FAILED = 125, CMD_RUN_CANT = 126, CMD_RUN_NOT_FOUND = 127 };
#define CMD_RUN_EXIT_CODES                                                                         \
    "the command's, or 128 plus the signal that has ended it; 125 there is no database, or wrong " \
    "usage; 126 the command can't be run; 127 it isn't found"

/* The number of a signal that arrived while the user's command wasn't running. */
extern atomic_int cmd_run_caught;
/* A flag for canceling requests. It is set along with `cmd_run_caught`, and when the user's command
 * exits. */
extern atomic_bool cmd_run_cancel;

/* From now on, signals go to the command, also after pfs_cancel_on_signals(). Those that are
 * ignored, as under nohup, stay so. */
void cmd_run_catch_signals(void);

/* Set DATABASE_URL and libpq's environment variables from `url`, and PAGEFS_DB to `name`. url:
 * postgresql://USER:PASSWORD@HOST:PORT/NAME[?QUERY]. */
int cmd_run_set_variables(const char *name, const char *url) PFS_MUST_USE;

/* Run the command at argv[optind], and meanwhile call `tick` now and then, unless that is NULL.
 * `prepare` runs in the child process, as described for struct pfs_child; it may be NULL. Returns
 * the command's exit code, or the negated number of the signal that killed it. */
int cmd_run_command(char **argv, const char *(*prepare)(void *ctx), void *prepare_ctx,
                    void (*tick)(void *ctx), void *ctx);
/* Convert a result of cmd_run_command() to this process's exit code. Call it last: after a Ctrl-C
 * it doesn't return. */
int cmd_run_exit_code(int code);

/* Print text from a database's schema. Control characters other than newline and tab are printed as
 * "?". */
void cmd_print_schema_text(const char *text);

#endif
