/* Tells users what a thread is waiting for outside of this process. A request that is being retried
 * reports the reason here, and its starter can show it, for example while a mount isn't ready
 * yet. */
#ifndef PFS_BASE_WAITING_H
#define PFS_BASE_WAITING_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Finds out what another process is doing for the waiting thread. Leaves `what` if it can't.
 * Returns whether that process has answered. */
typedef bool pfs_waiting_ask_fn(void *ctx, char *what, size_t size);

/* Begin with PFS_WAITING_INIT. */
struct pfs_waiting {
    pthread_mutex_t ask_mu;  /* held while `ask` runs */
    pfs_waiting_ask_fn *ask; /* guarded by ask_mu, like the next two; may be NULL */
    void *ask_ctx;
    unsigned unanswered; /* questions in a row */

    pthread_mutex_t mu;
    /* guarded by mu, like the rest; "" means that the thread isn't waiting */
    char what[768];
    uint64_t since_ns, until_ns; /* monotonic; until_ns 0: there is no deadline */
    char work[384];              /* the thread's own long work; or "" */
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

/* Report how far this thread's own work has come, which shows whenever it waits for nothing else.
 * "" ends that. */
void pfs_waiting_set_work(uint64_t since_ns, const char *text);

/* Let the listener ask for a better reason than this thread can give. ctx is borrowed until this is
 * called with NULL, which waits for a running question. */
void pfs_waiting_ask_by(pfs_waiting_ask_fn *ask, void *ctx);
/* Replace `what` by that reason, if there is one. May take seconds. Threads: any other. */
void pfs_waiting_ask(struct pfs_waiting *w, char *what, size_t size);

/* Read what the reporting thread has been waiting for, if for at least least_ns; else returns
 * false. Threads: any. */
bool pfs_waiting_look(struct pfs_waiting *w, uint64_t least_ns, char *what, size_t size,
                      uint64_t *until_ns);

#endif
