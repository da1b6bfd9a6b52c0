/* A *survey* is the request with which a learner (learner.h) queries an acceptor's state. It is
 * encoded as a READ message (message.h) in term 0 that ends at PFS_SURVEY_END.
 *
 * The answer is a VOTE for term 0, which is never granted, and says what every VOTE says: term,
 * configuration, commit, flush, and the history up to flush.
 *
 * If `begin` is past the acceptor's end, the acceptor also fetches the journal up to there from
 * peers that follow the same leader. That is safe whoever asks, as the leader would send the same
 * bytes. */
#ifndef PFS_CONSENSUS_SURVEY_H
#define PFS_CONSENSUS_SURVEY_H

#include <stdbool.h>

#include "consensus/message.h"

#define PFS_SURVEY_END (UINT64_C(1) << 62)

static inline bool pfs_is_survey(const struct pfs_message *m)
{
    return m->type == PFS_MSG_READ && m->term == 0 && m->end == PFS_SURVEY_END;
}

#endif
