/* Lets standbys on other hosts into a primary, so that nobody has to edit its configuration.
 *
 * They log in as a role that may only replicate, by a rule in pg_hba.conf. The volume carries its
 * password to them, in a file in the root of the primary's branch. That file belongs to the owner
 * of the root, usually root, so servers of copies can't read it, and base backups don't have it.
 * But whoever mounts a copy can. So hosts may share a secret (fs/node/client_conf.h), which is
 * mixed into what the file has: then the volume alone gives no password.
 *
 * Invariant: each new primary gives the role the password that its own branch has, before that is
 * first seen there. So a fail-over at any moment leaves the two alike. */
#ifndef PFS_PG_REPLICA_REPLICATION_ACCESS_H
#define PFS_PG_REPLICA_REPLICATION_ACCESS_H

#include "pg/cluster/sql.h"

#define PFS_REPLICATION_ROLE "pagefs_replicator"
#define PFS_REPLICATION_RULE "host replication " PFS_REPLICATION_ROLE " all scram-sha-256\n"

/* What a pg_hba.conf says about other hosts. */
struct pfs_pg_rules {
    bool has_ours;    /* a rule names our role */
    bool replication; /* another one is, or may be, about their replication */
    bool any;         /* another one is about them */
};
struct pfs_pg_rules pfs_pg_rules_judge(char *text);

/* Before a start: mark the cluster as one whose rules may be added to, unless an agent has run it
 * without that mark. So an upgrade opens no server to the network. */
int pfs_pg_access_adopt(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Before a start with the settings `given`: add the rule, if the cluster has that mark and no rule
 * of its own for replication from other hosts. With it, listen on all addresses, unless some are
 * configured, or that would put other rules into effect. The configuration must have been found. */
int pfs_pg_access_configure(const struct pfs_pg_cluster *c,
                            const struct pfs_pg_settings *given) PFS_MUST_USE;

/* On a new primary, whose branch has this root and name: if it has the rule, see to the role and
 * its password; if not, remove the password. May be repeated. */
int pfs_pg_access_grant(const struct pfs_pg_cluster *c, struct pfs_pg_session *conn,
                        const char *root, const char *branch) PFS_MUST_USE;

/* For the standby c: add the login to a connection string, if this state of the primary's branch
 * has a password. That goes into a file in /run/pagefs, for the cluster's owner. */
int pfs_pg_access_login(const struct pfs_pg_cluster *c, const char *root, const char *branch,
                        struct pfs_path *conninfo) PFS_MUST_USE;

#endif
