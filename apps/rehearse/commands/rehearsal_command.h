/* What `pagefs rehearse` and `db rehearse` share: everything except creating the
 * copy. */
#ifndef PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_COMMAND_H
#define PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_COMMAND_H

#include "apps/cli/db_command.h"
#include "apps/rehearse/guard/connection_guard.h"
#include "apps/rehearse/verdict.h"
#include "base/json.h"

struct cmd_rehearsal {
    struct pfs_rehearsal_limits limits;
    const char *warm, *ignore;
    bool json, markdown, hides_values, shows_values, allows_foreign_servers;
    struct pfs_guard guard;
};

#define CMD_REHEARSAL_DEFAULTS                                                                     \
    {                                                                                              \
        .limits = { PFS_NO_LIMIT, PFS_NO_LIMIT, PFS_NO_LIMIT, PFS_NO_LIMIT, PFS_NO_LIMIT }         \
    }

#define CMD_REHEARSAL_OPTIONS(r)                                                                   \
    CMD_ROW("max-lock", 0, "SPAN",                                                                 \
            "limit: a table's writers or readers are blocked; default: 1s, or none with --strict", \
            .span = &(r)->limits.lock_ns),                                                         \
        CMD_ROW("max-time", 0, "SPAN", "limit: the time of all transactions",                      \
                .span = &(r)->limits.time_ns),                                                     \
        CMD_ROW("max-wal", 0, "SIZE", "limit: the WAL that they write",                            \
                .size = &(r)->limits.wal_bytes),                                                   \
        CMD_ROW("max-rows", 0, "N", "limit: rows of a table that one of them updates or deletes",  \
                .number = &(r)->limits.rows, .max = INT64_MAX - 1),                                \
        CMD_ROW("max-destroyed", 0, "N",                                                           \
                "limit: rows that a table loses, or values of a dropped column",                   \
                .number = &(r)->limits.destroyed, .max = INT64_MAX - 1),                           \
        CMD_ROW("strict", 0, NULL, "also fail on locks and all other hazards",                     \
                .flag = &(r)->limits.is_strict),                                                   \
        CMD_ROW("warm", 0, "REGEX", "first read only the tables whose SCHEMA.NAME matches",        \
                .text = &(r)->warm),                                                               \
        CMD_ROW("ignore", 0, "REGEX", "leave out the tables that match, such as the tool's own",   \
                .text = &(r)->ignore),                                                             \
        CMD_ROW("show-values", 0, NULL,                                                            \
                "report literals and error messages to a file or pipe, too",                       \
                .flag = &(r)->shows_values),                                                       \
        CMD_ROW("hide-values", 0, NULL, "don't report them even on a terminal",                    \
                .flag = &(r)->hides_values),                                                       \
        CMD_ROW("foreign-servers", 0, NULL, "go on even if the copy could reach foreign servers",  \
                .flag = &(r)->allows_foreign_servers),                                             \
        CMD_ROW("allow-connect", 0, "ADDRESS",                                                     \
                "let the command reach this HOST:PORT or socket, too, or \"all\"; repeatable",     \
                .texts = (r)->guard.allowed, .max = PFS_GUARD_ALLOWED_MAX),                        \
        CMD_ROW("markdown", 0, NULL, "print Markdown", .flag = &(r)->markdown),                    \
        CMD_JSON(&(r)->json)

/* Truncate a table of options before CMD_REHEARSAL_OPTIONS, for a command that doesn't rehearse. */
void cmd_rehearsal_drop_options(struct pfs_option *options, const struct cmd_rehearsal *r);

#define CMD_REHEARSAL_HELP                                                                         \
    "Run a migration on a fresh copy, and report its locks, times, rewrites and losses.\n"         \
    "The command must connect by DATABASE_URL, or by PGHOST, PGPORT, PGUSER,\n"                    \
    "PGPASSWORD and PGDATABASE. Its output goes to standard error. The copy is deleted.\n"         \
    "The command can connect only to the copy, to itself, and to what --allow-connect\n"           \
    "names. Lost or overwritten data, or a failed statement, fails the rehearsal.\n"               \
    "In a project of `pagefs dev`, the usual URL leads the command to the copy, too.\n"            \
    "The section [rehearse] of pagefs.conf(5) adapts the rules to your deployment.\n"

#define CMD_REHEARSAL_EXIT_CODES                                                                   \
    "0 the migration passes; 1 it destroys data, has a failed statement or another hazard, or "    \
    "exceeds a limit; 2 the command has failed, or sent nothing; 125 there is no copy, no guard "  \
    "or no full report, or wrong usage; 126 the command can't be run; 127 it isn't found"

/* Read the policy and check that the command can be guarded, before a copy is made.
 * Returns -1 to go on, and then the caller releases r; or else the exit code. */
int cmd_rehearsal_prepare(struct cmd_rehearsal *r, char **argv);
void cmd_rehearsal_release(struct cmd_rehearsal *r);

/* A copy whose server is ready, and has recovered completely. */
struct cmd_rehearsal_copy {
    const char *name, *conninfo;
    /* The conninfo of the *baseline*: a copy of this copy, which isn't migrated. */
    struct pfs_path baseline;
    struct pfs_path no_baseline; /* if there is no baseline: the reason */
    const char *machine;         /* the machine on which the copy runs; NULL: this machine */
    const json_t *traffic;       /* the answer of pg.traffic, or of cmd_traffic_unknown() */
    void (*tick)(void *ctx);     /* called now and then; may be NULL */
    void *ctx;
    struct pfs_copy_traits traits;
};

/* Note that creating the baseline has just failed. */
void cmd_rehearsal_lacks_baseline(struct cmd_rehearsal_copy *copy);
/* Build a value for `traffic` that only says why production's traffic is unknown. The caller
 * releases it. */
json_t *cmd_traffic_unknown(const char *why);

/* Run the migration's command against the copy, and print the report. Returns a code as
 * cmd_run_command() does. Call cmd_run_catch_signals() first. */
int cmd_rehearse_on(struct cmd_rehearsal *r, const struct cmd_rehearsal_copy *copy, char **argv);

#endif
