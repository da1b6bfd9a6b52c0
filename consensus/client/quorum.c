/* Creates the quorum object, through which a writer replicates its journals to the safekeepers
 * (quorum.h), and runs its event loop.
 *
 * One turn of the loop sends what is pending, waits for events and handles them. One thread at a
 * time runs the turns: the driver. A thread that waits for a commit becomes the driver if there is
 * none. So no other thread has to be woken to send the journal or to receive the answer; apart from
 * the disks, that is most of what a commit costs. When the driver stops, it wakes another waiting
 * thread to take over. If there is none, the role stays free for a moment, for the next thread that
 * waits. If no thread takes the role for a while, the quorum's own thread drives.
 *
 * With trunks (consensus/link/trunks.h) their thread is always the driver. */
#include "consensus/client/quorum.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/priority.h"
#include "base/problems.h"
#include "base/thread.h"
#include "consensus/client/quorum_impl.h"

#define BEHIND_BYTES (UINT64_C(256) << 20)
#define REST_NS      PFS_NS_PER_S
#define FILES_MS     2000 /* how often to look at the certificates */

bool pfs_quorum_wake_driver(struct pfs_quorum *q)
{
    if (!atomic_load(&q->sleeping) || !atomic_exchange(&q->sleeping, false))
        return false;
    if (q->user.trunks)
        pfs_trunks_wake(&q->user);
    else
        pfs_poller_wake(&q->poller);
    return true;
}

void pfs_quorum_wake(struct pfs_quorum *q)
{
    if (pfs_quorum_wake_driver(q) || q->driven)
        return;
    atomic_store(&q->wanted, true);
    pthread_cond_signal(&q->idle);
}

/* --- turns ------------------------------------------------------------------------------------ */

static void cork_links(struct pfs_quorum *q, bool corked)
{
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        if (link->open)
            pfs_conn_cork(link->conn, corked);
}

/* Do what is due. Returns when something is due again. The heartbeats of all branches are due at
 * the same moment, and go to each safekeeper together. */
static uint64_t run_timers(struct pfs_quorum *q)
{
    uint64_t due_ms = q->config.tls && !q->user.trunks ? q->now_ms + FILES_MS : UINT64_MAX;
    bool corked = q->branches && q->now_ms >= q->next_beat_ms;

    if (corked) {
        cork_links(q, true);
        pfs_quorum_beat(q);
    }
    if (q->branches)
        due_ms = pfs_min64(due_ms, q->next_beat_ms);
    for (struct q_branch *b = q->branches; b; b = b->next) {
        if (q->now_ms >= b->tick_ms) {
            if (!corked)
                cork_links(q, true);
            corked = true;
            pfs_quorum_branch_tick(b);
        }
        if (b->announce_ms && q->now_ms >= b->announce_ms)
            pfs_quorum_announce_commit(b);
        due_ms =
            pfs_min64(due_ms, pfs_min64(b->tick_ms, b->announce_ms ? b->announce_ms : UINT64_MAX));
    }
    if (corked)
        cork_links(q, false);
    return pfs_min64(due_ms, pfs_quorum_learners_tick(q));
}

/* The part of a turn before it waits. Returns until when it may. */
static uint64_t send_pending(struct pfs_quorum *q)
{
    const uint64_t timers_ms = run_timers(q);
    uint64_t due_ms, idle_until_ms;

    pfs_quorum_send_live(q);
    pfs_quorum_send_published(q);
    due_ms = pfs_quorum_stream(q);
    due_ms = pfs_min64(due_ms, pfs_links_settle(&q->links, q->now_ms));
    due_ms = pfs_min64(due_ms, pfs_quorum_check(q));
    idle_until_ms = pfs_quorum_idle_until_ms(q);
    q->timers_paused = idle_until_ms > 0;
    return pfs_min64(due_ms, pfs_max64(timers_ms, idle_until_ms));
}

/* Wait for events. Releases mu meanwhile. */
static int wait_for_events(struct pfs_quorum *q, uint64_t due_ms, void *links[PFS_POLLER_EVENTS])
{
    int n, timeout_ms = pfs_timeout_ms(q->now_ms, due_ms);

    atomic_store(&q->sleeping, true);
    if (q->more || q->ending || atomic_load(&q->news))
        timeout_ms = 0;
    pthread_mutex_unlock(&q->mu);
    n = pfs_poller_wait(&q->poller, timeout_ms, links);
    pthread_mutex_lock(&q->mu);
    atomic_store(&q->sleeping, false);
    return n;
}

