/* The state directory, which the node's driver and keepers of all versions share.
 *
 *   keepers/N/         a keeper lives as long as it has this locked; a newer one has a higher N
 *     control          its socket, once it is ready (csi_mount_keeper.h)
 *   mounts/HASH/       one mount, by its target. Also its handover directory (handover_dir.h).
 *                      A keeper locks it, "takes its turn", to change anything about the mount
 *     record           JSON: target, mountpoint (without links), url, options, note, and
 *                      all_options, which has the keeper's too, and never changes
 *     ending           a note: it is to be ended, by whichever keeper gets to it
 *     volume*          the volume's local directory
 *
 * Threads: any, after csi_mount_root_open(). */
#ifndef PFS_APPS_CSI_CSI_MOUNT_DIR_H
#define PFS_APPS_CSI_CSI_MOUNT_DIR_H

#include "apps/csi/csi_mounts.h"
#include "base/path.h"

#define CSI_KEEPERS_MAX 16
#define CSI_COVER       "pagefs-cover" /* the source of the mount that covers a dead one */

int csi_mount_root_open(const struct csi_driver *driver) PFS_MUST_USE;

/* --- mounts ----------------------------------------------------------------------------------- */

struct pfs_path csi_mount_dir_of(const char *target);
/* Call cb for each mount's directory, until it returns something else than 0. */
int csi_mount_dirs(int (*cb)(void *ctx, const char *dir), void *ctx);

/* Ownership: the caller releases *out. Errors: PFS_ENOENT there is none, or a power cut tore it. */
int csi_mount_record_read(const char *dir, json_t **out) PFS_MUST_USE;
int csi_mount_record_write(const char *dir, const json_t *record) PFS_MUST_USE;

/* Lock a mount's directory ("take its turn") until *fd is closed. With `wait`, create the directory
 * if it is missing, and wait for the lock unless the thread is canceled.
 * Errors: with `wait`, PFS_ECANCELED; without it, PFS_EBUSY and PFS_ENOENT. */
int csi_mount_turn(const char *dir, bool wait, int *fd) PFS_MUST_USE;

/* What the table of mounts has on a directory. */
struct csi_mount_stack {
    enum { CSI_TOP_NOTHING, CSI_TOP_PAGEFS, CSI_TOP_COVER, CSI_TOP_OTHER } top;
    bool has_cover;  /* on top or below */
    char device[32]; /* of the topmost mount */
};
int csi_mount_stack(const char *mountpoint, struct csi_mount_stack *out) PFS_MUST_USE;

/* --- keepers ---------------------------------------------------------------------------------- */

struct pfs_path csi_keeper_dir(unsigned number);
/* Become the newest keeper, until *fd, its directory, is closed. */
int csi_keeper_enter(unsigned *number, int *fd) PFS_MUST_USE;
/* The living keepers, newest first. Returns how many there are. */
unsigned csi_keepers(unsigned numbers[CSI_KEEPERS_MAX]);

#endif
