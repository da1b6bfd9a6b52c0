/* Shared threads for background work. A task is a function that runs when it is woken or when its
 * deadline has come; between two runs it takes no thread.
 *
 * Tasks are sorted into lanes by what they may wait for. Each lane has threads of its own. Where
 * volumes use one pool, each has a *share* of it; a pool that isn't divided is one share.
 *
 * Invariants
 * 1. A task never runs twice at once. If it is woken while it runs, it runs again afterwards.
 * 2. A task never delays one in another lane, however long it runs or waits.
 * 3. In a lane, the due tasks of a share start in the order of their deadlines, while fewer than
 *    the lane's limit are running. A hurried task ignores all limits, so whoever waits for a task
 *    hurries it.
 * 4. Stopping a task waits only for its current run, never for a free thread. So tasks may stop
 *    each other, as long as they don't do so in a circle.
 * 5. A lane has one thread more than it has running tasks, and keeps two when it is idle. They wake
 *    only at a deadline or for a task. A lane without tasks has no threads.
 * 6. Shares take turns. One that has no running task may start one beyond the limit, up to twice
 *    that. So no share, whatever its tasks wait for, keeps another from running.
 *
 * The threads block all signals. After fork(), the child's default pool is empty, and the child
 * must not touch the parent's tasks or other pools.
 * Threads: any. Each lane has one lock, which is a leaf. */
#ifndef PFS_BASE_WORKERS_H
#define PFS_BASE_WORKERS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define PFS_NEVER UINT64_MAX /* as a deadline */

enum pfs_lane {
    /* In the first three lanes, a run stops counting against the lane's limit after a short time.
     * So their tasks may block on anything, yet tasks that become due together don't each get a
     * thread. Use these lanes only for tasks of which a volume has a fixed number. */
    PFS_LANE_VOLUME,
    PFS_LANE_PUBLISH, /* waits for object storage in most runs */
    PFS_LANE_INGEST,  /* applies journal; writers and readers wait for that */
    PFS_LANE_DISK,    /* waits only for local disks */
    PFS_LANE_NETWORK, /* may wait indefinitely for a quorum or a pageserver */
    PFS_LANE_RENEWAL, /* waits only for a pageserver */
    PFS_LANE_MERGE,   /* runs for long, may wait for object storage, and may lower its priority */
    PFS_LANE_UPLOAD,  /* has a layer in memory while it waits for object storage */
    PFS_LANE_AHEAD,   /* reads ahead from object storage */
    PFS_LANES
};
/* How many tasks of one share run at once in each lane, unless they are hurried. */
unsigned pfs_lane_limit(enum pfs_lane lane);

struct pfs_workers;

/* Create a pool, which has no threads yet. Destroy it after all its tasks were stopped. */
int pfs_workers_create(struct pfs_workers **out) PFS_MUST_USE;
/* Create a share of a pool (NULL: the default pool). The pool must outlive the share. Destroy the
 * share after all its tasks were stopped. */
int pfs_workers_share(struct pfs_workers *pool, struct pfs_workers **out) PFS_MUST_USE;
void pfs_workers_destroy(struct pfs_workers *workers);

struct pfs_task_config {
    struct pfs_workers *workers; /* borrowed; NULL: the process's default pool */
    enum pfs_lane lane;
    /* Returns the deadline of the next run, by pfs_mono_ns(): 0 is at once. */
    uint64_t (*run)(void *arg);
    void *arg;
    uint64_t period_ns; /* the longest time by which pfs_task_nudge() defers a run */
};

/* Embedded in its owner, and zeroed at first. Before it is started and after it was stopped, waking
 * and stopping it do nothing. */
struct pfs_task {
    atomic_bool started;
    atomic_bool stopping; /* a run can hand this to pfs_cancel_by() */
    bool nudged; /* for `run` to read: pfs_task_nudge() was called since the previous run began */

    /* Private; guarded by the lane's lock. */
    struct pfs_task_config config;
    struct pfs_lane_state *_Atomic lane;
    struct pfs_lane_share *share;
    struct pfs_task_list *list; /* the list that holds the task (base/task_queue.h), or NULL */
    struct pfs_task *next, *prev;
    unsigned timer; /* index in the timer heap, plus 1; 0: not in the heap */
    uint64_t due_ns, began_ns;
    bool running, hurried;
    atomic_int nudges;
};

/* Start a task, whose first run is at first_ns. Errors: no thread can be started. */
int pfs_task_start(struct pfs_task *task, const struct pfs_task_config *config,
                   uint64_t first_ns) PFS_MUST_USE;
/* Wait for the end of the current run, if there is one. No other run follows. The task must not
 * stop itself; it returns PFS_NEVER instead. */
void pfs_task_stop(struct pfs_task *task);

/* Make the task due at once, or at `ns` unless it is due earlier. The deadline is cleared when a
 * run starts, so `run` must return any deadline that is still needed. */
void pfs_task_wake(struct pfs_task *task);
void pfs_task_wake_at(struct pfs_task *task, uint64_t ns);
/* Let the task's next run ignore the limit of its lane. This doesn't wake it. */
void pfs_task_hurry(struct pfs_task *task);
/* Make the task due within `period_ns`, counted from the end of its run if it is running. This is
 * for frequent events: while they keep coming, the task runs once a period, and a call takes no
 * lock and makes no system call. After the last event there is one run more than needed. */
void pfs_task_nudge(struct pfs_task *task);

#endif
