/* Gives TLS to a server that has no certificate of its own. */
#ifndef PFS_PG_POLICY_DEFAULT_TLS_H
#define PFS_PG_POLICY_DEFAULT_TLS_H

#include "pg/process/server.h"

/* Write a new self-signed certificate and its key into the data directory, and add the settings
 * that turn TLS on with it. Does nothing if this Postgres was built without TLS, since it wouldn't
 * start with ssl=on. */
int pfs_pg_default_tls(const struct pfs_pg_cluster *c,
                       struct pfs_pg_settings *settings) PFS_MUST_USE;

#endif
