#include "fs/mount/loop.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdbool.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/cpu_latency.h"
#include "base/log.h"
#include "base/priority.h"
#include "base/thread.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/redo_tokens.h"
#include "fs/mount/request_slot.h"
#include "fs/mount/space_wait.h"
#include "fs/mount/uring.h"
#include "fs/node/mount_options.h"

#define IDLE_MAX    16 /* idle threads kept for the next burst */
#define BUSY_STREAK 32 /* after so many requests without waiting, another reader is woken */
#define SPIN_PAYS   32 /* keep spinning if this share of spins, of 256, finds a request */
#define SPIN_RETRY  32 /* sleeps after which spinning is tried again */

struct loop {
    struct fuse_session *se;
    int fd;
    int stop_fd; /* readable when it is time to stop */
    int idle_fd; /* an epoll set of both, in which threads without a turn wait */
    unsigned max_threads, max_readers;
    uint64_t spin_ns;
    struct pfs_cpu_latency latency;

    pthread_mutex_t mu;
    pthread_cond_t gone; /* a thread has ended */
    unsigned threads;    /* guarded by mu, like all fields below */
    unsigned idle;
    unsigned exempt;  /* threads that don't count towards max_threads */
    unsigned readers; /* threads that hold a turn */
    unsigned turns;   /* how many threads may hold one */
    bool armed;       /* the next request wakes an idle thread */
    bool stop;
    int error;
};

/* The state of one thread of the loop. */
struct worker {
    struct loop *loop;
    bool has_turn;
    bool is_exempt;
    size_t left_len;   /* of a request in its buffer that an earlier process left unanswered */
    unsigned streak;   /* requests read in a row without waiting */
    unsigned spin_won; /* moving average of the spins that found a request, of 256 */
    unsigned slept;    /* sleeps since the last spin */
};

static _Thread_local struct worker *self;

static void *work(void *arg);

/* Called with mu. */
static bool start_thread(struct loop *l)
{
    if (pfs_thread_start(NULL, "fuse", work, l))
        return false;
    l->threads++;
    return true;
}

/* Called with mu. Changing an entry that exists can't fail. */
static void arm(struct loop *l, bool on)
{
    struct epoll_event event = {.events = EPOLLONESHOT | (on ? EPOLLIN : 0)};

    if (on || l->armed)
        epoll_ctl(l->idle_fd, EPOLL_CTL_MOD, l->fd, &event);
    l->armed = on;
}

/* Called with mu. */
static bool may_add_thread(const struct loop *l)
{
    return !l->stop && l->threads - l->exempt < l->max_threads &&
           l->threads < PFS_MOUNT_THREADS_MAX;
}

/* Let an idle thread take the free turn when a request comes, or a new one now. Until then, the
 * next thread that finishes its request can: so one client's fsync wakes no other thread. Called
 * with mu. */
static void want_reader(struct loop *l)
{
    if (l->idle > 0)
        arm(l, true);
    else if (may_add_thread(l) && !start_thread(l) && l->threads == 0)
        l->error = pfs_fail(PFS_ENOMEM, "cannot start a thread");
}

/* Called when the thread is about to block: another one gets its turn. */
static void hand_on(void *arg)
{
    struct worker *w = arg;
    struct loop *l = w->loop;

    pthread_mutex_lock(&l->mu);
    w->has_turn = false;
    l->readers--;
    want_reader(l);
    pthread_mutex_unlock(&l->mu);
}

void pfs_loop_exempt(bool on)
{
    struct worker *w = self;

    if (!w || w->is_exempt == on)
        return;
    w->is_exempt = on;
    pthread_mutex_lock(&w->loop->mu);
    w->loop->exempt += on ? 1 : -1U;
    if (on && w->loop->readers < w->loop->turns)
        want_reader(w->loop);
    pthread_mutex_unlock(&w->loop->mu);
}

