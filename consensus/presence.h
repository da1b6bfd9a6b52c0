/* Decides whether the leader of an acceptor's term is still active. The result, called the
 * *finding*, is sent in a PRESENCE, and determines whether a CLAIM is granted (message.h). The
 * finding is WRITTEN (the branch has a writer), UNSURE (retry later) or free. The code that runs an
 * acceptor keeps this state beside it, in memory only. Like the state machines it is pure: all
 * times are passed in.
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

#define PFS_PRESENCE_REDIAL_MS 500   /* time that a leader gets to reconnect */
#define PFS_PRESENCE_LATE_MS   2000  /* a running leader is never silent for this long */
#define PFS_PRESENCE_HUNG_MS   10000 /* a leader that is silent for this long is hung or dead */

enum pfs_presence_state {
    PFS_PRESENCE_UNSEEN,
    PFS_PRESENCE_CANDIDATE, /* connected, and has our vote */
    PFS_PRESENCE_LEADING,   /* connected, and elected */
    PFS_PRESENCE_LEFT,      /* the leader has announced that it leaves */
    PFS_PRESENCE_LOST,      /* the leader's connection has closed */
};

/* What is known about the leader. Initialize with zeros. */
struct pfs_presence {
    enum pfs_presence_state state;
    uint64_t lost_ms;
};

/* What the caller knows about time and about the leader's connection. */
struct pfs_presence_timing {
    uint64_t now_ms;
    /* After this process starts, a leader that wasn't seen yet has until this time to connect. */
    uint64_t return_ms;
    /* After this process has stalled, any leader has until this time to reconnect. */
    uint64_t doubt_ms;
    /* Time since the leader's last message, not counting stalls of this process. */
    uint64_t silence_ms;
    bool brief; /* the leader only holds the branch, or has announced that it is shutting down */
};

/* Call this after the acceptor has handled a message. Returns true if the sender is the leader; the
 * connection on which the message arrived is then the leader's connection. */
bool pfs_presence_note(struct pfs_presence *p, const struct pfs_acceptor_state *state,
                       const struct pfs_message *m);
/* Call this before the acceptor handles a message that came on the leader's connection: it may say
 * that the leader leaves, or no longer wants to be elected. */
void pfs_presence_note_leave(struct pfs_presence *p, const struct pfs_acceptor_state *state,
                             const struct pfs_message *m);
/* Record that the leader's connection has closed. */
void pfs_presence_lose(struct pfs_presence *p, uint64_t now_ms);

/* The finding for a PROBE or CLAIM, to be put into its flags before the acceptor gets it:
 * PFS_MSG_WRITTEN, PFS_MSG_UNSURE, or 0 for free. */
uint32_t pfs_presence_judge(const struct pfs_presence *p, const struct pfs_acceptor_state *state,
                            const struct pfs_message *m, const struct pfs_presence_timing *timing);

#endif
