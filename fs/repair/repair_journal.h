/* Finds the journal that continues a copy of a branch. Private to fs/repair/repair*.c. */
#ifndef PFS_REPAIR_REPAIR_JOURNAL_H
#define PFS_REPAIR_REPAIR_JOURNAL_H

#include "fs/layout/root.h"
#include "fs/repair/repair.h"
#include "fs/store/branch_copy.h"

struct pfs_repair_journal;

/* Prepare to read a branch's journal: lists the journal's objects (pieces) in the object stores.
 * The safekeepers are contacted only when they are needed. */
int pfs_repair_journal_open(const struct pfs_repair *how, uint32_t branch,
                            struct pfs_repair_journal **out) PFS_MUST_USE;
void pfs_repair_journal_close(struct pfs_repair_journal *j); /* j may be NULL */

/* Extend the copy by a run of layers built from the journal that follows it, up to `limit` at most.
 * The copy is unchanged if there is no such journal. `own`: the copy's own pieces in the backup,
 * which are tried first; or NULL. */
int pfs_repair_journal_extend(struct pfs_repair_journal *j, const struct pfs_root_branch *own,
                              struct pfs_branch_copy *copy, pfs_lsn limit) PFS_MUST_USE;

#endif
