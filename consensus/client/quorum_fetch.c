/* Copies the journal of a branch that others write to the local files, and runs barriers. The loop
 * drives a learner (consensus/learner.h), and the calling thread does the slow work: it writes the
 * files, and runs an election if one is needed to decide whether the last records are committed.
 *
 * While that thread writes, the learner can't be told of new and lost connections. So between
 * writes, sync_peers() compares the learner's list of peers with the actual connections. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "base/uuid.h"
#include "consensus/client/quorum_impl.h"
#include "consensus/client/safekeeper_reports.h"

#define ASK_MS        5 /* first pause; later pauses are half the time waited so far */
#define ASK_MAX_MS    500
#define READ_MS       2000 /* a large message takes long on a slow link */
#define LOG_AFTER_MS  5000
#define HOLD_AGAIN_MS 2000
#define UNKNOWN_MS    2000 /* between two checks whether the branch exists */

/* --- the loop's part -------------------------------------------------------------------------- */

static void send_message(struct q_learner *l, const struct pfs_message *m)
{
    struct pfs_link *link = pfs_links_to(&l->q->links, m->to);

    if (!link)
        return;
    if (m->type == PFS_MSG_READ && m->term == 0) /* a safekeeper without the branch won't answer */
        pfs_conn_send(link->conn, &l->id, m);
    else
        pfs_quorum_link_send(l->q, link, &l->id, m);
}

static unsigned pace_ms(const struct q_learner *l)
{
    if (l->core.source.id)
        return READ_MS;
    return (unsigned)pfs_min64(pfs_max64((l->q->now_ms - l->moved_ms) / 2, ASK_MS), ASK_MAX_MS);
}

static void carry_out(struct q_learner *l)
{
    for (; l->carried < l->actions.n; l->carried++) {
        const struct pfs_action *action = &l->actions.at[l->carried];

        if (action->kind == PFS_ACT_WRITE) {
            l->busy = true;
            break;
        }
        send_message(l, &action->msg);
    }
    if (!l->busy)
        l->actions.n = l->carried = 0;
    if (l->busy || l->core.phase != PFS_LEARNER_READ || pfs_learner_needs_leader(&l->core))
        pthread_cond_broadcast(&l->turned);
    l->tick_ms = l->q->now_ms + pace_ms(l);
}

static void sync_peers(struct q_learner *l)
{
    for (unsigned i = 0; i < l->core.n_peers;) {
        const struct pfs_peer_id node = l->core.peers[i].node;
        const struct pfs_link *link = pfs_links_to(&l->q->links, node);

        if (link && pfs_peer_id_same(link->node, node)) {
            i++;
            continue;
        }
        pfs_learner_disconnected(&l->core, node, &l->actions);
        carry_out(l);
    }
    for (const struct pfs_link *link = l->q->links.first; link; link = link->next) {
        if (!link->open || !link->wanted || pfs_learner_peer(&l->core, link->node))
            continue;
        pfs_learner_connected(&l->core, link->node, &l->actions);
        carry_out(l);
    }
}

static bool is_at_work(const struct q_learner *l)
{
    return l->started && !l->busy && l->core.phase == PFS_LEARNER_READ;
}

void pfs_quorum_learners_sync_peers(struct pfs_quorum *q)
{
    for (struct q_learner *l = q->learners; l; l = l->next)
        if (is_at_work(l))
            sync_peers(l);
}

/* Copy the journal in a DATA message, since the message is gone by the time it is written. Damaged
 * journal counts as missing, so the learner reads it from another safekeeper. */
static void keep_data(struct q_learner *l, struct pfs_message *m)
{
    size_t len;

    if (m->type != PFS_MSG_DATA || m->to.id != l->core.id || m->begin != l->core.have)
        return;
    if (m->data_len > 0)
        memcpy(l->copy, m->data, m->data_len);
    m->data = l->copy;
    if (pfs_span_verify(&l->id, l->copy, m->data_len, m->begin, m->end, l->q->batch.entries,
                        &len) == 0)
        return;
    if (!l->logged_damage)
        pfs_log_warn("quorum", "branch %u: journal from safekeeper %" PRIu64 ": %s", l->id.branch,
                     m->from.id, pfs_err_message());
    l->logged_damage = true;
    m->end = m->begin;
    m->data_len = 0;
}

static void receive(struct q_learner *l, const struct pfs_message *message)
{
    const pfs_term term = l->core.config.term;
    const uint64_t generation = l->core.config.generation;
    struct pfs_message m = *message;

    keep_data(l, &m);
    pfs_learner_receive(&l->core, &m, &l->actions);
    carry_out(l);
    if (pfs_config_cmp(l->core.config.term, l->core.config.generation, term, generation) != 0)
        pfs_quorum_links_update(l->q);
}

void pfs_quorum_learners_receive(struct pfs_quorum *q, uint32_t branch, const struct pfs_message *m)
{
    for (struct q_learner *l = q->learners; l; l = l->next)
        if (l->id.branch == branch && is_at_work(l))
            receive(l, m);
}

