/* Decides whether a Postgres cluster is the original or a copy. The first rule that applies counts:
 *
 * 1. A cluster that has PFS_PG_ROLE_FILE is a copy. A trial import has that file.
 * 2. A cluster is the original if its branch holds originals (fs/volume/catalog/branch_role.h).
 * 3. A cluster that initdb has created on its branch is the original, since nothing else has it.
 *    So is a cloned claim whose pod has run under version 0.8.
 * 4. Any other cluster is a copy.
 *
 * A branch's users can write the cluster's files, but no file makes an inherited cluster an
 * original. Threads: any. */
#ifndef PFS_FS_POSTGRES_CLUSTER_ROLE_H
#define PFS_FS_POSTGRES_CLUSTER_ROLE_H

#include <sys/ioctl.h>

#include "fs/postgres/role_block.h"
#include "fs/tree/observer.h"
#include "fs/volume/catalog/branch_role.h"

/* Asks a mount about the cluster whose data directory is open. The result is a set of flags. */
#define PFS_IOCTL_CLUSTER_ROLE _IO(0xF7, 6)

enum pfs_cluster_flag {
    PFS_CLUSTER_IS_ORIGINAL = 1,
    PFS_CLUSTER_IS_COPY = 2,
    /* The copy's standby.signal is its original's: nobody has set the copy up as a standby. */
    PFS_CLUSTER_INHERITS_STANDBY = 4,
};

/* Find the flags of the cluster whose data directory has the inode `data`. *out is 0 if the
 * directory has no cluster. */
int pfs_cluster_role(struct pfs_tree *tree, uint64_t data, const struct pfs_branch_role *branch,
                     unsigned *out) PFS_MUST_USE;

/* Whether a file alone makes the cluster a copy (rule 1). Sets *out to true or false. */
int pfs_cluster_has_role_file(struct pfs_tree *tree, uint64_t data, bool *out) PFS_MUST_USE;

/* Read a small file of a cluster as text: "" if it is missing. Ownership: the caller frees *out.
 * Errors: PFS_EFBIG it has PFS_PG_AUTO_CONF_BYTES or more. */
int pfs_cluster_read_text(struct pfs_tree *tree, uint64_t data, const char *name,
                          char **out) PFS_MUST_USE;

#endif
