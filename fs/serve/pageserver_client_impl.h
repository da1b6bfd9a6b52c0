/* Internals of pageserver_client.h. Private to fs/serve. */
#ifndef PFS_SERVE_PAGESERVER_CLIENT_IMPL_H
#define PFS_SERVE_PAGESERVER_CLIENT_IMPL_H

#include <pthread.h>

#include "base/path.h"
#include "fs/serve/pageserver_client.h"
#include "net/zones.h"

#define SILENT_MS 10000 /* timeout after which a call is retried */
#define SLOW_MS   1000  /* initial timeout of a read, if there are other servers to try */
/* Timeout of a connection's handshake, during the first search for the volume. */
#define GREET_MS 500
#define PAUSE_MS 100 /* pause before trying all servers again */

#define PFS_SERVER_ADDRESS 300

struct pfs_known_server {
    char address[PFS_SERVER_ADDRESS];
    struct pfs_pool *pool;
    _Atomic uint64_t not_before_ms;       /* monotonic: don't send it calls before this time */
    _Atomic uint64_t reads_not_before_ms; /* monotonic: don't send it reads before this time */
    _Atomic uint64_t calls;               /* number of calls that it has answered */
    atomic_bool away;                     /* it didn't answer the last call */
    atomic_bool lags;                     /* it has refused the last read as too early */
    uint64_t id;                          /* a hash of the address */
    atomic_uint reading;                  /* reads that are under way */
    _Atomic uint32_t read_us;             /* how long its reads have taken, */
    _Atomic uint64_t read_ms;             /* and when the last one ended; monotonic */
    /* The earliest time to ask for its zone; UINT64_MAX: it has reported the zone. */
    _Atomic uint64_t ask_zone_ms;
    char zone[PFS_ZONE_MAX]; /* guarded by mu */
};

struct pfs_pageservers {
    struct pfs_caller base;
    struct pfs_pool_config pool;
    struct pfs_known_server servers[PFS_PAGESERVERS_MAX];
    atomic_uint n;     /* number of servers; each is initialized before it is counted */
    atomic_flag grows; /* a thread is adding a server */
    bool has_many;     /* they are known to serve many volumes */
    bool only_these, were_reached;
    struct pfs_greeting own;
    struct pfs_wait_end end;
    atomic_uint owner; /* index of the server that had the volume last */
    /* Index of the server to ask first for reads; differs between mounts to spread load. */
    atomic_uint near;
    _Atomic uint64_t numbers;
    atomic_bool outage;  /* it was logged that no pageserver answers */
    atomic_uint waiting; /* calls that have tried all servers without success, and keep retrying */
    _Atomic uint64_t tidied_ms;
    struct pfs_problems *problems;

    char zone[PFS_ZONE_MAX]; /* of this machine */
    pthread_mutex_t mu;      /* a leaf lock; the next three fields are written under it */
    atomic_uint listed;      /* a bit for each server that the owner names as a reader */
    atomic_uint nearby;      /* a bit for each server in this machine's zone */
    /* The incarnation of the volume's journals (pfs_call_journals()) that the owner has reported;
     * 0: not reported. */
    _Atomic uint64_t journals;

    /* For pfs_pageservers_watch(). */
    struct pfs_pooled *line; /* the dedicated connection; NULL: none */
    unsigned line_to;        /* index of its server */
    int interrupt_fd;
};

/* A *question*: a call that is tried on one server after the other. */
struct pfs_question {
    uint32_t branch;
    const struct pfs_call *call;
    struct pfs_reply *reply;
    bool reads;           /* any server may answer it */
    uint64_t patience_ms; /* the timeout for each server */
    bool is_hasty;        /* wait only GREET_MS for a new connection */
    bool is_first;        /* no pageserver has accepted us yet */
    /* A buffer of PFS_SERVER_ADDRESS bytes for the owner's address, if a server reports it. */
    char *owner;
    bool *waits; /* set once the call is reported as waiting; NULL: it never is */
};

/* Find the server with this address, or add it. Errors: PFS_EINVAL there are too many; PFS_EBUSY
 * another thread is adding one; PFS_ENOMEM. */
int pfs_pageservers_add(struct pfs_pageservers *ps, const char *address, unsigned *index);
/* Get a connection for a question, and note whether the server is unavailable. */
int pfs_pageservers_connect(struct pfs_known_server *s, const struct pfs_question *q,
                            struct pfs_pooled **pooled);
/* Send the call to one server. Sets *over if the return value is the call's final result; otherwise
 * the caller may try another server. A request that may change something is sent only once. */
int pfs_pageservers_call_one(struct pfs_pageservers *ps, struct pfs_known_server *s,
                             const struct pfs_question *q, bool *over);
/* Like pfs_pageservers_call_one(), but tries each server in turn. */
int pfs_pageservers_call_each(struct pfs_pageservers *ps, const struct pfs_question *q, bool *over);
/* Implements `call` of struct pfs_caller: retries until a server answers. */
int pfs_pageservers_call(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                         struct pfs_reply *reply);

/* --- pageserver_readers.c --- */

/* Record the zones and readers from a server's answer to PFS_REQUEST_READERS. This may add
 * servers. */
void pfs_pageservers_learn(struct pfs_pageservers *ps, struct pfs_known_server *s,
                           struct pfs_answer answer);
/* Record the latency of a read that a server has just answered. */
void pfs_pageservers_note_read(struct pfs_known_server *s, uint64_t began_ms);
/* Fill in the indexes of all servers, in the order in which to ask them. Returns their number. */
unsigned pfs_pageservers_order(const struct pfs_pageservers *ps, const struct pfs_question *q,
                               unsigned *order);

#endif
