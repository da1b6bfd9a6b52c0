/* Drops journal that the volume's owner says is in object storage. Recording where a journal begins
 * takes syncs, for which everything else waits, so only a few branches are trimmed in each tick.
 * What is published isn't remembered across a restart: the owner says it on each connection. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define TICK_NS (PFS_NS_PER_S / 50) /* no further branch is begun after this time */

void sk_trim_published(struct pfs_safekeeper *sk, struct sk_client *client,
                       const struct pfs_segment_id *whose, const struct pfs_message *m)
{
    struct sk_branch *b = sk_table_find(sk, whose);

    if (whose->branch == 0) {
        const struct pfs_message answer = {.type = PFS_MSG_TRIMMING,
                                           .flags = sk->config.keep_all ? 0 : PFS_MSG_GRANTED,
                                           .from = sk->node,
                                           .to = m->from};

        sk_ready_note_owner(sk, whose->uuid, m);
        if (b)
            sk_root_note(sk, b->volume, m->end);
        pfs_conn_send(client->conn, whose, &answer);
    } else if (b && !sk->config.keep_all && m->end % 8 == 0 && m->end > b->published) {
        b->published = m->end;
        b->trim_due = true;
    }
}

static bool has_published(const struct sk_branch *b, const struct pfs_acceptor *core)
{
    return pfs_min64(b->published, core->state.commit) > core->state.first;
}

/* Whether a closed branch has to be opened. Most were trimmed before. */
static bool is_worth_opening(struct sk_branch *b)
{
    struct pfs_acceptor *core = malloc(sizeof(*core));
    const bool yes = core && sk_branch_peek(b, core) == 0 && has_published(b, core);

    free(core);
    return yes;
}

/* An open branch may have caught up since it was last trimmed. */
static bool is_due(const struct sk_branch *b)
{
    return b->hosted ? has_published(b, pfs_disk_acceptor_core(b->hosted)) : b->trim_due;
}

/* *ctx: when to stop; 0: no branch was due yet. */
static void trim(void *ctx, struct sk_branch *b)
{
    uint64_t *until_ns = ctx;
    const bool was_closed = !b->hosted;
    int err;

    if (b->deleted || !is_due(b) || (*until_ns && pfs_mono_ns() > *until_ns))
        return;
    if (!*until_ns)
        *until_ns = pfs_mono_ns() + TICK_NS;
    b->trim_due = false;
    if (was_closed && (!is_worth_opening(b) || sk_branch_open(b, false)))
        return;
    sk_root_sync(b->sk, b->volume);
    err = pfs_disk_acceptor_trim(b->hosted, b->published);
    if (err) {
        sk_branch_give_up(b, err, pfs_err_message());
        return;
    }
    sk_space_measure(b);
    if (was_closed)
        sk_branch_close(b);
}

void sk_trim_tick(struct pfs_safekeeper *sk)
{
    uint64_t until_ns = 0;

    if (!sk->config.keep_all)
        sk_table_each(sk, trim, &until_ns);
}
