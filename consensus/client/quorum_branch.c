/* Runs a branch's proposer: passes events to it, and carries out its actions. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/log.h"
#include "consensus/client/quorum_impl.h"

#define ELECT_MS        100 /* plus up to ELECT_JITTER, so that one of several writers wins */
#define ELECT_JITTER    200
#define FETCH_MS        2000 /* a message with journal may take long */
#define RECEIVING_TICKS 60
#define WATCH_MS        250  /* while waiting for a writer to end; every second tick asks */
#define ANNOUNCE_MS     10   /* journal that is sent sooner also carries the commit LSN */
#define ASK_ALL_MS      1000 /* wait so long for all nodes to be known before asking only some */
#define QUEUE_LIMIT     ((size_t)4 << 20)

/* Where the branch is in its bucket, or would be added. */
static struct q_branch **place_of(struct pfs_quorum *q, uint32_t branch)
{
    struct q_branch **at = &q->buckets[branch % PFS_QUORUM_BUCKETS];

    while (*at && (*at)->id.branch != branch)
        at = &(*at)->next_in_bucket;
    return at;
}

struct q_branch *pfs_quorum_branch_find(struct pfs_quorum *q, uint32_t branch)
{
    return *place_of(q, branch);
}

void pfs_quorum_branch_add(struct q_branch *b)
{
    assert(!*place_of(b->q, b->id.branch));
    *place_of(b->q, b->id.branch) = b;
    b->next = b->q->branches;
    b->q->branches = b;
}

int pfs_quorum_branch_check_free(struct pfs_quorum *q, uint32_t branch)
{
    const struct q_branch *b = pfs_quorum_branch_find(q, branch);
    const struct q_learner *l = q->learners;

    while (l && (l->asks || l->id.branch != branch))
        l = l->next;
    if (l)
        return pfs_fail(PFS_EBUSY, "its journal is being fetched");
    return b && !b->holders ? pfs_fail(PFS_EBUSY, "it is already open") : 0;
}

static void leave(struct q_branch *b);

void pfs_quorum_branch_remove(struct q_branch *b)
{
    struct pfs_quorum *q = b->q;
    struct q_branch **at = &q->branches;

    assert(!b->waiters && !b->is_read);
    /* mu is held until the branch is off the list. If the loop sent anything more for it, the
     * safekeepers would count us as its writer for as long as the connection lasts. */
    pfs_quorum_announce_commit(b);
    if (!b->err)
        leave(b);
    while (*at != b)
        at = &(*at)->next;
    *at = b->next;
    *place_of(q, b->id.branch) = b->next_in_bucket;
    pthread_cond_broadcast(&q->changed); /* acquire() may wait for a holder */
    pfs_quorum_links_update(q);
}

void pfs_quorum_branch_free(struct q_branch *b, bool listed)
{
    if (listed) {
        pthread_mutex_lock(&b->q->mu);
        pfs_quorum_await_reader(b);
        pfs_quorum_branch_remove(b);
        pthread_mutex_unlock(&b->q->mu);
    }
    if (b->log)
        pfs_rawlog_close(b->log);
    pthread_cond_destroy(&b->turned);
    free(b->copy);
    free(b);
}

/* --- losing the branch ------------------------------------------------------------------------ */

static void lose(struct q_branch *b, int err, const char *why)
{
    if (b->err)
        return;
    if (err != PFS_ESTALE) /* a HELLO would make a deleted journal anew */
        leave(b);
    b->err = err;
    b->base.fenced = err == PFS_EFENCED || err == PFS_ESTALE;
    snprintf(b->why, sizeof(b->why), "%s", why);
    pfs_quorum_wake_waiters(b);
    pthread_cond_broadcast(&b->turned);
    pthread_cond_broadcast(&b->q->changed);
    if (b->journal) /* otherwise acquire() reports it */
        pfs_quorum_report_loss(b);
}

void pfs_quorum_branch_lose(struct q_branch *b, int err, const char *why)
{
    struct pfs_quorum *q = b->q;

    lose(b, err, why);
    if (b->id.branch != 0 || err != PFS_EFENCED || q->fenced)
        return;
    q->fenced = true;
    snprintf(q->why, sizeof(q->why), "%s", why);
    for (struct q_branch *other = q->branches; other; other = other->next)
        lose(other, err, why);
}

static void end(struct q_branch *b, const struct pfs_action *action)
{
    char why[200];

    switch (action->kind) {
    case PFS_ACT_FENCED:
        snprintf(why, sizeof(why), "another writer was elected, in term %" PRIu64, b->p.seen);
        pfs_quorum_branch_lose(b, PFS_EFENCED, why);
        break;
    case PFS_ACT_BEHIND:
        snprintf(why, sizeof(why),
                 "the safekeepers no longer have the journal from LSN %s to %s, which is missing "
                 "here",
                 pfs_lsn_print(b->have).s, pfs_lsn_print(action->lsn).s);
        pfs_quorum_branch_lose(b, PFS_ENOENT, why);
        break;
    default:
        pfs_quorum_branch_lose(b, PFS_EIO, action->why);
    }
}

/* --- actions ---------------------------------------------------------------------------------- */

