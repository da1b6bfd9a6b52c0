/* Helpers that the Postgres-specific commands share. */
#ifndef PFS_APPS_SERVERS_CMD_PG_H
#define PFS_APPS_SERVERS_CMD_PG_H

#include "apps/cli/server_options.h"
#include "pg/instance/branch_restart.h"

#define CMD_IMPORT_INCOMPLETE 4 /* the exit code of an import that has continued after failures */

/* Do what `pagefs import` does, without its advice on standard output. */
int cmd_import_quietly(struct cmd_pg_options *o, const char *source,
                       const char *volume) PFS_MUST_USE;

/* If the volume is another user's, ask its mount to do `op` on the branch argv[optind]. Returns an
 * exit code, or -1 to continue. */
int cmd_pg_delegate(const struct cmd_pg_options *o, const char *op, char **argv);

/* After a branch was set back to an older state, print how pfs_pg_timelines_changed() has recovered
 * its clusters, and what to do about standbys and subscribers. is_own_past: the new state has no
 * WAL that a copy wrote. */
void cmd_pg_print_timelines(const json_t *reply, bool is_own_past);

/* Tells on standard error which servers are stopped and started. */
extern const struct pfs_pg_restart_report cmd_pg_restart_report;

/* For --restart: stop the branch's servers, call `work`, and start them again
 * (pfs_pg_restart_around()). The report goes to standard error. */
int cmd_pg_restart_around(const char *volume, const json_t *request, int (*work)(void *ctx),
                          void *ctx);

extern const struct cmd cmd_pg_start, cmd_pg_replica, cmd_pg_promote, cmd_pg_on_request;
extern const struct cmd cmd_pg_keep_warm, cmd_pg_renew;

#endif
