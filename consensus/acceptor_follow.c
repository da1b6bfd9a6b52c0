/* Handles the leader's messages that change which leader an acceptor follows: ELECTED,
 * CONFIGURE. */
#include <assert.h>

#include "base/bytes.h"
#include "consensus/acceptor_impl.h"

/* Find the LSN at which our journal diverges from the leader's. Both contain everything
 * committed. */
static bool find_divergence(const struct pfs_acceptor *a, const struct pfs_terms *leader,
                            pfs_lsn *lsn_out)
{
    int err = pfs_terms_divergence(&a->state.history, a->write, leader, lsn_out);

    if (err == PFS_ENOENT) {
        *lsn_out = a->state.commit;
        err = 0;
    }
    return !err && *lsn_out >= a->state.commit;
}

static void cut(struct pfs_acceptor *a, pfs_lsn lsn, struct pfs_actions *out)
{
    assert(lsn >= a->state.commit && lsn <= a->write);
    if (lsn == a->write)
        return;
    pfs_actions_add(out, PFS_ACT_TRUNCATE, lsn);
    a->write = a->flush = lsn;
    a->epoch++;
}

static void adopt(struct pfs_acceptor *a, const struct pfs_message *m, struct pfs_actions *out)
{
    bool reset = a->write < m->trim;

    a->state.term = m->term;
    a->state.leader = m->from.id;
    a->state.history = *m->history;
    a->state.config = *m->config;
    a->leader_commit = 0;
    a->fetch_end = 0;
    if (reset) {
        a->state.first = a->state.commit = a->write = a->flush = m->trim;
        a->epoch++;
    }
    pfs_actions_add(out, PFS_ACT_PERSIST, 0);
    if (reset)
        pfs_actions_add(out, PFS_ACT_RESET, m->trim);
}

void pfs_acceptor_on_elected(struct pfs_acceptor *a, const struct pfs_message *m,
                             struct pfs_actions *out)
{
    pfs_lsn divergence;

    if (m->term < a->state.term) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_TERM, out);
        return;
    }
    if (m->term == a->state.term && pfs_acceptor_adopted(a)) { /* a repeated message */
        pfs_acceptor_on_configure(a, m, out);
        return;
    }
    if (!find_divergence(a, m->history, &divergence)) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_BROKEN, out);
        return;
    }
    pfs_acceptor_sync(a, out);
    cut(a, divergence, out);
    adopt(a, m, out);
    pfs_acceptor_learn_commit(a, m->commit, out);
    pfs_acceptor_fetch_below(a, m->first, out);
    pfs_acceptor_tell_position(a, 0, out);
}

/* Adopt the leader's configuration if it is newer than ours. Returns false if it is older. */
static bool take_config(struct pfs_acceptor *a, const struct pfs_config *config,
                        struct pfs_actions *out)
{
    struct pfs_config *own = &a->state.config;
    int cmp = pfs_config_cmp(config->term, config->generation, own->term, own->generation);

    if (cmp == 0)
        return pfs_members_same(&config->now, &own->now) &&
               pfs_members_same(&config->next, &own->next);
    if (cmp > 0) {
        *own = *config;
        pfs_actions_add(out, PFS_ACT_PERSIST, 0);
    }
    return true;
}

void pfs_acceptor_on_configure(struct pfs_acceptor *a, const struct pfs_message *m,
                               struct pfs_actions *out)
{
    if (m->term < a->state.term) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_TERM, out);
        return;
    }
    if (m->term > a->state.term || !pfs_acceptor_adopted(a)) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_BEHIND, out);
        return;
    }
    if (m->from.id != a->state.leader || !take_config(a, m->config, out)) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_BROKEN, out);
        return;
    }
    pfs_acceptor_tell_position(a, 0, out);
}
