/* Drops journal that the volume's owner has reported as *published*: stored in object storage.
 * Recording a journal's new start needs syncs, which block the event loop, so only a few branches
 * are trimmed in each tick. The published LSNs aren't persisted, because the owner repeats them on
 * each new connection.
 *
 * A branch without a writer also frees the disk space that is preallocated for appends, so a closed
 * volume uses space only for its unpublished journal. On a full disk, all branches free their
 * preallocated space. */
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

/* Whether another branch may be begun in this tick. *until_ns is 0 before the first. */
static bool has_time(uint64_t *until_ns)
{
    if (*until_ns)
        return pfs_mono_ns() <= *until_ns;
    *until_ns = pfs_mono_ns() + TICK_NS;
    return true;
}

static void shrink(struct sk_branch *b)
{
    int err;

    sk_work_cancel(&b->sk->work, SK_UPKEEP, &b->upkeep);
    b->prepared = 0;
    b->shrink_due = false;
    err = pfs_disk_acceptor_shrink(b->hosted);
    if (err)
        sk_branch_give_up(b, err, pfs_err_message());
}

/* *ctx: for has_time(). */
static void trim(void *ctx, struct sk_branch *b)
{
    uint64_t *until_ns = ctx;
    const bool was_closed = !b->hosted;
    int err;

    if (b->deleted || !is_due(b) || !has_time(until_ns))
        return;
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
    b->shrink_due = true;
    if (was_closed) {
        shrink(b);
        sk_branch_close(b);
    }
}

/* *ctx: as for trim(). */
static void shrink_if_unused(void *ctx, struct sk_branch *b)
{
    uint64_t *until_ns = ctx;
    const bool was_closed = !b->hosted;

    if (!b->shrink_due || b->deleted || b->dirty || (b->heard_on && !b->sk->disk_full) ||
        !has_time(until_ns))
        return;
    b->shrink_due = false;
    if (sk_branch_open(b, false))
        return;
    shrink(b);
    if (was_closed)
        sk_branch_close(b);
}

void sk_trim_tick(struct pfs_safekeeper *sk)
{
    uint64_t until_ns = 0;

    if (!sk->config.keep_all)
        sk_table_each(sk, trim, &until_ns);
    until_ns = 0;
    sk_table_each(sk, shrink_if_unused, &until_ns);
}
