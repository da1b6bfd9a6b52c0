/* A layer between libfuse and /dev/fuse, which sees every request and every answer.
 *
 * libfuse 3.14 doesn't pass on everything that a request says. The thread that reads a request also
 * answers it, so this module keeps the missing fields in a thread-local variable, where the
 * operation finds them. Requests that libfuse doesn't know are passed to it as older requests whose
 * layout is a prefix of theirs. Requests that libfuse passes on completely need nothing from this
 * module. */
#ifndef PFS_MOUNT_FUSE_WIRE_H
#define PFS_MOUNT_FUSE_WIRE_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "fs/mount/fuse_api.h"

/* The missing fields of the request that this thread is answering. */
struct pfs_wire_request {
    const char *bytes; /* the whole request */
    size_t len;
    uint64_t began_ns;
    uint64_t unique;
    uint32_t pid, uid, gid;
    bool kill_priv;  /* WRITE, OPEN, CREATE, SETATTR: suid and sgid must be cleared */
    bool kill_sgid;  /* SETXATTR of an ACL by a user outside the group */
    bool is_statx;   /* GETATTR: it was a STATX, and gets the answer of one */
    bool is_tmpfile; /* CREATE: it was a TMPFILE; ignore the name */
    /* SETXATTR, whose layout depends on the negotiated features; borrowed from the request. */
    const char *xattr_name;
    const void *xattr_value;
    uint32_t xattr_size;
    uint32_t xattr_flags;
};

/* The fields that libfuse hides of this thread's current request. */
const struct pfs_wire_request *pfs_wire_request(void);

/* A buffer of at least PFS_IO_MAX bytes for an answer: the free rest of the request's own buffer,
 * so that a thread needs only one. Valid until the answer is sent. Not for WRITE and SETXATTR,
 * whose data may fill the buffer. */
void *pfs_wire_scratch(size_t *size_out);

/* The number of free bytes in the request buffer after `end`, which is the end of the data of this
 * thread's WRITE request. */
size_t pfs_wire_storage(const char *end);

/* Add FOPEN_… bits to this thread's next answer, which must be to OPEN, CREATE or OPENDIR. */
void pfs_wire_add_open_flags(uint32_t flags);
/* Make this thread's next answer name the backing file with this id (passthrough.h). */
void pfs_wire_pass_through(int32_t id);

/* Insert this layer between the session and its descriptor, which fuse_session_mount() has opened.
 * A process can have only one session. uring, passthrough: use them if possible.
 * Errors: PFS_EINTERNAL. */
int pfs_wire_attach(struct fuse_session *se, bool uring, bool passthrough) PFS_MUST_USE;
/* Answer requests in this thread until INIT is done, or the session has ended. Errors: PFS_EIO,
 * PFS_ENOMEM. */
int pfs_wire_shake_hands(struct fuse_session *se) PFS_MUST_USE;

/* Read the next request into buf->mem, which has PFS_REQUEST_BYTES. Returns its length, 0 if the
 * session has ended, or a negative errno. */
int pfs_wire_receive(struct fuse_session *se, struct fuse_buf *buf);

/* Make `request` this thread's current request, before handling it. The request takes the first
 * `len` bytes of a buffer of `size` bytes. */
void pfs_wire_take(char *request, size_t len, size_t size);
/* Like pfs_wire_take(), for a request that arrived earlier, at began_ns, and was set aside
 * (parking.h). */
void pfs_wire_take_again(char *request, size_t len, size_t size, uint64_t began_ns);

/* Whether INIT has agreed on io_uring, and on passthrough. */
bool pfs_wire_has_uring(void);
bool pfs_wire_has_passthrough(void);
/* The minor version of the protocol that the kernel has offered. Threads: any that handles
 * requests. */
uint32_t pfs_wire_kernel_minor(void);

/* Call cb for each kind of request that has arrived, with the number of requests. */
typedef void pfs_wire_count_cb(void *ctx, const char *name, uint64_t count);
void pfs_wire_counts(pfs_wire_count_cb *cb, void *ctx);
/* The latency histograms of the requests, in the form of pfs_latency_json(). */
json_t *pfs_wire_latency(void);

#endif
