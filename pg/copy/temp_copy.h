/* A copy of a cluster on a temporary branch, and a private server on it. */
#ifndef PFS_PG_COPY_TEMP_COPY_H
#define PFS_PG_COPY_TEMP_COPY_H

#include "pg/copy/temp_branch.h"
#include "pg/process/server.h"

#define PFS_PG_TEMP_PORT "5432" /* only a part of the socket's name: nobody else can see it */

/* Find the cluster, with its programs and its configuration, and give the cluster's owner the
 * branch's private directory (temp_branch.h). */
int pfs_pg_temp_find(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                     struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Start a server that ends with this process, and wait until it is ready. Its socket is in the
 * branch's private directory, and it trusts whoever reaches that. Returns 1 if the thread is
 * canceled. *server is zeros at first; end it in any case. */
int pfs_pg_temp_start(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      struct pfs_pg_cluster *c, struct pfs_pg_child *server) PFS_MUST_USE;
/* Like pfs_pg_temp_start(), but don't wait; the caller must then call pfs_pg_server_wait().
 * pfs_pg_temp_end() stops the server with an immediate shutdown. */
int pfs_pg_temp_spawn(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      struct pfs_pg_cluster *c, struct pfs_pg_child *server) PFS_MUST_USE;
int pfs_pg_temp_end(const struct pfs_pg_child *server) PFS_MUST_USE;

#endif