/* If *over is set at the end, send nothing more: the next driver begins with that. */
static void turn(struct pfs_quorum *q, const bool *over)
{
    void *links[PFS_POLLER_EVENTS];
    uint64_t due_ms;
    int n;

    atomic_store(&q->wanted, false);
    q->now_ms = pfs_mono_ms();
    due_ms = send_pending(q);
    if (over ? *over : q->unreported) /* the driver has other work now */
        due_ms = 0;
    n = wait_for_events(q, due_ms, links);
    q->now_ms = pfs_mono_ms();
    for (int i = 0; i < n; i++)
        pfs_links_serve(&q->links, links[i], q->now_ms);
    if (!over || !*over)
        (void)pfs_quorum_stream(q);
}

void pfs_quorum_drive(struct pfs_quorum *q, const bool *over)
{
    assert(!q->driven);
    q->driven = true;
    q->driven_ns = pfs_mono_ns();
    do
        turn(q, over);
    while (over && !*over);
    q->driven = false;
}

/* A turn in the thread of the trunks, which does the waiting. */
static uint64_t shared_turn(void *ctx)
{
    struct pfs_quorum *q = ctx;
    uint64_t due_ms;

    pthread_mutex_lock(&q->mu);
    atomic_store(&q->sleeping, false);
    q->timers_paused = false;
    q->now_ms = pfs_mono_ms();
    pfs_links_serve_all(&q->links, q->now_ms);
    due_ms = q->ending ? UINT64_MAX : send_pending(q);
    atomic_store(&q->sleeping, true);
    if (q->more || atomic_load(&q->news))
        due_ms = 0;
    pthread_mutex_unlock(&q->mu);
    return due_ms;
}

/* --- the thread ------------------------------------------------------------------------------- */

void pfs_quorum_report_loss(struct q_branch *b)
{
    b->unreported = b->q->unreported = true;
    pfs_task_wake(&b->q->reporter);
    pthread_cond_signal(&b->q->idle);
    pfs_quorum_wake(b->q); /* our thread may be the driver */
}

/* Report a loss without holding the lock, since the callback may do anything. */
static void report_losses(struct pfs_quorum *q)
{
    struct q_branch *b = q->branches;
    char why[sizeof(b->why)];
    uint32_t branch;
    int err;

    while (b && !b->unreported)
        b = b->next;
    q->unreported = b != NULL; /* one at a time: the list may change meanwhile */
    if (!b)
        return;
    b->unreported = false;
    memcpy(why, b->why, sizeof(why));
    branch = b->id.branch;
    err = b->err;
    pthread_mutex_unlock(&q->mu);
    if (q->config.lost)
        q->config.lost(q->config.ctx, branch, err, why);
    pthread_mutex_lock(&q->mu);
}

/* The thread of the trunks can't report them, since the callback may wait. */
static uint64_t run_reporter(void *ctx)
{
    struct pfs_quorum *q = ctx;

    pthread_mutex_lock(&q->mu);
    while (q->unreported)
        report_losses(q);
    pthread_mutex_unlock(&q->mu);
    return PFS_NEVER;
}

/* Wait until then, or until there is something to do. */
static void rest(struct pfs_quorum *q, uint64_t until_ns)
{
    (void)pfs_cond_wait_until(&q->idle, &q->mu, until_ns);
}

/* While other threads come to wait, they drive. If we did, we would have to wake them. */
static void drive_or_rest(struct pfs_quorum *q)
{
    uint64_t now_ns = pfs_mono_ns();

    if (q->driven) { /* a driver that has driven for long wakes us when it leaves */
        rest(q, now_ns +
                    (now_ns - q->driven_ns > PFS_QUORUM_LEASE_NS ? REST_NS : PFS_QUORUM_LEASE_NS));
    } else if (!atomic_load(&q->wanted) && now_ns - q->waited_ns < PFS_QUORUM_LEASE_NS) {
        rest(q, q->waited_ns + PFS_QUORUM_LEASE_NS);
    } else {
        pfs_priority_urgent();
        pfs_quorum_drive(q, NULL);
        (void)pfs_quorum_pass_on(q);
    }
}

/* Notice renewed certificates, without holding the lock. */
static void check_certificates(struct pfs_quorum *q)
{
    q->files_ns = pfs_mono_ns();
    pthread_mutex_unlock(&q->mu);
    pfs_tls_refresh(q->config.tls);
    pthread_mutex_lock(&q->mu);
}

static void *run(void *ctx)
{
    struct pfs_quorum *q = ctx;

    pthread_mutex_lock(&q->mu);
    while (!q->ending) {
        if (pfs_mono_ns() - q->files_ns >= FILES_MS * UINT64_C(1000000))
            check_certificates(q);
        else if (q->unreported)
            report_losses(q);
        else
            drive_or_rest(q);
    }
    pthread_mutex_unlock(&q->mu);
    return NULL;
}

