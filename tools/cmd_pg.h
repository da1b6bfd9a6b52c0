/* Shared by the commands that know Postgres. */
#ifndef PFS_TOOLS_CMD_PG_H
#define PFS_TOOLS_CMD_PG_H

#include "pg/cluster/server.h"
#include "tools/cli/cmd.h"

struct pfs_pg_import;

struct cmd_pg_options {
    struct pfs_pg_options pg; /* the caller releases its settings */
    const char *volume, *mode, *name, *listen, *idle, *locale, *database, *role;
    struct pfs_path excluded_schemas, excluded_extensions; /* with commas */
    bool json, script, switch_over, logical, replace, force, keep_going;

    /* For replicas. */
    const char *renew_after;
    bool ends_idle, watch;

    /* For `dev init`. */
    bool superuser, forget;
    bool operand_is_optional;
    bool has_failures; /* set by an import with keep_going */
    int (*adjust)(const struct pfs_pg_import *im, bool is_loaded); /* see import.h */
    void *adjust_ctx;
    const struct pfs_pg_settings *load_settings; /* for the server that loads a dump; or NULL */
};

/* Parse the options. Returns an exit code, or -1 to continue. */
int cmd_pg_read_options(const struct cmd *cmd, int argc, char **argv, unsigned operands,
                        struct cmd_pg_options *o);
/* For a row of options: add NAME=VALUE to a struct pfs_pg_settings. */
int cmd_pg_take_setting(void *settings, const char *text);
#define CMD_PG_SET(to)                                                                             \
    CMD_ROW("set", 0, "NAME=VALUE", "a Postgres setting, such as config_file=PATH; repeatable",    \
            .take = cmd_pg_take_setting, .ctx = (to))
#define CMD_URL_DATABASE(to)                                                                       \
    CMD_ROW("database", 'd', "NAME", "the database in the URL (default: the largest)", .text = (to))
#define CMD_URL_ROLE(to)                                                                           \
    CMD_ROW("role", 'U', "NAME", "the role in the URL (default: the owner of most tables)",        \
            .text = (to))

#define CMD_IMPORT_INCOMPLETE 4 /* an exit code */

/* Do what `pagefs import` does, without its advice on standard output. */
int cmd_import_quietly(struct cmd_pg_options *o, const char *source,
                       const char *volume) PFS_MUST_USE;

/* If the volume is another user's, ask its mount to do `op` on the branch argv[optind]. Returns an
 * exit code, or -1 to continue. */
int cmd_pg_delegate(const struct cmd_pg_options *o, const char *op, char **argv);

/* Print for people what pfs_pg_timelines_changed() has done, and what to do about standbys and
 * subscribers. is_own_past: the new state has no WAL that a copy wrote. */
void cmd_pg_print_timelines(const json_t *reply, bool is_own_past);

/* For --restart: pfs_pg_restart_around(), with its report on standard error. */
int cmd_pg_restart_around(const char *volume, const json_t *request, int (*work)(void *ctx),
                          void *ctx);

extern const struct cmd cmd_pg_start, cmd_pg_replica, cmd_pg_promote, cmd_pg_on_request;
extern const struct cmd cmd_pg_keep_warm, cmd_pg_renew;

#endif
