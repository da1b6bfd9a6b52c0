/* Detects whether a cluster that replaces another has WAL that conflicts with the other's.
 *
 * A copy continues its original's timeline, and so does the original: two streams of WAL have the
 * same timeline and LSNs. The history file of the copy's next timeline would claim that the
 * original's archive and standbys hold the copy's past, and pg_rewind or a recovery would mix the
 * two streams. Naming the real fork point in that file isn't enough, since Postgres falls back to
 * an ancestor's segments when a timeline lacks one. So the history file disowns all earlier WAL
 * (disown_wal.sh), and Postgres and its tools refuse whatever was taken from the original. */
#ifndef PFS_FS_POSTGRES_DIVERGENCE_H
#define PFS_FS_POSTGRES_DIVERGENCE_H

#include "fs/tree/observer.h"

/* Whether the cluster in `tree` and the cluster that it replaces have both written WAL since they
 * forked. Unreadable WAL counts as written. data: the inode of the data directory. */
bool pfs_pg_has_diverged(struct pfs_tree *tree, uint64_t data, uint64_t system_id,
                         const struct pfs_rewind *rewind);

#endif
