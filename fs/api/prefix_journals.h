/* Checks, fences and removes the journals of a volume below a prefix. The pageserver needn't have
 * the volume open.
 * Threads: any; base/cancel.h cancels the waits. */
#ifndef PFS_API_PREFIX_JOURNALS_H
#define PFS_API_PREFIX_JOURNALS_H

#include "fs/node/node_table.h"

/* The safekeepers in the pageserver's options. */
void pfs_prefix_safekeepers(const struct pfs_node_table *t, struct pfs_members *out);

/* Check that the journals named in `facts` may be fenced and purged. In the functions below, `uuid`
 * is the id of these journals. Errors: PFS_ESTALE the volume may be a copy of another; PFS_EAGAIN
 * too few safekeepers answer to decide. */
int pfs_prefix_check_journals(struct pfs_node_table *t, const struct pfs_registry_entry *entry,
                              const struct pfs_registry_facts *facts) PFS_MUST_USE;

/* Check that no branch has a writer. members: the volume's safekeepers, if it has any. Errors:
 * PFS_EBUSY a branch has a writer, or too few safekeepers answer to tell; the message says
 * which. */
int pfs_prefix_check_unwritten(struct pfs_node_table *t, const uint8_t uuid[16],
                               const struct pfs_members *members) PFS_MUST_USE;
/* Fence the writers of all branches, and count them. Errors: PFS_EAGAIN too few safekeepers answer;
 * those of an election. */
int pfs_prefix_fence(struct pfs_node_table *t, const uint8_t uuid[16],
                     const struct pfs_members *members, unsigned *n_out) PFS_MUST_USE;
/* Have the safekeepers remove the journals of a volume that is being purged: a
 * pfs_registry_forget_fn, whose context is the table. Errors: those of pfs_journals_purge(). */
int pfs_prefix_forget(void *table, const struct pfs_registry_entry *entry) PFS_MUST_USE;

#endif
