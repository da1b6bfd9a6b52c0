/* What must hold, looked at from outside: on the disks, against what was committed. */
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "tests/sim/quorum_world_impl.h"

static void check_same(struct world *w, unsigned node, struct qlog *log, pfs_lsn begin, pfs_lsn end)
{
    begin = pfs_max64(begin, log->first);
    if (begin < end && memcmp(qlog_at(log, begin), qlog_at(&w->truth, begin), end - begin) != 0)
        fail(w, "%s has other bytes in [%" PRIx64 ", %" PRIx64 ") than were committed",
             node_name(w, node), begin, end);
}

/* --- leaders ---------------------------------------------------------------------------------- */

/* What was committed in terms before this one. (A later leader may be ahead of one that was long
 * on its way to find out that it leads.) */
static pfs_lsn committed_before(const struct world *w, pfs_term term)
{
    pfs_lsn lsn = w->truth.first;

    while (term-- > 0)
        lsn = pfs_max64(lsn, w->commits[term]);
    return lsn;
}

static void check_lead(struct world *w, unsigned node, pfs_lsn start)
{
    struct qproposer *p = proposer_of(w, node);
    pfs_term term = p->core.term;

    w->result->leaders++;
    trace(w, "%s leads in term %" PRIu64 " from %" PRIx64, node_name(w, node), term, start);
    if (term >= TERMS_MAX) {
        fail(w, "the simulation itself: term %" PRIu64, term);
        return;
    }
    if (w->leaders[term])
        fail(w, "two leaders in term %" PRIu64 ": %" PRIu64 " and %" PRIu64, term, w->leaders[term],
             p->core.id);
    w->leaders[term] = p->core.id;
    if (start < committed_before(w, term))
        fail(w, "%s begins at %" PRIx64 " and %" PRIx64 " was committed before", node_name(w, node),
             start, committed_before(w, term));
    else
        check_same(w, node, &p->log, w->truth.first, committed_before(w, term));
}

struct search {
    struct world *w;
    struct qproposer *p;
    pfs_lsn lsn;
};

/* Does this member have on disk what is said to be committed? One that has lost its disk since is
 * believed what it said. */
static uint64_t say_durable(const void *ctx, struct pfs_peer_id node)
{
    const struct search *search = ctx;
    pfs_lsn begin = pfs_max64(search->p->log.first, search->w->truth.end);

    for (unsigned i = 0; i < search->w->n_acceptors; i++) {
        struct qacceptor *a = &search->w->acceptors[i];

        if (!pfs_peer_id_same(a->node, node))
            continue;
        begin = pfs_max64(begin, a->log.first);
        return a->log.durable >= search->lsn &&
               (begin >= search->lsn ||
                memcmp(qlog_at(&a->log, begin), qlog_at(&search->p->log, begin),
                       search->lsn - begin) == 0);
    }
    return search->w->options.plant != QUORUM_SAME_NODE &&
           pfs_proposer_peer(&search->p->core, node)->flush >= search->lsn;
}

static void check_commit(struct world *w, unsigned node, pfs_lsn lsn)
{
    struct qproposer *p = proposer_of(w, node);
    struct search search = {w, p, lsn};

    w->result->commits++;
    if (lsn > p->log.end || lsn < w->nodes[node].commit)
        fail(w, "%s commits %" PRIx64 " after %" PRIx64, node_name(w, node), lsn,
             w->nodes[node].commit);
    else if (!pfs_config_agreed(&p->core.config, say_durable, &search))
        fail(w, "%s commits %" PRIx64 ", which no quorum has on disk", node_name(w, node), lsn);
    if (w->result->failure[0])
        return;
    check_same(w, node, &p->log, w->nodes[node].commit, pfs_min64(lsn, w->truth.end));
    if (lsn > w->truth.end) {
        memcpy(qlog_at(&w->truth, w->truth.end), qlog_at(&p->log, w->truth.end),
               lsn - w->truth.end);
        w->truth.end = lsn;
        trace(w, "committed below %" PRIx64, lsn);
    }
    w->nodes[node].commit = lsn;
    w->commits[p->core.term] = pfs_max64(w->commits[p->core.term], lsn); /* or a learner's proof */
}

/* --- acceptors -------------------------------------------------------------------------------- */

void check_acceptor(struct world *w, unsigned node)
{
    struct qacceptor *a = &w->acceptors[node];
    struct node *n = &w->nodes[node];
    pfs_lsn commit = a->core.state.commit;

    pfs_acceptor_audit(&a->core);
    if (!pfs_terms_valid(&a->core.state.history))
        fail(w, "%s has a history that doesn't ascend", node_name(w, node));
    if (a->core.flush > a->log.durable)
        fail(w, "%s says it is durable up to %" PRIx64 ", and is up to %" PRIx64,
             node_name(w, node), a->core.flush, a->log.durable);
    if (a->core.write != a->log.end)
        fail(w, "%s doesn't know its end", node_name(w, node));
    if (commit > w->truth.end && commit > w->stored)
        fail(w, "%s thinks %" PRIx64 " is committed, and %" PRIx64 " is", node_name(w, node),
             commit, w->truth.end);
    else if (commit < n->commit)
        fail(w, "on %s commit falls from %" PRIx64 " to %" PRIx64, node_name(w, node), n->commit,
             commit);
    else if (commit > n->commit)
        check_same(w, node, &a->log, n->commit, commit);
    n->commit = commit;
}

