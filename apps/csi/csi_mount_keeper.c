#include "apps/csi/csi_mount_keeper.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/csi/csi_keeper_plan.h"
#include "apps/csi/csi_mount_dir.h"
#include "apps/csi/csi_mount_launch.h"
#include "apps/csi/csi_mount_server.h"
#include "apps/csi/csi_mount_spares.h"
#include "apps/csi/csi_mount_steps.h"
#include "base/backoff.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/thread.h"
#include "fs/mount/handover_dir.h"
#include "fs/mount/spare_fds.h"

#define POLL_NS (PFS_NS_PER_S / 4)
#define TRIAL_S 30 /* for a worker to continue a mount that an older keeper could have back */
#define LEAVE_S 20 /* after SIGTERM, for somebody to hold the connections */
#define SAVE_S  25 /* after that, for the mounts to end */

/* One mount, and its thread. */
struct tended {
    struct tended *next;                /* guarded by the keeper's mu */
    struct csi_keeper_plan plan;        /* only its thread uses this */
    _Atomic enum csi_mount_state state; /* as last observed, for the metrics */
    atomic_bool is_awaited; /* csi_keeper_awaits() of the plan's state, for the scanner */
    char dir[];
};

static struct {
    unsigned roles, number;
    int dir; /* locked */
    pthread_t scanner;
    atomic_bool is_oldest, is_newest, is_ready;
    atomic_bool leaving; /* it starts no more supervisors */
    atomic_bool stops;   /* its threads are to end */
    _Atomic uint64_t handovers;

    /* Running mounts are taken over one at a time, so a version that fails pauses only one. */
    pthread_mutex_t taking;
    atomic_uint failed_trials; /* in a row */
    _Atomic uint64_t next_trial_ns;

    pthread_mutex_t mu;
    pthread_cond_t fewer;
    struct tended *all; /* guarded by mu */
    char obstacle[512]; /* to taking over; guarded by mu */
} keeper = {.taking = PTHREAD_MUTEX_INITIALIZER,
            .mu = PTHREAD_MUTEX_INITIALIZER,
            .fewer = PTHREAD_COND_INITIALIZER};

/* --- one mount -------------------------------------------------------------------------------- */

static bool is_ending(const struct tended *t)
{
    return *pfs_handover_note(t->dir, "ending").s != '\0';
}

static bool gives_up(void *ctx)
{
    const struct tended *t = ctx;

    return t->plan.action == CSI_KEEPER_FINISH ? keeper.stops : keeper.leaving || is_ending(t);
}

static void note_handover(const json_t *record)
{
    keeper.handovers++;
    keeper.failed_trials = 0;
    pfs_log_info("mounts", "%s is served from here now", pfs_json_string(record, "mountpoint"));
}

static enum csi_keeper_result result_of(int err)
{
    if (!err)
        return CSI_RESULT_DONE;
    if (err == PFS_ECANCELED)
        return CSI_RESULT_CANCELED;
    return err == PFS_EAGAIN ? CSI_RESULT_BUSY : CSI_RESULT_FAILED;
}

/* Continue a mount that the supervisor `from` has, or that an older keeper would continue
 * otherwise. If this has paused the mount in vain, the next attempt comes much later. */
static enum csi_keeper_result take_over(const char *dir, const json_t *record, pid_t from)
{
    bool is_untouched;
    int err;

    if (pfs_mono_ns() < keeper.next_trial_ns)
        return CSI_RESULT_POSTPONED;
    (void)csi_spares_hold(dir);
    err = csi_supervisor_launch(dir, record, true, keeper.is_oldest ? 0 : TRIAL_S);
    is_untouched = from && pfs_handover_locker(dir, "supervisor") == from;
    if (err == PFS_ESTALE && is_untouched)
        return CSI_RESULT_STRANDED;
    if (!err)
        note_handover(record);
    if (!err || err == PFS_EFENCED || err == PFS_ECANCELED)
        return result_of(err);
    pthread_mutex_lock(&keeper.mu);
    snprintf(keeper.obstacle, sizeof(keeper.obstacle), "%s", pfs_err_message());
    pthread_mutex_unlock(&keeper.mu);
    if (!is_untouched)
        keeper.next_trial_ns =
            pfs_mono_ns() + pfs_backoff(keeper.failed_trials++, 60, 3600) * PFS_NS_PER_S;
    return result_of(err);
}

