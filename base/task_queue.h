/* Decides in which order the tasks of one *lane* start: a class of tasks with its own threads
 * (workers.h). Each volume's tasks form a *share*, and shares are served round-robin. *Hurried*
 * tasks start first, and ignore the concurrency limits. The threads, the lock and the clock are in
 * workers.c. Private to base/workers.c.
 *
 *     timers ──(deadline)──▶ its share's due tasks ──(the share's turn)──▶ running
 *                      └───▶ hurried tasks ─────────────────────────────────┘ */
#ifndef PFS_BASE_TASK_QUEUE_H
#define PFS_BASE_TASK_QUEUE_H

#include "base/workers.h"

/* A list of tasks, oldest first. All zeros when it is empty. */
struct pfs_task_list {
    struct pfs_task *first, *last;
    unsigned n;
};

/* The state of one share (workers.h) in one lane. */
struct pfs_lane_share {
    struct pfs_task_list due;
    struct pfs_lane_share *next, *prev; /* round-robin ring; linked while the share has due tasks */
    unsigned counted; /* number of the share's running tasks that count against the limits */
};

struct pfs_lane_rules {
    /* With this many running tasks in the lane, only a share that has none may start a task. */
    unsigned limit;
    unsigned most; /* with this many running tasks in the lane, no share may start a task */
    /* A task that has run for this long no longer counts against `limit` and `most`; 0: it always
     * counts. */
    uint64_t patience_ns;
};

/* Initialize with zeros, except for `rules`. */
struct pfs_task_queue {
    struct pfs_lane_rules rules;
    struct pfs_task **timers; /* a binary heap by deadline */
    unsigned n_timers, capacity;
    struct pfs_lane_share *turn; /* a ring of the shares that have due tasks; the next one first */
    struct pfs_task_list hurried, counted;
};

/* Ensure capacity for `tasks` tasks; 0 frees the memory. Errors: PFS_ENOMEM. */
int pfs_task_queue_reserve(struct pfs_task_queue *q, unsigned tasks) PFS_MUST_USE;

/* Queue a task that isn't running, according to its deadline. A due task is placed after the tasks
 * that are already due. */
void pfs_task_queue_add(struct pfs_task_queue *q, struct pfs_task *t, uint64_t now_ns);
/* Remove a task from the queue, if it is queued. */
void pfs_task_queue_remove(struct pfs_task_queue *q, struct pfs_task *t);

/* Return the task that may start now. If there is none, returns NULL and sets *poll_ns to the time
 * at which to check again. */
struct pfs_task *pfs_task_queue_next(struct pfs_task_queue *q, uint64_t now_ns, uint64_t *poll_ns);
/* Record the start, and the end, of a run of the task that pfs_task_queue_next() returned. */
void pfs_task_queue_begin(struct pfs_task_queue *q, struct pfs_task *t, uint64_t now_ns);
void pfs_task_queue_end(struct pfs_task *t);

#endif
