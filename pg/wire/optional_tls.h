/* Handles the start of a connection on a listener where TLS is optional. Drivers disagree about
 * whether TLS is the default, and about how a URL changes that, so one URL works for all drivers
 * only if the client may choose. */
#ifndef PFS_PG_WIRE_OPTIONAL_TLS_H
#define PFS_PG_WIRE_OPTIONAL_TLS_H

#include "pg/wire/relay_link.h"
#include "pg/wire/startup.h"

/* Decode what the client has sent so far, which is in `in`. Requests for encryption are answered
 * and removed, so the result's kind (startup.h) is PARTIAL, MESSAGE, CANCEL_REQUEST or INVALID. */
struct pfs_startup pfs_pg_link_read_startup(struct pfs_pg_link *link, struct pfs_tls *tls,
                                            struct pfs_conn_buf *in);

#endif
