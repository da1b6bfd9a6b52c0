/* Manages a replica set while it is awake: starts, drains and stops replicas as replica_rules.h
 * decides. */
#include "apps/gateway/replica/replica_set.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/bytes.h"
#include "base/log.h"
#include "base/thread.h"

#define PROBE_NS   (PFS_NS_PER_S / 5)
#define HURRIED_NS (PFS_NS_PER_S / 50)
#define STUCK_NS   (5 * PFS_NS_PER_S)   /* for which a replica may be unfit before it is replaced */
#define DOWN_NS    (10 * PFS_NS_PER_S)  /* without a usable replica, until that is reported */
#define SILENT_NS  (10 * PFS_NS_PER_S)  /* after which the primary is looked for again */
#define START_NS   (600 * PFS_NS_PER_S) /* for a start; it also bounds the hold on the WAL */
#define YIELD_NS   (3 * PFS_NS_PER_S)   /* without clients, while others need the servers' places */

/* --- what the threads share ------------------------------------------------------------------- */

void pfs_db_replicas_pause(struct pfs_db_replica_set *set)
{
    const uint64_t now_ns = pfs_mono_ns();
    const bool hurries = set->is_ending || now_ns - set->awaited_ns < PROBE_NS;

    pfs_cond_wait_until(&set->hurry, &set->db->all->mu, now_ns + (hurries ? HURRIED_NS : PROBE_NS));
}

void pfs_db_replicas_note_failure(struct pfs_db_replica_set *set, int err)
{
    struct pfs_db *db = set->db;
    const char *why = pfs_err_message();

    if (set->is_ending)
        return;
    if (!db->failed_err || strncmp(db->failure, why, sizeof(db->failure) - 1) != 0)
        pfs_log_warn("db", "the replicas of '%s': %.*s", pfs_db_decode(db->branch).s,
                     (int)strcspn(why, "\n"), why);
    db->failed_ns = pfs_mono_ns();
    db->failed_err = err;
    snprintf(db->failure, sizeof(db->failure), "%s", why);
}

void pfs_db_replica_enter(struct pfs_db_replica *r, enum pfs_db_replica_phase phase)
{
    struct pfs_db_replica_set *set = r->set;
    const uint64_t now_ns = pfs_mono_ns();

    if (phase <= r->state.phase)
        return;
    if (phase == PFS_REPLICA_SERVING) {
        if (!pfs_db_replicas_count_ready(set))
            set->opened_ns = now_ns;
        set->failures = 0;
    }
    if (r->state.phase == PFS_REPLICA_SERVING)
        set->handover_ns = r->drained_ns = now_ns;
    r->state.phase = phase;
    pthread_cond_broadcast(&set->hurry);
}

static bool is_obsolete(const struct pfs_db_replica *r)
{
    return r->source_id != r->set->source.id || r->timeline != r->set->source.timeline;
}

bool pfs_db_replica_is_current(const struct pfs_db_replica *r)
{
    /* A primary that is away may come back with another history. */
    return r->set->answers_since_ns && !is_obsolete(r) && !r->is_silent &&
           r->fresh_ns >= r->added_ns &&
           pfs_mono_ns() - r->fresh_ns <= r->set->db->record.max_lag_ns;
}

unsigned pfs_db_replicas_count(const struct pfs_db_replica_set *set,
                               enum pfs_db_replica_phase phase)
{
    unsigned n = 0;

    for (unsigned i = 0; set && i < set->n; i++)
        n += set->members[i]->state.phase == phase;
    return n;
}

unsigned pfs_db_replicas_count_ready(const struct pfs_db_replica_set *set)
{
    unsigned n = 0;

    for (unsigned i = 0; set && i < set->n; i++)
        n += set->members[i]->state.phase == PFS_REPLICA_SERVING &&
             pfs_db_replica_is_current(set->members[i]);
    return n;
}

bool pfs_db_replicas_are_down(const struct pfs_db_replica_set *set)
{
    return set && !set->is_ending && pfs_mono_ns() - set->usable_ns > DOWN_NS;
}

