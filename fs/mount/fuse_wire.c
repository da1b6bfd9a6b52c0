#include "fs/mount/fuse_wire.h"

#include <assert.h>
#include <errno.h>
#include <linux/fuse.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/mount/handover.h"
#include "fs/mount/init_patch.h"
#include "fs/mount/loop.h"
#include "fs/mount/uring.h"
#include "fs/node/latency.h"
#include "fs/tree/tree.h"

/* The kernel orders requests after answers: a file's RELEASE follows the answer to its last WRITE.
 * ThreadSanitizer infers that order only for a descriptor that this process has opened, not for an
 * inherited one, nor for io_uring. So it is told. */
#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
static char kernel;
#define BEFORE_ANSWER() __tsan_release(&kernel)
#define AFTER_REQUEST() __tsan_acquire(&kernel)
#else
#define BEFORE_ANSWER() ((void)0)
#define AFTER_REQUEST() ((void)0)
#endif

#define OPCODES    64
#define WAS_OPCODE 39 /* a byte of padding in the header: the opcode before translate_request() */

/* Part of the kernel's ABI, but in <linux/fuse.h> only since 6.x. */
#define OPEN_KILL_SUIDGID      (1u << 0)
#define WRITE_KILL_SUIDGID     (1u << 2)
#define SETXATTR_KILL_SGID     (1u << 0)
#define SETATTR_KILL_SUIDGID   (1u << 11)
#define SETXATTR_IN_SHORT_SIZE 8u
#define OPEN_PASSTHROUGH       (1u << 7)
#define OPEN_BACKING_ID_AT     12u /* in struct fuse_open_out */
#define OP_TMPFILE             51u /* same layout as CREATE */
#define OP_STATX               52u /* begins like GETATTR */

static const char *const names[OPCODES] = {
    [0] = "other",
    [FUSE_LOOKUP] = "lookup",
    [FUSE_FORGET] = "forget",
    [FUSE_GETATTR] = "getattr",
    [FUSE_SETATTR] = "setattr",
    [FUSE_READLINK] = "readlink",
    [FUSE_SYMLINK] = "symlink",
    [FUSE_MKNOD] = "mknod",
    [FUSE_MKDIR] = "mkdir",
    [FUSE_UNLINK] = "unlink",
    [FUSE_RMDIR] = "rmdir",
    [FUSE_RENAME] = "rename",
    [FUSE_LINK] = "link",
    [FUSE_OPEN] = "open",
    [FUSE_READ] = "read",
    [FUSE_WRITE] = "write",
    [FUSE_STATFS] = "statfs",
    [FUSE_RELEASE] = "release",
    [FUSE_FSYNC] = "fsync",
    [FUSE_SETXATTR] = "setxattr",
    [FUSE_GETXATTR] = "getxattr",
    [FUSE_LISTXATTR] = "listxattr",
    [FUSE_REMOVEXATTR] = "removexattr",
    [FUSE_FLUSH] = "flush",
    [FUSE_INIT] = "init",
    [FUSE_OPENDIR] = "opendir",
    [FUSE_READDIR] = "readdir",
    [FUSE_RELEASEDIR] = "releasedir",
    [FUSE_FSYNCDIR] = "fsyncdir",
    [FUSE_ACCESS] = "access",
    [FUSE_CREATE] = "create",
    [FUSE_INTERRUPT] = "interrupt",
    [FUSE_BMAP] = "bmap",
    [FUSE_DESTROY] = "destroy",
    [FUSE_IOCTL] = "ioctl",
    [FUSE_POLL] = "poll",
    [FUSE_BATCH_FORGET] = "batch_forget",
    [FUSE_FALLOCATE] = "fallocate",
    [FUSE_READDIRPLUS] = "readdirplus",
    [FUSE_RENAME2] = "rename2",
    [FUSE_LSEEK] = "lseek",
    [FUSE_COPY_FILE_RANGE] = "copy_file_range",
    [OP_TMPFILE] = "tmpfile",
    [OP_STATX] = "statx",
};

static _Thread_local struct pfs_wire_request current;
static _Thread_local void *scratch;
static _Thread_local size_t scratch_size;
static _Thread_local const char *buffer_end;
static _Thread_local uint32_t open_flags;
static _Thread_local int32_t backing_id; /* counts if open_flags has OPEN_PASSTHROUGH */
static _Thread_local uint32_t opcode;    /* an index of `names` */

