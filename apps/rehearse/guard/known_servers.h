/* The Postgres servers that the caller's environment and files name. Threads: one at a time. */
#ifndef PFS_APPS_REHEARSE_GUARD_KNOWN_SERVERS_H
#define PFS_APPS_REHEARSE_GUARD_KNOWN_SERVERS_H

#include "apps/rehearse/guard/server_names.h"

struct pfs_named_server {
    struct pfs_server_name name; /* complete */
    char origin[256];            /* "DB_HOST", "alembic.ini:58", "the follower's source" */
    bool is_setting;             /* a command may have taken the address from there */
};

/* A zeroed list is empty. The owner frees `all`. */
struct pfs_known_servers {
    struct pfs_named_server *all;
    size_t n;
    bool has_failed; /* an allocation has; the owner checks this once */
};

/* Add each of these. */
void pfs_known_servers_add(struct pfs_known_servers *known, const struct pfs_server_names *names,
                           const char *origin, bool is_setting);
/* Add those in the text of a file of settings: .env, INI, YAML, JSON or source code. */
void pfs_known_servers_parse(struct pfs_known_servers *known, const char *file, const char *text);
/* Add those of the environment, of libpq's files, and of the usual files of migration tools in the
 * working directory. Files that can't be read are skipped. */
void pfs_known_servers_collect(struct pfs_known_servers *known);

#endif