static void check_truncate(struct world *w, unsigned node, pfs_lsn lsn)
{
    struct qacceptor *a = &w->acceptors[node];

    if (lsn < w->nodes[node].commit)
        fail(w, "%s cuts off what it knows to be committed", node_name(w, node));
    if (lsn < w->truth.end && a->log.first <= lsn && lsn + QCELL <= a->log.end &&
        qlog_cell(&a->log, lsn) == qlog_cell(&w->truth, lsn))
        fail(w, "%s cuts off what was committed, from %" PRIx64 " on", node_name(w, node), lsn);
}

static void check_terms(struct world *w, unsigned node, const struct pfs_action *action)
{
    struct qacceptor *a = &w->acceptors[node];
    uint64_t last = action->lsn > a->log.first ? qlog_cell(&a->log, action->lsn - QCELL) >> 32 : 0;

    for (uint32_t at = 0; at < action->data_len; at += QCELL) {
        uint64_t term = pfs_get64((const unsigned char *)action->data + at) >> 32;

        if (term < last)
            fail(w, "on %s terms fall along the journal at %" PRIx64, node_name(w, node),
                 action->lsn + at);
        last = term;
    }
}

static void check_acceptor_action(struct world *w, unsigned node, const struct pfs_action *action)
{
    switch (action->kind) {
    case PFS_ACT_TRUNCATE:
        check_truncate(w, node, action->lsn);
        break;
    case PFS_ACT_WRITE:
        check_terms(w, node, action);
        break;
    case PFS_ACT_RESET:
        w->result->resets++;
        if (action->lsn > w->stored)
            fail(w, "%s skips what isn't stored", node_name(w, node));
        w->nodes[node].commit = pfs_max64(w->nodes[node].commit, action->lsn);
        break;
    case PFS_ACT_TRIM:
        if (action->lsn > w->stored)
            fail(w, "%s trims what isn't stored", node_name(w, node));
        break;
    case PFS_ACT_SEND:
        w->result->fetches += action->msg.type == PFS_MSG_READ;
        if (action->msg.type == PFS_MSG_REFUSED && action->msg.reason == PFS_REFUSED_BROKEN)
            fail(w, "%s refuses to break an invariant", node_name(w, node));
        break;
    default:
        break;
    }
}

void check_action(struct world *w, unsigned node, const struct pfs_action *action)
{
    if (is_acceptor(w, node))
        check_acceptor_action(w, node, action);
    else if (action->kind == PFS_ACT_LEAD)
        check_lead(w, node, action->lsn);
    else if (action->kind == PFS_ACT_COMMIT)
        check_commit(w, node, action->lsn);
    else if (action->kind == PFS_ACT_CONFIG && w->options.trace) {
        char text[PFS_MESSAGE_STR_MAX];

        pfs_config_print(&proposer_of(w, node)->core.config, text, sizeof(text));
        trace(w, "%s has configuration %s%s", node_name(w, node), text,
              action->done ? ", done" : "");
    }
}

/* --- the end ---------------------------------------------------------------------------------- */

static bool member_is_well(struct world *w, const struct qproposer *p, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < w->n_acceptors; i++) {
        struct qacceptor *a = &w->acceptors[i];

        if (pfs_peer_id_same(a->node, node))
            return a->up && !w->nodes[i].busy && a->core.state.term == p->core.term &&
                   pfs_acceptor_adopted(&a->core) && a->core.flush == p->core.written &&
                   a->core.state.commit == p->core.commit;
    }
    return false;
}

static bool leads_well(struct world *w, const struct qproposer *p)
{
    const struct pfs_config *config = &p->core.config;

    if (!p->up || p->core.phase != PFS_PROPOSER_LEAD || p->core.changing ||
        p->core.commit != p->core.written || pfs_config_joint(config))
        return false;
    for (unsigned i = 0; i < config->now.n; i++)
        if (!member_is_well(w, p, config->now.at[i].node))
            return false;
    return true;
}

bool is_settled(struct world *w)
{
    if (!learners_are_well(w) || !follower_is_well(w))
        return false;
    for (unsigned i = 0; i < w->n_proposers; i++)
        if (leads_well(w, &w->proposers[i]))
            return true;
    return false;
}

/* All that was ever committed is on each member. */
void check_end(struct world *w)
{
    for (unsigned i = 0; i < w->n_proposers; i++) {
        struct qproposer *p = &w->proposers[i];

        if (!leads_well(w, p))
            continue;
        if (p->core.commit != w->truth.end)
            fail(w, "%" PRIx64 " is left of %" PRIx64, p->core.commit, w->truth.end);
        for (unsigned k = 0; k < w->n_acceptors && !w->result->failure[0]; k++)
            if (pfs_config_has(&p->core.config, w->acceptors[k].node))
                check_same(w, k, &w->acceptors[k].log, QLOG_FIRST, w->truth.end);
    }
}