/* Written by the thread that handles INIT, before others answer requests. A thread that notifies
 * the kernel may come earlier, so `offer` is read only if init_pending, which is set after it. */
static struct pfs_init_offer offer;
static atomic_bool init_pending;
static _Atomic uint64_t negotiated;
static bool wants_uring, wants_passthrough;

static _Atomic uint64_t counts[OPCODES]; /* by opcode; [0] counts those without a name */
static struct pfs_latency latency;

const struct pfs_wire_request *pfs_wire_request(void)
{
    return &current;
}

void *pfs_wire_scratch(size_t *size_out)
{
    assert(scratch_size >= PFS_IO_MAX);
    *size_out = scratch_size;
    return scratch;
}

size_t pfs_wire_storage(const char *end)
{
    return end < buffer_end ? (size_t)(buffer_end - end) : 0;
}

void pfs_wire_add_open_flags(uint32_t flags)
{
    open_flags |= flags;
}

void pfs_wire_pass_through(int32_t id)
{
    open_flags |= OPEN_PASSTHROUGH;
    backing_id = id;
}

bool pfs_wire_has_passthrough(void)
{
    return negotiated & PFS_INIT_PASSTHROUGH;
}

uint32_t pfs_wire_kernel_minor(void)
{
    return offer.minor;
}

bool pfs_wire_has_uring(void)
{
    return negotiated & PFS_INIT_URING;
}

/* --- requests -------------------------------------------------------------------------------- */

/* A request's buffer is larger than the largest WRITE, so the largest READ fits behind
 * a small request. Use a page boundary if possible: the kernel copies fastest to it. */
static void find_scratch(char *buf, size_t used, size_t size)
{
    uintptr_t end = (uintptr_t)buf + size;
    uintptr_t at = ((uintptr_t)buf + used + 4095) & ~(uintptr_t)4095;

    if (at > end || end - at < PFS_IO_MAX)
        at = ((uintptr_t)buf + used + 63) & ~(uintptr_t)63;
    buffer_end = buf + size;
    scratch = (void *)at;
    scratch_size = at < end ? end - at : 0;
}

static void note_setxattr(const char *body, size_t len)
{
    const bool extended = negotiated & PFS_INIT_SETXATTR_EXT;
    struct {
        uint32_t size, flags, setxattr_flags, padding;
    } in = {0}; /* struct fuse_setxattr_in, which is shorter in older headers */
    const size_t head = extended ? sizeof(in) : SETXATTR_IN_SHORT_SIZE;
    const char *nul;

    current.xattr_name = NULL;
    if (len < head)
        return;
    memcpy(&in, body, head);
    nul = memchr(body + head, '\0', len - head);
    if (!nul || (size_t)(body + len - (nul + 1)) < in.size)
        return;
    current.xattr_name = body + head;
    current.xattr_value = nul + 1;
    current.xattr_size = in.size;
    current.xattr_flags = in.flags;
    current.kill_sgid = in.setxattr_flags & SETXATTR_KILL_SGID;
}

static uint32_t word_at(const char *body, size_t len, size_t offset)
{
    uint32_t v = 0;

    if (len >= offset + sizeof(v))
        memcpy(&v, body + offset, sizeof(v));
    return v;
}

/* Turn requests that libfuse 3.14 doesn't know into ones that it knows. A request that is repeated
 * (request_slot.h) may have been turned already. */
static void translate_request(char *request, struct fuse_in_header *header)
{
    if (header->opcode == OP_STATX || header->opcode == OP_TMPFILE) {
        request[WAS_OPCODE] = (char)header->opcode;
        atomic_signal_fence(memory_order_seq_cst);
        header->opcode = header->opcode == OP_STATX ? FUSE_GETATTR : FUSE_CREATE;
        memcpy(request + offsetof(struct fuse_in_header, opcode), &header->opcode,
               sizeof(header->opcode));
    }
    current.is_statx = request[WAS_OPCODE] == OP_STATX;
    current.is_tmpfile = request[WAS_OPCODE] == OP_TMPFILE;
}

