/* The mounts of this node, each known by its target path. They are created by a keeper. The keeper
 * is this process or, if this process has the role `node`, the process with the role `mounts`.
 * docs/design/mount.md has the design.
 * Threads: any, once csi_mounts_part has started. */
#ifndef PFS_APPS_CSI_CSI_MOUNTS_H
#define PFS_APPS_CSI_CSI_MOUNTS_H

#include <jansson.h>

#include "apps/csi/csi_driver.h"

enum csi_mount_state {
    CSI_MOUNT_SERVING, /* the mount serves requests; see `status` for its problems */
    CSI_MOUNT_PAUSED,  /* I/O blocks: the mount is starting, being handed over, or unresponsive */
    CSI_MOUNT_DEAD,    /* programs get errors; the keeper mounts it again if it can */
    CSI_MOUNT_FENCED,  /* another writer has acquired the branch; this state is final */
};

struct csi_mount {
    const char *target;  /* absolute */
    const char *url;     /* pagefs://HOSTS/VOLUME */
    const char *options; /* as after -o, without supervise, local and certificates */
    /* The caller's own data, which is stored with the mount and returned by look-ups; or NULL. */
    const json_t *note;

    /* Set by csi_mount_find() and csi_mount_each(). */
    enum csi_mount_state state;
    char why[1024]; /* what is wrong; for a serving mount, its first problem; "": nothing */
    /* As from `pagefs status --json`; NULL if not requested, or if the mount didn't respond. */
    json_t *status;
    json_t *record; /* private: owns the texts */
};

/* Create the target directory, and mount there. If the target has a mount with this URL already,
 * whatever its options and note, that one stays, and is repaired first if it is dead.
 * Errors: PFS_EBUSY another writer has the branch; PFS_EEXIST the target has another mount;
 * PFS_EFENCED; PFS_ENOENT no such volume or branch; PFS_EINVAL; PFS_EACCES; PFS_EIO;
 * PFS_EAGAIN no keeper runs; PFS_ECANCELED (base/cancel.h). After the last three errors, the mount
 * may exist. */
int csi_mount_start(const struct csi_mount *mount) PFS_MUST_USE;

/* Look a mount up. This needs no keeper, and never touches the target. ask: also get its status,
 * which waits for a few seconds at most. The caller releases *out, also after an error.
 * Errors: PFS_ENOENT there is none, as after a reboot. */
int csi_mount_find(const char *target, bool ask, struct csi_mount *out) PFS_MUST_USE;
void csi_mount_release(struct csi_mount *mount);

/* Call cb for each mount, without querying its status. A result other than 0 ends the walk, and is
 * returned. */
int csi_mount_each(int (*cb)(void *ctx, const struct csi_mount *mount), void *ctx);

/* Unmount, wait until the branch is free, and remove the target directory. Succeeds if there is no
 * such mount. Errors: PFS_EBUSY something else is mounted there; PFS_EAGAIN no keeper runs;
 * PFS_ECANCELED. */
int csi_mount_end(const char *target) PFS_MUST_USE;

extern const struct csi_part csi_mounts_part; /* must start before `csi_node_part` */

#endif
