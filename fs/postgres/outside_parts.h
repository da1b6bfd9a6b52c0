/* Finds the parts of Postgres clusters that a volume doesn't hold: tablespaces, WAL and other
 * directories to which a data directory has a link that leads out of its branch. No backup, bucket
 * or safekeeper has such a part, so the cluster can't be restored from them.
 *
 * Only the branches are read, never the links' targets, so the answer is the same on every machine.
 * Threads: any. */
#ifndef PFS_FS_POSTGRES_OUTSIDE_PARTS_H
#define PFS_FS_POSTGRES_OUTSIDE_PARTS_H

#include "base/path.h"
#include "fs/volume/volume.h"

struct pfs_pg_outside {
    /* Names one such part that has data, and its link's target; "": there is none. A tablespace has
     * no data if the catalogs show that it holds only temporary files. */
    struct pfs_path text;
    bool has_links; /* a link leads outside, even if only to a tablespace without data */
};

/* Examine the clusters of the default branch. all_branches: also the originals on other branches
 * (cluster_role.h). Errors: PFS_ECANCELED; those of reading. */
int pfs_pg_outside_find(struct pfs_volume *vol, bool all_branches,
                        struct pfs_pg_outside *out) PFS_MUST_USE;

#endif
