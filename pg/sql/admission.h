/* Finds out whether a running server admits clients. A failed login says nothing by itself, since
 * pagefs may only lack a password. So this tells the server's fault from ours. */
#ifndef PFS_PG_SQL_ADMISSION_H
#define PFS_PG_SQL_ADMISSION_H

#include "pg/sql/sql.h"

/* An SQL expression: how many more sessions an ordinary role can open. */
#define PFS_PG_FREE_CONNECTIONS                                                                    \
    "(current_setting('max_connections')::int"                                                     \
    " - current_setting('superuser_reserved_connections')::int"                                    \
    " - coalesce(current_setting('reserved_connections', true), '0')::int"                         \
    " - (select count(*) from pg_stat_activity where backend_type = 'client backend'))"

/* Log in as pfs_pg_sql_open_local_with() does, and check that an ordinary role could log in, too.
 * Ownership: the caller closes *out, which is NULL after an error.
 * Errors: PFS_EBUSY the server is full, refuses everybody or doesn't answer, and the message says
 *         which; PFS_EIO pagefs can't log in for another reason. */
int pfs_pg_admission_open(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                          const char *more, struct pfs_pg_session **out) PFS_MUST_USE;

#endif
