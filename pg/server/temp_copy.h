/* A copy of a cluster on a temporary branch: a private server on it, or an export of it. */
#ifndef PFS_PG_SERVER_TEMP_COPY_H
#define PFS_PG_SERVER_TEMP_COPY_H

#include "fs/client/temp_branch.h"
#include "pg/server/server.h"

#define PFS_PG_TEMP_PORT "5432" /* only a part of the socket's name: nobody else can see it */

/* Start a server that ends with this process, and wait until it is ready. Its socket is in the
 * branch's private directory, and it trusts whoever reaches that. Returns 1 if `interrupted` says
 * so. *server is zeros at first; end it in any case. */
int pfs_pg_temp_start(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      bool (*interrupted)(void), struct pfs_pg_cluster *c,
                      struct pfs_pg_child *server) PFS_MUST_USE;
/* The same without waiting; pfs_pg_server_wait() must follow. */
int pfs_pg_temp_spawn(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      bool (*interrupted)(void), struct pfs_pg_cluster *c,
                      struct pfs_pg_child *server) PFS_MUST_USE;
int pfs_pg_temp_end(const struct pfs_pg_child *server) PFS_MUST_USE;

/* Copy it to an ordinary directory, as in transfer.h. *out is the cluster there. Its
 * subscriptions are disconnected if the options say "copy", and reconnected if "original". */
int pfs_pg_temp_export(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                       const char *target, struct pfs_pg_cluster *out) PFS_MUST_USE;

#endif
