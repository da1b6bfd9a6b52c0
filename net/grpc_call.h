/* Runs the handler of each gRPC call on a thread of its own. Private to the gRPC server. */
#ifndef PFS_NET_GRPC_CALL_H
#define PFS_NET_GRPC_CALL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "net/grpc_conn.h"

#define PFS_GRPC_GUARDS_MAX 4

/* A registered method, with its handler's context and its metrics. */
struct pfs_grpc_route {
    const struct pfs_grpc_method *method;
    void *ctx;
    atomic_uint_least64_t calls[PFS_GRPC_CODES], took_ns;
};

/* The calls of a server that have a thread. */
struct pfs_grpc_calls {
    pthread_mutex_t mu;                                /* a leaf lock */
    LIST_HEAD(pfs_grpc_call_list, pfs_grpc_call) list; /* changed under mu, by the server */
    atomic_uint n;
    int wake_fd; /* an eventfd, written when a call is done */
};

struct pfs_grpc_call {
    LIST_ENTRY(pfs_grpc_call) link;
    struct pfs_grpc_calls *calls;
    struct pfs_grpc_route *route;
    /* Used only by the server's thread; NULL: nobody waits for the answer. */
    struct pfs_grpc_stream *stream;
    pthread_t thread;
    uint64_t began_ns, deadline_ns; /* UINT64_MAX: none */
    atomic_bool canceled, done;
    atomic_int canceled_as; /* enum pfs_grpc_code; set before `canceled` */

    /* Resources locked by pfs_grpc_guard(). Changed by the call's thread, under calls->mu. */
    char *guards[PFS_GRPC_GUARDS_MAX];

    /* These belong to the call's thread until it is done. */
    ProtobufCMessage *request;
    struct pfs_buf reply;
    enum pfs_grpc_code code;
    char why[1024];
};

/* The following are for the server's thread. */

/* Decode a request and start its handler. Returns NULL if the request was refused and answered. */
struct pfs_grpc_call *pfs_grpc_call_begin(struct pfs_grpc_calls *calls,
                                          const struct pfs_grpc_request *request);
/* Tell the handler to give up. If it does, the call ends with this code. */
void pfs_grpc_call_cancel(struct pfs_grpc_call *call, enum pfs_grpc_code code);
/* Answer and free the calls that are done, and cancel those whose deadline has passed, answering
 * them with DEADLINE_EXCEEDED. Returns the next deadline, or UINT64_MAX. */
uint64_t pfs_grpc_calls_process(struct pfs_grpc_calls *calls);

#endif
