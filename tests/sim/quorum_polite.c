/* Elections that take only a free branch. A proposer is connected to an acceptor while it is up,
 * and the link isn't cut. */
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "tests/sim/quorum_world_impl.h"

#define RETURN_MS 200

/* Times are shorter here than in the product. */
static uint64_t now_ms(const struct world *w)
{
    return w->now / 100;
}

void presence_begin(struct world *w, unsigned node)
{
    if (!is_acceptor(w, node)) {
        memset(w->words[node - w->n_acceptors], 0, sizeof(w->words[0]));
        return;
    }
    w->presences[node] = (struct pfs_presence){0};
    w->doubts_ms[node] = now_ms(w) + RETURN_MS;
}

/* The index of the proposer with this id; PROPOSERS_MAX if it is gone. */
static unsigned find_proposer(const struct world *w, uint64_t id)
{
    for (unsigned i = 0; i < w->n_proposers; i++)
        if (w->proposers[i].up && w->proposers[i].core.id == id)
            return i;
    return PROPOSERS_MAX;
}

void presence_receive(struct world *w, unsigned node, const struct pfs_message *m)
{
    struct pfs_acceptor *core = &w->acceptors[node].core;
    struct pfs_presence *presence = &w->presences[node];
    const struct pfs_presence_timing timing = {.now_ms = now_ms(w),
                                               .return_ms = w->doubts_ms[node]};
    const unsigned leader = find_proposer(w, core->state.leader);
    const unsigned asker = find_proposer(w, m->from.id);
    const pfs_term term = core->state.term;
    struct pfs_message judged = *m;
    bool is_there;

    if (leader == PROPOSERS_MAX || w->cut[w->n_acceptors + leader][node])
        pfs_presence_lose(presence, now_ms(w));
    pfs_presence_note_leave(presence, &core->state, m);
    is_there =
        (presence->state == PFS_PRESENCE_LEADING || presence->state == PFS_PRESENCE_CANDIDATE) &&
        leader != asker && term > m->own_term;
    if (m->type == PFS_MSG_PROBE || m->type == PFS_MSG_CLAIM)
        judged.flags = pfs_presence_judge(presence, &core->state, m, &timing);
    if (m->type == PFS_MSG_PROBE && !is_there && asker < PROPOSERS_MAX)
        w->words[asker][node] = pfs_max64(w->words[asker][node], term + 1);
    pfs_acceptor_receive(core, &judged, &w->nodes[node].actions);
    if (m->type == PFS_MSG_CLAIM && is_there && core->state.term != term)
        fail(w, "%s votes while its leader is connected", node_name(w, node));
    pfs_presence_note(presence, &core->state, m);
}

struct words {
    const struct world *w;
    const pfs_term *of;
};

static uint64_t say_word(const void *ctx, struct pfs_peer_id node)
{
    const struct words *words = ctx;

    for (unsigned i = 0; i < words->w->n_acceptors; i++)
        if (words->w->acceptors[i].node.id == node.id)
            return words->of[i];
    return 0;
}

void presence_check_claim(struct world *w, unsigned node, const struct pfs_message *m)
{
    const struct words words = {w, w->words[node - w->n_acceptors]};
    pfs_term allowed;

    if (m->type == PFS_MSG_VOTE_REQUEST && w->polite)
        fail(w, "%s takes the branch over", node_name(w, node));
    if (m->type != PFS_MSG_CLAIM || proposer_of(w, node)->core.refused)
        return;
    allowed = pfs_config_agreed(&proposer_of(w, node)->core.config, say_word, &words);
    if (allowed == 0 || (m->term > allowed && m->term > w->claimed))
        fail(w, "%s claims term %" PRIu64 " without a quorum's word", node_name(w, node), m->term);
    w->claimed = pfs_max64(w->claimed, m->term);
}

bool presence_gives_up(struct world *w, unsigned node)
{
    if (is_acceptor(w, node) || !pfs_proposer_finds_writer(&proposer_of(w, node)->core))
        return false;
    trace(w, "%s finds a writer", node_name(w, node));
    return true;
}