/* Messages may get lost, as here if the queue is full. Members find each other by the addresses in
 * the configuration, so update those of members that have moved since. */
static void send_message(struct q_branch *b, const struct pfs_message *m)
{
    struct pfs_link *link = pfs_links_to(&b->q->links, m->to);
    struct pfs_message with = *m;
    struct pfs_config config;

    if (!link || (pfs_conn_queued(link->conn) >= QUEUE_LIMIT && m->type != PFS_MSG_HELLO))
        return;
    if (m->config) {
        config = *m->config;
        pfs_members_locate(&config.now, &b->q->config.members);
        pfs_members_locate(&config.next, &b->q->config.members);
        with.config = &config;
    }
    pfs_quorum_link_send(b->q, link, &b->id, &with);
}

static void config_changed(struct q_branch *b, const struct pfs_action *action)
{
    char text[512];

    pfs_config_print(&b->p.config, text, sizeof(text));
    pfs_log_info("quorum", "branch %u: the safekeepers are %s%s", b->id.branch,
                 action->done ? "" : "changing to ", text);
    pfs_quorum_links_update(b->q);
    pthread_cond_broadcast(&b->q->changed);
}

/* b->committed may already be ahead of the proposer's commit LSN. */
static void advance(struct q_branch *b, pfs_lsn commit)
{
    if (commit > atomic_load(&b->committed))
        atomic_store(&b->committed, commit);
    b->announce_ms = b->q->now_ms + ANNOUNCE_MS;
    assert(atomic_load(&b->committed) <= atomic_load(&b->end));
    if (b->first > b->p.first && b->first <= commit)
        pfs_proposer_trim(&b->p, b->first, b->p.trim);
    pfs_quorum_wake_waiters(b);
    if (!b->journal)
        pthread_cond_broadcast(&b->turned);
}

/* Is this action slow, so that the thread in acquire() has to carry it out? */
static bool takes_long(const struct q_branch *b, const struct pfs_action *action)
{
    return action->kind == PFS_ACT_WRITE ||
           (action->kind == PFS_ACT_TRUNCATE && action->lsn != pfs_rawlog_end(b->log));
}

static void carry_out(struct q_branch *b, const struct pfs_action *action)
{
    switch (action->kind) {
    case PFS_ACT_SEND:
        send_message(b, &action->msg);
        break;
    case PFS_ACT_TRUNCATE: /* the log already ends there */
        break;
    case PFS_ACT_COMMIT:
        advance(b, action->lsn);
        break;
    case PFS_ACT_LEAD:
        atomic_store(&b->end, action->lsn);
        b->leads = true;
        advance(b, b->p.commit);
        pthread_cond_broadcast(&b->turned);
        pfs_quorum_links_update(b->q);
        break;
    case PFS_ACT_CONFIG:
        config_changed(b, action);
        break;
    case PFS_ACT_FENCED:
    case PFS_ACT_BEHIND:
    case PFS_ACT_BROKEN:
        end(b, action);
        break;
    default:
        assert(!"a proposer doesn't ask for that");
    }
}

static unsigned pace_ms(const struct q_branch *b)
{
    if (!b->started)
        return ELECT_MS;
    switch (b->p.phase) {
    case PFS_PROPOSER_ASK:
    case PFS_PROPOSER_CAMPAIGN:
        return (b->endless && pfs_proposer_finds_writer(&b->p) ? WATCH_MS : ELECT_MS) +
               (unsigned)pfs_random_below(ELECT_JITTER);
    case PFS_PROPOSER_FETCH:
        return FETCH_MS;
    default:
        return (unsigned)(pfs_quorum_next_beat_ms(b->q) - b->q->now_ms);
    }
}

void pfs_quorum_branch_carry_out(struct q_branch *b)
{
    while (b->carried < b->actions.n) {
        const struct pfs_action *action = &b->actions.at[b->carried];

        if (takes_long(b, action)) {
            b->busy = true;
            pthread_cond_broadcast(&b->turned);
            return;
        }
        b->carried++;
        carry_out(b, action);
    }
    b->actions.n = b->carried = 0;
}

/* Carry out the actions that a step of the proposer has requested. */
static void do_actions(struct q_branch *b, enum pfs_proposer_phase before)
{
    pfs_quorum_branch_carry_out(b);
    if (b->p.phase != before)
        b->tick_ms = b->q->now_ms + pace_ms(b);
}

/* --- events ----------------------------------------------------------------------------------- */

/* Get the configuration to begin with. Returns its number of members; 0: too few are known. A new
 * journal needs all current members. For others some are enough: the safekeepers know the members,
 * and some of them will tell. */
static unsigned first_config(const struct q_branch *b, struct pfs_config *config)
{
    const struct pfs_members *members =
        b->fresh && b->q->next.n ? &b->q->next : &b->q->config.members;

    *config = (struct pfs_config){.generation = b->fresh ? 1 : 0};
    for (unsigned i = 0; i < members->n; i++)
        if (members->at[i].node.id != 0)
            config->now.at[config->now.n++] = members->at[i];
    if (!pfs_config_valid(config))
        return 0; /* one node under two addresses */
    if (config->now.n < members->n && (b->fresh || b->q->now_ms - b->began_ms < ASK_ALL_MS))
        return 0;
    return config->now.n;
}

