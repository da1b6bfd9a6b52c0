/* Finds the arguments of a command that lead it to a server other than that of PGHOST and PGPORT.
 * Ambiguous arguments aren't reported, since the connect() filter stops such a connection later.
 * Threads: any. */
#ifndef PFS_APPS_REHEARSE_GUARD_SERVER_ARGUMENTS_H
#define PFS_APPS_REHEARSE_GUARD_SERVER_ARGUMENTS_H

#include "apps/rehearse/guard/server_names.h"

/* is_url: a URL or connection string names the server, rather than options or variables. */
typedef int pfs_server_argument_cb(void *ctx, const struct pfs_server_name *name, bool is_url);

/* Call cb for each server that the arguments name, also within a shell's -c. args ends with NULL. A
 * nonzero result ends the search and is returned. Errors: PFS_ENOMEM. */
int pfs_server_arguments_each(const char *const *args, pfs_server_argument_cb *cb,
                              void *ctx) PFS_MUST_USE;

#endif
