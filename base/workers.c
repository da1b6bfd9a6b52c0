/* Implements the thread pools of workers.h. Each lane (class of tasks) has a queue (task_queue.h),
 * and threads that run the queued tasks. There is no timer thread: one of the lane's idle threads
 * sleeps until the next task's deadline.
 *
 * A thread that takes a task first makes sure that another thread is left to watch the queue. So
 * waking a task never has to start a thread, and threads inherit a lowered priority only within a
 * lane. */
#include "base/workers.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log_volume.h"
#include "base/task_queue.h"
#include "base/thread.h"

#define IDLE_THREADS_MAX 2
#define MS               (PFS_NS_PER_S / 1000)

static const struct {
    const char *name; /* of its threads */
    struct pfs_lane_rules rules;
} kinds[PFS_LANES] = {
    [PFS_LANE_VOLUME] = {"volume", {6, 12, 50 * MS}},
    [PFS_LANE_PUBLISH] = {"publish", {6, 12, 100 * MS}},
    [PFS_LANE_INGEST] = {"ingest", {4, 8, 1000 * MS}},
    [PFS_LANE_DISK] = {"upkeep", {6, 12, 0}},
    [PFS_LANE_NETWORK] = {"upkeep-net", {6, 12, 0}},
    [PFS_LANE_RENEWAL] = {"renewal", {3, 6, 0}},
    [PFS_LANE_MERGE] = {"merge", {3, 6, 0}},
    [PFS_LANE_UPLOAD] = {"upload", {2, 4, 0}},
    [PFS_LANE_AHEAD] = {"object-ahead", {12, 24, 0}},
};

/* The values of a task's `nudges`. */
enum {
    ASLEEP,  /* the next nudge must wake the task */
    POLLING, /* it runs, or will run within its period */
    NUDGED   /* the same, and it was nudged since its last run began */
};

/* A thread without a task; lives on its stack. */
struct idle_thread {
    struct idle_thread *next;
    pthread_cond_t wake;
    uint64_t alarm_ns;
};

struct pfs_lane_state {
    enum pfs_lane kind;
    pthread_mutex_t mu;
    pthread_cond_t ended; /* a stopping task's run has ended, or a thread, or a task was started */
    struct pfs_task_queue queue; /* guarded by mu, like all fields below */
    struct idle_thread *idle_threads;
    unsigned tasks, running, threads;
    pthread_t last_ended; /* to be joined, by the next that ends or by pfs_task_stop() */
    bool has_ended;
};

struct pfs_workers {
    struct pfs_lane_state *lanes;            /* of the pool */
    struct pfs_lane_share shares[PFS_LANES]; /* each guarded by its lane's mu */
    bool is_pool;
    const char *volume; /* for the log, or NULL */
};

struct pool {
    struct pfs_workers workers; /* must be first: it is freed as that */
    struct pfs_lane_state lanes[PFS_LANES];
};

/* --- pools ------------------------------------------------------------------------------------ */

static struct pool default_pool;

static void init_pool(struct pool *p)
{
    p->workers = (struct pfs_workers){.lanes = p->lanes, .is_pool = true};
    for (enum pfs_lane kind = 0; kind < PFS_LANES; kind++)
        p->lanes[kind] = (struct pfs_lane_state){.kind = kind,
                                                 .mu = PTHREAD_MUTEX_INITIALIZER,
                                                 .ended = PTHREAD_COND_INITIALIZER,
                                                 .queue.rules = kinds[kind].rules};
}

static void empty_default_pool(void)
{
    init_pool(&default_pool);
}

static void init_default_pool(void)
{
    empty_default_pool();
    pthread_atfork(NULL, NULL, empty_default_pool);
}

static struct pfs_workers *or_default(struct pfs_workers *w)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, init_default_pool);
    return w ? w : &default_pool.workers;
}

int pfs_workers_create(struct pfs_workers **out)
{
    struct pool *p = malloc(sizeof(*p));

    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    init_pool(p);
    *out = &p->workers;
    return 0;
}

int pfs_workers_share(struct pfs_workers *pool, struct pfs_workers **out)
{
    *out = calloc(1, sizeof(**out));
    if (!*out)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    (*out)->lanes = or_default(pool)->lanes;
    return 0;
}

void pfs_workers_log_about(struct pfs_workers *share, const char *name)
{
    share->volume = name;
}

void pfs_workers_destroy(struct pfs_workers *w)
{
    for (enum pfs_lane kind = 0; w && kind < PFS_LANES; kind++)
        assert(w->is_pool ? w->lanes[kind].threads == 0 : w->shares[kind].due.n == 0);
    free(w);
}

