/* Each run of a backup (a clone) leaves a *receipt* in its source volume, with a hash of the backup
 * state that the run has created. A source that is rolled back to an earlier time loses the
 * receipt. So the rollback can be detected even after the history that would prove the divergence
 * has expired. If the backup is rolled back instead, the receipt has a higher number than the
 * backup's last clone. A receipt also tells the source which of its layers a backup has, so that
 * the source doesn't merge these layers just to speed up reads (fs/store/merge/read_debt.h).
 *
 * A receipt is sealed JSON, named after the backup's *place*, the ID of its location
 * (pfs_objstore.place): the object .generations/sent-ID of a volume in a store, and otherwise the
 * file sent-ID.
 *
 *     state     hex
 *     number          of the clone; older versions omit it, and may omit the next two
 *     time_ns         when the clone was made
 *     layers          by a branch's id: the LSN (hex) up to which the clone has it in layers
 *
 * Threads: any. */
#ifndef PFS_BACKUP_CLONE_RECEIPT_H
#define PFS_BACKUP_CLONE_RECEIPT_H

#include "fs/backup/clone_lineage.h"

struct pfs_remote;

/* After this time without a clone, a backup counts as abandoned. The time is long enough for
 * monthly backups. */
#define PFS_RECEIPT_LAPSE_NS (UINT64_C(35) * 86400 * 1000000000)

/* Write a receipt into the source. Errors: those of the source, which may be read-only. */
int pfs_clone_receipt_leave(const struct pfs_clone_source *source, uint64_t place, uint64_t state,
                            const struct pfs_root *root) PFS_MUST_USE;
/* Whether the source's receipt for the backup at `place` names this state. False also if the
 * receipt can't be read. */
bool pfs_clone_receipt_is_for(const struct pfs_clone_source *source, uint64_t place,
                              uint64_t state);

/* The number of the last clone that this source has made at a place; 0: not known. */
uint64_t pfs_clone_receipt_number(const struct pfs_clone_source *source, uint64_t place);

/* The highest LSN up to which a backup has a branch in layers, by the receipts that haven't lapsed
 * at now_ns. 0: there is none; PFS_LSN_MAX: the receipts can't be read now. io is the volume's
 * directory; remote is NULL unless the volume is in a store. The call can be canceled. */
pfs_lsn pfs_clone_receipts_reach(struct pfs_io *io, struct pfs_remote *remote, uint32_t branch,
                                 uint64_t now_ns);

#endif
