/* The thread that wakes tasks when their sockets are ready. The poller identifies a socket by its
 * number, not by a pointer, because a socket may be removed and freed just after a wait has
 * returned it. */
#include "net/task_sockets.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/thread.h"
#include "net/poller.h"

static struct {
    pthread_mutex_t life_mu; /* held while the thread starts or ends; before mu */
    pthread_t thread;        /* guarded by life_mu, like n */
    unsigned n;
    struct pfs_poller poller;
    atomic_bool ending;

    pthread_mutex_t mu;
    struct pfs_task_socket **by_fd; /* guarded by mu, like `capacity` and each socket's `watched` */
    size_t capacity;
} all = {.life_mu = PTHREAD_MUTEX_INITIALIZER, .mu = PTHREAD_MUTEX_INITIALIZER};

/* The caller holds mu. */
static bool watch(struct pfs_task_socket *s, uint32_t events)
{
    return pfs_poller_watch(&all.poller, s->fd, (void *)((uintptr_t)s->fd + 1), events,
                            &s->watched);
}

static void *run(void *arg)
{
    void *ready[PFS_POLLER_EVENTS];

    while (!all.ending) {
        const int n = pfs_poller_wait(&all.poller, -1, ready);

        pthread_mutex_lock(&all.mu);
        for (int i = 0; i < n; i++) {
            struct pfs_task_socket *s = all.by_fd[(uintptr_t)ready[i] - 1];

            if (!s || !s->watched)
                continue;
            (void)watch(s, 0);
            s->is_ready = true;
            pfs_task_wake(s->task);
        }
        pthread_mutex_unlock(&all.mu);
    }
    return arg;
}

static int start(void)
{
    int err = pfs_poller_init(&all.poller);

    all.ending = false;
    if (!err && (err = pfs_thread_start(&all.thread, "sockets", run, NULL)) != 0)
        pfs_poller_release(&all.poller);
    return err;
}

static void stop(void)
{
    all.ending = true;
    pfs_poller_wake(&all.poller);
    pthread_join(all.thread, NULL);
    pfs_poller_release(&all.poller);
    free(all.by_fd);
    all.by_fd = NULL;
    all.capacity = 0;
}

/* The caller holds mu. */
static int enter(struct pfs_task_socket *s)
{
    if ((size_t)s->fd >= all.capacity) {
        const size_t capacity = 2 * (size_t)s->fd + 1;
        struct pfs_task_socket **grown = calloc(capacity, sizeof(*grown)); /* it may be sparse */

        if (!grown)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        if (all.capacity > 0)
            memcpy(grown, all.by_fd, all.capacity * sizeof(*grown));
        free(all.by_fd);
        all.by_fd = grown;
        all.capacity = capacity;
    }
    all.by_fd[s->fd] = s;
    return 0;
}

int pfs_task_socket_add(struct pfs_task_socket *s, int fd, struct pfs_task *task)
{
    int err;

    *s = (struct pfs_task_socket){.task = task, .fd = fd};
    pthread_mutex_lock(&all.life_mu);
    err = all.n == 0 ? start() : 0;
    if (!err) {
        pthread_mutex_lock(&all.mu);
        err = enter(s);
        pthread_mutex_unlock(&all.mu);
        all.n += !err;
        if (all.n == 0)
            stop();
    }
    pthread_mutex_unlock(&all.life_mu);
    if (err)
        s->task = NULL;
    return err;
}

void pfs_task_socket_remove(struct pfs_task_socket *s)
{
    pthread_mutex_lock(&all.life_mu);
    pthread_mutex_lock(&all.mu);
    (void)watch(s, 0);
    all.by_fd[s->fd] = NULL;
    pthread_mutex_unlock(&all.mu);
    if (--all.n == 0)
        stop();
    pthread_mutex_unlock(&all.life_mu);
}

bool pfs_task_socket_await(struct pfs_task_socket *s, uint32_t events)
{
    bool done;

    pthread_mutex_lock(&all.mu);
    done = watch(s, events);
    pthread_mutex_unlock(&all.mu);
    return done;
}
