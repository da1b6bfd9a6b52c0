#include "fs/mount/uring.h"

#include <assert.h>
#include <liburing.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysinfo.h>

#include "base/blocking.h"
#include "base/epoch.h"
#include "base/log.h"
#include "base/priority.h"
#include "base/thread.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"

#define FIRST_THREADS 2
#define LONG_READ     (128 << 10) /* reading ahead: its caller has use for its own CPU meanwhile */

/* The kernel's ABI, version 7.42, which the headers of Debian 12 lack. */
enum { REGISTER = 1, COMMIT_AND_FETCH = 2 };

struct command {
    uint64_t flags, commit_id;
    uint16_t queue;
    uint8_t padding[6];
};

struct headers {
    union {
        struct fuse_in_header in;
        char in_out[128];
    };
    char op[128]; /* the request's first argument; the others are the payload */
    uint64_t flags, commit_id;
    uint32_t payload_len, padding;
    uint64_t reserved;
};
_Static_assert(sizeof(struct command) == 24 && sizeof(struct headers) == 288, "the kernel's ABI");

struct queue {
    _Alignas(64) atomic_uint idle; /* threads that have no request */
    unsigned threads;              /* guarded by mu */
    struct pfs_uring *u;
};

struct pfs_uring {
    struct fuse_session *se;
    struct pfs_cpu_latency *latency;
    int stop_fd;
    unsigned max_threads;
    cpu_set_t allowed;
    pthread_mutex_t mu;
    pthread_cond_t gone;
    unsigned threads; /* guarded by mu */
    struct queue queues[];
};

struct entry {
    struct queue *queue;
    uint16_t cpu;
    bool away; /* from its CPU */
    struct io_uring ring;
    struct headers headers;
    struct iovec iov[2];
    /* The payload begins at the second page. libfuse gets the headers right before it. */
    _Alignas(4096) char bytes[PFS_REQUEST_BYTES];
};
#define PAYLOAD_AT 4096

static _Thread_local struct entry *self;

static void *work(void *arg);

/* The ring is enabled by the thread that uses it. */
static int make_ring(struct io_uring *ring)
{
    return io_uring_queue_init(2, ring,
                               IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER |
                                   IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_R_DISABLED);
}

bool pfs_uring_is_allowed(void)
{
    struct io_uring ring;

    if (get_nprocs_conf() > CPU_SETSIZE || make_ring(&ring) != 0)
        return false;
    io_uring_queue_exit(&ring);
    return true;
}

/* --- threads ---------------------------------------------------------------------------------- */

/* Called with mu. */
static bool add_thread(struct queue *q)
{
    struct entry *e = aligned_alloc(_Alignof(struct entry), sizeof(*e));

    if (!e)
        return false;
    memset(e, 0, offsetof(struct entry, bytes));
    e->queue = q;
    e->cpu = (uint16_t)(q - q->u->queues);
    if (make_ring(&e->ring) != 0) {
        free(e);
        return false;
    }
    q->idle++;
    if (pfs_thread_start(NULL, "fuse-uring", work, e) != 0) {
        q->idle--;
        io_uring_queue_exit(&e->ring);
        free(e);
        return false;
    }
    q->threads++;
    q->u->threads++;
    return true;
}

/* If no thread can be added, requests wait for those that there are. */
static void about_to_block(void *arg)
{
    struct queue *q = arg;

    if (q->idle > 0)
        return;
    pthread_mutex_lock(&q->u->mu);
    if (q->threads < q->u->max_threads)
        (void)add_thread(q);
    pthread_mutex_unlock(&q->u->mu);
}

/* Run on the queue's CPU, if this process may, or on any. */
static void place(struct entry *e, bool away)
{
    cpu_set_t cpus = e->queue->u->allowed;

    if (!away && CPU_ISSET(e->cpu, &cpus)) {
        CPU_ZERO(&cpus);
        CPU_SET(e->cpu, &cpus);
    }
    (void)sched_setaffinity(0, sizeof(cpus), &cpus);
    e->away = away;
}

/* --- requests --------------------------------------------------------------------------------- */

size_t pfs_uring_answer(const struct iovec *iov, int count)
{
    size_t len = 0;

    if (!self)
        return 0;
    for (int i = 1; i < count; len += iov[i++].iov_len) {
        assert(len + iov[i].iov_len <= PFS_IO_MAX);
        if (iov[i].iov_base != self->bytes + PAYLOAD_AT + len) /* what is read is there already */
            memmove(self->bytes + PAYLOAD_AT + len, iov[i].iov_base, iov[i].iov_len);
    }
    memcpy(self->headers.in_out, iov[0].iov_base, sizeof(struct fuse_out_header));
    self->headers.payload_len = (uint32_t)len;
    return sizeof(struct fuse_out_header) + len;
}

static bool is_long_read(const struct headers *h)
{
    struct fuse_read_in read;

    memcpy(&read, h->op, sizeof(read));
    return h->in.opcode == FUSE_READ && read.size >= LONG_READ;
}

