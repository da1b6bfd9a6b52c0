/* Detects that a replicated volume's directory is a copy of another directory. A volume in a
 * directory has no root object to record its location (binding.h), and any machine may take it over
 * from its safekeepers. But while the original directory still exists, a copy is recognized by this
 * file:
 *
 *     VOLUME/branches/0/place    "BORN PATH\n": the original directory's creation time
 *                                (pfs_birth_time_us()), and its path
 *
 * Threads: any. */
#ifndef PFS_LAYOUT_DIR_PLACE_H
#define PFS_LAYOUT_DIR_PLACE_H

#include "fs/volume/volume_dir.h"

/* Record the path and creation time of a replicated volume's directory. A failure is only
 * logged. */
void pfs_dir_place_record(struct pfs_volume_dir *dir);
/* Check that the directory isn't a copy. Errors: PFS_ESTALE it is a copy; the message names the
 * original. */
int pfs_dir_place_check(struct pfs_volume_dir *dir) PFS_MUST_USE;

#endif
