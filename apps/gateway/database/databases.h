/* The gateway's databases. A *database* is a branch, a record in the gateway's state that is bound
 * to the volume's uuid and the branch's id, a login role with a random name, and a server that runs
 * while it is needed. A database may have a *mask*, which replaces its sensitive data
 * (apps/mask/mask.h). Threads: any. */
#ifndef PFS_APPS_GATEWAY_DATABASE_DATABASES_H
#define PFS_APPS_GATEWAY_DATABASE_DATABASES_H

#include <jansson.h>
#include <sys/types.h>

#include "apps/gateway/database/database_record.h"
#include "apps/gateway/port_session.h"
#include "base/path.h"
#include "fs/api/operation.h"

#define PFS_DB_IDLE_NS (300 * PFS_NS_PER_S) /* by default */
#define PFS_DB_WAIT_NS (600 * PFS_NS_PER_S)

#define PFS_DB_MAX_LAG_NS   (10 * PFS_NS_PER_S) /* of replicas, by default */
#define PFS_DB_DRAIN_NS     (30 * PFS_NS_PER_S)
#define PFS_DB_REPLICAS_MAX 32

struct pfs_databases;

struct pfs_databases_config {
    const char *state_dir; /* the records and the secret are stored in its subdirectory db/ */
    /* Holds the servers' private sockets; a short path that all users may traverse. */
    const char *run_dir;
    unsigned port;         /* the gateway's Postgres port, for URLs */
    const char *url_query; /* what follows "?" in URLs, such as "sslmode=require"; or NULL */
    /* The most servers that may run at once; 0: one for each 256 MiB of memory. */
    unsigned max_servers;
    uint64_t idle_ns; /* a server without clients stops after this long; 0: five minutes */
    /* How long a call or a client waits in the queue while max_servers are running. */
    uint64_t wait_ns;
    const char *pgdata, *bindir; /* as for `pagefs pg start`; or NULL */
    const char *const *settings; /* "NAME=VALUE" for all servers, up to a NULL; or NULL */
    /* Limits on a database's own settings, which override `settings`. */
    struct pfs_db_limits limits;
    /* The most replicas of one database (replica_set.h); 0: replicas are disabled. */
    unsigned max_replicas;
    uint64_t renew_after_ns; /* as in renewal_due.h */
    uint64_t drain_ns;       /* how long idle sessions may stay on a replica that was replaced */
    const char *primary;     /* a connection string for replicas; or NULL */
    /* Find a volume by its name, mounting it if need be; *volume is for pfs_client_open(). Needed
     * to wake a server after a restart. If this callback is NULL, the volume's last known location
     * is used. */
    int (*find_volume)(void *ctx, const char *name, struct pfs_path *volume);
    /* Called after a reset has given a database another branch. pfs_databases_floor() already
     * returns the right value for both branches. The call may be repeated after a crash. May be
     * NULL. */
    void (*replaced)(void *ctx, const char *uuid, uint32_t old_id, uint64_t old_floor,
                     uint32_t new_id);
    void *ctx;
};

/* Read the records, find the servers that an earlier gateway has left running, and begin to watch
 * them. Ownership: the texts of the configuration must outlive *out. */
int pfs_databases_open(const struct pfs_databases_config *config,
                       struct pfs_databases **out) PFS_MUST_USE;
/* Make all calls that wait return soon, with PFS_ECANCELED. */
void pfs_databases_cancel(struct pfs_databases *d);
/* Stop the servers. No call may be under way, and all routes are released. d may be NULL. */
void pfs_databases_close(struct pfs_databases *d);

/* --- operations ------------------------------------------------------------------------------- */

/* The caller of an operation. The gateway (gateway.h) has already checked the caller's right to the
 * operation and to the volume; the volume checks that branches are within the caller's subtree. */
struct pfs_db_caller {
    struct pfs_databases *databases;
    const char *who;         /* the token's name */
    const char *token_id;    /* the token's id */
    const char *volume_name; /* the volume's name at the gateway, such as "shop" */
    const char *volume;      /* for pfs_client_open(); it is mounted on this machine */
    const char *uuid;        /* of the volume */
    /* The caller is confined to this branch and its descendants; NULL: the whole volume. */
    const char *subtree;
    const json_t *within; /* its scope (fs/api/scope.h); or NULL */
    /* The scope has "protected", so its roots, reserved branches and the databases of other tokens
     * may be changed. */
    bool protected_too;
    bool superuser; /* the caller may request a superuser role, and get a superuser's URL */
    /* The only roles for which the caller gets URLs, separated by commas; or NULL. */
    const char *roles;
    const char *host; /* for URLs: the name by which it has reached the gateway */
};

enum pfs_db_right {
    PFS_DB_LIST,    /* db.list, which has no passwords */
    PFS_DB_CONNECT, /* db.url, db.diff, db.start, db.stop */
    PFS_DB_CREATE,
    PFS_DB_RESET,
    PFS_DB_DELETE,
    PFS_DB_MASK,
};