static bool is_held_by(const char *dir, const char *who)
{
    struct pfs_spare_fds spare;
    const bool held = pfs_spare_fetch(dir, who, &spare) == 0;

    pfs_spare_close(&spare);
    return held;
}

static bool is_held_elsewhere(const char *dir)
{
    unsigned numbers[CSI_KEEPERS_MAX];

    for (unsigned i = csi_keepers(numbers); i-- > 0;)
        if (numbers[i] != keeper.number && is_held_by(dir, pfs_path("keeper%u", numbers[i]).s))
            return true;
    return is_held_by(dir, "node");
}

/* Leave the mount paused, for the next keeper. This waits neither for the turn nor for the lock: a
 * newer keeper has them for as long as it waits for pageservers, or for a worker that hangs. */
static void park(const char *dir, pid_t supervisor)
{
    int lock;

    if (!is_held_elsewhere(dir))
        return;
    if (pfs_handover_lock(dir, "successor", false, &lock) || !pfs_handover_locker(dir, "ready") ||
        pfs_handover_stop_supervisor(dir))
        csi_supervisor_kill(supervisor);
    pfs_close_quietly(lock);
}

/* Carry out the plan. Called with the turn. record may be NULL if the mount is to be finished. */
static enum csi_keeper_result act(const struct tended *t, const json_t *record, pid_t supervisor)
{
    enum csi_keeper_result result = CSI_RESULT_POSTPONED;
    int err;

    switch (t->plan.action) {
    case CSI_KEEPER_FINISH:
        return result_of(csi_step_finish(t->dir, record));
    case CSI_KEEPER_TAKE_OVER:
        if (pthread_mutex_trylock(&keeper.taking) == 0) {
            result = take_over(t->dir, record, supervisor);
            pthread_mutex_unlock(&keeper.taking);
        }
        return result;
    case CSI_KEEPER_CONTINUE:
        return take_over(t->dir, record, 0);
    case CSI_KEEPER_REVIVE:
    case CSI_KEEPER_GIVE_UP:
        err = csi_step_revive(t->dir, record, t->plan.action == CSI_KEEPER_GIVE_UP);
        if (err == PFS_EFENCED && csi_spares_hold(t->dir) == PFS_ENOENT)
            return CSI_RESULT_RELEASED;
        return result_of(err);
    case CSI_KEEPER_WAIT:
    case CSI_KEEPER_PARK: /* in the next round, without the turn */
        break;
    }
    return CSI_RESULT_DONE;
}

static enum csi_supervisor_kind kind_of(pid_t supervisor)
{
    if (!supervisor)
        return CSI_SUPERVISOR_NONE;
    if (csi_supervisor_is_ours(supervisor))
        return CSI_SUPERVISOR_OURS;
    if (keeper.roles == CSI_ROLE_ALL && csi_supervisor_is_current(supervisor))
        return CSI_SUPERVISOR_CURRENT;
    return CSI_SUPERVISOR_FOREIGN;
}

static enum csi_mount_state state_of(const char *dir)
{
    if (*pfs_handover_note(dir, "fenced").s)
        return CSI_MOUNT_FENCED;
    if (pfs_handover_locker(dir, "ready"))
        return CSI_MOUNT_SERVING;
    return csi_spares_hold(dir) != PFS_ENOENT ? CSI_MOUNT_PAUSED : CSI_MOUNT_DEAD;
}

/* Observe the mount, and update its plan. Returns its supervisor, or 0. */
static pid_t poll_mount(struct tended *t, bool lacks_record)
{
    const pid_t supervisor = pfs_handover_locker(t->dir, "supervisor");
    struct csi_keeper_facts facts = {.supervisor = kind_of(supervisor)};

    facts.mount = state_of(t->dir); /* may wait, so the rest is observed afterwards */
    facts.is_ending = lacks_record || is_ending(t);
    facts.is_oldest = keeper.is_oldest;
    facts.is_newest = keeper.is_newest;
    facts.is_leaving = keeper.leaving;
    facts.has_own_pod = keeper.roles == CSI_ROLE_MOUNTS;
    facts.now_ns = pfs_mono_ns();
    t->plan = csi_keeper_decide(t->plan, &facts);
    t->state = facts.mount;
    t->is_awaited = csi_keeper_awaits(t->plan.state);
    return supervisor;
}

