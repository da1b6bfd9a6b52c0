/* Removes the expired generations of a backup, and the objects that no state needs any more. Expiry
 * needs neither the source volume nor a successful write, so it can also run on its own: with other
 * credentials, and on a full disk. A clone (one run of the backup) calls the same function as its
 * last step. A *generation* is an earlier state of the backup. It is stored as a *bundle*, one
 * object with the state's metadata, and a *stamp*, an object whose name has the state's times
 * (generations.h).
 *
 * Invariant: however long any step of an expiry is delayed, these states keep all their objects:
 * the state of a successful clone, each remaining generation, and each state that a reader has a
 * lease for.
 *
 *  1. A generation is removed in three steps: its bundle, the objects that only it needed, its
 *     stamp. In between, the stamp without a bundle shows that a removal is under way. If there is
 *     no such stamp, expiry tries to store one before it removes layers or journal.
 *  2. After removing the bundles, expiry reads the root, and then lists generations and leases. A
 *     state becomes a generation before it is replaced, so expiry finds each state in the root or
 *     in the listing. A reader checks the bundle after it has stored its lease, so either expiry
 *     sees the lease, or the reader sees that the bundle is gone.
 *  3. While a clone is unfinished, or a reader uses an older root, expiry removes only objects
 *     that the removed generations named. Other objects may belong to that clone or that reader.
 *  4. A source that has gone back in time may need such an object again, and its clone finds the
 *     object in the store. So after storing its root, a clone looks for stamps without bundles. It
 *     fails if there are any and it relies on an object that it has found. If there are none,
 *     each expiry that didn't see the new root has finished, and the clone uploads again what is
 *     missing (clone_heal.h).
 *  5. After removing layers or journal, expiry reads the root again. If a clone has changed the
 *     root, and a state lacks a removed object, expiry completes its work and then fails.
 *
 * No store supports conditional removal, which leaves two gaps in rule 4: an expiry that stalls
 * while another expiry completes its work, and an expiry that stalls after it had no space or no
 * permission to store a stamp. If the source goes back to such an object just then, the backup
 * lacks the object until the next clone. Rule 5 reports that, but can't prevent it.
 *
 * Errors of all functions: those of the store. Threads: any; they can be canceled. */
#ifndef PFS_BACKUP_EXPIRY_H
#define PFS_BACKUP_EXPIRY_H

#include "fs/layout/generations.h"

/* Which generations to keep. All zeros: use the rule that is stored in the backup. */
struct pfs_keep_rule {
    bool is_given; /* keep_ns becomes the backup's rule */
    uint64_t keep_ns;
    /* For a volume below a prefix: an array with the numbers of the volume's generations that the
     * prefix's generations need. 0 stands for a generation that can't be read. NULL: use the
     * numbers that pfs_expiry_note_needed() recorded last. */
    const json_t *also;
    /* NULL, or an object that receives what was done; see `expiry` in pagefs(5). */
    json_t *report;
};

struct pfs_expiry {
    struct pfs_keep_rule keep;
    bool is_prefix; /* the store is a prefix's registry, not a volume */
    bool dry_run;
    /* Assume that no clone is running, and also remove what an interrupted clone has left. With
     * `only`: remove that generation even if it is being read. */
    bool force;
    /* Remove just this generation, even if it is held (exempt from expiry); 0: those that have
     * expired. */
    uint64_t only;
    /* This expiry is the last step of a clone. Credentials that can't delete then aren't an error,
     * and the report omits the generations that are kept for routine reasons. */
    bool ends_clone;
    /* That clone has changed nothing, so generations needn't be read to find its garbage. */
    bool is_unchanged;
    uint64_t now_ns; /* for leases, as in pfs_lease_oldest(); 0: the wall clock */
};

/* Run an expiry. The caller has called pfs_objstore_check_plain(). Errors: PFS_ENOENT there is no
 * backup, or no generation `only`; PFS_EBUSY that generation is being read; PFS_ECHANGED the backup
 * keeps changing; PFS_ECORRUPT see rule 5. */
int pfs_expire(struct pfs_objstore *store, const struct pfs_expiry *how) PFS_MUST_USE;

/* Store how->keep as the backup's rule, if `is_given` is set. For a volume, pfs_expire() does that
 * itself. */
int pfs_expiry_note_rule(struct pfs_objstore *store, const struct pfs_expiry *how) PFS_MUST_USE;
/* Record whether the state with this number is complete. The last complete state and all later
 * states never expire. */
int pfs_expiry_note_state(struct pfs_objstore *store, uint64_t number,
                          bool is_complete) PFS_MUST_USE;
/* Read the number of the last complete state; 0: there is none. */
int pfs_expiry_last_complete(struct pfs_objstore *store, uint64_t *number) PFS_MUST_USE;
/* Record that the prefix needs these generations (see `also`) and the current one, so that a clone
 * of this volume alone keeps them, too. */
int pfs_expiry_note_needed(struct pfs_objstore *store, const json_t *also,
                           uint64_t current) PFS_MUST_USE;

#endif
