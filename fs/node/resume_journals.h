/* Lets a node continue the journals of a mount process that has died, without losing a write that
 * the dead process had acknowledged. The mount's supervisor preserves the state that this needs
 * (fs/mount/resume.h). */
#ifndef PFS_NODE_RESUME_JOURNALS_H
#define PFS_NODE_RESUME_JOURNALS_H

#include <stdatomic.h>
#include <stdint.h>

#include "consensus/members.h"
#include "fs/volume/volume_dir.h"

struct pfs_quorum;
struct pfs_tls;

/* The state of one journal that is saved for the next process. Part of the shared memory layout in
 * fs/mount/handover.h. */
struct pfs_kept_journal {
    _Atomic uint64_t term; /* the term in which this mount leads the journal; 0: not the leader */
    uint64_t from; /* a committed LSN; at the election, the local journal had everything after it */
};

struct pfs_node_handover {
    /* Saves a struct pfs_kept_journal for the next process. This is the quorum's callback `leads`
     * (consensus/client/quorum.h). May be NULL. */
    void (*keep_journal)(uint32_t branch, uint64_t term, pfs_lsn from);
    /* Called if the node can't be opened, before its parts are closed. May be NULL. */
    void (*failed)(int err);
    /* For a new mount that replaces a dead one: the branch that the dead mount led, and its term.
     * Acquiring the branch fails if it has had another writer since (consensus/client/quorum.h). */
    uint32_t after_branch;
    uint64_t after_term;
    /* The rest is the state of the previous process; only with the option `resumes`. */
    int lock_fd;                             /* the volume's lock; the node takes it */
    const struct pfs_kept_journal *journals; /* by slot (wal/branch_id.h) */
    const _Atomic uint16_t *laps; /* for each slot, its branch id / PFS_BRANCH_SLOTS; NULL: all 0 */
    uint32_t n_journals;
};

/* Before any branch is opened: have the safekeepers commit what the old process had written but not
 * sent. Waits for a quorum. Errors: PFS_EFENCED another writer was elected; those of the quorum. */
int pfs_resume_journals(const struct pfs_node_handover *from, struct pfs_volume_dir *volume_dir,
                        struct pfs_quorum *quorum, const uint8_t uuid[16],
                        const struct pfs_members *members, struct pfs_tls *tls) PFS_MUST_USE;

#endif
