/* Configures a primary to accept standbys on other hosts, without manual edits.
 *
 * A rule in pg_hba.conf admits them as a replication role, over TLS. The role's password is derived
 * from a random file in the root directory of the primary's branch, and from a secret that the
 * hosts share outside the volume (fs/node/client_conf.h). Anyone who mounts a copy can read the
 * file, so without the secret the role has no password, and nobody can log in with it.
 *
 * Invariant: each new primary sets the role's password from its own branch's file, and a new
 * password is set before it appears in the file. So the role and the file agree after a fail-over
 * at any moment. */
#ifndef PFS_PG_REPLICA_REPLICATION_ACCESS_H
#define PFS_PG_REPLICA_REPLICATION_ACCESS_H

#include "pg/cluster/server_settings.h"
#include "pg/sql/sql.h"

#define PFS_REPLICATION_ROLE "pagefs_replicator"
#define PFS_REPLICATION_RULE "hostssl replication " PFS_REPLICATION_ROLE " all scram-sha-256\n"

/* What a pg_hba.conf says about other hosts. */
struct pfs_pg_rules {
    bool has_ours;    /* a rule names our role */
    bool replication; /* another rule covers, or may cover, replication from other hosts */
    bool any;         /* another rule covers connections from other hosts */
};
struct pfs_pg_rules pfs_pg_rules_judge(char *text);

/* Call this before starting the server. Creates the file PFS_PG_ACCESS_MARK, which permits pagefs
 * to add its rule to pg_hba.conf. Does nothing if the last start was by `pagefs ha` (recognized by
 * hot_standby on its command line), so that upgrading pagefs opens no existing server to the
 * network. */
int pfs_pg_access_adopt(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Call this before a start with the settings `given`. Adds PFS_REPLICATION_RULE if the cluster was
 * marked by pfs_pg_access_adopt(), and has no rule of its own for replication from other hosts. The
 * server is then also set to listen on all addresses, unless addresses are configured, or doing so
 * would put other rules into effect. c->config must be set. */
int pfs_pg_access_configure(const struct pfs_pg_cluster *c,
                            const struct pfs_pg_settings *given) PFS_MUST_USE;

/* Call this before a start with these settings. If pg_hba.conf has our rule, and neither the
 * configuration nor the settings mention ssl, adds those of pfs_pg_default_tls(). c->config must be
 * set. */
int pfs_pg_access_encrypt(const struct pfs_pg_cluster *c,
                          struct pfs_pg_settings *settings) PFS_MUST_USE;

/* On a new primary, whose branch has this root and name: if pg_hba.conf has our rule, set up the
 * role and its password; if not, remove the password file. May be repeated. Errors:
 * PFS_EPERM this host has no secret, and the role is locked. */
int pfs_pg_access_grant(const struct pfs_pg_cluster *c, struct pfs_pg_session *conn,
                        const char *root, const char *branch) PFS_MUST_USE;

/* For the standby `c`: add the replication role's login to `conninfo`, if there is a password file
 * for `branch` in `root`, the root directory of a state of the primary's branch. The password goes
 * into a file in /run/pagefs, for the cluster's owner. Does nothing unless the effective uid is
 * 0. Errors: PFS_EPERM this host has no secret. */
int pfs_pg_access_login(const struct pfs_pg_cluster *c, const char *root, const char *branch,
                        struct pfs_path *conninfo) PFS_MUST_USE;

#endif