static void handle(struct entry *e)
{
    const struct headers *h = &e->headers;
    const size_t head_len = h->in.len - h->payload_len;
    char *request = e->bytes + PAYLOAD_AT - head_len;
    const struct fuse_buf buf = {.mem = request, .size = h->in.len};

    assert(head_len >= sizeof(h->in) && head_len <= sizeof(h->in) + sizeof(h->op));
    memcpy(request, &h->in, sizeof(h->in));
    memcpy(request + sizeof(h->in), h->op, head_len - sizeof(h->in));
    if (is_long_read(h) != e->away)
        place(e, !e->away);
    e->queue->idle--;
    pfs_priority_urgent();
    pfs_cpu_latency_request(e->queue->u->latency);
    pfs_wire_take(request, buf.size, sizeof(e->bytes) - PAYLOAD_AT + head_len);
    pfs_blocking_expect(about_to_block, e->queue);
    pfs_epoch_begin();
    fuse_session_process_buf(e->queue->u->se, &buf);
    pfs_epoch_end();
    pfs_blocking_expect(NULL, NULL);
    e->queue->idle++;
}

/* Send a command, and wait. Returns 0 when the next request is there, else a negative errno. */
static int exchange(struct entry *e, uint32_t op)
{
    const struct command command = {.commit_id = e->headers.commit_id, .queue = e->cpu};
    struct io_uring_sqe *sqe = io_uring_get_sqe(&e->ring);
    struct io_uring_cqe *cqe;
    int result;

    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, fuse_session_fd(e->queue->u->se), e->iov, 2, 0);
    io_uring_sqe_set_data(sqe, e);
    sqe->cmd_op = op;
    memcpy((char *)sqe + offsetof(struct io_uring_sqe, cmd), &command, sizeof(command));
    do {
        result = io_uring_submit_and_wait(&e->ring, 1);
        if (result < 0 && result != -EINTR && result != -EAGAIN)
            return result;
    } while (io_uring_peek_cqe(&e->ring, &cqe) != 0);
    result = io_uring_cqe_get_data(cqe) ? cqe->res : -ECANCELED;
    io_uring_cqe_seen(&e->ring, cqe);
    return result;
}

static void serve(struct entry *e)
{
    struct io_uring_sqe *stop = io_uring_get_sqe(&e->ring);
    int err = io_uring_register((unsigned)e->ring.ring_fd, IORING_REGISTER_ENABLE_RINGS, NULL, 0);

    io_uring_prep_poll_add(stop, e->queue->u->stop_fd, POLLIN);
    io_uring_sqe_set_data(stop, NULL);
    e->iov[0] = (struct iovec){&e->headers, sizeof(e->headers)};
    e->iov[1] = (struct iovec){e->bytes + PAYLOAD_AT, PFS_IO_MAX};
    place(e, false);
    for (uint32_t op = REGISTER; !err && (err = exchange(e, op)) == 0; op = COMMIT_AND_FETCH)
        handle(e);
    if (err != -ECANCELED && err != -ENOTCONN && err != -ECONNABORTED)
        pfs_log_warn("mount", "a thread for io_uring has ended: %s", strerror(-err));
}

static void *work(void *arg)
{
    struct entry *e = arg;
    struct queue *q = e->queue;
    struct pfs_uring *u = q->u;

    self = e;
    serve(e);
    self = NULL;
    io_uring_queue_exit(&e->ring); /* only this thread could have had a request copied here */
    free(e);
    pthread_mutex_lock(&u->mu);
    q->idle--;
    q->threads--;
    if (--u->threads == 0)
        pthread_cond_signal(&u->gone);
    pthread_mutex_unlock(&u->mu);
    return NULL;
}

/* --- all queues ------------------------------------------------------------------------------- */

int pfs_uring_start(struct fuse_session *se, int stop_fd, unsigned max_threads,
                    struct pfs_cpu_latency *latency, struct pfs_uring **out)
{
    const unsigned n = (unsigned)get_nprocs_conf(); /* all CPUs that there could be */
    struct pfs_uring *u =
        aligned_alloc(_Alignof(struct pfs_uring), sizeof(*u) + n * sizeof(*u->queues));
    bool ok = true;
    pthread_attr_t attr;

    *out = u;
    if (!u)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *u = (struct pfs_uring){.se = se,
                            .latency = latency,
                            .stop_fd = stop_fd,
                            .max_threads = max_threads,
                            .mu = PTHREAD_MUTEX_INITIALIZER,
                            .gone = PTHREAD_COND_INITIALIZER};
    (void)sched_getaffinity(0, sizeof(u->allowed), &u->allowed);
    /* A request may open a branch, whose threads must not inherit a single CPU. */
    if (pthread_getattr_default_np(&attr) == 0) {
        pthread_attr_setaffinity_np(&attr, sizeof(u->allowed), &u->allowed);
        pthread_setattr_default_np(&attr);
        pthread_attr_destroy(&attr);
    }
    pthread_mutex_lock(&u->mu);
    for (unsigned i = 0; i < n; i++) {
        u->queues[i] = (struct queue){.u = u};
        for (unsigned k = 0; k < FIRST_THREADS && k < max_threads && ok; k++)
            ok = add_thread(&u->queues[i]);
    }
    pthread_mutex_unlock(&u->mu);
    return ok ? 0
              : pfs_fail(PFS_ENOMEM, "no memory or threads for io_uring: mount with -o nouring");
}

void pfs_uring_stop(struct pfs_uring *u)
{
    if (!u)
        return;
    pthread_mutex_lock(&u->mu);
    while (u->threads > 0)
        pthread_cond_wait(&u->gone, &u->mu);
    pthread_mutex_unlock(&u->mu);
    free(u);
}
