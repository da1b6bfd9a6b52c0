/* The mounts of this node, each known by its target path. They are created by a keeper. The keeper
 * is this process or, if this process has the role `node`, the process with the role `mounts`.
 * docs/design/mount.md has the design.
 * Threads: any, once csi_mounts_part has started. */
#ifndef PFS_APPS_CSI_CSI_MOUNTS_H
#define PFS_APPS_CSI_CSI_MOUNTS_H

#include <jansson.h>

#include "apps/csi/csi_driver.h"

enum csi_mount_state {
    CSI_MOUNT_SERVING, /* it answers; see `status` for its problems */
    CSI_MOUNT_PAUSED,  /* programs wait: it is starting, being handed over, or doesn't answer */
    CSI_MOUNT_DEAD,    /* programs get errors; the keeper mounts it again if it can */
    CSI_MOUNT_FENCED,  /* another writer has had the branch: it never comes back */
};

struct csi_mount {
    const char *target;  /* absolute */
    const char *url;     /* pagefs://HOSTS/VOLUME */
    const char *options; /* as after -o, without supervise, local and certificates */
    const json_t *note;  /* anything that the caller wants to get back; or NULL */

    /* Results, in a mount that was found. */
    enum csi_mount_state state;
    char why[1024]; /* what is wrong; for a serving mount, its first problem; "": nothing */
    json_t *status; /* of `pagefs status --json`, if it was asked and has answered; or NULL */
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
