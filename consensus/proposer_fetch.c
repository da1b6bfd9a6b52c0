/* Lets a newly elected proposer fetch the journal that it lacks from the *donor*, the voter with
 * the most advanced journal. Sends READ, and handles DATA. */
#include <assert.h>

#include "base/bytes.h"
#include "consensus/proposer_impl.h"

void pfs_proposer_read(struct pfs_proposer *p, struct pfs_actions *out)
{
    struct pfs_message *m = pfs_proposer_send(p, PFS_MSG_READ, p->donor, out);

    m->begin = p->written;
    m->end = p->start;
}

void pfs_proposer_fetch(struct pfs_proposer *p, struct pfs_actions *out)
{
    pfs_proposer_enter(p, PFS_PROPOSER_FETCH);
    /* What follows may come from a writer that failed, and may have been dropped. */
    p->written = p->have;
    if (!p->bare)
        pfs_actions_add(out, PFS_ACT_TRUNCATE, p->have);
    if (p->written == p->start) {
        pfs_proposer_lead(p, out);
    } else if (p->donor_first > p->written) {
        pfs_actions_add(out, PFS_ACT_BEHIND, p->donor_first);
        pfs_proposer_enter(p, PFS_PROPOSER_BEHIND);
    } else {
        pfs_proposer_read(p, out);
    }
}

void pfs_proposer_on_data(struct pfs_proposer *p, const struct pfs_message *m,
                          struct pfs_actions *out)
{
    struct pfs_action *action;

    if (p->phase != PFS_PROPOSER_FETCH || m->term != p->term ||
        !pfs_peer_id_same(m->from, p->donor) || m->begin != p->written || m->end == m->begin)
        return;
    if (m->end > p->start) {
        pfs_proposer_break(p, "the donor holds more than it said", out);
        return;
    }
    action = pfs_actions_add(out, PFS_ACT_WRITE, m->begin);
    action->end = m->end;
    action->data = m->data;
    action->data_len = m->data_len;
    p->written = m->end;
    p->ticks = 0;
    if (p->written == p->start)
        pfs_proposer_lead(p, out);
    else
        pfs_proposer_read(p, out);
}
