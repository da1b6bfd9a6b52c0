/* The gateway's databases. A *database* is a branch, a record in the gateway's state that is bound
 * to the volume's uuid and the branch's id, a login role with a random name, and a server that runs
 * while it is needed. Threads: any. */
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
    const char *state_dir;       /* gets db/, for the records and the secret */
    const char *run_dir;         /* a short path that all may traverse; gets the private sockets */
    unsigned port;               /* the gateway's Postgres port, for URLs */
    const char *url_query;       /* what follows "?" in URLs, such as "sslmode=require"; or NULL */
    unsigned max_servers;        /* that run at once; 0: one for each 256 MiB of memory */
    uint64_t idle_ns;            /* after which a server without clients stops; 0: five minutes */
    uint64_t wait_ns;            /* how long a call or a client waits its turn at max_servers */
    const char *pgdata, *bindir; /* as for `pagefs pg start`; or NULL */
    const char *const *settings; /* "NAME=VALUE" for all servers, up to a NULL; or NULL */
    /* Limits on a database's own settings, which override `settings`. */
    struct pfs_db_limits limits;
    unsigned max_replicas;   /* of one database (replica_set.h); 0: there are none */
    uint64_t renew_after_ns; /* as in renewal_due.h */
    uint64_t drain_ns;       /* how long idle sessions may stay on a replica that was replaced */
    const char *primary;     /* a connection string for replicas; or NULL */
    /* Find a volume by its name, mounting it if need be; *volume is for pfs_client_open(). Needed
     * to wake a server after a restart. If it is NULL, the volume is sought where it was. */
    int (*find_volume)(void *ctx, const char *name, struct pfs_path *volume);
    /* A reset has given a database another branch. pfs_databases_floor() is right for both by now.
     * After a crash this may be called again. May be NULL. */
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

/* The caller of an operation. The adapter has already checked the caller's right to the operation
 * and to the volume; the volume checks that branches are within the caller's subtree. */
struct pfs_db_caller {
    struct pfs_databases *databases;
    const char *who;         /* the token's name */
    const char *volume_name; /* "shop" */
    const char *volume;      /* for pfs_client_open(); it is mounted on this machine */
    const char *uuid;        /* of the volume */
    const char *subtree;     /* the name of a branch; NULL: the whole volume */
    const json_t *within;    /* its scope (fs/api/scope.h); or NULL */
    bool protected_too;      /* the scope has "protected" */
    bool superuser;          /* it may ask for a superuser, and get the URL of one */
    const char *roles;       /* it gets URLs only for these, separated by commas; or NULL */
    const char *host;        /* for URLs: the name by which it has reached the gateway */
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
    const struct pfs_field *answer; /* the last one has no name */
};

/* The last row has no name (op_db.c). */
extern const struct pfs_db_operation pfs_db_operations[];

/* Send a request of fs/api that deletes or replaces the branch in its field "name". This is refused
 * for a database's branch, since the database would lose its URL and its mask.
 * Errors: PFS_EBUSY the branch belongs to a database; those of the request. */
int pfs_databases_take_branch(struct pfs_databases *d, const struct pfs_db_caller *caller,
                              const json_t *request, json_t **reply) PFS_MUST_USE;

/* The first LSN from which on a branch is masked: 0 if it has no mask of its own, UINT64_MAX if the
 * mask isn't complete. branch: its name, which finds a mask whose record doesn't have the id yet;
 * or NULL. */
uint64_t pfs_databases_floor(struct pfs_databases *d, const char *uuid, uint32_t branch_id,
                             const char *branch);
/* The same from the records on disk, for a process that isn't the gateway. UINT64_MAX if they can't
 * be read. */
uint64_t pfs_databases_stored_floor(const char *state_dir, const char *uuid, uint32_t branch_id,
                                    const char *branch);

/* Read from the disk the record of the database `branch`, if branch_id is or was its branch.
 * Ownership: the caller releases *out, which is empty if there is none. */
void pfs_databases_stored_record(const char *state_dir, const char *uuid, uint32_t branch_id,
                                 const char *branch, struct pfs_db_record *out);

/* Whether a database of this volume has a server, or is being worked on. */
bool pfs_databases_need_volume(struct pfs_databases *d, const char *volume_name);

/* A database's name, or a point that begins with one, as the volume knows it: slashes in the name
 * become "%2F". And the reverse, for a name. */
struct pfs_path pfs_db_encode(const char *name);
struct pfs_path pfs_db_decode(const char *branch);

/* Add "databases", "servers", "max_servers", "clients", "waiting", "failed", "starts",
 * "start_failures", "refusals", "replicas" and "replicas_missing", all numbers, to an object. */
void pfs_databases_status(struct pfs_databases *d, json_t *status);

/* --- the Postgres port: none of these blocks -------------------------------------------------- */

/* One client's hold on a database. It keeps the server awake. */
struct pfs_db_route;

/* Find the database of a login role, and have its server woken if it sleeps. Ownership: the caller
 * releases *out when the client has gone. Errors, with a message for the client: PFS_ENOENT no
 * database has that role; PFS_EACCES its mask has failed; PFS_EAGAIN too many servers run;
 * PFS_EINVAL min_lsn, which only replicas heed, is neither "" nor a valid pagefs.min_lsn. */
int pfs_databases_route(struct pfs_databases *d, const char *user, const char *min_lsn,
                        struct pfs_db_route **out) PFS_MUST_USE;
/* Returns 1 and the path of the server's socket if it is ready, and 0 if it isn't yet: ask again
 * in a moment. Errors: as above, and PFS_EIO it didn't start. */
int pfs_db_route_poll(struct pfs_db_route *r, struct pfs_path *socket) PFS_MUST_USE;
/* The server has accepted the password. Only from here on does the route count as use. */
void pfs_db_route_logged_in(struct pfs_db_route *r);
/* When the route's session should be closed. Only for a route whose last poll has returned 1. */
enum pfs_session_end pfs_db_route_end(struct pfs_db_route *r);
/* r may be NULL. */
void pfs_db_route_release(struct pfs_db_route *r);

/* The socket of the server whose child has this process id, for a cancel request. */
bool pfs_databases_find_backend(struct pfs_databases *d, pid_t backend, struct pfs_path *socket);

#endif
