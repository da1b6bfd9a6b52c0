/* A volume in a directory has no root to record its place (binding.h), and any machine may take it
 * over from its safekeepers. But a copy of the directory can be recognized while the original is
 * still there:
 *
 *     VOLUME/branches/0/place    "BORN PATH\n": pfs_birth_time_us() of the directory, and where it
 *     was
 *
 * Threads: any. */
#ifndef PFS_LAYOUT_DIR_PLACE_H
#define PFS_LAYOUT_DIR_PLACE_H

#include "fs/volume/volume_dir.h"

/* Record the place of a replicated volume. A failure is only logged. */
void pfs_dir_place_record(struct pfs_volume_dir *dir);
/* Check that the directory isn't a copy. Errors: PFS_ESTALE it is a copy; the message names the
 * original. */
int pfs_dir_place_check(struct pfs_volume_dir *dir) PFS_MUST_USE;

#endif
