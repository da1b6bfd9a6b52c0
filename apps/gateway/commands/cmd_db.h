/* What `pagefs db run` shares with the other commands for databases. */
#ifndef PFS_APPS_GATEWAY_COMMANDS_CMD_DB_H
#define PFS_APPS_GATEWAY_COMMANDS_CMD_DB_H

#include "apps/cli/cmd.h"

#define CMD_DB_SETTINGS_MAX 16

/* The command-line values for the fields of a request; NULL or false: not given. */
struct cmd_db_fields {
    const char *name, *from, *to, *expires, *database, *role, *max_age, *max_lag;
    const char *mask, *script;                     /* paths of files */
    const char *settings[CMD_DB_SETTINGS_MAX + 1]; /* NAME=VALUE */
    uint64_t replicas;
    bool checkpoint, superuser, read_only, read_write;
};

#define CMD_DB_OPTIONS(f)                                                                          \
    CMD_ROW("from", 'f', "POINT",                                                                  \
            "a database, a branch, BRANCH@TIME, BRANCH@-5min, a snapshot; default: the default "   \
            "branch, or the root of your token's subtree",                                         \
            .text = &(f)->from),                                                                   \
        CMD_ROW("database", 'd', "NAME", "the Postgres database, if the cluster has several",      \
                .text = &(f)->database),                                                           \
        CMD_ROW("role", 'U', "NAME",                                                               \
                "log in as this role of the source, with its privileges and settings",             \
                .text = &(f)->role),                                                               \
        CMD_ROW("max-age", 0, "SPAN",                                                              \
                "accept data this old, such as 5min, to skip crash recovery",                      \
                .text = &(f)->max_age),                                                            \
        CMD_ROW("checkpoint", 0, NULL, "shorten crash recovery by a checkpoint on the source",     \
                .flag = &(f)->checkpoint),                                                         \
        CMD_ROW("set", 0, "NAME=VALUE",                                                            \
                "size its server: shared_buffers, max_connections, work_mem and others",           \
                .texts = (f)->settings, .max = CMD_DB_SETTINGS_MAX),                               \
        CMD_ROW("read-only", 0, NULL, "let no client change its data", .flag = &(f)->read_only),   \
        CMD_ROW("superuser", 'S', NULL, "make the role a superuser, if your token allows that",    \
                .flag = &(f)->superuser)

/* Build the request for an operation. Ownership: the caller releases *request, also after an error.
 * Errors: PFS_EINVAL; a file can't be read. */
int cmd_db_request(const char *op, const struct cmd_db_fields *fields,
                   json_t **request) PFS_MUST_USE;

/* Return the URL in a reply, borrowed. Returns NULL and sets the error message if the reply has no
 * postgresql:// URL, or the URL has control characters. */
const char *cmd_db_url(const json_t *reply);

extern const struct cmd cmd_db_run, cmd_db_rehearse;

#endif
