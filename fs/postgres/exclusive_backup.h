/* Recognizes and cancels an exclusive backup that was in progress in a past state of a branch. Up
 * to Postgres 14, pg_start_backup() can put a backup_label and a tablespace_map into the data
 * directory of a running server. A state from that time looks like a backup that was restored, but
 * is complete, and must be recovered without these files: the WAL that the label names may be gone,
 * and the backup's end never comes. A real backup must keep them, or it is ruined. */
#ifndef PFS_FS_POSTGRES_EXCLUSIVE_BACKUP_H
#define PFS_FS_POSTGRES_EXCLUSIVE_BACKUP_H

#include "fs/tree/tree.h"

/* Whether a data directory has a backup_label that its own server has written. Errors: those of
 * reading. */
int pfs_exclusive_backup_in_tree(struct pfs_tree *tree, uint64_t data, bool *out) PFS_MUST_USE;

/* Remove the files of such a backup from a data directory in which no server runs. */
int pfs_exclusive_backup_cancel(const char *data) PFS_MUST_USE;

#endif