static void log_waiting(struct q_learner *l)
{
    char text[200];

    if (l->logged_waiting || l->core.source.id || l->q->now_ms - l->moved_ms < LOG_AFTER_MS)
        return;
    l->logged_waiting = true;
    if (l->asks)
        snprintf(text, sizeof(text), "%s",
                 l->core.waited ? "waiting for its writer, or for more safekeepers, to find out "
                                  "which of its last writes are committed"
                                : "waiting for a quorum to say what is committed");
    else
        snprintf(text, sizeof(text),
                 "waiting for journal after LSN %s, which no reachable safekeeper has yet",
                 pfs_lsn_print(l->core.have).s);
    pfs_log_info("quorum", "branch %u: %s", l->id.branch, text);
    if (l->asks)
        pfs_problem_set(l->q->config.problems, PFS_PROBLEM_QUORUM, l, 0, "branch %u: %s",
                        l->id.branch, text);
}

static void tick(struct q_learner *l)
{
    if (l->core.source.id && pfs_quorum_is_receiving(l->q, l->core.source, &l->transfer)) {
        l->tick_ms = l->q->now_ms + READ_MS;
        return;
    }
    log_waiting(l);
    sync_peers(l);
    pfs_learner_tick(&l->core, &l->actions);
    carry_out(l);
}

uint64_t pfs_quorum_learners_tick(struct pfs_quorum *q)
{
    uint64_t next_ms = UINT64_MAX;

    for (struct q_learner *l = q->learners; l; l = l->next) {
        if (is_at_work(l) && q->now_ms >= l->tick_ms)
            tick(l);
        if (is_at_work(l))
            next_ms = pfs_min64(next_ms, l->tick_ms);
    }
    return next_ms;
}

/* --- the thread's part ------------------------------------------------------------------------ */

/* Called with mu, which is released during the write. */
static int write_journal(struct q_learner *l)
{
    const struct pfs_action action = l->actions.at[l->carried];
    int err;

    pthread_mutex_unlock(&l->q->mu);
    err = pfs_rawlog_put(l->log, action.data, action.data_len, action.lsn, action.end);
    pthread_mutex_lock(&l->q->mu);
    if (err)
        return err;
    l->busy = false;
    l->carried++;
    l->transfer.ticks = 0;
    l->moved_ms = l->q->now_ms = pfs_mono_ms(); /* the loop may have slept all the time */
    carry_out(l);
    if (is_at_work(l))
        sync_peers(l);
    pfs_quorum_wake(l->q);
    return 0;
}

/* Have an election settle the journal's tail, unless it has a writer. Either way the learner sees
 * the result in the safekeepers' answers. Called with mu, which is released meanwhile. */
static void settle_tail(struct q_learner *l)
{
    struct pfs_replication *all = &l->q->base;
    pfs_lsn end;

    pthread_mutex_unlock(&l->q->mu);
    if (pfs_quorum_hold(all, &l->id, PFS_ACQUIRE_IF_FREE, &end) == 0) {
        pfs_quorum_let_go(all, l->id.branch);
        pfs_log_info("quorum", "branch %u has no writer; its journal was settled at LSN %s",
                     l->id.branch, pfs_lsn_print(end).s);
    }
    pthread_mutex_lock(&l->q->mu);
}

/* Safekeepers are silent about a branch that they don't have. Only the volume's owner is sure that
 * its catalog is current, and that the branch wasn't deleted. */
static bool may_be_deleted(struct q_learner *l)
{
    return l->core.config.generation == 0 && !l->q->missed_ms && l->id.branch != 0 &&
           !pfs_quorum_branch_find(l->q, 0);
}

/* Fail if a majority reports that it has no such branch. Called with mu, which is released
 * meanwhile. */
static int check_exists(struct q_learner *l)
{
    struct pfs_members members = l->q->config.members;
    struct pfs_reports reports;
    bool exists = true;

    pthread_mutex_unlock(&l->q->mu);
    if (pfs_reports_ask_majority(&members, l->q->config.tls, l->q->config.trunks, l->id.uuid,
                                 &reports) == 0) {
        exists = pfs_reports_config(&reports, l->id.uuid, l->id.branch).generation > 0;
        pfs_reports_release(&reports);
    }
    pthread_mutex_lock(&l->q->mu);
    return exists || l->core.config.generation > 0
               ? 0
               : pfs_fail(PFS_EAGAIN, "most safekeepers don't have its journal: it may have "
                                      "been deleted");
}