/* --- the object ------------------------------------------------------------------------------- */

static const struct pfs_replication_ops replication_ops = {.acquire = pfs_quorum_acquire,
                                                           .hold = pfs_quorum_hold,
                                                           .let_go = pfs_quorum_let_go,
                                                           .fetch = pfs_quorum_fetch,
                                                           .barrier = pfs_quorum_barrier,
                                                           .live = pfs_quorum_live,
                                                           .deleted = pfs_quorum_deleted};

static int join_trunks(struct pfs_quorum *q)
{
    struct pfs_task_config task = {
        .workers = q->config.workers, .lane = PFS_LANE_VOLUME, .run = run_reporter, .arg = q};
    int err = pfs_task_start(&q->reporter, &task, PFS_NEVER);

    task.run = pfs_quorum_run_reader;
    if (err || (err = pfs_task_start(&q->reader, &task, PFS_NEVER)))
        return err;
    q->user = (struct pfs_trunks_user){.trunks = q->config.trunks, .turn = shared_turn, .ctx = q};
    q->beat_ms = pfs_trunks_shared(q->config.trunks)->beat_ms;
    q->driven = true;
    pfs_quorum_links_init(q);
    pfs_trunks_join(&q->user);
    return 0;
}

static int start(struct pfs_quorum *q)
{
    int err;

    if (!pfs_quorum_batch_init(&q->batch))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (q->config.trunks)
        return join_trunks(q);
    err = pfs_poller_init(&q->poller);
    if (err)
        return err;
    pfs_quorum_links_init(q);
    return pfs_thread_start(&q->thread, "quorum", run, q);
}

static void release(struct pfs_quorum *q)
{
    assert(!q->branches && !q->learners);
    pfs_task_stop(&q->reporter);
    pfs_task_stop(&q->reader);
    pfs_links_release(&q->links);
    pfs_poller_release(&q->poller);
    pfs_quorum_batch_release(&q->batch);
    free(q->live);
    free(q->published);
    pthread_cond_destroy(&q->changed);
    pthread_cond_destroy(&q->idle);
    pthread_mutex_destroy(&q->mu);
    free(q);
}

int pfs_quorum_create(const struct pfs_quorum_config *config, struct pfs_quorum **out)
{
    struct pfs_quorum *q;
    int err = pfs_links_check_members(&config->members);

    if (err)
        return err;
    q = calloc(1, sizeof(*q));
    if (!q)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    q->base.ops = &replication_ops;
    q->config = *config;
    if (q->config.behind_bytes == 0)
        q->config.behind_bytes = BEHIND_BYTES;
    q->poller = PFS_POLLER_CLOSED;
    q->patience_ms = PFS_QUORUM_PATIENCE_MS;
    q->beat_ms = (unsigned)pfs_random_below(PFS_BEAT_MS);
    q->now_ms = pfs_mono_ms();
    q->missed_ms = q->now_ms;
    pthread_mutex_init(&q->mu, NULL);
    pthread_cond_init(&q->changed, NULL);
    pthread_cond_init(&q->idle, NULL);
    err = start(q);
    if (err)
        release(q);
    else
        *out = q;
    return err;
}

void pfs_quorum_destroy(struct pfs_quorum *q)
{
    pthread_mutex_lock(&q->mu);
    pfs_quorum_send_published(q); /* of the last root: nobody else will say it soon */
    q->ending = true;
    pfs_quorum_wake(q);
    pthread_cond_broadcast(&q->idle);
    if (q->user.trunks)
        pfs_links_release(&q->links);
    pthread_mutex_unlock(&q->mu);
    if (q->user.trunks)
        pfs_trunks_leave(&q->user);
    else
        pthread_join(q->thread, NULL);
    pfs_problem_clear(q->config.problems, PFS_PROBLEM_QUORUM, q);
    pfs_problem_clear(q->config.problems, PFS_PROBLEM_QUORUM, &q->stands);
    pfs_problem_clear(q->config.problems, PFS_PROBLEM_COPIES, q);
    release(q);
}

void pfs_quorum_stop(struct pfs_quorum *q)
{
    pthread_mutex_lock(&q->mu);
    q->stopped = true;
    for (struct q_branch *b = q->branches; b; b = b->next) {
        pfs_quorum_wake_waiters(b);
        pthread_cond_broadcast(&b->turned);
    }
    for (struct q_learner *l = q->learners; l; l = l->next)
        pthread_cond_broadcast(&l->turned);
    pthread_cond_broadcast(&q->changed);
    pfs_quorum_wake(q); /* a waiting thread may be the driver */
    pthread_mutex_unlock(&q->mu);
}

struct pfs_replication *pfs_quorum_replication(struct pfs_quorum *q)
{
    return &q->base;
}
