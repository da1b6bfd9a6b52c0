/* Following one branch: receives its committed journal from one of several safekeepers.
 *
 * A pure state machine. It requests journal with FOLLOW messages, and receives JOURNAL messages
 * (message.h). The caller identifies each safekeeper by an index. Connections keep the order of
 * messages, and lose some only when they break.
 *
 *   - One safekeeper is the source and sends journal, as far as the window allows. The others are
 *     watches: each reports once that the branch has moved, and is armed again at the next tick. So
 *     an idle branch costs nothing.
 *   - Journal is accepted from any safekeeper, since all of it is committed (feed.h), provided it
 *     continues what is here. An overlap is cut off.
 *   - The source is replaced when its connection breaks, when it doesn't have the branch or no
 *     longer has what comes next, when its journal is damaged, and when it lags: a tick has passed
 *     and it still isn't where another safekeeper was before, or it sends nothing though there is
 *     more.
 *   - The journal counts as gone when most safekeepers have dropped what comes next. */
#ifndef PFS_CONSENSUS_SUBSCRIPTION_H
#define PFS_CONSENSUS_SUBSCRIPTION_H

#include <stdbool.h>

#include "consensus/message.h"

#define PFS_SOURCES_MAX PFS_MEMBERS_MAX
#define PFS_SOURCE_NONE PFS_SOURCES_MAX

/* FOLLOW messages to send, in this order. */
struct pfs_follows {
    unsigned n; /* the caller sets it to 0 */
    struct {
        unsigned source;
        pfs_lsn begin, end;
    } at[2 * PFS_SOURCES_MAX + 4];
};

struct pfs_subscription {
    pfs_lsn have;           /* the journal was received up to this LSN */
    pfs_lsn end;            /* the source may send up to this LSN */
    uint64_t window;        /* limit on bytes received but not consumed */
    unsigned n_members;     /* number of safekeepers, connected or not */
    unsigned source;        /* PFS_SOURCE_NONE: none */
    uint8_t connected;      /* bit mask of safekeepers, like the next three fields */
    uint8_t absent;         /* safekeepers that don't have the branch */
    uint8_t lacks;          /* safekeepers that have dropped the journal we need next */
    uint8_t fired;          /* safekeepers whose watch has fired and isn't armed again */
    bool restarted;         /* the source was told to start again from `have` */
    pfs_lsn first;          /* the lowest LSN that any safekeeper in `lacks` still has */
    pfs_lsn source_commit;  /* the source's commit */
    pfs_lsn best, old_best; /* the highest commit of any safekeeper: now, and at the last tick */
    pfs_lsn old_have;       /* `have` at the last tick */
};

enum pfs_subscription_news {
    PFS_SUBSCRIPTION_NOTHING,
    PFS_SUBSCRIPTION_JOURNAL, /* *m holds the new journal, which ends at `have` */
    /* The journal needed next was dropped up to `first`; the subscription is over. */
    PFS_SUBSCRIPTION_GONE,
};

/* Start at `from`, the end of a record. window: how many bytes may wait here to be consumed. */
void pfs_subscription_init(struct pfs_subscription *s, pfs_lsn from, uint64_t window,
                           unsigned n_members);
void pfs_subscription_connected(struct pfs_subscription *s, unsigned source,
                                struct pfs_follows *out);
void pfs_subscription_disconnected(struct pfs_subscription *s, unsigned source,
                                   struct pfs_follows *out);

/* A JOURNAL arrived from this source. */
enum pfs_subscription_news pfs_subscription_receive(struct pfs_subscription *s, unsigned source,
                                                    struct pfs_message *m, struct pfs_follows *out);
/* Report that `source` has sent damaged journal. That safekeeper is then treated as if it didn't
 * have the branch. */
void pfs_subscription_damaged(struct pfs_subscription *s, unsigned source, struct pfs_follows *out);

/* Record that everything up to `lsn` was consumed, which opens the window for more. */
void pfs_subscription_consumed(struct pfs_subscription *s, pfs_lsn lsn, struct pfs_follows *out);

/* Call this about once a second. Replaces a lagging source, and rearms the watches. Set `coming` if
 * bytes keep arriving from the source, however slowly. */
void pfs_subscription_tick(struct pfs_subscription *s, bool coming, struct pfs_follows *out);

/* Assert all invariants of a subscription. Every step calls this. */
void pfs_subscription_audit(const struct pfs_subscription *s);

#endif
