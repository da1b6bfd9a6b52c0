/* Decides which journal a safekeeper sends to one follower of one branch, such as a pageserver. The
 * follower controls the flow with FOLLOW messages (message.h):
 *
 *   FOLLOW begin, end   I have everything below begin. Send what follows, up to end
 *   FOLLOW 0, end       continue where you are, up to end
 *   FOLLOW 0, 0         send nothing more
 *
 * Nothing past the acceptor's own commit is ever sent, so whatever arrives is committed, whichever
 * safekeeper sent it. A record is sent whole, even if it ends past `end`. Once `end` is reached,
 * the follower is notified once if more journal is committed. So a FOLLOW with end = begin is a
 * cheap way to watch a branch: the follower gets one small message when the commit LSN advances,
 * and no journal.
 *
 * Pure: the caller knows the acceptor's positions, reads the journal and sends the messages. */
#ifndef PFS_CONSENSUS_FEED_H
#define PFS_CONSENSUS_FEED_H

#include <stdbool.h>

#include "consensus/message.h"

struct pfs_feed {
    pfs_lsn next;  /* first LSN that wasn't sent yet */
    pfs_lsn end;   /* the follower has requested journal up to this LSN */
    bool notified; /* the follower knows that there is more, or that `next` was trimmed */
};

/* Handle a FOLLOW message. */
void pfs_feed_follow(struct pfs_feed *feed, const struct pfs_message *m);

/* Is there something to send, given that the acceptor holds [first, commit) and all of that is
 * committed? If so, fill in type, first, commit, begin and end of a JOURNAL. If end > begin, the
 * caller adds the journal, and may lower `end` to the end of an earlier record. */
bool pfs_feed_pull(const struct pfs_feed *feed, pfs_lsn first, pfs_lsn commit,
                   struct pfs_message *m);
/* Record that the message from pfs_feed_pull() was sent. */
void pfs_feed_sent(struct pfs_feed *feed, const struct pfs_message *m);

#endif
