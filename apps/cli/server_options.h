/* The command-line options of the commands that start, stop or import Postgres servers. */
#ifndef PFS_APPS_CLI_SERVER_OPTIONS_H
#define PFS_APPS_CLI_SERVER_OPTIONS_H

#include "apps/cli/cmd.h"
#include "pg/process/server.h"

struct pfs_pg_import;

struct cmd_pg_options {
    struct pfs_pg_options pg; /* the caller releases its settings */
    const char *volume, *mode, *name, *listen, *idle, *locale, *database, *role;
    struct pfs_path excluded_schemas, excluded_extensions; /* separated by commas */
    struct pfs_consent consent;                            /* the command sets its names */
    bool json, script, switch_over, logical, replace, update, force, keep_going, insecure;

    /* For replicas. */
    const char *renew_after;
    bool ends_idle, watch;

    /* For `import` and `dev init`: further operands may follow the first, and are returned here. */
    bool takes_more_dumps;
    char *const *more_dumps;
    unsigned n_more_dumps;

    /* For `dev init`. */
    bool superuser, forget;
    bool operand_is_optional;
    bool has_failures; /* set by an import with keep_going */
    /* As in struct pfs_pg_import (pg/import/import.h). */
    int (*initdb)(const struct pfs_pg_import *im, const char *encoding);
    int (*adjust)(const struct pfs_pg_import *im, bool is_loaded);
    void *adjust_ctx;
    const struct pfs_pg_settings *load_settings; /* for the server that loads a dump; or NULL */
};

/* Parse the options. Returns an exit code, or -1 to continue. */
int cmd_pg_read_options(const struct cmd *cmd, int argc, char **argv, unsigned operands,
                        struct cmd_pg_options *o);
/* The `take` callback of an option: add NAME=VALUE to a struct pfs_pg_settings. */
int cmd_pg_take_setting(void *settings, const char *text);
#define CMD_FOREIGN_SERVERS(flag_out)                                                              \
    CMD_ROW("foreign-servers", 0, NULL,                                                            \
            "let a copy use its original's foreign servers and dblink, and change their data",     \
            .flag = (flag_out))
#define CMD_PG_SET(to)                                                                             \
    CMD_ROW("set", 0, "NAME=VALUE", "a Postgres setting, such as config_file=PATH; repeatable",    \
            .take = cmd_pg_take_setting, .ctx = (to))
#define CMD_URL_DATABASE(to)                                                                       \
    CMD_ROW("database", 'd', "NAME", "the database in the URL (default: the largest)", .text = (to))
#define CMD_URL_ROLE(to)                                                                           \
    CMD_ROW("role", 'U', "NAME", "the role in the URL (default: the owner of most tables)",        \
            .text = (to))

#endif