/* Called with the turn. Until now, another keeper could change the mount, so decide again. */
static void take_turn(struct tended *t)
{
    enum csi_keeper_result result;
    json_t *record;
    const int err = csi_mount_record_read(t->dir, &record);

    if (!err || err == PFS_ENOENT) {
        const pid_t supervisor = poll_mount(t, !record);

        result = act(t, record, supervisor);
    } else {
        t->plan.action = CSI_KEEPER_WAIT; /* nothing was attempted */
        result = result_of(err);
    }
    t->plan = csi_keeper_conclude(t->plan, result, pfs_mono_ns());
    if (t->plan.failures > 0)
        pfs_log_warn("mounts", "%s: %s", record ? pfs_json_string(record, "mountpoint") : t->dir,
                     pfs_err_message());
    json_decref(record);
}

static void attend(struct tended *t)
{
    const pid_t supervisor = poll_mount(t, false);
    int turn;

    if (t->plan.action == CSI_KEEPER_PARK) {
        park(t->dir, supervisor);
    } else if (t->plan.action != CSI_KEEPER_WAIT && csi_mount_turn(t->dir, false, &turn) == 0) {
        take_turn(t);
        close(turn);
    }
}

static bool has_stopped(void *ctx)
{
    (void)ctx;
    return keeper.stops;
}

static void *tend(void *arg)
{
    struct tended *t = arg, **at;

    do {
        pfs_cancel_if(gives_up, t);
        attend(t);
        (void)poll_mount(t, false);
        pfs_cancel_if(has_stopped, NULL);
    } while (access(t->dir, F_OK) == 0 && pfs_cancel_sleep(POLL_NS) == 0);
    pthread_mutex_lock(&keeper.mu);
    for (at = &keeper.all; *at != t; at = &(*at)->next)
        continue;
    *at = t->next;
    free(t);
    pthread_cond_broadcast(&keeper.fewer);
    pthread_mutex_unlock(&keeper.mu);
    return NULL;
}

/* --- all mounts ------------------------------------------------------------------------------- */

/* ctx: whether any mount is yet to be taken over. */
static int adopt(void *ctx, const char *dir)
{
    bool *awaits = ctx;
    struct tended *t;

    pthread_mutex_lock(&keeper.mu);
    for (t = keeper.all; t && strcmp(t->dir, dir) != 0; t = t->next)
        continue;
    *awaits |= !t || t->is_awaited;
    if (!t && (t = calloc(1, sizeof(*t) + strlen(dir) + 1)) != NULL) {
        memcpy(t->dir, dir, strlen(dir) + 1);
        t->next = keeper.all;
        t->state = CSI_MOUNT_PAUSED;
        t->is_awaited = true;
        if (pfs_thread_start(NULL, "tend", tend, t))
            free(t);
        else
            keeper.all = t;
    }
    pthread_mutex_unlock(&keeper.mu);
    return 0;
}

static int scan(void)
{
    unsigned numbers[CSI_KEEPERS_MAX];
    const unsigned n = csi_keepers(numbers);
    bool awaits = false;
    int err;

    keeper.is_newest = n > 0 && numbers[0] == keeper.number;
    keeper.is_oldest = n > 0 && numbers[n - 1] == keeper.number;
    (void)csi_supervisors_signal(0);
    err = csi_mount_dirs(adopt, &awaits);
    if (err || keeper.is_ready || (awaits && !keeper.is_oldest))
        return err;
    if (keeper.roles == CSI_ROLE_MOUNTS)
        err = csi_mount_server_listen(keeper.dir);
    keeper.is_ready = !err;
    return err;
}

static void *scan_always(void *arg)
{
    pfs_cancel_by(&keeper.stops);
    while (pfs_cancel_sleep(POLL_NS) == 0)
        (void)scan();
    return arg;
}