static void note(char *request, size_t len)
{
    const char *body = request + sizeof(struct fuse_in_header);
    struct fuse_in_header header;

    memcpy(&header, request, sizeof(header));
    current.bytes = request;
    current.len = len;
    len -= sizeof(header);
    current.unique = header.unique;
    opcode = header.opcode < OPCODES && names[header.opcode] ? header.opcode : 0;
    current.pid = header.pid;
    current.uid = header.uid;
    current.gid = header.gid;
    current.kill_priv = current.kill_sgid = false;
    open_flags = 0;
    translate_request(request, &header);
    switch (header.opcode) {
    case FUSE_WRITE:
        current.kill_priv =
            word_at(body, len, offsetof(struct fuse_write_in, write_flags)) & WRITE_KILL_SUIDGID;
        break;
    case FUSE_OPEN:
        /* The second word of fuse_open_in; `unused` in older headers. */
        current.kill_priv = word_at(body, len, 4) & OPEN_KILL_SUIDGID;
        break;
    case FUSE_SETATTR:
        current.kill_priv = word_at(body, len, 0) & SETATTR_KILL_SUIDGID;
        break;
    case FUSE_SETXATTR:
        note_setxattr(body, len);
        break;
    case FUSE_INIT:
        init_pending = pfs_init_read(request, len + sizeof(header), &offer);
        if (offer.flags & PFS_INIT_URING && !(wants_uring && pfs_uring_is_allowed()))
            offer.flags &= ~PFS_INIT_URING;
        if (!wants_passthrough)
            offer.flags &= ~PFS_INIT_PASSTHROUGH;
        if (pfs_handover)
            memcpy(pfs_handover->init, request, pfs_min64(header.len, sizeof(pfs_handover->init)));
        break;
    default:
        break;
    }
}

void pfs_wire_take_again(char *request, size_t len, size_t size, uint64_t began_ns)
{
    current.began_ns = began_ns;
    find_scratch(request, len, size);
    note(request, len);
}

void pfs_wire_take(char *request, size_t len, size_t size)
{
    AFTER_REQUEST();
    pfs_wire_take_again(request, len, size, pfs_mono_ns());
    atomic_fetch_add_explicit(&counts[opcode], 1, memory_order_relaxed);
}

/* The kernel sends INIT only once, but the libfuse of each process needs it. The kernel ignores the
 * answer. */
static ssize_t repeat_init(void *buf)
{
    memcpy(buf, pfs_handover->init, sizeof(pfs_handover->init));
    return (ssize_t)pfs_min64(word_at(buf, 4, 0), sizeof(pfs_handover->init));
}

/* All buffers are ours, and larger than libfuse thinks. */
static ssize_t wire_read(int fd, void *buf, size_t size, void *userdata)
{
    const bool resumes = !negotiated && pfs_handover && pfs_handover->negotiated;
    const ssize_t n = resumes ? repeat_init(buf) : pfs_loop_read(fd, buf, PFS_REQUEST_BYTES);

    (void)size, (void)userdata;
    if (n >= (ssize_t)sizeof(struct fuse_in_header))
        pfs_wire_take(buf, (size_t)n, PFS_REQUEST_BYTES);
    return n;
}

int pfs_wire_receive(struct fuse_session *se, struct fuse_buf *buf)
{
    ssize_t n;
    int why;

    do { /* ENOENT: the request was interrupted while the kernel copied it */
        n = wire_read(fuse_session_fd(se), buf->mem, PFS_REQUEST_BYTES, NULL);
        why = n < 0 ? errno : 0;
    } while (why == ENOENT && !fuse_session_exited(se));
    if (why == ENODEV) /* unmounted, or the connection was aborted */
        fuse_session_exit(se);
    if (fuse_session_exited(se))
        return 0;
    if (n < (ssize_t)sizeof(struct fuse_in_header))
        return why ? -why : -EIO;
    buf->size = (size_t)n;
    return (int)n;
}

/* --- answers --------------------------------------------------------------------------------- */

static bool is_answer_to(const struct iovec *iov, uint64_t unique)
{
    const struct fuse_out_header *out = iov[0].iov_base;

    return out->unique == unique && out->error == 0;
}

/* libfuse passes one vector with the header and one with the body, both in its own memory, which
 * nobody reads afterwards. So they are patched in place. */
