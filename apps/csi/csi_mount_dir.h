/* Manages the state directory that records a node's mounts and keepers. The node's driver and
 * keepers of all versions share it.
 *
 *   keepers/N/         locked for as long as its keeper runs; a newer keeper has a higher N
 *     control          the keeper's socket, once it is ready (csi_mount_keeper.h)
 *   mounts/HASH/       one mount, named by a hash of its target path. It is also the mount's
 *                      handover directory (handover_dir.h). A keeper locks it ("takes its turn")
 *                      to change anything about the mount
 *     record           JSON: target, mountpoint (without symlinks), url, options, note, and
 *                      all_options, which includes the keeper's options, and never changes
 *     ending           a marker file: any keeper that finds it must remove the mount
 *     volume*          the volume's local directory
 *
 * Threads: any, after csi_mount_root_open(). */
#ifndef PFS_APPS_CSI_CSI_MOUNT_DIR_H
#define PFS_APPS_CSI_CSI_MOUNT_DIR_H

#include "apps/csi/csi_mounts.h"
#include "base/path.h"

#define CSI_KEEPERS_MAX 16
/* The source name of a *cover*: an empty, read-only tmpfs that is mounted over a dead mount. */
#define CSI_COVER "pagefs-cover"

int csi_mount_root_open(const struct csi_driver *driver) PFS_MUST_USE;

/* --- mounts ----------------------------------------------------------------------------------- */

struct pfs_path csi_mount_dir_of(const char *target);
/* Call cb for each mount's directory, until it returns something else than 0. */
int csi_mount_dirs(int (*cb)(void *ctx, const char *dir), void *ctx);

/* Read or write the record in a mount's directory. Ownership: the caller releases *out. Errors:
 * PFS_ENOENT the record is missing, or was torn by a power cut. */
int csi_mount_record_read(const char *dir, json_t **out) PFS_MUST_USE;
int csi_mount_record_write(const char *dir, const json_t *record) PFS_MUST_USE;

/* Lock a mount's directory ("take its turn") until *fd is closed. With `wait`, create the directory
 * if it is missing, and wait for the lock unless the thread is canceled.
 * Errors: with `wait`, PFS_ECANCELED; without it, PFS_EBUSY and PFS_ENOENT. */
int csi_mount_turn(const char *dir, bool wait, int *fd) PFS_MUST_USE;

/* What is mounted on a directory, according to the kernel's mount table. */
struct csi_mount_stack {
    enum { CSI_TOP_NOTHING, CSI_TOP_PAGEFS, CSI_TOP_COVER, CSI_TOP_OTHER } top;
    bool has_cover;  /* one of the stacked mounts is a cover */
    char device[32]; /* of the topmost mount */
};
int csi_mount_stack(const char *mountpoint, struct csi_mount_stack *out) PFS_MUST_USE;

/* --- keepers ---------------------------------------------------------------------------------- */

struct pfs_path csi_keeper_dir(unsigned number);
/* Register this process as the newest keeper, and set *number. *fd is the keeper's locked
 * directory; the registration lasts until it is closed. */
int csi_keeper_enter(unsigned *number, int *fd) PFS_MUST_USE;
/* Get the numbers of the running keepers, newest first. Returns their count. */
unsigned csi_keepers(unsigned numbers[CSI_KEEPERS_MAX]);

#endif
