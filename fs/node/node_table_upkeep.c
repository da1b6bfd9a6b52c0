/* Background tasks of the table of nodes. The `keeper` task closes the volumes that shouldn't be
 * open here, and opens those that have work due. The `surveyor` task reads the store and asks the
 * safekeepers, so that `keeper` knows what other processes have changed. */
#include "fs/node/node_table_impl.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "base/uuid.h"
#include "consensus/client/quorum.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/node/due_work.h"
#include "fs/node/lost_disks.h"
#include "fs/node/node_impl.h"

#define AT_ONCE      4                    /* volumes that open for their work, or move away */
#define SLOW_NS      (15 * PFS_NS_PER_S)  /* one that takes longer doesn't count among those */
#define GIVE_UP_NS   (60 * PFS_NS_PER_S)  /* opening a volume for which nobody asks any more */
#define PAUSE_MAX_NS (600 * PFS_NS_PER_S) /* between attempts at work that fails */
#define CLOCK_NS     (60 * PFS_NS_PER_S)  /* the clock may be set while a time of day is awaited */
#define REFRESH_NS   (5 * PFS_NS_PER_S)   /* of the registry, while a volume is open */
#define SURVEY_TIMES 5                    /* as long as an unused volume stays open */
#define RESURVEY_NS  (20 * PFS_NS_PER_S)  /* at the most, while a copy of a journal is missing */
#define ASK_MS       5000

/* --- the keeper ------------------------------------------------------------------------------- */

struct round {
    uint64_t now_ns, wall_ns;
    uint64_t next_ns;
    unsigned working, moving;
};

/* An unfit pageserver keeps what it has open: it may be unable to publish that, and the others may
 * only be slower to notice an outage of them all. If it has lost the safekeepers, another is
 * elected anyway. */
bool pfs_table_must_leave(const struct pfs_table_entry *e)
{
    const struct pfs_peers *peers = e->table->peers;

    if (e->state == PFS_VOLUME_CLOSED || !pfs_peers_other(peers, e->uuid))
        return false;
    return e->state != PFS_VOLUME_OPEN || pfs_peers_is_fit(peers) || pfs_peers_is_drained(peers);
}

static void count_busy(const struct pfs_table_entry *e, struct round *r)
{
    if (e->state == PFS_VOLUME_CLOSED || r->now_ns >= e->since_ns + SLOW_NS)
        return;
    if (pfs_table_must_leave(e))
        r->moving += e->stop;
    else
        r->working += e->used_ns == 0;
    r->next_ns = pfs_min64(r->next_ns, e->since_ns + SLOW_NS);
}

/* A volume that is to move is served here until its turn has come. */
static void close_if_unwanted(struct pfs_table_entry *e, struct round *r)
{
    const uint64_t give_up_ns = pfs_max64(e->since_ns, e->used_ns) + GIVE_UP_NS;
    const bool moves = pfs_table_must_leave(e);

    if (!pfs_table_is_live(e->table, e->uuid)) {
        pfs_table_end(e);
    } else if (e->state == PFS_VOLUME_OPENING) {
        if (moves || r->now_ns >= give_up_ns)
            pfs_table_end(e);
        else
            r->next_ns = pfs_min64(r->next_ns, give_up_ns);
    } else if (moves && r->moving < AT_ONCE) {
        r->moving++;
        pfs_table_end(e);
    }
}

/* A volume that has failed is tried again, so that its error doesn't outlast the cause. */
static void open_if_due(struct pfs_table_entry *e, struct round *r)
{
    const uint64_t pause_ns =
        e->failures ? pfs_backoff(e->failures - 1, PFS_NS_PER_S, PAUSE_MAX_NS) : 0;
    const uint64_t wait_ns = e->err ? 0 : e->due_ns - pfs_min64(e->due_ns, r->wall_ns);
    const uint64_t at_ns =
        pfs_max64(e->since_ns + pause_ns, r->now_ns + pfs_min64(wait_ns, CLOCK_NS));

    if (pfs_peers_other(e->table->peers, e->uuid) || !pfs_table_is_live(e->table, e->uuid)) {
        e->err = 0;
        e->failures = 0;
        pfs_problem_clear(e->problems, PFS_PROBLEM_PAGESERVER, e);
    } else if (at_ns > r->now_ns) {
        r->next_ns = pfs_min64(r->next_ns, at_ns);
    } else if (r->working < AT_ONCE) { /* otherwise it is woken when one of these is through */
        r->working++;
        pfs_table_begin(e);
    }
}

