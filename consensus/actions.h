/* The actions that the consensus state machines request. In the table, "a" is the acceptor
 * (acceptor.h), and "p" is the proposer (proposer.h).
 *
 * The state machines do nothing by themselves. Each is given an event, changes its state in memory,
 * and fills a list of actions. The caller carries them out **in order, finishing each one before
 * starting the next**. So an answer is sent only after everything that it depends on is on disk,
 * and a crash leaves the effect of a first part of the list. If an action fails, the state machine
 * must be discarded and created again from what is on disk, as after a crash. Only a SEND may fail:
 * messages can always get lost.
 *
 *   action     of  what to do
 *   ---------  --  -------------------------------------------------------------------------------
 *   SEND       ap  send msg to msg.to. DATA: append the journal [begin, end). The caller may send
 *                  less, but not nothing, and must end with a whole record: then lower msg.end
 *   PERSIST    a   write the acceptor's state to its control file (control_file.h), durably
 *   WRITE      ap  append data_len bytes, then zeros to `end`, at lsn, the end of the journal;
 *                  needn't be durable
 *   SYNC       a   make everything written to the journal durable, now
 *   FLUSH      a   the same, but some time soon; then call pfs_acceptor_flushed() with lsn and
 *                  epoch. One sync may serve many FLUSH actions, of many branches
 *   TRUNCATE   ap  drop the journal from lsn on, durably
 *   RESET      a   empty the journal; it then begins and ends at lsn
 *   TRIM       a   the journal below lsn may be deleted at any time
 *   COMMIT     ap  everything below lsn is durable on a quorum
 *   LEAD       p   elected: the journal ends at lsn, and this proposer may append to it
 *   CONFIG     p   the configuration has changed; `done` is set if the change is complete
 *   FENCED     p   permanent: a newer writer exists (its id is in `who`)
 *   BEHIND     p   permanent: we lack journal below lsn that the quorum has already dropped. It is
 *                  durable elsewhere: start again from there
 *   BROKEN     p   permanent: the acceptors hold less than they have acknowledged, or worse; see
 *                  `why` */
#ifndef PFS_CONSENSUS_ACTIONS_H
#define PFS_CONSENSUS_ACTIONS_H

#include <assert.h>

#include "consensus/message.h"

enum pfs_action_kind {
    PFS_ACT_SEND,
    PFS_ACT_PERSIST,
    PFS_ACT_WRITE,
    PFS_ACT_SYNC,
    PFS_ACT_FLUSH,
    PFS_ACT_TRUNCATE,
    PFS_ACT_RESET,
    PFS_ACT_TRIM,
    PFS_ACT_COMMIT,
    PFS_ACT_LEAD,
    PFS_ACT_CONFIG,
    PFS_ACT_FENCED,
    PFS_ACT_BEHIND,
    PFS_ACT_BROKEN,
};

struct pfs_action {
    enum pfs_action_kind kind;
    bool done;
    pfs_lsn lsn, end;
    uint64_t epoch;
    uint64_t who;
    const char *why;
    const void *data; /* borrowed from the event */
    uint32_t data_len;
    struct pfs_message msg;
};

#define PFS_PEERS_MAX   (3 * PFS_MEMBERS_MAX)
#define PFS_ACTIONS_MAX (2 * PFS_PEERS_MAX + 16)

struct pfs_actions {
    unsigned n; /* the caller sets it to 0 */
    struct pfs_action at[PFS_ACTIONS_MAX];
};

static inline struct pfs_action *pfs_actions_add(struct pfs_actions *out, enum pfs_action_kind kind,
                                                 pfs_lsn lsn)
{
    struct pfs_action *action = &out->at[out->n];

    assert(out->n < PFS_ACTIONS_MAX);
    out->n++;
    *action = (struct pfs_action){.kind = kind, .lsn = lsn};
    return action;
}

#endif
