/* Whether the leader of an acceptor's term is still there: what an acceptor says in a PRESENCE, and
 * what decides about a CLAIM (message.h). The code that runs an acceptor keeps this beside it, in
 * memory only. Like the state machines it is pure: all times are passed in.
 *
 *   the leader                                             finding
 *   -----------------------------------------------------  ----------------------------------------
 *   there is none, or the asker overrules its term         free
 *   has left                                               free
 *   wasn't seen since the start, or lost its connection    UNSURE while it may be on its way back
 *   is being elected, only holds the branch, or is ending  UNSURE; free after a long silence
 *   is connected                                           WRITTEN, unless the asker limits its
 *                                                          silence: then UNSURE, and later free
 *
 * No commit depends on a finding: terms alone keep the journal safe. */
#ifndef PFS_CONSENSUS_PRESENCE_H
#define PFS_CONSENSUS_PRESENCE_H

#include "consensus/acceptor.h"

#define PFS_PRESENCE_REDIAL_MS 500   /* a connection that breaks is made again in this time */
#define PFS_PRESENCE_LATE_MS   2000  /* a leader that runs is heard more often */
#define PFS_PRESENCE_HUNG_MS   10000 /* one that is silent for so long hangs, or is dead */

enum pfs_presence_state {
    PFS_PRESENCE_UNSEEN,
    PFS_PRESENCE_CANDIDATE, /* connected, and has our vote */
    PFS_PRESENCE_LEADING,   /* connected, and elected */
    PFS_PRESENCE_LEFT,      /* it said so */
    PFS_PRESENCE_LOST,      /* its connection has ended */
};

/* Begins as zeros. */
struct pfs_presence {
    enum pfs_presence_state state;
    uint64_t lost_ms;
};

/* What the caller knows about time and about the leader's connection. */
struct pfs_hearing {
    uint64_t now_ms;
    uint64_t return_ms;  /* we have started: until then, an unseen leader may still find us */
    uint64_t doubt_ms;   /* we stood still: until then, any leader may be connecting again */
    uint64_t silence_ms; /* since the leader was heard, without the time in which we stood still */
    bool brief;          /* it only holds the branch, or has said that it is ending */
};

/* Call this after the acceptor has handled a message. Returns true if the leader has sent it, and
 * is thus connected by the connection on which it came. */
bool pfs_presence_note(struct pfs_presence *p, const struct pfs_acceptor_state *state,
                       const struct pfs_message *m);
/* Call this before the acceptor handles a message that came on the leader's connection: it may say
 * that the leader leaves, or no longer wants to be elected. */
void pfs_presence_note_leave(struct pfs_presence *p, const struct pfs_acceptor_state *state,
                             const struct pfs_message *m);
/* The leader's connection has ended. */
void pfs_presence_lose(struct pfs_presence *p, uint64_t now_ms);

/* The finding for a PROBE or CLAIM, to be put into its flags before the acceptor gets it:
 * PFS_MSG_WRITTEN, PFS_MSG_UNSURE, or 0 for free. */
uint32_t pfs_presence_judge(const struct pfs_presence *p, const struct pfs_acceptor_state *state,
                            const struct pfs_message *m, const struct pfs_hearing *hearing);

#endif
