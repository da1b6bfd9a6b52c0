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
 * 5. An ordinary role of the source can get a password, and log in as itself. The new role has
 *    BYPASSRLS from then on, so that the views and functions that it has taken over from superusers
 *    give that role the same rows as in the source. It may not if a table that is left to a
 *    superuser has row security.
 *
 * A copy of such a copy has the role already, which only gets another name and password. Since an
 * untrusted user may have controlled it, the superuser's sessions run no code of the cluster's, and
 * the rules are applied again. That is skipped only for a copy of a *template*: a branch on which
 * the rules were applied in advance, and to which no client has ever connected. */
#ifndef PFS_PG_ROLES_DATABASE_ROLE_H
#define PFS_PG_ROLES_DATABASE_ROLE_H

#include "pg/roles/role_list.h"
#include "pg/sql/sql.h"
#include <stdatomic.h>

/* A server that lets superusers in without a password, and the role that is to be given the
 * cluster. */
struct pfs_db_login {
    struct pfs_pg_cluster cluster;
    struct pfs_path socket_dir;
    const char *port;
    bool is_sealed; /* only root reaches the socket */
    struct pfs_path role, password;
    /* The source's roles that can log in by rule 5, and so have a URL (role_list.h). */
    struct pfs_path roles;
    atomic_bool may_bypass; /* the role may have BYPASSRLS (rule 5); set by pfs_db_role_set_up() */
    bool superuser;         /* the role is a superuser, so the rules above aren't needed */
    bool is_of_template;    /* the rules are applied already, and may_bypass is the template's */
};

/* Set up the role, durably, and choose the database for its URL: `wanted` unless that is NULL.
 * Otherwise choose the only database that initdb hasn't created, or `inherited` if there are
 * several such databases, or postgres if there is none.
 * Errors: PFS_EINVAL there is no such database, or it isn't clear which; PFS_EIO. */
int pfs_db_role_set_up(struct pfs_db_login *l, const char *wanted, const char *inherited,
                       struct pfs_path *database) PFS_MUST_USE;
/* Durably apply the rules in a template, for copies with the same kind of role. The role has no
 * password there, and can't log in. Errors: PFS_EIO. */
int pfs_db_role_set_up_template(struct pfs_db_login *l) PFS_MUST_USE;
/* Durably give the roles their passwords, as pfs_db_role_set_up() does. Roles that no longer exist,
 * or have become superusers, are removed from l->roles. added: a role to add to that list, or NULL.
 * Errors: PFS_EINVAL the added role can't have a URL; PFS_EIO. */
int pfs_db_role_set_passwords(struct pfs_db_login *l, const char *added) PFS_MUST_USE;

/* Derive a password from a key and a text; "" if it can't be computed. */
struct pfs_path pfs_db_derive(const void *key, size_t key_len, const char *text);
/* Derive the password of one of the source's roles from the password of the database's own role. */
struct pfs_path pfs_db_role_password(const char *password, const char *role);

/* Apply rules 1, 3 and 4 to the database of a superuser's session. */
int pfs_db_role_hand_over(const struct pfs_db_login *l, struct pfs_pg_session *s) PFS_MUST_USE;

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
/* Run `query` as pfs_db_query_texts() does, and then run each text of its result as a statement, in
 * a transaction of its own. */
int pfs_db_run_generated(struct pfs_pg_session *s, const char *query, const char *arg) PFS_MUST_USE;

#endif