struct pfs_db_operation {
    struct pfs_operation row; /* has name, summary, fields and reads */
    /* Gets a request that pfs_operation_check() has passed. It may take minutes.
     * Errors: PFS_ENOENT, also outside the subtree; PFS_EEXIST; PFS_EACCES; PFS_EINVAL; PFS_EAGAIN
     *         too many servers run; PFS_EBUSY; PFS_EIO, with Postgres' message; PFS_ECANCELED. */
    int (*run)(struct pfs_databases *d, const struct pfs_db_caller *caller, const json_t *request,
               json_t *answer);
    enum pfs_db_right right;
    /* The response's fields, terminated by an entry without a name. */
    const struct pfs_field *answer;
};

/* The operations db.* (op_db.c), terminated by an entry without a name. */
extern const struct pfs_db_operation pfs_db_operations[];

/* Send a request of fs/api that changes the branch in its field "name". A database's branch may be
 * changed only by a caller who may change the database. It can't be deleted or replaced, since the
 * database would lose its URL and its mask.
 * Errors: PFS_EACCES; PFS_EBUSY the branch belongs to a database; those of the request. */
int pfs_databases_change_branch(struct pfs_databases *d, const struct pfs_db_caller *caller,
                                const json_t *request, json_t **reply) PFS_MUST_USE;

/* Return a branch's *floor*, the first LSN at which its data is masked: 0 if it has no mask of its
 * own, UINT64_MAX if masking isn't complete. branch: the branch's name, to find a record that
 * doesn't have the branch's id yet; or NULL. */
uint64_t pfs_databases_floor(struct pfs_databases *d, const char *uuid, uint32_t branch_id,
                             const char *branch);
/* Like pfs_databases_floor(), but reads the records on disk, for a process that isn't the gateway.
 * UINT64_MAX if they can't be read. */
uint64_t pfs_databases_stored_floor(const char *state_dir, const char *uuid, uint32_t branch_id,
                                    const char *branch);

/* Read from the disk the record of the database `branch`, if branch_id is or was its branch.
 * Ownership: the caller releases *out, which is empty if there is none. */
void pfs_databases_stored_record(const char *state_dir, const char *uuid, uint32_t branch_id,
                                 const char *branch, struct pfs_db_record *out);

/* Append to the array `names` the databases whose records on disk say that one of these tokens has
 * a URL. token_ids: an object with the ids as keys. Errors: a record can't be read. */
int pfs_databases_stored_urls(const char *state_dir, const json_t *token_ids,
                              json_t *names) PFS_MUST_USE;

/* Whether a database of this volume has a server, or is being worked on. */
bool pfs_databases_need_volume(struct pfs_databases *d, const char *volume_name);

/* pfs_db_encode() converts a database's name, or a point that begins with one, to the form that the
 * volume uses: slashes in the name become "%2F". pfs_db_decode() converts a branch's name back. */
struct pfs_path pfs_db_encode(const char *name);
struct pfs_path pfs_db_decode(const char *branch);

/* Add the numbers that the gateway's metrics show (gateway_server.c) to an object. */
void pfs_databases_status(struct pfs_databases *d, json_t *status);

/* --- the Postgres port: none of these blocks -------------------------------------------------- */

/* A *route*: one client connection's reference to a database. It keeps the server awake. */
struct pfs_db_route;

/* Find the database of a login role, and have its server woken if it sleeps. Ownership: the caller
 * releases *out when the client has gone. Errors, with a message for the client: PFS_ENOENT no
 * database has that role; PFS_EACCES its mask has failed; PFS_EAGAIN too many servers run;
 * PFS_EINVAL min_lsn, which only replicas heed, is neither "" nor a valid pagefs.min_lsn. */
int pfs_databases_route(struct pfs_databases *d, const char *user, const char *min_lsn,
                        struct pfs_db_route **out) PFS_MUST_USE;
/* Returns 1 and the path of the server's socket if the server is ready, or 0 if the caller should
 * poll again shortly. Errors: those of pfs_databases_route(); PFS_EIO the server didn't start. */
int pfs_db_route_poll(struct pfs_db_route *r, struct pfs_path *socket) PFS_MUST_USE;
/* The server has accepted the password. Only from here on does the route count as activity on the
 * database. */
void pfs_db_route_logged_in(struct pfs_db_route *r);
/* When the route's session should be closed. Only for a route whose last poll has returned 1. */
enum pfs_session_end pfs_db_route_end(struct pfs_db_route *r);
/* Release a route. r may be NULL. */
void pfs_db_route_release(struct pfs_db_route *r);

/* The socket of the server whose child has this process id, for a cancel request. */
bool pfs_databases_find_backend(struct pfs_databases *d, pid_t backend, struct pfs_path *socket);

#endif