/* Wait for a turn. Returns false if the thread is to end. */
static bool take_turn(struct worker *w)
{
    struct loop *l = w->loop;

    if (w->has_turn)
        return !fuse_session_exited(l->se);
    pthread_mutex_lock(&l->mu);
    if (l->readers >= l->turns && l->idle >= IDLE_MAX) {
        pthread_mutex_unlock(&l->mu);
        return false;
    }
    l->idle++;
    while (l->readers >= l->turns && !l->stop) {
        struct epoll_event event;

        pthread_mutex_unlock(&l->mu);
        (void)epoll_wait(l->idle_fd, &event, 1, -1);
        pthread_mutex_lock(&l->mu);
        l->armed = false;
    }
    l->idle--;
    if (!l->stop) {
        l->readers++;
        w->has_turn = true;
        if (l->readers < l->turns)
            want_reader(l);
        else
            arm(l, false);
    }
    pthread_mutex_unlock(&l->mu);
    return w->has_turn && !fuse_session_exited(l->se);
}

/* Let one more thread read. */
static void add_turn(struct loop *l)
{
    pthread_mutex_lock(&l->mu);
    if (l->turns < l->max_readers && l->readers == l->turns) {
        l->turns++;
        want_reader(l);
    }
    pthread_mutex_unlock(&l->mu);
}

/* There is nothing to read: give up the turn if other threads read, too. */
static bool drop_turn(struct worker *w)
{
    struct loop *l = w->loop;

    pthread_mutex_lock(&l->mu);
    if (l->readers > 1) {
        l->readers--;
        w->has_turn = false;
    }
    l->turns = l->readers;
    arm(l, false);
    pthread_mutex_unlock(&l->mu);
    return !w->has_turn;
}

static ssize_t try_read(struct worker *w, int fd, void *buf, size_t size)
{
    ssize_t n = read(fd, buf, size);

    if (n >= 0)
        pfs_cpu_latency_request(&w->loop->latency);
    if (n < 0 && errno == EAGAIN) {
        w->streak = 0;
    } else if (++w->streak >= BUSY_STREAK) {
        w->streak = 0;
        add_turn(w->loop);
    }
    return n;
}

/* Retry for a while, yielding the CPU to any thread that wants it. */
static ssize_t spin(struct worker *w, int fd, void *buf, size_t size)
{
    uint64_t until = pfs_mono_ns() + w->loop->spin_ns;
    ssize_t n;

    w->slept = 0;
    do {
        sched_yield();
        n = read(fd, buf, size);
    } while (n < 0 && errno == EAGAIN && pfs_mono_ns() < until);
    w->spin_won -= w->spin_won / 8;
    if (n >= 0) {
        w->spin_won += 32;
        pfs_cpu_latency_request(&w->loop->latency);
    }
    return n;
}

ssize_t pfs_loop_read(int fd, void *buf, size_t size)
{
    struct worker *w = self;
    ssize_t n;

    if (!w)
        return read(fd, buf, size);
    if (w->left_len)
        return (ssize_t)w->left_len;
    for (;;) {
        struct pollfd fds[2] = {{.fd = fd, .events = POLLIN},
                                {.fd = w->loop->stop_fd, .events = POLLIN}};

        n = try_read(w, fd, buf, size);
        if (n >= 0 || errno != EAGAIN)
            return n;
        if (w->loop->spin_ns && !pfs_priority_is_pressed() &&
            (w->spin_won >= SPIN_PAYS || ++w->slept >= SPIN_RETRY)) {
            n = spin(w, fd, buf, size);
            if (n >= 0 || errno != EAGAIN)
                return n;
        }
        if (fuse_session_exited(w->loop->se) || drop_turn(w)) {
            errno = EINTR;
            return -1;
        }
        if (poll(fds, 2, -1) < 0 && errno != EINTR)
            return -1;
    }
}

static void serve_one(struct worker *w, struct fuse_buf *buf)
{
    int n = pfs_wire_receive(w->loop->se, buf);

    if (n > 0) {
        pfs_priority_urgent();
        pfs_blocking_expect(w->has_turn ? hand_on : NULL, w);
        pfs_request_handle(w->loop->se, buf);
        pfs_blocking_expect(NULL, NULL);
    } else if (n != -EINTR && n != -EAGAIN) {
        if (n < 0)
            pfs_log_error("mount", "reading requests failed with errno %d", -n);
        fuse_session_exit(w->loop->se);
    }
}