void pfs_quorum_branch_start(struct q_branch *b)
{
    struct pfs_config config;
    unsigned n = first_config(b, &config);
    struct pfs_proposer_start how = {.config = &config,
                                     .first = b->first,
                                     .have = b->have,
                                     .trim = b->fresh ? b->from : 0,
                                     .complete = b->fresh,
                                     .bare = b->holders > 0,
                                     .if_free = b->mode == PFS_ACQUIRE_IF_FREE,
                                     .overruled = b->overruled,
                                     .silence_ms = b->silence_ms};

    if (b->err || b->busy || n <= b->n_asked || (b->started && b->p.phase != PFS_PROPOSER_ASK))
        return;
    if (b->started)
        leave(b);
    how.id = (pfs_quorum_name_id(b->q, pfs_random_id()) | 2) & ~PFS_ID_HOLDER; /* never 0 */
    how.id |= b->holders ? PFS_ID_HOLDER : 0;
    b->started = true;
    b->n_asked = n;
    b->actions.n = b->carried = 0;
    pfs_proposer_init(&b->p, &how, &b->actions);
    b->tick_ms = b->q->now_ms + pace_ms(b);
    pfs_quorum_branch_carry_out(b);
}

void pfs_quorum_branch_connected(struct q_branch *b, struct pfs_peer_id node)
{
    enum pfs_proposer_phase before;

    pfs_quorum_branch_start(b); /* perhaps only now enough nodes are known */
    if (!b->started || b->busy || b->err)
        return;
    before = b->p.phase;
    pfs_proposer_connected(&b->p, node, &b->actions);
    do_actions(b, before);
}

void pfs_quorum_branch_disconnected(struct q_branch *b, struct pfs_peer_id node)
{
    if (!b->started || b->leads || b->busy || b->err)
        return;
    pfs_proposer_disconnected(&b->p, node);
    if (b->p.refused)
        b->tick_ms = b->q->now_ms + ELECT_MS;
}

/* Copy a message's data: actions borrow it, and may be carried out when it is gone. */
static bool keep_data(struct q_branch *b, const struct pfs_message *m, struct pfs_message *kept)
{
    *kept = *m;
    if (m->type != PFS_MSG_DATA || b->p.phase != PFS_PROPOSER_FETCH || m->data_len == 0)
        return true;
    if (!b->copy)
        b->copy = malloc(PFS_MESSAGE_DATA_MAX);
    if (!b->copy)
        return false; /* it will be requested again */
    memcpy(b->copy, m->data, m->data_len);
    kept->data = b->copy;
    return true;
}

void pfs_quorum_branch_receive(struct q_branch *b, const struct pfs_message *m)
{
    enum pfs_proposer_phase before = b->p.phase;
    const pfs_term term = b->p.config.term;
    const uint64_t generation = b->p.config.generation;
    struct pfs_message kept;

    if (!b->started || b->busy || b->err || !keep_data(b, m, &kept))
        return; /* messages may get lost */
    if (m->flags & PFS_MSG_WRITTEN)
        pfs_quorum_note_writer(b, m);
    pfs_proposer_receive(&b->p, &kept, &b->actions);
    if (pfs_config_cmp(b->p.config.term, b->p.config.generation, term, generation) != 0)
        pfs_quorum_links_update(b->q);
    do_actions(b, before);
}

/* The bytes may belong to other branches, so this ends after RECEIVING_TICKS. */
bool pfs_quorum_is_receiving(struct pfs_quorum *q, struct pfs_peer_id node,
                             struct q_transfer *transfer)
{
    return pfs_link_is_receiving(pfs_links_to(&q->links, node), &transfer->in) &&
           transfer->ticks++ < RECEIVING_TICKS;
}

void pfs_quorum_branch_tick(struct q_branch *b)
{
    enum pfs_proposer_phase before = b->p.phase;

    b->tick_ms = b->q->now_ms + pace_ms(b);
    if (b->busy || b->err ||
        (b->started && before == PFS_PROPOSER_FETCH &&
         pfs_quorum_is_receiving(b->q, b->p.donor, &b->transfer)))
        return;
    pfs_quorum_branch_start(b);
    if (!b->started || pfs_quorum_branch_is_idle(b) || pfs_quorum_give_up_if_written(b))
        return;
    pfs_proposer_tick(&b->p, &b->actions);
    do_actions(b, before);
}

void pfs_quorum_announce_commit(struct q_branch *b)
{
    b->announce_ms = 0;
    if (!b->leads || b->busy || b->err)
        return;
    pfs_proposer_tell_commit(&b->p, &b->actions);
    do_actions(b, b->p.phase);
}

/* This may happen among the branch's own actions. */
static void leave(struct q_branch *b)
{
    struct pfs_actions actions;

    actions.n = 0;
    if (b->started)
        pfs_proposer_leave(&b->p, &actions);
    for (unsigned i = 0; i < actions.n; i++)
        send_message(b, &actions.at[i].msg);
}
