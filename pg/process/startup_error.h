/* Reports why a server has exited, from its output or from the file of its logging collector. */
#ifndef PFS_PG_PROCESS_STARTUP_ERROR_H
#define PFS_PG_PROCESS_STARTUP_ERROR_H

#include "pg/process/server.h"

/* Set an error, PFS_EIO, with the last lines of the server's log. wait_ms: how long its logging
 * collector may take to write them. */
int pfs_pg_startup_error(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                         unsigned wait_ms, const char *title);

#endif
