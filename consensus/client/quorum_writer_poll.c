/* Detects whether a branch has another writer by polling the safekeepers' status reports. This is
 * the fallback for safekeepers that are too old for PROBE and CLAIM (consensus/message.h). After
 * polling a majority, the quorum sends such a safekeeper a HELLO instead of a PROBE, and converts
 * its WELCOME into a PRESENCE that carries the result of the poll. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "consensus/client/quorum_impl.h"
#include "consensus/client/safekeeper_reports.h"
#include "consensus/presence.h"

#define RETURN_MS 8000 /* a writer connects to safekeepers that are back within this time */

/* The report of the safekeeper that knows most about the newest term's leader. */
static const json_t *find_witness(const struct pfs_reports *reports,
                                  const struct pfs_segment_id *id)
{
    const json_t *best = NULL;

    for (unsigned i = 0; i < reports->n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports->at[i], id->uuid, id->branch);
        const uint64_t term = pfs_json_uint(branch, "term"), newest = pfs_json_uint(best, "term");

        if (term > newest ||
            (term == newest && pfs_json_bool(branch, "connected") &&
             (!pfs_json_bool(best, "connected") ||
              pfs_json_uint(branch, "heard_ms") < pfs_json_uint(best, "heard_ms"))))
            best = branch;
    }
    return best;
}

/* The finding for a writer that seems gone, which counts only if it lasts: it may be connecting
 * again, or the safekeeper may have stood still itself. */
static uint32_t suspect(struct q_poll *poll, uint64_t since_ms)
{
    poll->suspected_ms = since_ms ? since_ms : pfs_mono_ms();
    return pfs_mono_ms() < poll->suspected_ms + PFS_PRESENCE_REDIAL_MS ? PFS_MSG_UNSURE : 0;
}

static void judge(struct q_branch *b, const json_t *branch)
{
    const struct pfs_quorum *q = b->q;
    const json_int_t heard_ms = json_integer_value(json_object_get(branch, "heard_ms"));
    const uint64_t suspected_ms = b->poll.suspected_ms;
    const bool were_away =
        q->missed_logged || (q->regained_ms && pfs_mono_ms() < q->regained_ms + RETURN_MS);
    struct q_poll *poll = &b->poll;

    *poll = (struct q_poll){0};
    if (pfs_json_uint(branch, "term") <= b->p.overruled)
        return;
    if (!pfs_json_bool(branch, "connected")) {
        if (heard_ms < 0 && were_away)
            poll->finding = PFS_MSG_UNSURE;
        else if (b->endless)
            poll->finding = suspect(poll, suspected_ms);
    } else if (b->silence_ms == 0 || heard_ms <= PFS_PRESENCE_LATE_MS) {
        poll->finding = PFS_MSG_WRITTEN;
        poll->silence_ms = (uint64_t)heard_ms;
        snprintf(poll->writer, sizeof(poll->writer), "%s", pfs_json_string(branch, "writer"));
    } else {
        poll->finding =
            (uint64_t)heard_ms > b->silence_ms ? suspect(poll, suspected_ms) : PFS_MSG_UNSURE;
    }
}

static void greet_older(struct q_branch *b)
{
    for (unsigned i = 0; i < b->p.n_peers; i++) {
        const struct pfs_message hello = {
            .type = PFS_MSG_HELLO, .from.id = b->p.id, .to = b->p.peers[i].node, .term = b->p.term};
        struct pfs_link *link = pfs_links_to(&b->q->links, hello.to);

        if (link && !pfs_link_speaks(link, PFS_GREETING_PROBE))
            pfs_quorum_link_send(b->q, link, &b->id, &hello);
    }
    pfs_quorum_wake(b->q);
}

void pfs_quorum_poll_writer(struct q_branch *b)
{
    struct pfs_quorum *q = b->q;
    struct pfs_members members = q->config.members;
    struct pfs_reports reports;
    int err;

    b->poll.wanted = false;
    pthread_mutex_unlock(&q->mu);
    err = pfs_reports_ask_majority(&members, q->config.tls, q->config.trunks, q->config.uuid,
                                   &reports);
    pthread_mutex_lock(&q->mu);
    if (err) /* the proposer asks again */
        return;
    if (b->p.phase == PFS_PROPOSER_ASK) {
        judge(b, find_witness(&reports, &b->id));
        greet_older(b);
    }
    pfs_reports_release(&reports);
}

bool pfs_quorum_to_older(struct q_branch *b, struct pfs_message *m)
{
    if (m->type == PFS_MSG_CLAIM)
        m->type = PFS_MSG_VOTE_REQUEST;
    if (m->type != PFS_MSG_PROBE)
        return true;
    b->poll.wanted = true;
    pthread_cond_broadcast(&b->turned);
    return false;
}

void pfs_quorum_from_older(const struct q_branch *b, struct pfs_message *m)
{
    if (m->type != PFS_MSG_WELCOME || !b->p.if_free)
        return;
    m->type = PFS_MSG_PRESENCE;
    m->own_term = m->term;
    m->term = b->p.term;
    m->flags = b->poll.finding;
    m->silence_ms = b->poll.silence_ms;
    m->data = b->poll.writer;
    m->data_len = (uint32_t)strlen(b->poll.writer);
}
