/* How far the branches of a volume have moved to new safekeepers, judged from the safekeepers'
 * reports alone. A branch has moved when
 *
 * - a majority of the new set has the newest configuration of the branch, which consists of that
 *   set. No election can then lead back to the old set, or need it (consensus/config.h); and
 * - each member that joins has this configuration, too, and all that was committed when the branch
 *   was first seen. Nobody would complete the copy of a branch that has no writer later on.
 *
 * A safekeeper that doesn't answer is treated as having nothing. Threads: one at a time. */
#ifndef PFS_CONSENSUS_CLIENT_MOVE_PROGRESS_H
#define PFS_CONSENSUS_CLIENT_MOVE_PROGRESS_H

#include "consensus/client/safekeeper_reports.h"
#include "consensus/config.h"

struct pfs_branch_move {
    uint32_t id;
    pfs_lsn goal;      /* the LSN that joining members must reach; fixed once it is known */
    uint64_t lacked;   /* `lack_bytes` at the previous poll */
    uint64_t retry_ms; /* for the caller's own use, like `attempts` */
    unsigned attempts;
    struct pfs_move_seen {
        pfs_term term, config_term;
        uint64_t generation; /* 0: no safekeeper knows the branch */
        pfs_lsn first, commit;
        bool is_final; /* the newest configuration is the new set */
        bool is_joint;
        /* `have`: members of the new set that have the final configuration; `joined`: joining
         * members that have also reached `goal`. */
        unsigned have, joined;
        uint64_t lack_bytes; /* bytes missing up to `goal`, summed over the joining members */
        bool feeds;          /* the leader of the newest term has reached a joining member */
        const char *writer;  /* borrowed from the reports; NULL: none is connected */
        uint64_t heard_ms;   /* how long the writer has been silent */
    } seen;
};

/* Set the first two fields, and leave zeros in the rest. */
struct pfs_move_progress {
    struct pfs_members from, to;
    struct pfs_branch_move *branches; /* by slot (wal/branch_id.h) */
    uint32_t n, limit;
};

/* Get the safekeepers to ask for reports. */
void pfs_move_progress_members(const struct pfs_move_progress *p, struct pfs_members *out);
/* Take in new reports about the branches with ids below `limit`. Errors: PFS_ENOMEM. */
int pfs_move_progress_update(struct pfs_move_progress *p, const struct pfs_reports *reports,
                             const uint8_t uuid[16], uint32_t limit) PFS_MUST_USE;
/* Get the entry of an existing branch, or check whether the branch has moved. Its id must be below
 * the `limit` of the last pfs_move_progress_update(). */
struct pfs_branch_move *pfs_move_progress_of(struct pfs_move_progress *p, uint32_t branch);
bool pfs_move_progress_done(struct pfs_move_progress *p, uint32_t branch);
/* Forget all branches. */
void pfs_move_progress_release(struct pfs_move_progress *p);

#endif
