/* Collects the Postgres servers that the user's environment and configuration files name, so that
 * connection_guard.h can name the setting that has led a command to one of them. Threads: one at a
 * time. */
#ifndef PFS_APPS_REHEARSE_GUARD_KNOWN_SERVERS_H
#define PFS_APPS_REHEARSE_GUARD_KNOWN_SERVERS_H

#include "apps/rehearse/guard/server_names.h"

struct pfs_named_server {
    struct pfs_server_name name; /* with the default host and port filled in */
    /* Where the server was named, such as "DB_HOST", "alembic.ini:58" or "the follower's
     * source". */
    char origin[256];
    bool is_setting; /* `origin` is a setting from which a command may have read the address */
};

/* A zeroed list is empty. The owner frees `all`. */
struct pfs_known_servers {
    struct pfs_named_server *all;
    size_t n;
    bool has_failed; /* an allocation has failed; the owner checks this once */
};

/* Add each server in `names`. */
void pfs_known_servers_add(struct pfs_known_servers *known, const struct pfs_server_names *names,
                           const char *origin, bool is_setting);
/* Add the servers named in the text of a configuration file: .env, INI, YAML, JSON or source
 * code. */
void pfs_known_servers_parse(struct pfs_known_servers *known, const char *file, const char *text);
/* Add the servers named in the environment, in libpq's files, and in the usual files of migration
 * tools in the working directory. Files that can't be read are skipped. */
void pfs_known_servers_collect(struct pfs_known_servers *known);

#endif
