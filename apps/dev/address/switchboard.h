/* A Postgres proxy that offers one address in front of changing servers. It checks a client's
 * password itself, so one URL works for all servers. It then connects the client to the socket of
 * the server in the *route*, which the *owner* (the caller of these functions) sets.
 *
 * 1. Whatever a client sends is first read. Then the owner is asked whether the route is still
 *    current, and only then is the data forwarded. So nothing that was sent after a change reaches
 *    a server that was chosen before the change.
 * 2. While the route is *in doubt* (possibly stale), the clients' data is buffered.
 * 3. If the route changes to another server, an idle session is detached from the old server
 *    without any message to its client. The client's next statement resumes the session on the new
 *    server, or gets an error.
 * 4. A command of `pagefs dev run` is connected to that run's copy instead, whatever the route is,
 *    and a server's own process is connected to that server.
 *
 * docs/design/dev-address.md has the cases.
 * Threads: only one thread calls these functions. */
#ifndef PFS_APPS_DEV_ADDRESS_SWITCHBOARD_H
#define PFS_APPS_DEV_ADDRESS_SWITCHBOARD_H

#include <stdbool.h>
#include <sys/types.h>

#include "apps/dev/address/client_worktree.h"
#include "base/path.h"
#include "pg/sql/passwords.h"

struct pfs_switchboard;

struct pfs_switchboard_config {
    int listener, second_listener; /* borrowed; the second may be -1 */
    struct pfs_client_scope scope; /* borrowed; clients outside it are refused */
    /* Besides its own password, a role can log in with this secret mixed with its name
     * (pfs_pg_password_mix()). */
    struct pfs_pg_password secret;
    bool trusts_all;               /* no client needs a password; those of a Unix socket never do */
    bool insecure;                 /* clients from beyond loopback need no TLS */
    const char *full_disk_hint;    /* added to a server's error about a full disk */
    const char *no_database_hint;  /* added to its refusal of a database that is missing */
    bool (*is_current)(void *ctx); /* see rule 1 */
    void *ctx;
};

struct pfs_switchboard_route {
    pid_t pid;            /* of the server; 0: none runs */
    struct pfs_path data; /* its data directory */
    bool takes_logins;    /* its socket lets the roles in without a password */
    char superuser[64];   /* with `takes_logins`: a role that may read the passwords */
};

/* Create a switchboard. Its route is initially in doubt. */
int pfs_switchboard_create(const struct pfs_switchboard_config *config,
                           struct pfs_switchboard **out) PFS_MUST_USE;
/* Close all connections. b may be NULL. */
void pfs_switchboard_destroy(struct pfs_switchboard *b);

/* Wait for events for at most timeout_ms, and handle them. */
void pfs_switchboard_step(struct pfs_switchboard *b, int timeout_ms);

struct pfs_switchboard_state {
    bool in_doubt;     /* the owner must call pfs_switchboard_route() again */
    unsigned sessions; /* clients that are connected to a server */
    unsigned waiting;  /* clients that are waiting for a server */
};
/* Get the state that the owner has to act on. */
struct pfs_switchboard_state pfs_switchboard_state(const struct pfs_switchboard *b);

/* Put the route in doubt. Call this before is_current() is given a new state to compare with. */
void pfs_switchboard_doubt(struct pfs_switchboard *b);
/* Set the route, which is then no longer in doubt. */
void pfs_switchboard_route(struct pfs_switchboard *b, const struct pfs_switchboard_route *route);
/* Call this instead of pfs_switchboard_route() if no route can be found. Waiting clients get the
 * error message `why`. */
void pfs_switchboard_fail(struct pfs_switchboard *b, const char *why);
/* Take all sessions off a server that is about to stop. Repeat this until it returns true. */
bool pfs_switchboard_evict(struct pfs_switchboard *b, pid_t server);

#endif