static void patch_open(const struct iovec *iov, int count)
{
    const struct fuse_out_header *out = iov[0].iov_base;
    struct fuse_open_out open;
    char *at;

    if (out->error == 0 && count == 2 && iov[1].iov_len >= sizeof(open)) {
        at = (char *)iov[1].iov_base + iov[1].iov_len - sizeof(open);
        memcpy(&open, at, sizeof(open));
        open.open_flags |= open_flags;
        memcpy(at, &open, sizeof(open));
        if (open_flags & OPEN_PASSTHROUGH)
            memcpy(at + OPEN_BACKING_ID_AT, &backing_id, sizeof(backing_id));
    }
    open_flags = 0;
}

static enum pfs_timed_op timed_op(uint32_t op)
{
    return op == FUSE_READ                           ? PFS_TIMED_READ
           : op == FUSE_WRITE                        ? PFS_TIMED_WRITE
           : op == FUSE_FSYNC || op == FUSE_FSYNCDIR ? PFS_TIMED_FSYNC
                                                     : PFS_TIMED_OTHER;
}

/* Returns the answer's length if a ring has taken it, or 0 if it has yet to be written. */
static size_t note_answer(const struct iovec *iov, int count)
{
    size_t taken = 0;

    if (open_flags)
        patch_open(iov, count);
    if (init_pending && count == 2 && is_answer_to(iov, offer.unique)) {
        negotiated = pfs_init_patch(iov[1].iov_base, iov[1].iov_len, &offer);
        if (pfs_handover && pfs_handover->negotiated)
            negotiated = pfs_handover->negotiated;
        else if (pfs_handover)
            pfs_handover->negotiated = negotiated;
        init_pending = false;
    }
    if (((const struct fuse_out_header *)iov[0].iov_base)->unique) { /* no notification */
        (void)!PFS_FAILPOINT_FILE(names[opcode], "unanswered");
        pfs_latency_add(&latency, timed_op(opcode), pfs_mono_ns() - current.began_ns);
        BEFORE_ANSWER();
        taken = pfs_uring_answer(iov, count);
    }
    return taken;
}

#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 14)
static ssize_t wire_writev(int fd, struct iovec *iov, int count, void *userdata)
{
    const size_t taken = note_answer(iov, count);

    (void)userdata;
    return taken ? (ssize_t)taken : writev(fd, iov, count);
}

static int intercept_answers(struct fuse_session *se)
{
    static const struct fuse_custom_io io = {.read = wire_read, .writev = wire_writev};

    if (fuse_session_custom_io(se, &io, fuse_session_fd(se)) != 0)
        return pfs_fail(PFS_EINTERNAL, "libfuse refused the session's own descriptor");
    return 0;
}
#else
/* An older libfuse has no hook, but sends every answer with writev(), and the dynamic linker
 * prefers the program's definition to the C library's. This one is no cancellation point. */
static atomic_int session_fd = -1;

ssize_t writev(int fd, const struct iovec *iov, int count)
{
    const size_t taken = fd >= 0 && fd == session_fd ? note_answer(iov, count) : 0;

    return taken ? (ssize_t)taken : syscall(SYS_writev, fd, iov, count);
}

static int intercept_answers(struct fuse_session *se)
{
    session_fd = fuse_session_fd(se);
    return 0;
}
#endif

int pfs_wire_attach(struct fuse_session *se, bool uring, bool passthrough)
{
    wants_uring = uring;
    wants_passthrough = passthrough;
    return intercept_answers(se);
}

int pfs_wire_shake_hands(struct fuse_session *se)
{
    struct fuse_buf buf = {.mem = malloc(PFS_REQUEST_BYTES)};
    int n;

    if (!buf.mem)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    while (!negotiated && !fuse_session_exited(se)) {
        n = pfs_wire_receive(se, &buf);
        if (n == -EINTR)
            continue;
        if (n <= 0)
            break;
        fuse_session_process_buf(se, &buf);
    }
    free(buf.mem);
    if (!negotiated && !fuse_session_exited(se))
        return pfs_fail(PFS_EIO, "the kernel sent no INIT");
    return 0;
}

/* --- counters -------------------------------------------------------------------------------- */

void pfs_wire_counts(pfs_wire_count_cb *cb, void *ctx)
{
    for (int i = 1; i <= OPCODES; i++) { /* "other" comes last */
        const uint64_t n = atomic_load_explicit(&counts[i % OPCODES], memory_order_relaxed);

        if (n)
            cb(ctx, names[i % OPCODES], n);
    }
}

json_t *pfs_wire_latency(void)
{
    return pfs_latency_json(&latency);
}