int csi_keeper_start(const struct csi_driver *driver)
{
    int err;

    keeper.roles = driver->roles;
    csi_mount_server_init(driver->mount_options, &keeper.leaving);
    if ((err = csi_keeper_enter(&keeper.number, &keeper.dir)) ||
        (err = csi_spares_start(pfs_path("keeper%u", keeper.number).s)) || (err = scan()))
        return err;
    return pfs_thread_start(&keeper.scanner, "keeper", scan_always, NULL);
}

/* Another signal ends the waiting. Returns whether all supervisors have ended. */
static bool wait_for_supervisors(unsigned seconds)
{
    const uint64_t until_ns = pfs_mono_ns() + seconds * PFS_NS_PER_S;
    const struct timespec pause = pfs_timespec_of_ns(POLL_NS / 10);
    sigset_t signals;

    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    while (csi_supervisors_signal(0) > 0)
        if (pfs_mono_ns() > until_ns || sigtimedwait(&signals, NULL, &pause) > 0)
            return false;
    return true;
}

/* In the role mounts, the supervisors would be killed with the container. */
void csi_keeper_stop(void)
{
    uint64_t until_ns;

    csi_supervisors_leave();
    keeper.leaving = true;
    if (keeper.roles == CSI_ROLE_MOUNTS && !wait_for_supervisors(LEAVE_S)) {
        pfs_log_warn("mounts",
                     "stopping %u mounts, and their servers, since no other pod holds their "
                     "connections; the next pod mounts them again",
                     csi_supervisors_signal(SIGTERM));
        (void)wait_for_supervisors(SAVE_S);
    }
    keeper.stops = true;
    pthread_join(keeper.scanner, NULL);
    csi_mount_server_stop();
    until_ns = pfs_mono_ns() + 5 * PFS_NS_PER_S;
    pthread_mutex_lock(&keeper.mu);
    while (keeper.all && pfs_cond_wait_until(&keeper.fewer, &keeper.mu, until_ns))
        continue;
    pthread_mutex_unlock(&keeper.mu);
    csi_spares_stop();
}

/* --- health and metrics ----------------------------------------------------------------------- */

bool csi_keeper_unhealthy(char *why, size_t size)
{
    if (keeper.roles == CSI_ROLE_MOUNTS && (getpid() == 1 || csi_mount_server_is_blind())) {
        snprintf(why, size,
                 "mounts can't see the processes of other pods, so pages could be "
                 "torn: give this pod hostPID");
        return true;
    }
    if (keeper.is_ready)
        return false;
    pthread_mutex_lock(&keeper.mu);
    snprintf(why, size, "an older pod still has mounts%s%s", *keeper.obstacle ? ": " : "",
             keeper.obstacle);
    pthread_mutex_unlock(&keeper.mu);
    return true;
}

void csi_keeper_metrics(FILE *f)
{
    static const char *const states[] = {"serving", "paused", "dead", "fenced"};
    static const struct pfs_metric mounts = {"mounts", PFS_GAUGE, .help = "mounts of this node"};
    static const struct pfs_metric handovers = {"mount_handovers", PFS_COUNTER,
                                                .help = "mounts taken over from an older process"};
    static const struct pfs_metric repairs = {"mount_repairs", PFS_COUNTER,
                                              .help = "dead mounts that were mounted again"};
    unsigned counts[CSI_MOUNT_FENCED + 1] = {0};

    pthread_mutex_lock(&keeper.mu);
    for (const struct tended *t = keeper.all; t; t = t->next)
        counts[atomic_load(&t->state)]++; /* gcc reads a bare index without atomicity */
    pthread_mutex_unlock(&keeper.mu);
    pfs_metric_head(f, CSI_METRICS, &mounts);
    for (unsigned i = 0; i <= CSI_MOUNT_FENCED; i++)
        pfs_metric_sample(f, CSI_METRICS, &mounts, counts[i], "state=\"%s\"", states[i]);
    pfs_metric_head(f, CSI_METRICS, &handovers);
    pfs_metric_sample(f, CSI_METRICS, &handovers, keeper.handovers, NULL);
    pfs_metric_head(f, CSI_METRICS, &repairs);
    pfs_metric_sample(f, CSI_METRICS, &repairs, csi_step_repairs(), NULL);
}