unsigned pfs_lane_limit(enum pfs_lane lane)
{
    return kinds[lane].rules.limit;
}

/* --- the queue; the caller holds the lane's lock ---------------------------------------------- */

/* Set a task's deadline. A running task is queued when its run ends. */
static void enqueue(struct pfs_lane_state *lane, struct pfs_task *t, uint64_t due_ns)
{
    pfs_task_queue_remove(&lane->queue, t);
    t->due_ns = due_ns;
    if (!t->running && !t->stopping && due_ns != PFS_NEVER)
        pfs_task_queue_add(&lane->queue, t, pfs_mono_ns());
}

/* The deadline for which a thread must set its alarm; PFS_NEVER if a sleeping thread will wake in
 * time. */
static uint64_t alarm_needed(struct pfs_lane_state *lane)
{
    uint64_t poll_ns;

    (void)pfs_task_queue_next(&lane->queue, pfs_mono_ns(), &poll_ns);
    for (const struct idle_thread *s = lane->idle_threads; s; s = s->next)
        if (s->alarm_ns <= poll_ns)
            return PFS_NEVER;
    return poll_ns;
}

/* Call this after a change of the queue. If no thread sleeps, one is about to look at it. */
static void check_alarm(struct pfs_lane_state *lane)
{
    if (lane->idle_threads && alarm_needed(lane) != PFS_NEVER) {
        lane->idle_threads->alarm_ns = 0;
        pthread_cond_signal(&lane->idle_threads->wake);
    }
}

/* --- threads; the caller holds the lane's lock ------------------------------------------------ */

static void *work(void *arg);

/* Start a thread if all are busy, and another task may want one. */
static int keep_spare(struct pfs_lane_state *lane)
{
    sigset_t all, before;
    pthread_t thread;
    int err;

    if (lane->threads > lane->running || lane->tasks == lane->running)
        return 0;
    sigfillset(&all);
    sigdelset(&all, SIGSEGV); /* these belong to the thread that causes them */
    sigdelset(&all, SIGBUS);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    err = pfs_thread_start(&thread, kinds[lane->kind].name, work, lane);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    lane->threads += !err;
    return err;
}

/* Run a task; the lock is released meanwhile. */
static void run_task(struct pfs_lane_state *lane, struct pfs_task *t)
{
    int polling = POLLING;
    uint64_t next_ns;

    pfs_task_queue_begin(&lane->queue, t, pfs_mono_ns());
    t->due_ns = PFS_NEVER;
    t->running = true;
    t->hurried = false;
    t->nudged = atomic_exchange(&t->nudges, POLLING) == NUDGED;
    lane->running++;
    (void)!keep_spare(lane); /* without a spare, the next task waits for the end of a run */
    check_alarm(lane);
    pthread_mutex_unlock(&lane->mu);
    pfs_log_about(t->config.workers ? t->config.workers->volume : NULL);
    next_ns = t->config.run(t->config.arg);
    pfs_cancel_by(NULL);
    pthread_mutex_lock(&lane->mu);
    pfs_task_queue_end(t);
    lane->running--;
    t->running = false;
    if (t->nudged || !atomic_compare_exchange_strong(&t->nudges, &polling, ASLEEP))
        next_ns = pfs_min64(next_ns, pfs_mono_ns() + t->config.period_ns);
    enqueue(lane, t, pfs_min64(t->due_ns, next_ns));
    if (t->stopping)
        pthread_cond_broadcast(&lane->ended);
}

/* Sleep until there may be work. Returns false instead if the lane doesn't need this thread. */
static bool sleep_for_work(struct pfs_lane_state *lane, struct idle_thread *self)
{
    struct idle_thread **at = &lane->idle_threads;
    unsigned others = 0;

    for (const struct idle_thread *s = lane->idle_threads; s; s = s->next)
        others++;
    if (others >= IDLE_THREADS_MAX) {
        check_alarm(lane);
        return false;
    }
    self->alarm_ns = alarm_needed(lane);
    self->next = lane->idle_threads;
    lane->idle_threads = self;
    if (self->alarm_ns == PFS_NEVER)
        pthread_cond_wait(&self->wake, &lane->mu);
    else
        (void)pfs_cond_wait_until(&self->wake, &lane->mu, self->alarm_ns);
    while (*at != self)
        at = &(*at)->next;
    *at = self->next;
    return true;
}

