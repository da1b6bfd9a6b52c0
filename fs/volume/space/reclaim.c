/* Keeps track of the needs for space, and runs the task that serves them. */
#include "fs/volume/space/reclaim.h"

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/problems.h"
#include "fs/store/merge/low_priority.h"
#include "fs/volume/space/reclaim_attempt.h"
#include "fs/volume/space/upload_space.h"
#include "fs/volume/volume_impl.h"

#define HELPFUL_BYTES (UINT64_C(1) << 20)
#define READERS_NS    (90 * PFS_NS_PER_S) /* mounts move on, and a pageserver's first minute ends */
#define POLL_NS       (PFS_NS_PER_S / 2)  /* while readers are awaited */
#define RECHECK_NS    (2 * PFS_NS_PER_S)  /* while a full disk is reported */

/* After an attempt that has freed nothing, the next one waits for the sum of these. */
#define PAUSE_NS     PFS_NS_PER_S
#define PAUSE_PART   20                  /* times as long as the attempt took */
#define PAUSE_MAX_NS (60 * PFS_NS_PER_S) /* except for the routine */

/* --- needs; the caller holds mu --------------------------------------------------------------- */

/* NULL: the branch was deleted. */
static struct pfs_need *find_need(struct pfs_volume *vol, enum pfs_need_kind kind, uint32_t branch)
{
    struct pfs_branch_entry *entry;

    if (kind != PFS_NEED_BRANCH_QUOTA)
        return &vol->reclaim.needs[kind];
    entry = pfs_entry_find(vol, branch);
    return entry ? &entry->quota_need : NULL;
}

static bool is_awaited(const struct pfs_need *need)
{
    return need->awaited > need->ended;
}

/* A copy's writer never makes production's wait. */
static enum pfs_urgency urgency_of(const struct pfs_volume *vol, enum pfs_need_kind kind,
                                   const struct pfs_need *need)
{
    const struct pfs_catalog *c = &vol->shown->catalog;
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, need->branch);

    if (!is_awaited(need))
        return kind == PFS_NEED_ROUTINE ? PFS_URGENCY_ROUTINE : PFS_URGENCY_FILLING;
    if (kind == PFS_NEED_DISK || (ref && pfs_limits_class(c, ref) == PFS_CLASS_PRODUCTION))
        return PFS_URGENCY_PRODUCTION;
    return PFS_URGENCY_COPY;
}

/* When the task should make the next attempt. */
static uint64_t due_ns(const struct pfs_need *need)
{
    if (is_awaited(need))
        return need->polls ? need->due_ns : 0;
    return need->is_pending ? need->due_ns : PFS_NEVER;
}

static void wake(struct pfs_volume *vol, enum pfs_need_kind kind, const struct pfs_need *need)
{
    const enum pfs_urgency urgency = urgency_of(vol, kind, need);

    if (urgency > PFS_URGENCY_ROUTINE)
        pfs_task_hurry(&vol->reclaim.task);
    if (vol->reclaim.running && urgency > vol->reclaim.running && due_ns(need) <= pfs_mono_ns())
        vol->reclaim.stop = true;
    pfs_task_wake_at(&vol->reclaim.task, due_ns(need));
}

/* A number that changes with all that a user can do to free a branch's space. */
static uint64_t state_of(const struct pfs_volume *vol, uint32_t branch)
{
    const struct pfs_branch_entry *entry = pfs_entry_find_open(vol, branch);
    const uint64_t state[] = {entry ? pfs_store_head(entry->store) : 0, vol->generation};

    return pfs_hash(state, sizeof(state), branch);
}

/* Returns the number of the attempt that the writer waits for. */
static uint64_t await_next(struct pfs_volume *vol, enum pfs_need_kind kind, struct pfs_need *need,
                           uint32_t branch)
{
    need->awaited = need->begun + 1;
    need->branch = branch;
    need->state = state_of(vol, branch);
    wake(vol, kind, need);
    return need->awaited;
}

/* Whether another attempt would fail like the last one, for which the same writer has waited. */
static bool has_just_failed(const struct pfs_volume *vol, const struct pfs_need *need,
                            uint32_t branch)
{
    return need->awaited == need->ended && need->helped < need->ended &&
           pfs_mono_ns() < need->due_ns && need->state == state_of(vol, branch);
}

