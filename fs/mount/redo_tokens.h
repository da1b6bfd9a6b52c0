/* Connects FUSE requests to *lazy recoveries*, in which a Postgres server starts early, and the
 * mount replays the WAL of each page on first use (fs/postgres/redo/lazy_recovery.h).
 *
 * A recovery belongs to an open file, its *token*, which all processes of the server inherit. So it
 * lasts at most until the kernel releases that file, and by then the server is gone. Once a server
 * has claimed the recovery, a supervised mount marks the token in its shared memory (handover.h).
 * The mount's next process can't continue the recovery, so it refuses the tree's data to everybody
 * until the token is released.
 *
 * Threads: any. While there is no token, a call costs one memory load. */
#ifndef PFS_MOUNT_REDO_TOKENS_H
#define PFS_MOUNT_REDO_TOKENS_H

#include <jansson.h>

#include "fs/mount/mount.h"

/* Answer one of the ioctls in fs/postgres/redo/redo_channel.h. Returns false for any other
 * ioctl. */
bool pfs_redo_ioctl(fuse_req_t req, fuse_ino_t nodeid, uint64_t fh, unsigned cmd, const void *in,
                    size_t in_size);
/* Take over a token that an earlier process had marked. open is NULL if it
 * couldn't be opened again. */
void pfs_redo_resume(uint64_t nodeid, struct pfs_open_handle *open);
/* A file is being closed. */
void pfs_redo_close(struct pfs_open_handle *open);

/* Call these before the request is carried out; they fail as the functions in lazy_recovery.h do.
 * They may also park the request (parking.h), after which pfs_reply_result() sends no answer.
 * pfs_redo_before_open() sets open->content. The other two return 1 if they have done the read or
 * write themselves. */
int pfs_redo_before_open(struct pfs_tree *tree, uint64_t ino, int flags,
                         struct pfs_open_handle *open) PFS_MUST_USE;
int pfs_redo_before_read(const struct pfs_open_handle *open, void *buf, size_t len,
                         uint64_t off) PFS_MUST_USE;
int pfs_redo_before_write(const struct pfs_open_handle *open, const void *bytes, size_t len,
                          uint64_t off) PFS_MUST_USE;
/* Like the three functions above, for any other access to a range of a file. */
int pfs_redo_before_access(struct pfs_tree *tree, uint64_t ino, uint64_t off,
                           uint64_t len) PFS_MUST_USE;
/* Like pfs_redo_before_access(), but called before `name` is removed from the directory `ino` or,
 * if name is NULL, before a link to the inode `ino` is created. */
int pfs_redo_before_rename(struct pfs_tree *tree, uint64_t ino, const char *name) PFS_MUST_USE;

/* Complete all lazy recoveries. Errors: those of pfs_lazy_recovery_finish(). */
int pfs_redo_finish_all(void) PFS_MUST_USE;
/* The mount is shutting down: abort all recoveries, which fails parked requests, and begin no new
 * ones. */
void pfs_redo_stop(void);
/* Add the field "redo" to a status, and "lazy_redo" if a lazy recovery is in progress. */
void pfs_redo_status(const struct pfs_mount *m, json_t *status);

#endif
