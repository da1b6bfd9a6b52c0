/* Internals of the Postgres proxy in switchboard.h. The *route* names the server that clients
 * should use, and is set by the proxy's caller, its *owner*. A connection goes through these
 * stages:
 *
 *     stage      waits for                                  then
 *     GREETING   StartupMessage                             LOOKUP; CANCEL after a CancelRequest
 *     CANCEL     the server to hang up
 *     LOOKUP     a server, and the role's password from it  PASSWORD
 *     PASSWORD   the client's proof                         DETACHED
 *     DETACHED   a reason to have a server, and a server    ATTACHED
 *     ATTACHED   the route to lead elsewhere                DETACHED; LOST if its state is unknown
 *     LOST       a statement, to answer it with an error
 *
 * Our own requests to a server may wait for another client's locks, so they run as a *job* in a
 * thread. Meanwhile the event loop only gathers that client's bytes.
 *
 * Functions that handle a connection return false to have it closed. */
#ifndef PFS_APPS_DEV_ADDRESS_SWITCHBOARD_IMPL_H
#define PFS_APPS_DEV_ADDRESS_SWITCHBOARD_IMPL_H

#include <pthread.h>

#include "apps/dev/address/password_check.h"
#include "apps/dev/address/session_state.h"
#include "apps/dev/address/switchboard.h"
#include "pg/process/server.h"
#include "pg/wire/conversation.h"
#include "pg/wire/relay.h"

#define PFS_DEV_CONN_LOGIN_S 60 /* the login timeout, as in Postgres */

enum pfs_dev_conn_stage {
    PFS_DEV_CONN_GREETING,
    PFS_DEV_CONN_CANCEL,
    PFS_DEV_CONN_LOOKUP,
    PFS_DEV_CONN_PASSWORD,
    PFS_DEV_CONN_DETACHED,
    PFS_DEV_CONN_ATTACHED,
    PFS_DEV_CONN_LOST,
};

struct pfs_dev_conn;

struct pfs_dev_conn_job {
    bool (*run)(struct pfs_dev_conn *c);                        /* in the thread */
    bool (*finish)(struct pfs_dev_conn *c, bool has_succeeded); /* in the event loop */
    unsigned timeout_s;
};

struct pfs_dev_conn {
    struct pfs_pg_link link;
    struct pfs_switchboard *board;
    enum pfs_dev_conn_stage stage;
    uint64_t deadline_ns; /* to log in, or to leave its server */
    bool needs_route;     /* it is waiting for the switchboard's owner to set a route */

    const struct pfs_dev_conn_job *job; /* NULL: none runs */
    pthread_t thread;
    atomic_bool job_is_done;
    bool job_has_succeeded;
    struct pfs_backend backend; /* the job's connection */

    /* The client's login. */
    struct pfs_conn_buf startup;
    struct pfs_password_check password;
    struct pfs_client_origin origin;
    struct pfs_pg_server own_server; /* the one on origin.data */
    bool is_on_unix_socket;
    bool is_trusted; /* it needs no password */
    bool is_replication;
    bool is_admitted; /* the client has been told that it is logged in */
    /* The server rejected the role, and the owner was asked to update the server's authentication
     * rules. */
    bool has_retried;

    /* The current server. The client keeps using the cancel key of its first server. */
    struct pfs_switchboard_route route;
    bool has_own_route; /* to `own_server`; the session never moves */
    struct sockaddr_un socket;
    struct pfs_conn_buf client_key, server_key;
    struct pfs_conversation conversation;
    uint64_t observed_bytes; /* client bytes examined so far, counted like link.server.sent_bytes */
    bool is_leaving;
    bool server_is_stopping;

    /* The state that the session carries over to its next server. */
    struct pfs_session_hints hints;
    struct pfs_session_state state;
    bool is_listening;
    uint64_t retry_ns; /* when the session next asks for a server, to resume LISTEN */

    char error[PFS_PG_REFUSAL_MAX]; /* the error to return for the client's next request; or "" */
    bool is_skipping; /* `error` was sent, and the rest of the request is being discarded */
    struct pfs_pg_framer skipped;
};

struct pfs_switchboard {
    struct pfs_switchboard_config config;
    struct pfs_pg_relay relay;
    struct pfs_tls *tls;
    struct pfs_switchboard_route route;
    bool in_doubt;
    /* While the route or failure that the owner has reported is being applied: the error message
     * for clients that still have no server. */
    const char *failure;
    atomic_bool needs_visit;
    uint64_t sweep_ns;
};

/* --- switchboard.c ---------------------------------------------------------------------------- */

/* Check that the route is still current; see rule 1 in switchboard.h. */
bool pfs_switchboard_route_holds(struct pfs_switchboard *b);
/* Set c->route and c->socket if a server is available. Otherwise set c->needs_route. */
bool pfs_dev_conn_find_server(struct pfs_dev_conn *c);
/* The address of a server's socket. */
struct sockaddr_un pfs_switchboard_socket_of(const struct pfs_pg_server *server);
/* Whether the server in c->route still accepts connections. */
bool pfs_dev_conn_server_is_up(const struct pfs_dev_conn *c);
/* Start a job, which takes over the connection fd unless that is -1. */
bool pfs_dev_conn_start(struct pfs_dev_conn *c, const struct pfs_dev_conn_job *job, int fd);
/* Send the client a fatal error, and return false. */
bool pfs_dev_conn_refuse(struct pfs_dev_conn *c, const char *sqlstate, const char *text);

/* --- switchboard_login.c, switchboard_detached.c and switchboard_attached.c ------------------- */

/* Advance a connection as far as possible. The first function handles the stages up to PASSWORD,
 * the second DETACHED and LOST, and the third ATTACHED. */
bool pfs_dev_conn_step_login(struct pfs_dev_conn *c);
bool pfs_dev_conn_step_detached(struct pfs_dev_conn *c);
bool pfs_dev_conn_step_attached(struct pfs_dev_conn *c);
/* Forward bytes from the server to the client. */
bool pfs_dev_conn_relay(struct pfs_dev_conn *c, const unsigned char *bytes, size_t len);
/* Set c->error for a session that couldn't move to another server, or lost some of its state in the
 * move. */
void pfs_dev_conn_note_loss(struct pfs_dev_conn *c, const char *why);

#endif