/* --- asking ----------------------------------------------------------------------------------- */

static enum pfs_need_kind disk_need_of(struct pfs_volume *vol, uint32_t branch)
{
    return pfs_branch_headroom(vol, branch) ? PFS_NEED_DISK_FOR_COPY : PFS_NEED_DISK;
}

bool pfs_reclaim_may_help(struct pfs_volume *vol, uint32_t branch, uint64_t *ticket)
{
    enum pfs_need_kind kind;
    struct pfs_need *need;
    bool may_help = true;

    if (vol->config.remote_branches || vol->role->served)
        return pfs_uploads_free_space(vol, branch);
    if (!vol->reclaim.task.started)
        return false;
    kind = disk_need_of(vol, branch);
    pthread_mutex_lock(&vol->mu);
    need = find_need(vol, kind, branch);
    if (*ticket && *ticket <= need->ended) {
        may_help = need->helped >= *ticket;
        *ticket = 0;
    } else if (!*ticket && has_just_failed(vol, need, branch)) {
        may_help = false;
    } else if (!*ticket || *ticket > need->awaited) { /* or the branch has changed its class */
        *ticket = await_next(vol, kind, need, branch);
    }
    pthread_mutex_unlock(&vol->mu);
    return may_help;
}

void pfs_reclaim_for_store(void *volume, uint32_t branch)
{
    struct pfs_volume *vol = volume;
    const enum pfs_need_kind kind = disk_need_of(vol, branch);
    struct pfs_need *need;

    pthread_mutex_lock(&vol->mu);
    need = find_need(vol, kind, branch);
    if (!is_awaited(need) && !has_just_failed(vol, need, branch))
        (void)await_next(vol, kind, need, branch);
    pthread_mutex_unlock(&vol->mu);
}

bool pfs_reclaim_is_under_way(struct pfs_volume *vol, enum pfs_need_kind kind, uint32_t branch,
                              uint64_t *ticket)
{
    struct pfs_need *need;
    bool is_under_way;

    pthread_mutex_lock(&vol->mu);
    need = find_need(vol, kind, branch);
    if (!*ticket || *ticket > need->awaited) /* or the other quota is the reason now */
        *ticket = await_next(vol, kind, need, branch);
    is_under_way = *ticket > need->ended;
    pthread_mutex_unlock(&vol->mu);
    return is_under_way;
}

void pfs_reclaim_soon(struct pfs_volume *vol, enum pfs_need_kind kind, uint32_t branch)
{
    struct pfs_need *need;

    pthread_mutex_lock(&vol->mu);
    need = find_need(vol, kind, branch);
    if (need) {
        need->is_pending = true;
        wake(vol, kind, need);
    }
    pthread_mutex_unlock(&vol->mu);
}

/* --- saying why nothing can be freed ---------------------------------------------------------- */

static void report_failure(struct pfs_volume *vol, const struct pfs_attempt *a)
{
    const bool is_disk = a->kind == PFS_NEED_DISK || a->kind == PFS_NEED_DISK_FOR_COPY;
    const char *what = a->kind == PFS_NEED_DISK ? "the disk is full"
                       : is_disk ? "the rest of the disk is for production and its history"
                                 : "it is over a quota";
    const struct pfs_short_window floor = {.at_quota = a->round.branch, .of_production = true};
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, a->branch);
    struct pfs_branch_entry *entry = NULL;
    struct pfs_wanted_horizon want = {0};
    struct pfs_retain rule;

    if (ref && !*ref->name) /* its flush can wait, and no writer is refused */
        ref = NULL;
    if (ref && pfs_entry_borrow(vol, ref->id, NULL, &entry) == 0 && entry) {
        if (pfs_horizon_find(vol, c, entry, &floor, &want) == 0 &&
            pfs_rule_make(vol, entry, want.horizon, &rule) == 0) {
            pfs_horizon_explain(vol, c, ref->id, &rule, &want);
            pfs_retain_release(&rule);
        }
        pfs_entry_borrow_end(vol, entry);
    }
    if (ref) {
        const struct pfs_path text =
            pfs_path("branch %s can't be written: %s, and nothing more can be freed. Its history "
                     "is held by: %s",
                     ref->name, what, want.why);

        if (!is_disk || !vol->reclaim.needs[a->kind].is_reported)
            pfs_log_warn("volume", "%s", text.s);
        if (is_disk) {
            vol->reclaim.needs[a->kind].is_reported = true;
            pfs_problem_set(vol->io->problems, PFS_PROBLEM_SPACE, &vol->reclaim.needs[a->kind], 0,
                            "%s", text.s);
        }
    }
    pfs_volume_catalog_put(vol, c);
}