bool pfs_db_replicas_share_source(const struct pfs_db *a, const struct pfs_db *b)
{
    return a->record.replicas && b->record.replicas && strcmp(a->uuid, b->uuid) == 0 &&
           strcmp(a->record.from, b->record.from) == 0;
}

/* --- steering --------------------------------------------------------------------------------- */

/* Only time in which the primary has answered counts against a replica. */
static bool is_long_ago(const struct pfs_db_replica_set *set, uint64_t ns, uint64_t span_ns)
{
    return set->answers_since_ns &&
           set->answered_ns > pfs_max64(ns, set->answers_since_ns) + span_ns;
}

static enum pfs_db_replica_health health_of(const struct pfs_db_replica *r)
{
    const struct pfs_db_replica_set *set = r->set;
    const uint64_t max_lag_ns = set->db->record.max_lag_ns;

    if (is_obsolete(r))
        return PFS_REPLICA_OBSOLETE;
    if (r->state.phase == PFS_REPLICA_STARTING)
        return pfs_mono_ns() - r->added_ns > START_NS ? PFS_REPLICA_STUCK : PFS_REPLICA_SOUND;
    if (r->is_silent || is_long_ago(set, r->fresh_ns + max_lag_ns, STUCK_NS))
        return PFS_REPLICA_STUCK;
    /* Its replacement can start in the other half, while this replica still takes sessions. */
    if (r->state.can_catch_up && is_long_ago(set, r->fresh_ns, max_lag_ns / 2))
        return PFS_REPLICA_BLOCKED;
    /* It is good enough for its own sessions, but can take no new ones. */
    if (r->fresh_ns < set->handover_ns && is_long_ago(set, set->handover_ns, STUCK_NS))
        return PFS_REPLICA_DUE;
    return r->is_due ? PFS_REPLICA_DUE : PFS_REPLICA_SOUND;
}

/* Each set takes one of the primary's WAL senders for its probes, and one for each replica that
 * isn't frozen. */
static int check_senders(const struct pfs_db_replica_set *set)
{
    const struct pfs_databases *d = set->db->all;
    unsigned taken = PFS_SENDERS_RESERVED;

    for (size_t i = 0; i < d->n; i++)
        if (d->dbs[i]->set && pfs_db_replicas_share_source(d->dbs[i], set->db))
            taken +=
                1 + d->dbs[i]->set->n - pfs_db_replicas_count(d->dbs[i]->set, PFS_REPLICA_FROZEN);
    if (taken < set->source.max_senders)
        return 0;
    return pfs_fail(PFS_EAGAIN,
                    "another replica would leave the primary fewer than %d of its %u WAL senders: "
                    "raise its max_wal_senders",
                    PFS_SENDERS_RESERVED, set->source.max_senders);
}

/* Check that a replica could be frozen, and another be started in its place. */
static int check_may_freeze(const struct pfs_db_replica_set *set)
{
    const struct pfs_databases *d = set->db->all;
    unsigned frozen = 0;

    for (size_t i = 0; i < d->n; i++)
        frozen += pfs_db_replicas_count(d->dbs[i]->set, PFS_REPLICA_FROZEN);
    if (frozen >= d->config.max_servers / 2 || set->n == PFS_SET_MEMBERS_MAX ||
        !pfs_db_server_has_room(d))
        return pfs_fail(PFS_EAGAIN,
                        "the gateway has no room for another replica beside its %u frozen ones: "
                        "raise --max-servers",
                        frozen);
    return check_senders(set);
}

/* Whether a replica that lags is going to be replaced. One failed start may be bad luck. */
static bool expects_replacement(const struct pfs_db_replica_set *set, bool may_freeze)
{
    if (set->failures > 1)
        return false;
    for (unsigned i = 0; i < set->n; i++) {
        const struct pfs_db_replica *r = set->members[i];
        const bool is_queued =
            r->db && r->db->server == PFS_DB_SLEEPING && !pfs_db_server_has_room(set->db->all);

        if (r->state.phase == PFS_REPLICA_ENDING ||
            (r->state.phase == PFS_REPLICA_STARTING && !is_queued))
            return true;
    }
    return may_freeze;
}

