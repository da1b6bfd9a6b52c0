/* The interface for handlers of gRPC calls. All calls are unary: one request, one reply.
 *
 *     static int delete_volume(void *ctx, struct pfs_grpc_call *call, const void *message)
 *     {
 *         const Csi__V1__DeleteVolumeRequest *request = message;
 *
 *         if (!*request->volume_id)
 *             return pfs_grpc_fail(PFS_GRPC_INVALID_ARGUMENT, "the volume's id is missing");
 *         …
 *     }
 *
 * Each call has a thread of its own, and may block. When its deadline passes, the client cancels it
 * or the server stops, the thread's work is canceled (base/cancel.h). */
#ifndef PFS_NET_GRPC_H
#define PFS_NET_GRPC_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

enum pfs_grpc_code {
    PFS_GRPC_OK = 0,
    PFS_GRPC_CANCELLED = 1,
    PFS_GRPC_UNKNOWN = 2,
    PFS_GRPC_INVALID_ARGUMENT = 3,
    PFS_GRPC_DEADLINE_EXCEEDED = 4,
    PFS_GRPC_NOT_FOUND = 5,
    PFS_GRPC_ALREADY_EXISTS = 6,
    PFS_GRPC_PERMISSION_DENIED = 7,
    PFS_GRPC_RESOURCE_EXHAUSTED = 8,
    PFS_GRPC_FAILED_PRECONDITION = 9,
    PFS_GRPC_ABORTED = 10,
    PFS_GRPC_OUT_OF_RANGE = 11,
    PFS_GRPC_UNIMPLEMENTED = 12,
    PFS_GRPC_INTERNAL = 13,
    PFS_GRPC_UNAVAILABLE = 14,
    PFS_GRPC_DATA_LOSS = 15,
    PFS_GRPC_UNAUTHENTICATED = 16,
    PFS_GRPC_CODES
};

struct pfs_grpc_call;

struct pfs_grpc_method {
    const char *path; /* "/csi.v1.Node/NodeGetInfo"; NULL ends a table */
    const ProtobufCMessageDescriptor *request;
    /* Returns 0, a positive enum pfs_grpc_code, or a negative enum pfs_err, which
     * pfs_grpc_code_of() translates. The thread's error message goes to the client and to the log.
     * In the request, a missing string is "" and a missing message NULL. */
    int (*run)(void *ctx, struct pfs_grpc_call *call, const void *request);
    bool changes; /* log successful calls, too */
};

/* Set the thread's error message and return the code. To keep the message that a failed function
 * has left, just return the code. */
int pfs_grpc_fail(enum pfs_grpc_code code, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* The code for what a handler has returned. */
enum pfs_grpc_code pfs_grpc_code_of(int result);
/* The code's name, such as "NOT_FOUND". */
const char *pfs_grpc_code_name(enum pfs_grpc_code code);

/* Set the reply. It is encoded at once, so it may point to the stack. A handler that succeeds
 * without this replies with an empty message. Errors: PFS_ENOMEM. */
int pfs_grpc_reply(struct pfs_grpc_call *call, const ProtobufCMessage *reply) PFS_MUST_USE;

/* Lock a named resource, such as "volume a/main", against other calls until the handler has
 * returned. A call may guard up to four resources, and may guard the same one repeatedly. The log
 * names the call's first resource.
 * Returns 0, PFS_GRPC_ABORTED if another call guards the resource, or PFS_ENOMEM. */
int pfs_grpc_guard(struct pfs_grpc_call *call, const char *fmt, ...)
    __attribute__((format(printf, 2, 3))) PFS_MUST_USE;

#endif
