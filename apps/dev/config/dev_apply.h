/* Gives a running server the roles, databases and extensions of a *description*: the desired
 * configuration, from pagefs.conf and options (dev_spec.h).
 * It adds and alters, never drops, and writes nothing if nothing differs. dev_postgresql_conf.h
 * does the same for settings. */
#ifndef PFS_APPS_DEV_CONFIG_DEV_APPLY_H
#define PFS_APPS_DEV_CONFIG_DEV_APPLY_H

#include "apps/dev/config/dev_spec.h"
#include "pg/sql/sql.h"

struct pfs_dev_server {
    const struct pfs_pg_cluster *cluster;
    const char *sockets; /* a directory; only the cluster's owner can use the socket */
    unsigned port;
    /* A *draft* server has no clients, and its branch is discarded after an error or a crash.
     * Databases that are loaded from a dump or scripts are created only on a draft, so none is ever
     * left half loaded. */
    bool is_draft;
    /* Databases that exist, but are so new that the description's scripts haven't run; or NULL. */
    const struct pfs_text_list *new_databases;
};

/* Apply the description to the server. An error's message names the entry that failed. Entries that
 * were applied before it stay in effect. */
int pfs_dev_apply(const struct pfs_dev_server *server, const struct pfs_dev_spec *d) PFS_MUST_USE;
/* Find out whether the server lacks a database that can only be created on a draft. */
int pfs_dev_needs_draft(const struct pfs_dev_server *server, const struct pfs_dev_spec *d,
                        bool *needs) PFS_MUST_USE;

/* Open a session as the cluster's superuser (pg/cluster/roles.h). */
int pfs_dev_connect(const struct pfs_dev_server *server, const char *database,
                    struct pfs_pg_session **out) PFS_MUST_USE;
/* Run the statement that a query generates, if it returns one. args: the query's parameters,
 * NULL-terminated. */
int pfs_dev_run_generated(struct pfs_pg_session *s, const char *query,
                          const char *const *args) PFS_MUST_USE;

/* --- its parts -------------------------------------------------------------------------------- */

/* dev_roles.c: create and alter the roles; give them their memberships. */
int pfs_dev_apply_roles(const struct pfs_dev_server *server, struct pfs_pg_session *s,
                        const struct pfs_dev_spec *d) PFS_MUST_USE;
int pfs_dev_apply_memberships(struct pfs_pg_session *s, const struct pfs_dev_spec *d) PFS_MUST_USE;
/* Make a role a member of the role that owns most tables of a database. */
int pfs_dev_share_tables(const struct pfs_dev_server *server, const char *database,
                         const char *role) PFS_MUST_USE;

/* dev_load.c: load a new database's dump, and run its scripts, as its owner. */
int pfs_dev_load(const struct pfs_dev_server *draft, const struct pfs_dev_spec *d,
                 const char *database, const char *owner) PFS_MUST_USE;

#endif
