/* Removes the expired generations of a backup, and the objects that no state needs any more. It
 * needs no source and no write, so it also runs alone: with other keys, and on a full disk. A clone
 * ends with the same function.
 *
 * The invariant: whichever step of an expiry is delayed, the state of a clone that has succeeded,
 * each generation that stays, and each state that a reader has a lease for, keep all their objects.
 *
 * 1. A generation goes in three steps: its bundle, the objects that only it needed, its stamp. In
 *    between, the stamp without a bundle shows that a removal is under way. If there is no such
 *    stamp, expiry tries to store one before it removes layers or journal.
 * 2. After the bundles are gone, expiry reads the root, and then lists generations and leases. A
 *    state is a generation before it is replaced, so it finds each state in one or the other. A
 *    reader checks the bundle after it has stored its lease, so one of them sees the other.
 * 3. While a clone has begun and not ended, or a reader is behind the root, expiry removes only
 *    objects that the removed generations named. Others may belong to that clone or that reader.
 * 4. A source that has gone back may need such an object again, and its clone finds it in the
 *    store. So after it has stored its root, a clone looks for stamps without bundles, and fails if
 *    there are any and it relies on an object that it has found. If there are none, each expiry
 *    that didn't see the new root has ended, and the clone sends again what is missing
 *    (clone_heal.h).
 * 5. After it has removed layers or journal, expiry looks at the root again. If a clone has changed
 *    that, and a state lacks one of those objects, expiry completes its work and then fails.
 *
 * No store can remove an object on a condition, which leaves two gaps in rule 4: an expiry that
 * stalls while another one completes its work, and one that stalls after it has had no room or no
 * permission for a stamp. If the source goes back to such an object just then, the backup lacks it
 * until the next clone. Rule 5 reports that, but can't prevent it.
 *
 * Errors of all functions: those of the store. Threads: any; they can be canceled. */
#ifndef PFS_BACKUP_EXPIRY_H
#define PFS_BACKUP_EXPIRY_H

#include "fs/layout/generations.h"

/* Zeros: the backup's own rule. */
struct pfs_keep_rule {
    bool is_given; /* keep_ns becomes the backup's rule */
    uint64_t keep_ns;
    /* For a volume below a prefix: an array with the numbers that the prefix's generations need, in
     * which 0 stands for a generation that can't be read. NULL: as they were last noted. */
    const json_t *also;
    /* NULL, or an object that receives what was done; see `expiry` in pagefs(5). */
    json_t *report;
};

struct pfs_expiry {
    struct pfs_keep_rule keep;
    bool is_prefix; /* the store is a registry */
    bool dry_run;
    /* No clone is running, so what an interrupted one has left goes, too. With `only`: even if that
     * is being read. */
    bool force;
    uint64_t only; /* remove just this generation, held or not; 0: those that have expired */
    /* It is the end of a clone: keys that can't delete are no error, and the report leaves out the
     * generations that stay as a matter of course. */
    bool ends_clone;
    bool is_unchanged; /* that clone has left no garbage for which generations must be read */
    uint64_t now_ns;   /* for leases, as in pfs_lease_oldest(); 0: the wall clock */
};

/* The caller has called pfs_objstore_check_plain(). Errors: PFS_ENOENT there is no backup, or no
 * generation `only`; PFS_EBUSY that is being read; PFS_ECHANGED the backup keeps changing;
 * PFS_ECORRUPT see rule 5. */
int pfs_expire(struct pfs_objstore *store, const struct pfs_expiry *how) PFS_MUST_USE;

/* Record the rule, if one is given. For a volume, pfs_expire() does that. */
int pfs_expiry_note_rule(struct pfs_objstore *store, const struct pfs_expiry *how) PFS_MUST_USE;
/* Record whether the state with this number is complete. The last one that is stays, with all
 * later ones. */
int pfs_expiry_note_state(struct pfs_objstore *store, uint64_t number,
                          bool is_complete) PFS_MUST_USE;
/* Read the number of that state; 0: there is none. */
int pfs_expiry_last_complete(struct pfs_objstore *store, uint64_t *number) PFS_MUST_USE;
/* Record that the prefix needs these generations (see `also`) and the current one, so that a clone
 * of this volume alone keeps them, too. */
int pfs_expiry_note_needed(struct pfs_objstore *store, const json_t *also,
                           uint64_t current) PFS_MUST_USE;

#endif