/* The writer may have given up, so no later write can be relied on to end the problem. Returns when
 * to check again. */
static uint64_t recheck_disk(struct pfs_volume *vol, enum pfs_need_kind kind)
{
    struct pfs_need *need = &vol->reclaim.needs[kind];
    uint32_t branch;

    if (!need->is_reported)
        return PFS_NEVER;
    pthread_mutex_lock(&vol->mu);
    branch = need->branch;
    pthread_mutex_unlock(&vol->mu);
    if (pfs_disk_shortage(vol, branch).is_full)
        return pfs_mono_ns() + RECHECK_NS;
    need->is_reported = false;
    pfs_problem_clear(vol->io->problems, PFS_PROBLEM_SPACE, need);
    return PFS_NEVER;
}

/* --- the task --------------------------------------------------------------------------------- */

/* The most urgent need that is due; among equals, the one that has been due for longest. */
struct choice {
    struct pfs_need *need; /* NULL: there is none */
    enum pfs_need_kind kind;
    uint32_t branch;
    enum pfs_urgency urgency;
    uint64_t next_ns; /* when the first of the others is due */
};

static void consider(const struct pfs_volume *vol, enum pfs_need_kind kind, struct pfs_need *need,
                     uint32_t branch, struct choice *choice)
{
    enum pfs_urgency urgency;

    if (due_ns(need) > pfs_mono_ns()) {
        choice->next_ns = pfs_min64(choice->next_ns, due_ns(need));
        return;
    }
    urgency = urgency_of(vol, kind, need);
    if (!choice->need || urgency > choice->urgency ||
        (urgency == choice->urgency && need->due_ns < choice->need->due_ns))
        *choice = (struct choice){need, kind, branch, urgency, choice->next_ns};
}

/* Returns false, and when to look again, if no attempt is due. */
static bool begin_attempt(struct pfs_volume *vol, struct pfs_attempt *out, uint64_t *next_ns)
{
    struct choice choice = {.next_ns = *next_ns};

    pthread_mutex_lock(&vol->mu);
    for (enum pfs_need_kind kind = 0; kind < PFS_NEED_BRANCH_QUOTA; kind++)
        consider(vol, kind, &vol->reclaim.needs[kind], vol->reclaim.needs[kind].branch, &choice);
    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        consider(vol, PFS_NEED_BRANCH_QUOTA, &e->quota_need, e->id, &choice);
    if (vol->reclaim.is_stopped)
        choice = (struct choice){.next_ns = PFS_NEVER};
    if (choice.need) {
        *out =
            (struct pfs_attempt){choice.kind, choice.branch, is_awaited(choice.need), {.vol = vol}};
        choice.need->begun++;
        choice.need->is_pending = false;
        vol->reclaim.running = choice.urgency;
        vol->reclaim.stop = false;
    }
    pthread_mutex_unlock(&vol->mu);
    *next_ns = choice.next_ns;
    return choice.need != NULL;
}

/* Record an attempt's result in its need. Returns whether its writers have their answer. The caller
 * holds mu. */
