/* Lets users with a grant (permissions on a volume, see pagefs-team(8)) log in, with a role's
 * password, to the servers that they start.
 *
 * pg_hba.conf often asks for passwords only on TCP. In that case the server listens on loopback, as
 * it would if root had started it, unless a rule admits TCP clients without credentials. The rules
 * aren't changed, so the Unix-domain sockets admit the same clients as before, and loopback admits
 * the same clients as on the original. */
#ifndef PFS_PG_POLICY_GRANT_LOGIN_H
#define PFS_PG_POLICY_GRANT_LOGIN_H

#include "pg/cluster/cluster.h"

/* Whether a rule for TCP in this file, or in one that it includes, asks for a password, and none is
 * `trust` or `ident`. False if a file can't be read. The files are read as the cluster's owner. */
bool pfs_pg_rules_want_passwords(const struct pfs_pg_cluster *c, const char *path);

/* Like pfs_pg_rules_want_passwords(), for the cluster's own pg_hba.conf. */
bool pfs_pg_grant_may_listen(const struct pfs_pg_cluster *c);

#endif
