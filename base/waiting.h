/* Tells users what a thread is waiting for outside of this process. A request that is being retried
 * reports the reason here, and the code that started the request can show it, for example while a
 * mount isn't ready yet. */
#ifndef PFS_BASE_WAITING_H
#define PFS_BASE_WAITING_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A callback that asks another process what it is doing for the waiting thread, and writes the
 * answer to `what`. Leaves `what` unchanged if it can't find out. Returns whether that process has
 * answered. */
typedef bool pfs_waiting_ask_fn(void *ctx, char *what, size_t size);

/* Holds the reports of one waiting thread, which another thread (the *listener*) reads. Initialize
 * with PFS_WAITING_INIT. */
struct pfs_waiting {
    pthread_mutex_t ask_mu;  /* held while `ask` runs */
    pfs_waiting_ask_fn *ask; /* guarded by ask_mu, like the next two; may be NULL */
    void *ask_ctx;
    unsigned unanswered; /* consecutive calls of `ask` that got no answer */

    pthread_mutex_t mu;
    /* guarded by mu, like the rest; "" means that the thread isn't waiting */
    char what[768];
    uint64_t since_ns, until_ns; /* monotonic; until_ns 0: there is no deadline */
    char work[384];              /* describes the thread's own long-running work; or "" */
    uint64_t work_since_ns;
};

#define PFS_WAITING_INIT                                                                           \
    {                                                                                              \
        .ask_mu = PTHREAD_MUTEX_INITIALIZER, .mu = PTHREAD_MUTEX_INITIALIZER                       \
    }

/* Make this thread report to w what it waits for. Borrowed until this is called with NULL, which
 * ends the reports. */
void pfs_waiting_listen(struct pfs_waiting *w);
bool pfs_waiting_has_listener(void);

/* Report that this thread has been waiting since since_ns, and gives up at until_ns. Costs nothing
 * if nobody listens. */
void pfs_waiting_for(uint64_t since_ns, uint64_t until_ns, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
void pfs_waiting_over(void);

/* Report the progress of this thread's own work. The text is shown whenever the thread isn't
 * waiting for anything else. "" clears it. */
void pfs_waiting_set_work(uint64_t since_ns, const char *text);

/* Register a callback with which the listener can get a more precise reason for the wait than this
 * thread can give. `ctx` is borrowed until this is called with NULL; that call waits for a running
 * callback to return. */
void pfs_waiting_ask_by(pfs_waiting_ask_fn *ask, void *ctx);
/* Call the registered callback, if any, to replace `what` by a more precise reason. May take
 * seconds. Threads: any but the waiting thread. */
void pfs_waiting_ask(struct pfs_waiting *w, char *what, size_t size);

/* Get what the reporting thread is waiting for. Returns false unless it has been waiting for at
 * least `least_ns`. Threads: any. */
bool pfs_waiting_get(struct pfs_waiting *w, uint64_t least_ns, char *what, size_t size,
                     uint64_t *until_ns);

#endif
