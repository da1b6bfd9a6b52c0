/* Our own requests on a connection to a server. libpq can't make them: the connection carries a
 * client's session before or afterwards.
 * Threads: one at a time, which these functions block. Any may set is_abandoned. */
#ifndef PFS_APPS_DEV_ADDRESS_BACKEND_CLIENT_H
#define PFS_APPS_DEV_ADDRESS_BACKEND_CLIENT_H

#include <stdatomic.h>
#include <sys/un.h>

#include "apps/dev/text_list.h"
#include "pg/wire/message_build.h"

struct pfs_backend {
    struct pfs_pg_link link; /* without a client; requests are queued for link.server */
    uint64_t deadline_ns;
    atomic_bool is_abandoned; /* stop waiting */
    bool is_broken;           /* no further request can succeed */

    bool is_greeting;               /* a new client gets all messages of the login */
    struct pfs_conn_buf for_client; /* those; or else only reports of settings, and notifications */
    struct pfs_conn_buf key;        /* the body of BackendKeyData */

    /* The last answer. */
    struct pfs_text_list values;             /* the first of each row */
    struct pfs_conn_buf parameters, columns; /* the bodies of the two descriptions */
    char sqlstate[6], error[PFS_PG_REFUSAL_MAX];
};

/* Begin with an idle connection, which is then owned, or with -1. All requests share the time. */
void pfs_backend_init(struct pfs_backend *b, int fd, unsigned timeout_s);
/* Close the connection, and free the answers. */
void pfs_backend_release(struct pfs_backend *b);

/* Connect, in place of any earlier connection. The first request is a StartupMessage. */
void pfs_backend_dial(struct pfs_backend *b, const struct sockaddr_un *to);
/* Send the queued request, and wait for ReadyForQuery. False: sqlstate and error say why. */
bool pfs_backend_await(struct pfs_backend *b);
/* The same for a Query with this text. */
bool pfs_backend_query(struct pfs_backend *b, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

#endif