static bool record_result(struct pfs_need *need, const struct pfs_attempt *a, bool is_full,
                          uint64_t began_ns)
{
    const uint64_t now = pfs_mono_ns();
    const bool has_helped = a->round.freed_bytes >= HELPFUL_BYTES;

    if (has_helped)
        need->helped = need->begun;
    if (has_helped || !a->round.awaits_readers)
        need->blocked_ns = 0;
    if (is_full && a->round.awaits_readers && !need->blocked_ns)
        need->blocked_ns = now;
    need->polls = is_full && need->blocked_ns && now - need->blocked_ns < READERS_NS;
    if (need->polls) {
        need->due_ns = now + POLL_NS;
        return false;
    }
    need->ended = need->begun;
    need->due_ns = now + PAUSE_NS + (has_helped ? 0 : PAUSE_PART * (now - began_ns));
    if (a->kind != PFS_NEED_ROUTINE)
        need->due_ns = pfs_min64(need->due_ns, now + PAUSE_MAX_NS);
    return true;
}

static void make_attempt(struct pfs_volume *vol, struct pfs_attempt *a)
{
    const uint64_t began_ns = pfs_mono_ns();
    const bool is_complete = pfs_attempt_run(a);
    const bool is_full = is_complete && a->is_awaited && pfs_attempt_shortage(a).is_full;
    struct pfs_need *need;
    bool has_ended = false;

    pthread_mutex_lock(&vol->mu);
    vol->reclaim.running = PFS_URGENCY_NONE;
    need = find_need(vol, a->kind, a->branch);
    if (need && is_complete) {
        has_ended = record_result(need, a, is_full, began_ns);
    } else if (need) { /* a deletion that has interrupted the attempt gets its turn first */
        need->is_pending = true;
        need->due_ns = pfs_mono_ns() + POLL_NS;
    }
    if (a->kind == PFS_NEED_ROUTINE)
        vol->reclaim.postponed_ns = a->round.retry_ns;
    pthread_mutex_unlock(&vol->mu);
    if (has_ended && is_full && a->round.freed_bytes < HELPFUL_BYTES)
        report_failure(vol, a);
    if (a->round.freed_bytes > 0) /* the sizes are measured again */
        pfs_task_nudge(&vol->maintenance);
}

static uint64_t run(void *arg)
{
    struct pfs_volume *vol = arg;
    uint64_t next_ns =
        pfs_min64(recheck_disk(vol, PFS_NEED_DISK), recheck_disk(vol, PFS_NEED_DISK_FOR_COPY));
    struct pfs_attempt attempt;

    if (vol->reclaim.postponed_ns && pfs_mono_ns() >= vol->reclaim.postponed_ns) {
        vol->reclaim.postponed_ns = 0;
        pfs_reclaim_soon(vol, PFS_NEED_ROUTINE, 0);
    }
    if (!begin_attempt(vol, &attempt, &next_ns))
        return vol->reclaim.postponed_ns ? pfs_min64(next_ns, vol->reclaim.postponed_ns) : next_ns;
    make_attempt(vol, &attempt);
    return 0;
}

/* The lane's threads have low priority, but this task takes the volume's locks. */
static uint64_t run_with_priority(void *arg)
{
    struct pfs_volume *vol = arg;
    uint64_t next_ns;

    pfs_low_priority_begin();
    pfs_low_priority_pause();
    pfs_cancel_by(&vol->reclaim.stop);
    next_ns = run(vol);
    pfs_cancel_by(NULL);
    pfs_low_priority_resume();
    return next_ns;
}

int pfs_reclaim_start(struct pfs_volume *vol)
{
    const struct pfs_task_config config = {vol->config.workers, PFS_LANE_MERGE, run_with_priority,
                                           vol, PAUSE_NS};

    return pfs_task_start(&vol->reclaim.task, &config, PFS_NEVER);
}

void pfs_reclaim_stop(struct pfs_volume *vol)
{
    pthread_mutex_lock(&vol->mu);
    vol->reclaim.is_stopped = true;
    vol->reclaim.stop = true;
    pthread_mutex_unlock(&vol->mu);
    pfs_task_stop(&vol->reclaim.task);
    pfs_problem_clear(vol->io->problems, PFS_PROBLEM_SPACE, &vol->reclaim.needs[PFS_NEED_DISK]);
    pfs_problem_clear(vol->io->problems, PFS_PROBLEM_SPACE,
                      &vol->reclaim.needs[PFS_NEED_DISK_FOR_COPY]);
}