/* Release the lock, and join the thread that has ended last. own: the caller is the next to end. */
static void unlock_and_join(struct pfs_lane_state *lane, bool own)
{
    const pthread_t thread = lane->last_ended;
    const bool joins = lane->has_ended;

    lane->has_ended = own;
    lane->last_ended = pthread_self();
    pthread_mutex_unlock(&lane->mu);
    if (joins)
        pthread_join(thread, NULL);
}

static void *work(void *arg)
{
    struct pfs_lane_state *lane = arg;
    struct idle_thread self = {.wake = PTHREAD_COND_INITIALIZER};

    pthread_mutex_lock(&lane->mu);
    while (lane->tasks > 0) {
        uint64_t poll_ns;
        struct pfs_task *t = pfs_task_queue_next(&lane->queue, pfs_mono_ns(), &poll_ns);

        if (t)
            run_task(lane, t);
        else if (!sleep_for_work(lane, &self))
            break;
    }
    lane->threads--;
    pthread_cond_broadcast(&lane->ended);
    unlock_and_join(lane, true);
    pthread_cond_destroy(&self.wake);
    return NULL;
}

/* --- tasks ------------------------------------------------------------------------------------ */

int pfs_task_start(struct pfs_task *t, const struct pfs_task_config *config, uint64_t first_ns)
{
    struct pfs_workers *w = or_default(config->workers);
    struct pfs_lane_state *lane = &w->lanes[config->lane];
    int err;

    assert(!t->started && (!t->lane || t->lane == lane));
    pthread_mutex_lock(&lane->mu);
    err = pfs_task_queue_reserve(&lane->queue, ++lane->tasks);
    if (!err)
        err = keep_spare(lane);
    if (err) {
        (void)!pfs_task_queue_reserve(&lane->queue, --lane->tasks);
    } else {
        t->config = *config;
        t->lane = lane;
        t->share = &w->shares[config->lane];
        t->stopping = t->hurried = false;
        t->started = true;
        t->nudges = ASLEEP;
        enqueue(lane, t, first_ns);
        check_alarm(lane);
        pthread_cond_broadcast(&lane->ended);
    }
    pthread_mutex_unlock(&lane->mu);
    return err;
}

/* Lock the lane of a task that is started. Otherwise returns NULL. */
static struct pfs_lane_state *lock_lane(struct pfs_task *t)
{
    if (!t->started)
        return NULL;
    pthread_mutex_lock(&t->lane->mu);
    if (t->started)
        return t->lane;
    pthread_mutex_unlock(&t->lane->mu);
    return NULL;
}

void pfs_task_stop(struct pfs_task *t)
{
    struct pfs_lane_state *lane = lock_lane(t);

    if (!lane)
        return;
    t->stopping = true;
    pfs_task_queue_remove(&lane->queue, t);
    while (t->running)
        pthread_cond_wait(&lane->ended, &lane->mu);
    lane->tasks -= atomic_exchange(&t->started, false);
    (void)!pfs_task_queue_reserve(&lane->queue, lane->tasks); /* only frees */
    for (struct idle_thread *s = lane->idle_threads; s && lane->tasks == 0; s = s->next)
        pthread_cond_signal(&s->wake);
    while (lane->tasks == 0 && lane->threads > 0)
        pthread_cond_wait(&lane->ended, &lane->mu);
    unlock_and_join(lane, false); /* so that the caller may fork */
}

/* Bring the deadline forward, and unlock the lane. */
static void wake_and_unlock(struct pfs_lane_state *lane, struct pfs_task *t, uint64_t ns)
{
    if (ns < t->due_ns && t->due_ns > pfs_mono_ns()) /* a due task keeps its place */
        enqueue(lane, t, ns);
    check_alarm(lane);
    pthread_mutex_unlock(&lane->mu);
}

void pfs_task_wake_at(struct pfs_task *t, uint64_t ns)
{
    struct pfs_lane_state *lane = lock_lane(t);

    if (lane)
        wake_and_unlock(lane, t, ns);
}

void pfs_task_wake(struct pfs_task *t)
{
    pfs_task_wake_at(t, 0);
}

void pfs_task_hurry(struct pfs_task *t)
{
    struct pfs_lane_state *lane = lock_lane(t);

    if (!lane)
        return;
    if (!t->hurried) {
        t->hurried = true;
        enqueue(lane, t, t->due_ns);
    }
    wake_and_unlock(lane, t, PFS_NEVER);
}

void pfs_task_nudge(struct pfs_task *t)
{
    struct pfs_lane_state *lane;

    if (t->nudges != NUDGED && atomic_exchange(&t->nudges, NUDGED) == ASLEEP &&
        (lane = lock_lane(t)) != NULL)
        wake_and_unlock(lane, t, pfs_mono_ns() + t->config.period_ns);
}
