/* The order in which the tasks of one lane start. No threads, no lock and no clock: workers.c has
 * these. Private to base/workers.c.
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

/* What one share of the workers has in one lane. */
struct pfs_lane_share {
    struct pfs_task_list due;
    struct pfs_lane_share *next, *prev; /* in the order of turns, while it has due tasks */
    unsigned counted;                   /* its runs that count */
};

struct pfs_lane_rules {
    unsigned limit;       /* while so many runs count, no share starts a second one */
    unsigned most;        /* while so many count, no share starts any */
    uint64_t patience_ns; /* a run that has lasted so long no longer counts; 0: it always does */
};

/* All zeros at first, but for the rules. */
struct pfs_task_queue {
    struct pfs_lane_rules rules;
    struct pfs_task **timers; /* a binary heap by deadline */
    unsigned n_timers, room;
    struct pfs_lane_share *turn; /* a ring of the shares that have due tasks; the next one first */
    struct pfs_task_list hurried, counted;
};

/* Make room for so many tasks; 0 frees the memory. Errors: PFS_ENOMEM. */
int pfs_task_queue_reserve(struct pfs_task_queue *q, unsigned tasks) PFS_MUST_USE;

/* Put a task that doesn't run where its deadline belongs: behind those that are due already. */
void pfs_task_queue_add(struct pfs_task_queue *q, struct pfs_task *t, uint64_t now_ns);
/* Take it out, if it is there. */
void pfs_task_queue_remove(struct pfs_task_queue *q, struct pfs_task *t);

/* The task that may start now. If there is none, *look_ns is when that may change by itself. */
struct pfs_task *pfs_task_queue_next(struct pfs_task_queue *q, uint64_t now_ns, uint64_t *look_ns);
/* That task starts, and later ends. */
void pfs_task_queue_begin(struct pfs_task_queue *q, struct pfs_task *t, uint64_t now_ns);
void pfs_task_queue_end(struct pfs_task *t);

#endif
