/* Sends heartbeats to the safekeepers, and learns from them whether a branch has another writer. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "consensus/client/quorum_impl.h"

#define REST_BEATS   30 /* a branch at rest sends a heartbeat of its own only once in so many */
#define CANCEL_NS    (PFS_NS_PER_S / 5)
#define LOG_AFTER_MS 2000

/* --- our own presence ------------------------------------------------------------------------- */

uint64_t pfs_quorum_next_beat_ms(const struct pfs_quorum *q)
{
    return pfs_next_beat_ms(q->now_ms, q->beat_ms);
}

void pfs_quorum_beat(struct pfs_quorum *q)
{
    struct pfs_message m = {
        .type = PFS_MSG_BEAT, .from.id = 1, .flags = q->leaving ? PFS_MSG_ENDING : 0};
    struct pfs_segment_id whose = q->branches->id;

    whose.branch = 0;
    q->next_beat_ms = pfs_quorum_next_beat_ms(q);
    for (struct pfs_link *link = q->links.first; link; link = link->next) {
        m.to = link->node;
        if (link->wanted && link->open && pfs_conn_queued(link->conn) < PFS_CONN_QUEUE_MAX)
            pfs_quorum_link_send(q, link, &whose, &m);
    }
}

/* A safekeeper that isn't connected is reminded when it is again. */
static bool knows_all(const struct q_branch *b, const struct pfs_peer *peer)
{
    const struct pfs_link *link = pfs_links_to(&b->q->links, peer->node);

    return !link || (peer->adopted && peer->flush == b->p.written && peer->commit >= b->p.commit &&
                     peer->generation == b->p.config.generation);
}

/* When its own heartbeat is due even at rest. */
static uint64_t rest_end_ms(const struct q_branch *b)
{
    return pfs_next_beat_ms(pfs_max64(b->told_ms, b->began_ms), b->q->beat_ms) +
           (uint64_t)(REST_BEATS - 1) * PFS_BEAT_MS;
}

static bool is_at_rest(const struct q_branch *b)
{
    bool rests = b->leads && b->p.trim == b->told_trim && b->q->now_ms < rest_end_ms(b);

    for (unsigned i = 0; i < b->p.n_peers && rests; i++)
        rests = knows_all(b, &b->p.peers[i]);
    return rests;
}

bool pfs_quorum_branch_is_idle(struct q_branch *b)
{
    if (is_at_rest(b))
        return true;
    b->told_ms = b->q->now_ms;
    b->told_trim = b->p.trim;
    return false;
}

uint64_t pfs_quorum_idle_until_ms(const struct pfs_quorum *q)
{
    uint64_t until_ms = UINT64_MAX;

    if (!q->user.trunks || q->leaving || q->learners || pfs_trunks_shared(q->user.trunks)->silent)
        return 0;
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        if (link->open && (!pfs_link_is_channel(link) || q_link_of(link)->asked_ms))
            return 0;
    for (const struct q_branch *b = q->branches; b; b = b->next) {
        if (b->announce_ms || !is_at_rest(b))
            return 0;
        until_ms = pfs_min64(until_ms, rest_end_ms(b));
    }
    return until_ms;
}

void pfs_quorum_resume_timers(struct pfs_quorum *q)
{
    if (!q->timers_paused)
        return;
    q->timers_paused = false;
    q->now_ms = pfs_mono_ms();
    pfs_quorum_wake(q);
}

void pfs_quorum_leaving(struct pfs_quorum *q)
{
    pthread_mutex_lock(&q->mu);
    q->leaving = true;
    q->next_beat_ms = 0;
    pfs_quorum_wake(q);
    pthread_mutex_unlock(&q->mu);
}

/* --- that of another writer ------------------------------------------------------------------- */

void pfs_quorum_set_patience(struct pfs_quorum *q, unsigned ms)
{
    pthread_mutex_lock(&q->mu);
    q->patience_ms = ms;
    pthread_mutex_unlock(&q->mu);
}

void pfs_quorum_note_writer(struct q_branch *b, const struct pfs_message *m)
{
    const unsigned char *address = m->data;
    const size_t len = pfs_min64(m->data_len, sizeof(b->writer.address) - 1);

    b->writer = (struct q_writer){.witness = m->from.id, .silence_ms = m->silence_ms};
    for (size_t i = 0; i < len; i++)
        b->writer.address[i] = isgraph(address[i]) ? (char)address[i] : '?';
}

bool pfs_quorum_give_up_if_written(struct q_branch *b)
{
    char why[sizeof(b->why)];

    if (b->endless || b->q->now_ms < b->began_ms + b->q->patience_ms ||
        !pfs_proposer_finds_writer(&b->p))
        return false;
    if (b->id.branch == 0)
        snprintf(why, sizeof(why),
                 "another mount at %.64s writes to the volume (safekeeper %" PRIu64 " heard from "
                 "it %u ms ago); unmount it there, or take over with `pagefs takeover` or -o "
                 "takeover, which ends its writing",
                 b->writer.address, b->writer.witness, (unsigned)b->writer.silence_ms);
    else
        snprintf(why, sizeof(why),
                 "another mount, at %.64s, writes to it; unmount it there, or take over with -o "
                 "takeover",
                 b->writer.address);
    pfs_quorum_branch_lose(b, PFS_EBUSY, why);
    return true;
}

int pfs_quorum_await_turn(struct q_branch *b)
{
    (void)pfs_cond_wait_until(&b->turned, &b->q->mu,
                              pfs_mono_ns() + (b->endless ? PFS_NS_PER_S : CANCEL_NS));
    if (b->leads || b->err)
        return 0;
    if (!b->endless && !b->logged_waiting && b->started && b->p.if_free &&
        b->p.phase == PFS_PROPOSER_ASK &&
        pfs_mono_ms() > b->began_ms + b->q->patience_ms + LOG_AFTER_MS) {
        b->logged_waiting = true;
        pfs_log_info("quorum",
                     "branch %u: waiting until most safekeepers can tell whether it has a writer",
                     b->id.branch);
    }
    return b->mode == PFS_ACQUIRE_IF_FREE || b->holders ? pfs_canceled() : 0;
}
