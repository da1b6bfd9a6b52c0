#include "consensus/presence.h"

static bool is_connected(const struct pfs_presence *p)
{
    return p->state == PFS_PRESENCE_CANDIDATE || p->state == PFS_PRESENCE_LEADING;
}

bool pfs_presence_note(struct pfs_presence *p, const struct pfs_acceptor_state *state,
                       const struct pfs_message *m)
{
    if (m->from.id != state->leader || m->term != state->term)
        return false;
    switch (m->type) {
    case PFS_MSG_VOTE_REQUEST:
    case PFS_MSG_CLAIM:
        p->state = pfs_terms_last(&state->history) == state->term ? PFS_PRESENCE_LEADING
                                                                  : PFS_PRESENCE_CANDIDATE;
        return true;
    case PFS_MSG_ELECTED:
    case PFS_MSG_APPEND:
    case PFS_MSG_CONFIGURE:
        p->state = PFS_PRESENCE_LEADING;
        return true;
    default:
        return false;
    }
}

void pfs_presence_note_leave(struct pfs_presence *p, const struct pfs_acceptor_state *state,
                             const struct pfs_message *m)
{
    if (m->from.id != state->leader || m->term < state->term)
        return;
    if (m->type == PFS_MSG_HELLO ||
        (m->type == PFS_MSG_PROBE && p->state == PFS_PRESENCE_CANDIDATE))
        p->state = PFS_PRESENCE_LEFT;
}

void pfs_presence_lose(struct pfs_presence *p, uint64_t now_ms)
{
    if (is_connected(p))
        *p = (struct pfs_presence){PFS_PRESENCE_LOST, now_ms};
}

static uint32_t judge_connected(const struct pfs_presence *p, const struct pfs_message *m,
                                const struct pfs_presence_timing *h)
{
    if (p->state == PFS_PRESENCE_CANDIDATE || h->brief)
        return h->silence_ms > PFS_PRESENCE_HUNG_MS ? 0 : PFS_MSG_UNSURE;
    if (m->silence_ms == 0 || h->silence_ms <= PFS_PRESENCE_LATE_MS)
        return PFS_MSG_WRITTEN;
    return h->silence_ms > m->silence_ms ? 0 : PFS_MSG_UNSURE;
}

uint32_t pfs_presence_judge(const struct pfs_presence *p, const struct pfs_acceptor_state *state,
                            const struct pfs_message *m, const struct pfs_presence_timing *timing)
{
    if (state->term <= m->own_term || state->leader == m->from.id || p->state == PFS_PRESENCE_LEFT)
        return 0;
    if (is_connected(p))
        return judge_connected(p, m, timing);
    if (p->state == PFS_PRESENCE_LOST && timing->now_ms < p->lost_ms + PFS_PRESENCE_REDIAL_MS)
        return PFS_MSG_UNSURE;
    if (p->state == PFS_PRESENCE_UNSEEN && timing->now_ms < timing->return_ms)
        return PFS_MSG_UNSURE;
    return timing->now_ms < timing->doubt_ms ? PFS_MSG_UNSURE : 0;
}