static uint64_t keep(void *arg)
{
    struct pfs_node_table *t = arg;
    struct round r = {.next_ns = PFS_NEVER};

    pthread_mutex_lock(&t->mu);
    r.now_ns = pfs_mono_ns();
    r.wall_ns = pfs_wall_ns();
    for (size_t i = 0; i < t->n_entries; i++)
        count_busy(t->entries[i], &r);
    for (size_t i = 0; i < t->n_entries && !t->stopped; i++) {
        struct pfs_table_entry *e = t->entries[i];

        if (e->state != PFS_VOLUME_CLOSED && !e->stop)
            close_if_unwanted(e, &r);
        else if (e->state == PFS_VOLUME_CLOSED && (e->due_ns != UINT64_MAX || e->failures))
            open_if_due(e, &r);
    }
    pthread_mutex_unlock(&t->mu);
    return r.next_ns;
}

/* --- the surveyor ----------------------------------------------------------------------------- */

struct survey {
    uint64_t began_ns;
    struct pfs_reminder *reminders;
    size_t n;
    struct pfs_reports reports;       /* about all volumes */
    json_t *by_uuid[PFS_MEMBERS_MAX]; /* the parts of each report, so that none is searched */
    struct pfs_lost_disks lost;
};

static int index_reports(struct survey *s)
{
    for (unsigned i = 0; i < s->reports.n; i++) {
        const json_t *list = json_object_get(s->reports.at[i].doc, "volumes");
        json_t *part;

        s->by_uuid[i] = json_object();
        for (size_t k = 0; (part = json_array_get(list, k)) != NULL; k++)
            if (json_object_set(s->by_uuid[i], pfs_json_string(part, "uuid"), part))
                return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    return 0;
}

/* A writer that can't reach its pageserver may go on writing, and die. */
static int ask_safekeepers(struct pfs_node_table *t, struct survey *s)
{
    static const uint8_t all[16];
    struct pfs_members members;

    pfs_mount_options_safekeepers(t->config.node.opt, &members);
    if (members.n == 0 || s->n == 0)
        return 0;
    return pfs_reports_ask_by(&members, t->tls, t->config.node.trunks, all, ASK_MS, &s->reports);
}

/* What each safekeeper says about a volume's journals. */
static void find_parts(const struct survey *s, const struct pfs_reminder *r, const json_t **parts)
{
    char uuid[PFS_UUID_TEXT];
    uint8_t id[16];

    pfs_uuid_of_journals(r->uuid, r->incarnation, id);
    pfs_uuid_print(id, uuid);
    for (unsigned i = 0; i < s->reports.n; i++)
        parts[i] = json_object_get(s->by_uuid[i], uuid);
}

/* The digest of a volume's journal as it is now; that of its reminder if it isn't known. */
static uint64_t journal_now(const struct survey *s, const struct pfs_reminder *r)
{
    const json_t *parts[PFS_MEMBERS_MAX];
    uint64_t journal;

    find_parts(s, r, parts);
    return pfs_journal_digest(parts, s->reports.n, &journal) ? r->journal : journal;
}

/* A closed volume has no quorum that would notice a safekeeper with a new disk. */
static void check_copies(struct pfs_node_table *t, struct survey *s, const struct pfs_reminder *r)
{
    const json_t *parts[PFS_MEMBERS_MAX];
    const struct pfs_report *lost = NULL;
    struct pfs_table_entry *e;
    uint8_t journals[16];

    find_parts(s, r, parts);
    pfs_uuid_of_journals(r->uuid, r->incarnation, journals);
    if (pfs_table_is_live(t, r->uuid))
        lost = pfs_lost_disks_find(&s->lost, &s->reports, journals, parts);
    pthread_mutex_lock(&t->mu);
    e = pfs_table_find(t, r->uuid);
    if (e && lost)
        pfs_problem_set(e->problems, PFS_PROBLEM_COPIES, e, 0,
                        "a copy of the journal is missing: the safekeeper at %s has lost its disk",
                        lost->address);
    else if (e && pfs_lost_disks_are_known(&s->reports))
        pfs_problem_clear(e->problems, PFS_PROBLEM_COPIES, e);
    pthread_mutex_unlock(&t->mu);
}

static int note_reminder(struct pfs_node_table *t, const struct survey *s,
                         const struct pfs_reminder *r)
{
    const uint64_t journal = journal_now(s, r);
    struct pfs_table_entry *e;

    pthread_mutex_lock(&t->mu);
    e = pfs_table_get(t, r->uuid);
    if (e && e->state == PFS_VOLUME_CLOSED && e->since_ns < s->began_ns) {
        e->due_ns = r->due_ns;
        /* Former members may differ for good, so each difference is looked into only once. */
        if (journal != r->journal && journal != e->journal_seen)
            e->due_ns = 0;
        e->journal_found = journal;
    }
    pthread_mutex_unlock(&t->mu);
    return e ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Drop the entries of volumes that were purged. */
static void drop_purged(struct pfs_node_table *t)
{
    struct pfs_registry_entry known;
    size_t kept = 0;

    pthread_mutex_lock(&t->mu);
    for (size_t i = 0; i < t->n_entries; i++) {
        struct pfs_table_entry *e = t->entries[i];

        if (e->state != PFS_VOLUME_CLOSED || e->waiters || e->reader ||
            pfs_registry_by_uuid(t->registry, e->uuid, &known))
            t->entries[kept++] = e;
        else
            pfs_table_free(e);
    }
    t->n_entries = kept;
    pthread_mutex_unlock(&t->mu);
}

static int survey(struct pfs_node_table *t)
{
    struct pfs_objstore *store = pfs_registry_store(t->registry);
    struct survey s = {.began_ns = pfs_mono_ns()};
    struct pfs_registry_entry known;
    int err = pfs_reminders_list(store, &s.reminders, &s.n);

    if (!err) /* after the list, so that it has the volume of each reminder */
        err = pfs_registry_refresh(t->registry);
    if (!err)
        err = ask_safekeepers(t, &s);
    if (!err)
        err = index_reports(&s);
    for (size_t i = 0; i < s.n && !err; i++)
        if (!pfs_registry_by_uuid(t->registry, s.reminders[i].uuid, &known))
            err = pfs_reminder_remove(store, &s.reminders[i]);
        else if (!pfs_peers_other(t->peers, known.uuid))
            err = note_reminder(t, &s, &s.reminders[i]);
    for (size_t i = 0; i < s.n && !err; i++)
        check_copies(t, &s, &s.reminders[i]);
    if (!err)
        pfs_lost_disks_tell(&s.lost, &s.reports, t->registry, t->tls);
    for (unsigned i = 0; i < s.reports.n; i++)
        json_decref(s.by_uuid[i]);
    pfs_reports_release(&s.reports);
    free(s.reminders);
    drop_purged(t);
    malloc_trim(0);
    return err ? err : pfs_peers_refresh(t->peers);
}

bool pfs_table_is_active(struct pfs_node_table *t)
{
    bool any;

    pthread_mutex_lock(&t->mu);
    any = t->n_active > 0;
    pthread_mutex_unlock(&t->mu);
    return any;
}

/* If one volume misses a copy, others may. And whoever replaces a disk wants to see the effect.
 * The grace period excludes volumes that are still connecting to their safekeepers. */
static void expedite_survey(struct pfs_node_table *t)
{
    pthread_mutex_lock(&t->mu);
    for (size_t i = 0; i < t->n_entries; i++)
        if (pfs_problem_counts(t->entries[i]->problems, PFS_PROBLEM_COPIES))
            t->survey_ns = pfs_min64(t->survey_ns, t->surveyed_ns + RESURVEY_NS);
    pthread_mutex_unlock(&t->mu);
}

/* Whether a volume in the store waits for its safekeepers, and as which incarnation. The caller
 * holds mu. */
static bool lacks_quorum(const struct pfs_table_entry *e, uint32_t *incarnation)
{
    struct pfs_node *node = e->node;
    bool lacks;

    if (!node)
        return false;
    pthread_mutex_lock(&node->mu);
    lacks = node->remote && node->quorum && pfs_quorum_is_missing(node->quorum);
    *incarnation = lacks ? pfs_remote_incarnation(node->remote) : 0;
    pthread_mutex_unlock(&node->mu);
    return lacks;
}

/* Safekeepers that are lost can't tell a volume that `pagefs recover` has given them up, so its
 * root is read while it waits for them. */
void pfs_table_close_if_recovered(struct pfs_table_entry *e)
{
    struct pfs_node_table *t = e->table;
    struct pfs_registry_entry volume;
    struct pfs_registry_facts facts;
    uint32_t before, now;
    int err;

    if (!lacks_quorum(e, &before) || !pfs_registry_by_uuid(t->registry, e->uuid, &volume))
        return;
    e->waiters++;
    pthread_mutex_unlock(&t->mu);
    err = pfs_registry_inspect(t->registry, &volume, &facts);
    pthread_mutex_lock(&t->mu);
    e->waiters--;
    if (err || facts.binding.incarnation == before || !lacks_quorum(e, &now) || now != before)
        return;
    pfs_log_warn("pageserver", "volume %s was recovered, and is being reopened", volume.name);
    pfs_table_end(e);
    pfs_node_cancel_waits(e->node);
}

/* Only this task removes entries. */
static void close_recovered(struct pfs_node_table *t)
{
    pthread_mutex_lock(&t->mu);
    for (size_t i = 0; i < t->n_entries && !pfs_canceled(); i++)
        pfs_table_close_if_recovered(t->entries[i]);
    pthread_mutex_unlock(&t->mu);
}

static uint64_t run_surveyor(void *arg)
{
    struct pfs_node_table *t = arg;
    const uint64_t now_ns = pfs_mono_ns();
    int err;

    pfs_cancel_by(&t->surveyor.stopping);
    pfs_tls_refresh(t->tls);
    if (atomic_exchange(&t->survey_now, false) || now_ns >= t->survey_ns) {
        err = survey(t);
        t->surveyed_ns = pfs_mono_ns();
        t->survey_ns =
            t->surveyed_ns + (err ? REFRESH_NS : SURVEY_TIMES * t->config.close_after_ns);
    } else {
        err = pfs_registry_refresh(t->registry);
    }
    if (err && err != PFS_ECANCELED)
        pfs_problem_set(t->problems, PFS_PROBLEM_STORE, t, 0, "%s", pfs_err_message());
    else
        pfs_problem_clear(t->problems, PFS_PROBLEM_STORE, t);
    if (!err)
        close_recovered(t);
    expedite_survey(t);
    pfs_task_wake(&t->keeper);
    return err || pfs_table_is_active(t) ? pfs_min64(t->survey_ns, pfs_mono_ns() + REFRESH_NS)
                                         : t->survey_ns;
}

void pfs_table_watch_registry(struct pfs_node_table *t)
{
    pfs_task_wake_at(&t->surveyor, pfs_mono_ns() + REFRESH_NS);
}

int pfs_table_upkeep_start(struct pfs_node_table *t)
{
    const struct pfs_task_config keeper = {.lane = PFS_LANE_VOLUME, .run = keep, .arg = t};
    const struct pfs_task_config surveyor = {
        .lane = PFS_LANE_VOLUME, .run = run_surveyor, .arg = t};
    const struct pfs_task_config checker = {
        .lane = PFS_LANE_VOLUME, .run = pfs_table_check_fitness, .arg = t};
    const struct pfs_task_config scrubber = {
        .lane = PFS_LANE_VOLUME, .run = pfs_table_scrub, .arg = t};
    const struct pfs_task_config copy_closer = {
        .lane = PFS_LANE_VOLUME, .run = pfs_table_close_copies, .arg = t};
    int err = pfs_task_start(&t->keeper, &keeper, PFS_NEVER);

    if (!err)
        err = pfs_task_start(&t->copy_closer, &copy_closer, PFS_NEVER);
    if (!err)
        err = pfs_task_start(&t->scrubber, &scrubber, 0);
    if (!err)
        err = pfs_task_start(&t->checker, &checker, 0);
    return err ? err : pfs_task_start(&t->surveyor, &surveyor, 0);
}
