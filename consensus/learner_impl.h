/* Functions shared by the learner's files. Private to consensus/. */
#ifndef PFS_CONSENSUS_LEARNER_IMPL_H
#define PFS_CONSENSUS_LEARNER_IMPL_H

#include "consensus/learner.h"

/* Whether a quorum of the newest configuration has answered. */
bool pfs_learner_has_quorum(const struct pfs_learner *l);
/* Narrow the limits on the commit LSN by the acceptors' replies so far: raise l->committed, and
 * lower l->bound (learner_barrier.c). */
void pfs_learner_conclude(struct pfs_learner *l);
/* The LSN that must be shown to be committed for the learner to go on; 0: there is none. */
pfs_lsn pfs_learner_awaited(const struct pfs_learner *l);

#endif