static int add_replica(struct pfs_db_replica_set *set)
{
    struct pfs_db_replica *r;
    int err = check_senders(set);

    if (err)
        return err;
    if (!(r = calloc(1, sizeof(*r))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->set = set;
    r->probe_fd = -1;
    r->source_id = set->source.id;
    r->timeline = set->source.timeline;
    r->added_ns = pfs_mono_ns();
    if ((err = pfs_thread_start(NULL, "replica", pfs_db_replica_main, r)))
        free(r);
    else
        set->members[set->n++] = r;
    return err;
}

static bool try_to_add(struct pfs_db_replica_set *set)
{
    int err;

    if (!set->answers_since_ns || set->n == PFS_SET_MEMBERS_MAX || pfs_mono_ns() < set->retry_ns)
        return false;
    if ((err = add_replica(set)))
        pfs_db_replicas_note_failure(set, err);
    return !err;
}

static void retire(struct pfs_db_replica *r, enum pfs_db_replica_phase phase)
{
    static const char *const reasons[] = {[PFS_REPLICA_SOUND] = "enough others serve",
                                          [PFS_REPLICA_DUE] = "it was renewed",
                                          [PFS_REPLICA_BLOCKED] = "a query holds up its replay",
                                          [PFS_REPLICA_STUCK] = "it doesn't catch up",
                                          [PFS_REPLICA_OBSOLETE] = "its primary was replaced"};

    if (r->db && r->state.phase < PFS_REPLICA_DRAINING)
        pfs_log_info("db", "replica %s of '%s' is retired: %s", r->db->branch,
                     pfs_db_decode(r->set->db->branch).s, reasons[r->state.health]);
    pfs_db_replica_enter(r, phase);
}

/* After the last step of a round: note which replicas must catch up by themselves, whether any
 * takes sessions, and whether an earlier failure is over. */
static void update_status(struct pfs_db_replica_set *set, unsigned wanted, bool may_freeze)
{
    const bool is_replaceable = expects_replacement(set, may_freeze);
    unsigned sound = 0;
    bool has_laggard = false;

    for (unsigned i = 0; i < set->n; i++) {
        struct pfs_db_replica *r = set->members[i];
        const bool serves = r->state.phase == PFS_REPLICA_SERVING;
        const bool must_catch_up =
            serves && !is_replaceable && r->state.health >= PFS_REPLICA_BLOCKED;

        if (must_catch_up && !r->must_catch_up && !may_freeze)
            pfs_db_replicas_note_failure(set, check_may_freeze(set));
        r->must_catch_up = must_catch_up;
        has_laggard |= must_catch_up;
        if (serves && pfs_db_replica_is_current(r) && !r->is_full)
            set->usable_ns = pfs_mono_ns();
        sound += serves && pfs_db_replica_is_current(r) && r->state.health == PFS_REPLICA_SOUND;
    }
    if (sound == wanted && !pfs_db_replicas_count(set, PFS_REPLICA_STARTING))
        set->failures = 0;
    if (!set->failures && !has_laggard && pfs_db_replicas_count_ready(set) == wanted)
        set->db->failed_err = 0;
}

/* False: nothing more can be done for now. */
static bool take_step(struct pfs_db_replica_set *set)
{
    static const enum pfs_db_replica_phase phases[] = {[PFS_STEP_DRAIN] = PFS_REPLICA_DRAINING,
                                                       [PFS_STEP_FREEZE] = PFS_REPLICA_FROZEN,
                                                       [PFS_STEP_END] = PFS_REPLICA_ENDING};
    struct pfs_db *db = set->db;
    const unsigned wanted = (unsigned)pfs_min64(db->record.replicas, db->all->config.max_replicas);
    struct pfs_db_replica_state states[PFS_SET_MEMBERS_MAX] = {0};

    for (unsigned i = 0; i < set->n; i++) {
        struct pfs_db_replica *r = set->members[i];

        r->state.can_catch_up = r->blocked_ns > r->fresh_ns && !r->is_silent &&
                                pfs_mono_ns() - r->blocked_ns < STUCK_NS;
        r->state.health = health_of(r);
        states[i] = r->state;
    }
    const bool may_freeze = check_may_freeze(set) == 0;
    const struct pfs_db_replica_step step =
        pfs_db_replica_next_step(states, set->n, wanted, may_freeze);

    if (step.action != PFS_STEP_NONE && step.action != PFS_STEP_ADD) {
        retire(set->members[step.index], phases[step.action]);
        return true;
    }
    if (step.action == PFS_STEP_ADD && try_to_add(set))
        return true;
    update_status(set, wanted, may_freeze);
    return false;
}

static bool should_sleep(const struct pfs_db_replica_set *set)
{
    const struct pfs_db *db = set->db;
    const struct pfs_databases *d = db->all;
    const uint64_t idle_ns = pfs_mono_ns() - pfs_max64(db->used_ns, set->awaited_ns);

    if (db->held || pfs_db_is_wanted(db))
        return false;
    return idle_ns >= d->config.idle_ns ||
           (d->waiting && d->servers >= d->config.max_servers && idle_ns >= YIELD_NS);
}

/* Release the threads that wait for a place, for a standby that is to end, or for the primary. */
static void interrupt_waits(struct pfs_db_replica_set *set)
{
    for (unsigned i = 0; i < set->n; i++) {
        struct pfs_db_replica *r = set->members[i];

        if (set->is_ending)
            pfs_db_replica_enter(r, PFS_REPLICA_ENDING);
        if (r->db && r->state.phase == PFS_REPLICA_ENDING) {
            r->db->interrupted = true;
            pfs_db_server_signal(r->db, SIGQUIT);
            if (r->probe_fd >= 0) /* a standby that hangs ignores the signal */
                (void)shutdown(r->probe_fd, SHUT_RDWR);
        }
    }
    if (set->probe_fd >= 0 && (set->is_ending || pfs_mono_ns() - set->answered_ns > SILENT_NS))
        (void)shutdown(set->probe_fd, SHUT_RDWR);
}

static void steer(struct pfs_db_replica_set *set)
{
    for (;; pfs_db_replicas_pause(set)) {
        set->is_ending |= set->db->all->canceled || should_sleep(set);
        while (!set->is_ending && take_step(set))
            continue;
        interrupt_waits(set);
        if (set->is_ending && !set->n)
            return;
    }
}

static void free_set(struct pfs_db_replica_set *set)
{
    pthread_cond_destroy(&set->hurry);
    free(set);
}

static void *set_main(void *arg)
{
    struct pfs_db_replica_set *set = arg;
    struct pfs_db *db = set->db;
    struct pfs_databases *d = db->all;
    pthread_t prober;
    const int err = pfs_thread_start(&prober, "replica-source", pfs_db_replica_source_main, set);

    pthread_mutex_lock(&d->mu);
    if (err) {
        pfs_db_replicas_note_failure(set, err);
    } else {
        steer(set);
        pthread_mutex_unlock(&d->mu);
        pthread_join(prober, NULL);
        pthread_mutex_lock(&d->mu);
    }
    db->set = NULL;
    free_set(set);
    d->jobs--;
    pthread_cond_broadcast(&d->changed);
    pthread_mutex_unlock(&d->mu);
    return NULL;
}

int pfs_db_replicas_wake(struct pfs_db *db)
{
    struct pfs_db_replica_set *set;
    int err;

    if (db->all->canceled)
        return pfs_fail(PFS_ECANCELED, "the gateway is stopping");
    if (!db->all->config.max_replicas)
        return pfs_fail(PFS_EACCES, "this gateway runs no replicas: it needs --max-replicas");
    if (db->set)
        return 0;
    if (!(set = calloc(1, sizeof(*set))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    set->db = db;
    set->from = pfs_path("%s", db->record.from);
    set->probe_fd = -1;
    set->awaited_ns = set->usable_ns = pfs_mono_ns();
    pthread_cond_init(&set->hurry, NULL);
    if ((err = pfs_thread_start(NULL, "replica-set", set_main, set))) {
        free_set(set);
        return err;
    }
    db->set = set;
    db->failed_err = 0;
    db->all->jobs++;
    return 0;
}
