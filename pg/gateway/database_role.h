/* Gives a copy of a cluster to a new login role. The role can do to the copy's data what their
 * owners could, and nothing to the machine:
 *
 * 1. It owns what superusers have made, apart from extensions, foreign servers and functions in
 *    untrusted languages. It is a member of all other roles, whose objects stay theirs.
 * 2. Those roles lose all that leads further: membership in superusers and in predefined roles,
 *    REPLICATION, CREATEROLE before Postgres 16, and grants on parameters, catalogs and restricted
 *    functions.
 * 3. Event triggers are disabled unless an extension provides their function. They would run as a
 *    superuser when a trusted extension is created. Functions that are left to a superuser
 *    lose SECURITY DEFINER.
 * 4. User mappings lose their options, which have passwords, and tables of file_fdw are empty.
 *
 * A copy of such a copy has the role already, which only gets another name and password. Since a
 * stranger may have controlled it, the superuser's sessions run no code of the cluster's. */
#ifndef PFS_PG_GATEWAY_DATABASE_ROLE_H
#define PFS_PG_GATEWAY_DATABASE_ROLE_H

#include "pg/cluster/sql.h"

/* A server that lets superusers in without a password, and the role that is to get it. */
struct pfs_db_login {
    const struct pfs_pg_cluster *cluster;
    const char *socket_dir, *port;
    const char *role, *password;
    bool superuser; /* then none of the above is needed */
};

/* Set up the role, durably, and choose the database for its URL: `wanted` unless that is NULL; the
 * only one that initdb hasn't made; `inherited` if there are several; postgres if there is none.
 * Errors: PFS_EINVAL there is no such database, or it isn't clear which; PFS_EIO. */
int pfs_db_role_set_up(const struct pfs_db_login *l, const char *wanted, const char *inherited,
                       struct pfs_path *database) PFS_MUST_USE;
/* Durably give a role that was set up the password. Errors: PFS_EIO. */
int pfs_db_role_set_password(const struct pfs_db_login *l) PFS_MUST_USE;

/* Open a session as a superuser, or as the role. */
int pfs_db_open_as_admin(const struct pfs_db_login *l, const char *database,
                         struct pfs_pg_session **out) PFS_MUST_USE;
int pfs_db_open_as_role(const struct pfs_db_login *l, const char *database,
                        struct pfs_pg_session **out) PFS_MUST_USE;

/* Run a query with $1 unless arg is NULL, and collect its first column as texts that each end with
 * '\0'. Ownership: the caller releases *out in any case. */
struct pfs_buf;
int pfs_db_query_texts(struct pfs_pg_session *s, const char *query, const char *arg,
                       struct pfs_buf *out) PFS_MUST_USE;
/* Run each statement that such a query gives, in a transaction of its own. */
int pfs_db_run_generated(struct pfs_pg_session *s, const char *query, const char *arg) PFS_MUST_USE;

#endif