/* Run the learner until it is done, and write journal as it arrives. Called with mu. */
static int learn(struct q_learner *l)
{
    struct pfs_quorum *q = l->q;
    uint64_t hold_ms = 0, check_ms = pfs_mono_ms() + UNKNOWN_MS;
    int err = 0;

    l->core.may_lead = l->may_lead;
    l->started = true;
    q->now_ms = l->moved_ms = pfs_mono_ms();
    carry_out(l);
    if (is_at_work(l))
        sync_peers(l);
    pfs_quorum_wake(q);
    while (!err && (l->busy || l->core.phase == PFS_LEARNER_READ)) {
        if (l->busy) {
            err = write_journal(l);
        } else if (q->stopped) {
            err = pfs_fail(PFS_ECANCELED, "no longer waiting for the safekeepers");
        } else if (l->may_lead && pfs_learner_needs_leader(&l->core) && q->now_ms >= hold_ms) {
            settle_tail(l);
            hold_ms = pfs_mono_ms() + HOLD_AGAIN_MS;
        } else if (may_be_deleted(l) && q->now_ms >= check_ms) {
            err = check_exists(l);
            check_ms = pfs_mono_ms() + UNKNOWN_MS;
        } else {
            (void)pfs_cond_wait_until(&l->turned, &q->mu, pfs_mono_ns() + PFS_NS_PER_S);
            err = l->asks && is_at_work(l) ? pfs_canceled() : 0;
        }
    }
    if (!err && l->core.phase == PFS_LEARNER_GONE)
        err = pfs_fail(PFS_ENOENT,
                       "the safekeepers no longer have the journal from LSN %s to %s, which is "
                       "missing here",
                       pfs_lsn_print(l->core.have).s, pfs_lsn_print(l->core.gone).s);
    return err;
}

static int open_files(struct q_learner *l, const struct pfs_acquire *how, pfs_lsn to)
{
    pfs_lsn first, have;
    int err = to && pfs_quorum_local_has(how, to, &have)
                  ? 0
                  : pfs_quorum_local_open(how, true, &l->log, &first, &have);

    if (err)
        return err;
    pfs_learner_init(&l->core, pfs_random_id(), have, to);
    l->copy = malloc((size_t)PFS_MESSAGE_DATA_MAX + PFS_RECORD_MAX);
    return l->copy ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int new_learner(struct pfs_quorum *q, const struct pfs_segment_id *id,
                       struct q_learner **out)
{
    struct q_learner *l = calloc(1, sizeof(*l));

    if (!l)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    assert(pfs_uuid_same_volume(id->uuid, q->config.uuid));
    l->q = q;
    l->id = *id;
    memcpy(l->id.uuid, q->config.uuid, sizeof(l->id.uuid));
    l->may_lead = pfs_tls_check(q->config.tls, id->branch ? PFS_MAY_WRITE : PFS_MAY_OWN, id->uuid,
                                id->branch) == 0;
    pthread_cond_init(&l->turned, NULL);
    *out = l;
    return 0;
}

static void free_learner(struct q_learner *l)
{
    if (l->log)
        pfs_rawlog_close(l->log);
    pthread_cond_destroy(&l->turned);
    free(l->copy);
    free(l);
}

static void list(struct q_learner *l)
{
    l->next = l->q->learners;
    l->q->learners = l;
}

static void unlist(struct q_learner *l)
{
    struct q_learner **at = &l->q->learners;

    while (*at != l)
        at = &(*at)->next;
    *at = l->next;
    if (l->logged_waiting)
        pfs_problem_clear(l->q->config.problems, PFS_PROBLEM_QUORUM, l);
    pfs_quorum_links_update(l->q);
}

int pfs_quorum_fetch(struct pfs_replication *all, const struct pfs_acquire *how, pfs_lsn to,
                     pfs_lsn *end_out)
{
    struct pfs_quorum *q = (struct pfs_quorum *)all;
    struct q_learner *l;
    int err = new_learner(q, &how->id, &l);

    *end_out = 0;
    if (err)
        return err;
    pthread_mutex_lock(&q->mu);
    err = pfs_quorum_branch_check_free(q, how->id.branch);
    if (!err) {
        list(l);
        pthread_mutex_unlock(&q->mu);
        err = open_files(l, how, to);
        pthread_mutex_lock(&q->mu);
        if (!err)
            err = learn(l);
        *end_out = err ? l->core.gone : l->core.have;
        unlist(l);
    }
    pthread_mutex_unlock(&q->mu);
    free_learner(l);
    return err ? pfs_context(err, "branch %u", how->id.branch) : 0;
}

int pfs_quorum_barrier(struct pfs_replication *all, const struct pfs_segment_id *id, pfs_lsn *out)
{
    struct pfs_quorum *q = (struct pfs_quorum *)all;
    struct q_learner *l;
    int err = new_learner(q, id, &l);

    if (err)
        return err;
    l->asks = true;
    pfs_learner_init_barrier(&l->core, pfs_random_id());
    pthread_mutex_lock(&q->mu);
    list(l);
    err = learn(l);
    *out = l->core.committed;
    unlist(l);
    pthread_mutex_unlock(&q->mu);
    free_learner(l);
    return err;
}
