/* A minimal Postgres client for the requests that the proxy of `pagefs dev` (switchboard.h) itself
 * sends to a server. libpq can't be used, because the same connection carries a client's session
 * before or afterwards.
 * Threads: one at a time; these functions block. Any thread may set `is_abandoned`. */
#ifndef PFS_APPS_DEV_ADDRESS_BACKEND_CLIENT_H
#define PFS_APPS_DEV_ADDRESS_BACKEND_CLIENT_H

#include <stdatomic.h>
#include <sys/un.h>

#include "apps/dev/text_list.h"
#include "pg/wire/message_build.h"

struct pfs_backend {
    struct pfs_pg_link link; /* without a client; requests are queued for link.server */
    uint64_t deadline_ns;
    atomic_bool is_abandoned; /* set to make a waiting request give up */
    bool is_broken;           /* no further request can succeed */

    bool is_greeting; /* keep all messages of the login, for a new client */
    /* Messages to forward to the client: all if `is_greeting`, otherwise only ParameterStatus and
     * notifications. */
    struct pfs_conn_buf for_client;
    struct pfs_conn_buf key; /* the body of BackendKeyData */

    /* The response to the last request. */
    struct pfs_text_list values; /* the first value of each row */
    /* The bodies of ParameterDescription and RowDescription. */
    struct pfs_conn_buf parameters, columns;
    char sqlstate[6], error[PFS_PG_REFUSAL_MAX];
};

/* Initialize *b, which takes ownership of the idle connection `fd`; -1: no connection yet.
 * `timeout_s` limits all requests together. */
void pfs_backend_init(struct pfs_backend *b, int fd, unsigned timeout_s);
/* Close the connection, and free the stored responses. */
void pfs_backend_release(struct pfs_backend *b);

/* Connect, in place of any earlier connection. The first request is a StartupMessage. */
void pfs_backend_dial(struct pfs_backend *b, const struct sockaddr_un *to);
/* Send the queued request, and wait for ReadyForQuery. False: sqlstate and error say why. */
bool pfs_backend_await(struct pfs_backend *b);
/* Send a Query with this text, and wait as pfs_backend_await() does. */
bool pfs_backend_query(struct pfs_backend *b, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

#endif