static void *work(void *arg)
{
    struct loop *l = arg;
    struct worker w = {.loop = l, .spin_won = 128};
    struct fuse_buf buf = {.mem = pfs_request_slot_take(&w.left_len)};

    self = &w;
    if (!buf.mem) {
        pfs_log_error("mount", "out of memory for requests");
        fuse_session_exit(l->se);
    }
    if (w.left_len)
        serve_one(&w, &buf);
    w.left_len = 0;
    while (take_turn(&w))
        serve_one(&w, &buf);
    self = NULL;
    pfs_request_slot_put();
    pthread_mutex_lock(&l->mu);
    if (w.has_turn)
        l->readers--;
    if (fuse_session_exited(l->se) && !l->stop) {
        l->stop = true;
        (void)!eventfd_write(l->stop_fd, 1);
    }
    l->threads--;
    pthread_cond_broadcast(&l->gone);
    pthread_mutex_unlock(&l->mu);
    return NULL;
}

static void stop_all(struct loop *l)
{
    pthread_mutex_lock(&l->mu);
    l->stop = true;
    (void)!eventfd_write(l->stop_fd, 1);
    while (l->threads > 0)
        pthread_cond_wait(&l->gone, &l->mu);
    pthread_mutex_unlock(&l->mu);
}

static int open_waits(struct loop *l)
{
    const int flags = fcntl(l->fd, F_GETFL);
    int err;

    l->stop_fd = eventfd(0, EFD_CLOEXEC);
    l->idle_fd = epoll_create1(EPOLL_CLOEXEC);
    if (l->stop_fd >= 0 && l->idle_fd >= 0 && fcntl(l->fd, F_SETFL, flags | O_NONBLOCK) == 0 &&
        epoll_ctl(l->idle_fd, EPOLL_CTL_ADD, l->stop_fd,
                  &(struct epoll_event){.events = EPOLLIN}) == 0 &&
        epoll_ctl(l->idle_fd, EPOLL_CTL_ADD, l->fd,
                  &(struct epoll_event){.events = EPOLLONESHOT}) == 0)
        return 0;
    err = pfs_fail_errno(errno, "preparing to wait for requests");
    close(l->stop_fd);
    close(l->idle_fd);
    return err;
}

int pfs_loop_run(struct fuse_session *se, unsigned max_threads, unsigned spin_us, bool awake)
{
    long cpus = sysconf(_SC_NPROCESSORS_ONLN);
    struct loop l = {.se = se,
                     .fd = fuse_session_fd(se),
                     .max_threads = max_threads,
                     .max_readers = cpus > 1 ? (unsigned)cpus : 1,
                     .spin_ns = cpus > 1 && !pfs_wire_has_uring() ? (uint64_t)spin_us * 1000 : 0,
                     .mu = PTHREAD_MUTEX_INITIALIZER,
                     .gone = PTHREAD_COND_INITIALIZER,
                     .turns = 1};
    struct pfs_uring *uring = NULL;
    const int err = open_waits(&l);

    if (err)
        return err;
    pfs_cpu_latency_init(&l.latency, awake);
    if (pfs_wire_has_uring())
        l.error = pfs_uring_start(se, l.stop_fd, max_threads, &l.latency, &uring);
    pthread_mutex_lock(&l.mu);
    for (unsigned n = pfs_request_slots_recover(l.fd); n > 0 && !l.error; n--)
        if (!start_thread(&l))
            l.error = pfs_fail(PFS_ENOMEM, "cannot start a thread");
    want_reader(&l);
    pthread_mutex_unlock(&l.mu);
    while (!fuse_session_exited(se) && !l.error)
        pfs_cpu_latency_watch(&l.latency, l.stop_fd);
    stop_all(&l);
    pfs_redo_stop(); /* the threads of a ring wait for their parked requests */
    pfs_uring_stop(uring);
    pfs_cpu_latency_release(&l.latency);
    close(l.idle_fd);
    close(l.stop_fd);
    return l.error;
}
