/* Keeps track of each branch's leader (consensus/presence.h): which connection it uses, and when
 * that connection was last heard from. Time during which this process was stalled doesn't count as
 * the leader's silence. */
#include <string.h>

#include "base/bytes.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define TURN_MS   1200 /* while there are connections, turns follow each other sooner */
#define STALL_MS  8000 /* without a turn for so long, leaders may have given their connections up */
#define RETURN_MS (PFS_LINKS_PAUSE_MAX_MS + 1000)

void sk_presence_turn(struct pfs_safekeeper *sk, uint64_t now_ms)
{
    if (!sk->return_ms)
        sk->return_ms = now_ms + RETURN_MS;
    else if (now_ms - sk->now_ms > STALL_MS)
        sk->doubt_ms = now_ms + RETURN_MS;
    sk->awake_ms += pfs_min64(now_ms - sk->now_ms, TURN_MS);
    sk->now_ms = now_ms;
}

void sk_presence_beat(struct pfs_safekeeper *sk, struct sk_client *client,
                      const struct pfs_segment_id *whose, const struct pfs_message *m)
{
    const struct pfs_message echo = {.type = PFS_MSG_ECHO, .from = sk->node, .to = m->from};

    client->beat_ms = sk->awake_ms;
    client->ending = m->flags & PFS_MSG_ENDING;
    pfs_conn_send(client->conn, whose, &echo);
}

static uint64_t silence_ms(const struct sk_branch *b)
{
    uint64_t heard_ms = b->heard_ms;

    for (const struct sk_client *client = b->heard_on; client; client = client->carrier)
        heard_ms = pfs_max64(heard_ms, client->beat_ms);
    return b->sk->awake_ms - heard_ms;
}

int64_t sk_branch_heard(const struct sk_branch *b)
{
    const bool heard = b->hosted && b->heard_term != 0 &&
                       b->heard_term == pfs_disk_acceptor_core(b->hosted)->state.term;

    return heard ? (int64_t)silence_ms(b) : -1;
}

static bool is_current(const struct sk_client *client)
{
    return pfs_conn_greeting(client->conn)->version >= PFS_GREETING_PROBE;
}

static bool is_brief(const struct sk_client *client, uint64_t leader)
{
    return client && is_current(client) && (client->ending || leader & PFS_ID_HOLDER);
}

static void disconnect(struct sk_branch *b)
{
    b->heard_ms = b->sk->awake_ms - silence_ms(b);
    b->heard_on = NULL;
}

void sk_presence_before(struct sk_branch *b, const struct sk_client *client, struct pfs_message *m)
{
    const struct pfs_acceptor_state *state = &pfs_disk_acceptor_core(b->hosted)->state;

    if (b->heard_on && b->heard_on == client) {
        pfs_presence_note_leave(&b->presence, state, m);
        if (b->presence.state == PFS_PRESENCE_LEFT)
            disconnect(b);
    }
    if (m->type == PFS_MSG_PROBE || m->type == PFS_MSG_CLAIM) {
        const struct pfs_presence_timing timing = {.now_ms = b->sk->now_ms,
                                                   .return_ms = b->sk->return_ms,
                                                   .doubt_ms = b->sk->doubt_ms,
                                                   .silence_ms = silence_ms(b),
                                                   .brief = is_brief(b->heard_on, state->leader)};

        m->flags = pfs_presence_judge(&b->presence, state, m, &timing);
    }
}

/* A leader at rest sends nothing about its branch, so it has to be told that it was replaced. */
static void tell_replaced(const struct sk_branch *b, const struct pfs_acceptor_state *state)
{
    const struct pfs_message m = {.type = PFS_MSG_REFUSED,
                                  .reason = PFS_REFUSED_TERM,
                                  .from = state->node,
                                  .to.id = b->heard_from,
                                  .term = state->term,
                                  .leader = state->leader};

    if (b->heard_on && is_current(b->heard_on) && b->heard_term != 0 &&
        b->heard_term < state->term && b->heard_from != state->leader)
        pfs_conn_send(b->heard_on->conn, &b->whose, &m);
}

void sk_presence_after(struct sk_branch *b, const struct sk_client *client,
                       const struct pfs_message *m)
{
    const struct pfs_acceptor_state *state = &pfs_disk_acceptor_core(b->hosted)->state;

    if (!pfs_presence_note(&b->presence, state, m))
        return;
    tell_replaced(b, state);
    b->heard_ms = b->sk->awake_ms;
    b->heard_term = b->presence.state == PFS_PRESENCE_LEADING ? state->term : 0;
    b->heard_from = state->leader;
    if (b->heard_on != client)
        snprintf(b->heard_at, sizeof(b->heard_at), "%s", pfs_conn_peer(client->conn));
    b->heard_on = client;
}

void sk_presence_describe(const struct sk_branch *b, struct pfs_message *answer)
{
    if (!(answer->flags & PFS_MSG_WRITTEN))
        return;
    answer->silence_ms = silence_ms(b);
    answer->data = b->heard_at;
    answer->data_len = (uint32_t)strlen(b->heard_at);
}

void sk_presence_hang_up(struct sk_branch *b, const struct sk_client *client)
{
    if (b->heard_on != client)
        return;
    pfs_presence_lose(&b->presence, b->sk->now_ms);
    disconnect(b);
}
