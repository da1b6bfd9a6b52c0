/* Handles APPEND, the leader's regular message, and its consequences: syncs, commit, trimming. */
#include <assert.h>

#include "base/bytes.h"
#include "consensus/acceptor_impl.h"

void pfs_acceptor_learn_commit(struct pfs_acceptor *a, pfs_lsn leader_commit,
                               struct pfs_actions *out)
{
    pfs_lsn commit;

    /* Otherwise our journal there may differ from what was committed. */
    assert(pfs_acceptor_adopted(a));
    a->leader_commit = pfs_max64(a->leader_commit, leader_commit);
    commit = pfs_min64(a->leader_commit, a->flush);
    if (commit <= a->state.commit)
        return;
    a->state.commit = commit;
    pfs_actions_add(out, PFS_ACT_COMMIT, commit);
}

static void begin_at(struct pfs_acceptor *a, pfs_lsn lsn, bool reset, struct pfs_actions *out)
{
    lsn = pfs_min64(lsn, a->state.commit);
    if (lsn <= a->state.first)
        return;
    a->state.first = lsn;
    pfs_actions_add(out, PFS_ACT_PERSIST, 0);
    pfs_actions_add(out, reset ? PFS_ACT_RESET : PFS_ACT_TRIM, lsn);
}

void pfs_acceptor_trim(struct pfs_acceptor *a, pfs_lsn lsn, struct pfs_actions *out)
{
    begin_at(a, lsn, false, out);
    pfs_acceptor_audit(a);
}

/* Everything below `trim` is durable elsewhere: the leader says so, or a peer has dropped it. */
static void apply_trim(struct pfs_acceptor *a, pfs_lsn trim, struct pfs_actions *out)
{
    bool reset = a->write < trim;

    assert(pfs_acceptor_adopted(a));
    if (reset) { /* the missing part is durable elsewhere: don't fetch it */
        a->state.commit = a->write = a->flush = trim;
        a->epoch++;
    }
    begin_at(a, trim, reset, out);
}

/* Write the leader's journal, which begins at the end of ours. */
static void write_journal(struct pfs_acceptor *a, const struct pfs_message *m,
                          struct pfs_actions *out)
{
    struct pfs_action *action;

    assert(m->begin == a->write && m->end > m->begin && pfs_acceptor_adopted(a));
    action = pfs_actions_add(out, PFS_ACT_WRITE, m->begin);
    action->end = m->end;
    action->data = m->data;
    action->data_len = m->data_len;
    a->write = m->end;
    action = pfs_actions_add(out, PFS_ACT_FLUSH, a->write);
    action->epoch = a->epoch;
}

void pfs_acceptor_on_append(struct pfs_acceptor *a, const struct pfs_message *m,
                            struct pfs_actions *out)
{
    bool fits = m->begin == a->write;

    if (m->term < a->state.term) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_TERM, out);
        return;
    }
    if (m->term > a->state.term || !pfs_acceptor_adopted(a)) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_BEHIND, out);
        return;
    }
    if (m->from.id != a->state.leader) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_BROKEN, out);
        return;
    }
    if (fits && m->end > m->begin)
        write_journal(a, m, out);
    pfs_acceptor_learn_commit(a, m->commit, out);
    apply_trim(a, m->trim, out);
    pfs_acceptor_fetch_below(a, m->first, out);
    if (!fits || m->end == m->begin) /* otherwise the FLUSH will lead to an answer */
        pfs_acceptor_tell_position(a, fits ? 0 : PFS_MSG_MISFIT, out);
}

void pfs_acceptor_flushed(struct pfs_acceptor *a, pfs_lsn lsn, uint64_t epoch,
                          struct pfs_actions *out)
{
    pfs_acceptor_audit(a);
    if (epoch != a->epoch || lsn <= a->flush)
        return;
    assert(lsn <= a->write);
    a->flush = lsn;
    pfs_acceptor_learn_commit(a, 0, out);
    pfs_acceptor_tell_position(a, 0, out);
    pfs_acceptor_audit(a);
}

/* Journal fetched from a peer is written like the leader's. */
void pfs_acceptor_on_data(struct pfs_acceptor *a, const struct pfs_message *m,
                          struct pfs_actions *out)
{
    bool same_leader = m->term == a->state.term && m->flags & PFS_MSG_ADOPTED;

    if (a->fetch_end == 0 || !same_leader || !pfs_acceptor_adopted(a) || m->begin != a->write)
        return;
    if (m->end > m->begin) {
        write_journal(a, m, out);
    } else if (m->first > a->write) {
        /* Don't wait for a leader to say so: there may be none, or it may need us to commit. */
        apply_trim(a, m->first, out);
    } else {
        pfs_acceptor_fetch_failed(a);
        return;
    }
    if (a->write < a->fetch_end) {
        pfs_acceptor_fetch(a, out);
    } else {
        a->fetch_end = 0;
        pfs_acceptor_tell_position(a, 0, out);
    }
}
