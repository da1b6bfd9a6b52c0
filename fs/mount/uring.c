#include "fs/mount/uring.h"

#include <assert.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "base/log.h"
#include "base/priority.h"
#include "base/thread.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"
#include "fs/mount/space_wait.h"

#ifndef PFS_NO_URING
#include <liburing.h>

const bool pfs_uring_is_built = true;

#define LONG_READ (128 << 10) /* reading ahead: its caller has use for its own CPU meanwhile */

/* The kernel's ABI, version 7.42, which the headers of Debian 12 lack. */
enum { REGISTER = 1, COMMIT_AND_FETCH = 2 };

struct command {
    uint64_t flags, commit_id;
    uint16_t queue;
    uint8_t padding[6];
};

/* With IORING_SETUP_SQE128, a command may extend beyond the end of struct io_uring_sqe. */
struct wide_sqe {
    char head[offsetof(struct io_uring_sqe, cmd)];
    struct command command;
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

struct pfs_uring_entry {
    struct pfs_uring *u;
    uint16_t cpu;
    bool away; /* its thread, from that CPU */
    bool is_parked;
    sem_t unparked;
    struct pfs_uring_entry *next_spare;
    struct headers headers;
    struct iovec iov[2];
    /* PFS_REQUEST_BYTES. The payload begins at the second page; libfuse gets the headers right
     * before it. */
    char *bytes;
};
#define PAYLOAD_AT 4096

struct pfs_uring {
    struct fuse_session *se;
    struct pfs_cpu_latency *latency;
    int stop_fd;
    cpu_set_t allowed;
    char *buffers;
    pthread_mutex_t mu;
    pthread_cond_t gone;
    unsigned threads; /* guarded by mu, like the next two */
    struct pfs_uring_entry *spares;
    int idle_spares[CPU_SETSIZE]; /* of each queue: its spare entries, less its parked ones */
    size_t n_entries;
    struct pfs_uring_entry entries[];
};

/* What a thread is started with. */
struct worker {
    struct pfs_uring *u;
    struct pfs_uring_entry *entry; /* NULL: this is the starter */
    bool is_spare;                 /* if not, the entry has its first request */
    struct io_uring ring;
};

static _Thread_local struct pfs_uring_entry *self;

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

static void count_threads(struct pfs_uring *u, int change)
{
    pthread_mutex_lock(&u->mu);
    u->threads += (unsigned)change;
    if (u->threads == 0)
        pthread_cond_signal(&u->gone);
    pthread_mutex_unlock(&u->mu);
}

static bool start_worker(struct pfs_uring *u, struct pfs_uring_entry *e, bool is_spare)
{
    struct worker *w = malloc(sizeof(*w));

    if (!w || make_ring(&w->ring) != 0) {
        free(w);
        return false;
    }
    w->u = u;
    w->entry = e;
    w->is_spare = is_spare;
    count_threads(u, 1);
    if (pfs_thread_start(NULL, "fuse-uring", work, w) == 0)
        return true;
    io_uring_queue_exit(&w->ring);
    free(w);
    count_threads(u, -1);
    return false;
}

/* Run on the queue's CPU, if this process may, or on any. */
static void place(struct pfs_uring_entry *e, bool away)
{
    cpu_set_t cpus = e->u->allowed;

    if (!away && CPU_ISSET(e->cpu, &cpus)) {
        CPU_ZERO(&cpus);
        CPU_SET(e->cpu, &cpus);
    }
    (void)sched_setaffinity(0, sizeof(cpus), &cpus);
    e->away = away;
}

/* --- entries ---------------------------------------------------------------------------------- */

/* Most entries are never used. The pages of a file in memory only count once they are, even where
 * overcommitting is off, as is usual for Postgres. */
static char *map_buffers(size_t len)
{
    const int fd = memfd_create("fuse-uring", MFD_CLOEXEC);
    void *at = MAP_FAILED;

    if (fd < 0)
        return NULL;
    if (ftruncate(fd, (off_t)len) == 0)
        at = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (at == MAP_FAILED)
        return NULL;
    (void)madvise(at, len, MADV_DONTDUMP);
    return at;
}

static void init_entry(struct pfs_uring_entry *e, struct pfs_uring *u, size_t cpu, char *bytes)
{
    *e = (struct pfs_uring_entry){
        .u = u,
        .cpu = (uint16_t)cpu,
        .iov = {{&e->headers, sizeof(e->headers)}, {bytes + PAYLOAD_AT, PFS_IO_MAX}},
        .bytes = bytes};
    sem_init(&e->unparked, 0, 0);
}

/* The kernel never gives an entry back, so a spare one stays for the next parked request. */
static void add_spare(struct pfs_uring *u, unsigned cpu)
{
    struct pfs_uring_entry *e = malloc(sizeof(*e));
    char *bytes = e ? map_buffers(PFS_REQUEST_BYTES) : NULL;
    bool is_started;

    if (!bytes) {
        free(e);
        return;
    }
    init_entry(e, u, cpu, bytes);
    is_started = start_worker(u, e, true);
    pthread_mutex_lock(&u->mu);
    e->next_spare = u->spares;
    u->spares = e;
    u->idle_spares[cpu] += is_started;
    pthread_mutex_unlock(&u->mu);
}

static int count_idle_spares(const struct pfs_uring_entry *e, int change)
{
    int n;

    pthread_mutex_lock(&e->u->mu);
    n = e->u->idle_spares[e->cpu] += change;
    pthread_mutex_unlock(&e->u->mu);
    return n;
}

static void await_unparking(struct pfs_uring_entry *e)
{
    if (count_idle_spares(e, -1) < 0)
        add_spare(e->u, e->cpu);
    while (sem_wait(&e->unparked) != 0)
        continue;
    (void)count_idle_spares(e, 1);
    e->is_parked = false;
}

struct pfs_uring_entry *pfs_uring_park(void)
{
    if (self)
        self->is_parked = true;
    return self;
}

void pfs_uring_unpark(struct pfs_uring_entry *e)
{
    sem_post(&e->unparked);
}

void pfs_uring_answer_for(struct pfs_uring_entry *e)
{
    self = e;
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

static void handle(struct pfs_uring_entry *e)
{
    const struct headers *h = &e->headers;
    const size_t head_len = h->in.len - h->payload_len;
    char *request = e->bytes + PAYLOAD_AT - head_len;
    const struct fuse_buf buf = {.mem = request, .size = h->in.len};

    assert(head_len >= sizeof(h->in) && head_len <= sizeof(h->in) + sizeof(h->op));
    memcpy(request, &h->in, sizeof(h->in));
    memcpy(request + sizeof(h->in), h->op, head_len - sizeof(h->in));
    self = e;
    pfs_priority_urgent();
    pfs_cpu_latency_request(e->u->latency);
    pfs_wire_take(request, buf.size, PFS_REQUEST_BYTES - PAYLOAD_AT + head_len);
    pfs_request_handle(e->u->se, &buf);
    self = NULL;
    if (e->is_parked)
        await_unparking(e);
}

/* Prepare a command, which completes when the entry has its next request. */
static void offer(struct io_uring *ring, struct pfs_uring_entry *e, uint32_t op)
{
    const struct command command = {.commit_id = e->headers.commit_id, .queue = e->cpu};
    struct io_uring_sqe *sqe = io_uring_get_sqe(ring);
    struct wide_sqe *volatile wide = (void *)sqe; /* or gcc 14 assumes the narrow size */

    io_uring_prep_rw(IORING_OP_URING_CMD, sqe, fuse_session_fd(e->u->se), e->iov, 2, 0);
    io_uring_sqe_set_data(sqe, e);
    sqe->cmd_op = op;
    memcpy(&wide->command, &command, sizeof(command));
}

/* Send what is prepared, and wait for a request. Returns 0, or a negative errno. */
static int await_request(struct io_uring *ring, struct pfs_uring_entry **e)
{
    struct io_uring_cqe *cqe;
    int result;

    do {
        result = io_uring_submit_and_wait(ring, 1);
        if (result < 0 && result != -EINTR && result != -EAGAIN && result != -EBUSY)
            return result;
    } while (io_uring_peek_cqe(ring, &cqe) != 0);
    *e = io_uring_cqe_get_data(cqe);
    result = *e ? cqe->res : -ECANCELED;
    io_uring_cqe_seen(ring, cqe);
    return result;
}

static int serve_entry(struct io_uring *ring, struct pfs_uring_entry *e)
{
    int err;

    place(e, is_long_read(&e->headers));
    do {
        if (is_long_read(&e->headers) != e->away)
            place(e, !e->away);
        handle(e);
        offer(ring, e, COMMIT_AND_FETCH);
    } while ((err = await_request(ring, &e)) == 0);
    return err;
}

/* The starter registers all entries, and gives each a thread with its first request. If there is
 * none to be had, it answers that request itself. */
static int start_entries(struct io_uring *ring, struct pfs_uring *u)
{
    struct pfs_uring_entry *e;
    int err;

    for (size_t i = 0; i < u->n_entries; i++) {
        offer(ring, &u->entries[i], REGISTER);
        while ((err = io_uring_submit(ring)) < 0)
            if (err != -EINTR && err != -EAGAIN)
                return err;
    }
    while ((err = await_request(ring, &e)) == 0) {
        if (start_worker(u, e, false))
            continue;
        handle(e);
        offer(ring, e, COMMIT_AND_FETCH);
    }
    return err;
}

static void *work(void *arg)
{
    struct worker *w = arg;
    struct pfs_uring *u = w->u;
    struct io_uring_sqe *stop = io_uring_get_sqe(&w->ring);
    int err = io_uring_register((unsigned)w->ring.ring_fd, IORING_REGISTER_ENABLE_RINGS, NULL, 0);

    io_uring_prep_poll_add(stop, u->stop_fd, POLLIN);
    io_uring_sqe_set_data(stop, NULL);
    if (!err && w->is_spare) {
        offer(&w->ring, w->entry, REGISTER);
        err = await_request(&w->ring, &w->entry);
    }
    if (!err)
        err = w->entry ? serve_entry(&w->ring, w->entry) : start_entries(&w->ring, u);
    if (err != -ECANCELED && err != -ENOTCONN && err != -ECONNABORTED)
        pfs_log_warn("mount", "an io_uring thread has exited: %s", strerror(-err));
    io_uring_queue_exit(&w->ring); /* only this thread could have had a request copied */
    free(w);
    count_threads(u, -1);
    return NULL;
}

/* --- all queues ------------------------------------------------------------------------------- */

int pfs_uring_start(struct fuse_session *se, int stop_fd, unsigned max_threads,
                    struct pfs_cpu_latency *latency, struct pfs_uring **out)
{
    const size_t n = (size_t)get_nprocs_conf() * max_threads; /* all CPUs that there could be */
    struct pfs_uring *u = malloc(sizeof(*u) + n * sizeof(*u->entries));
    pthread_attr_t attr;

    *out = u;
    if (!u)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *u = (struct pfs_uring){.se = se,
                            .latency = latency,
                            .stop_fd = stop_fd,
                            .buffers = map_buffers(n * PFS_REQUEST_BYTES),
                            .mu = PTHREAD_MUTEX_INITIALIZER,
                            .gone = PTHREAD_COND_INITIALIZER,
                            .n_entries = n};
    (void)sched_getaffinity(0, sizeof(u->allowed), &u->allowed);
    /* A request may open a branch, whose threads must not inherit a single CPU. */
    if (pthread_getattr_default_np(&attr) == 0) {
        pthread_attr_setaffinity_np(&attr, sizeof(u->allowed), &u->allowed);
        pthread_setattr_default_np(&attr);
        pthread_attr_destroy(&attr);
    }
    for (size_t i = 0; u->buffers && i < n; i++)
        init_entry(&u->entries[i], u, i / max_threads, u->buffers + i * PFS_REQUEST_BYTES);
    return u->buffers && start_worker(u, NULL, false)
               ? 0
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
    for (struct pfs_uring_entry *e; (e = u->spares); free(e)) {
        u->spares = e->next_spare;
        munmap(e->bytes, PFS_REQUEST_BYTES);
    }
    if (u->buffers)
        munmap(u->buffers, u->n_entries * PFS_REQUEST_BYTES);
    free(u);
}

#else /* INIT never agrees on io_uring, so all requests come from /dev/fuse. */
const bool pfs_uring_is_built = false;

bool pfs_uring_is_allowed(void)
{
    return false;
}

size_t pfs_uring_answer(const struct iovec *iov, int count)
{
    (void)iov, (void)count;
    return 0;
}

struct pfs_uring_entry *pfs_uring_park(void)
{
    return NULL;
}

void pfs_uring_unpark(struct pfs_uring_entry *e)
{
    assert(!e);
}

void pfs_uring_answer_for(struct pfs_uring_entry *e)
{
    assert(!e);
}

int pfs_uring_start(struct fuse_session *se, int stop_fd, unsigned max_threads,
                    struct pfs_cpu_latency *latency, struct pfs_uring **out)
{
    (void)se, (void)stop_fd, (void)max_threads, (void)latency;
    *out = NULL;
    return pfs_fail(PFS_ENOTSUP, "pagefs was built without io_uring");
}

void pfs_uring_stop(struct pfs_uring *u)
{
    assert(!u);
}
#endif
