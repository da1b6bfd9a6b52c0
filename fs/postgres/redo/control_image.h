/* Inspects and edits an in-memory copy of pg_control for lazy redo (lazy_recovery.h), in the
 * layouts of Postgres 13 to 19 (fs/postgres/pg_control.h). Each function leaves a valid
 * checksum. */
#ifndef PFS_FS_POSTGRES_REDO_CONTROL_IMAGE_H
#define PFS_FS_POSTGRES_REDO_CONTROL_IMAGE_H

#include "fs/postgres/pg_control.h"

#define PFS_CHECKPOINT_AT 40 /* the offset of the copy of the checkpoint record's data */

struct pfs_control_image {
    unsigned char bytes[PFS_PG_CONTROL_BYTES];
};

/* Whether the control file has one of these layouts and Postgres' default sizes, and doesn't belong
 * to an unfinished backup. */
bool pfs_control_image_is_usual(const struct pfs_control_image *c);
/* The length of the checkpoint data at PFS_CHECKPOINT_AT. */
size_t pfs_control_image_checkpoint_bytes(const struct pfs_control_image *c);
/* Whether data pages have checksums. */
bool pfs_control_image_has_checksums(const struct pfs_control_image *c);
/* Whether setting a hint bit can write WAL: with checksums or wal_log_hints. */
bool pfs_control_image_logs_hints(const struct pfs_control_image *c);
/* Whether track_commit_timestamp is on. */
bool pfs_control_image_tracks_commits(const struct pfs_control_image *c);

/* Set the minimum recovery point: the data is consistent only from this LSN on. */
void pfs_control_image_set_minimum(struct pfs_control_image *c, pfs_lsn lsn, uint32_t timeline);

/* Replace the checkpoint in `c` by the older checkpoint in `old`. The result is what a promoted
 * server has before its first checkpoint, so a recovery begins at the old checkpoint, and finds any
 * new timeline. */
void pfs_control_image_hold_back(struct pfs_control_image *c, const struct pfs_control_image *old);

/* Turn the image into the control file of the redo process (redo_process.h): a standby without
 * checksums, whose checkpoint is at this LSN of timeline 1, and which never becomes consistent. */
void pfs_control_image_for_redo(struct pfs_control_image *c, pfs_lsn checkpoint,
                                uint32_t segment_bytes);

#endif
