/* Mounts the volumes of pageservers for a gateway, each on DIR/NAME. A mount is a process of its
 * own, which outlives the gateway.
 *
 * 1. A mount is bound to one volume's uuid, and the pageservers refuse its requests once the volume
 *    is deleted. So a name is looked up on the pageservers only if it has no mount, or if its mount
 *    has noticed the deletion.
 * 2. A mount is removed when it has had no user for some time, and nothing runs on it.
 *
 * Threads: any. */
#ifndef PFS_APPS_GATEWAY_GATEWAY_MOUNTS_H
#define PFS_APPS_GATEWAY_GATEWAY_MOUNTS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_gateway_mounts;
struct pfs_gateway_mount;

/* All pointers are borrowed. */
struct pfs_gateway_mounts_config {
    const char *url;     /* pagefs://HOSTS */
    const char *options; /* mount options; or NULL */
    const char *dir;     /* an absolute path without links */
    uint64_t idle_ns;
    /* Whether a volume's mount is still needed although nobody holds a reference to it.
     * pfs_gateway_mount_get() waits during this call. */
    bool (*is_needed)(void *ctx, const char *name);
    void *ctx;
};

/* Create the table, with the mounts that an earlier gateway has left. */
int pfs_gateway_mounts_create(const struct pfs_gateway_mounts_config *config,
                              struct pfs_gateway_mounts **out) PFS_MUST_USE;
/* Start and stop the thread that removes idle mounts. pfs_gateway_mounts_unwatch() accepts NULL. */
int pfs_gateway_mounts_watch(struct pfs_gateway_mounts *all) PFS_MUST_USE;
void pfs_gateway_mounts_unwatch(struct pfs_gateway_mounts *all);
/* Free the table; no references may remain. The volumes stay mounted. `all` may be NULL. */
void pfs_gateway_mounts_destroy(struct pfs_gateway_mounts *all);

/* Take a reference to a volume's mount, and mount the volume if necessary. Ownership: the caller
 * releases *out with pfs_gateway_mount_put(), and frees *dir, the volume's directory. Errors:
 * PFS_ENOENT no volume has that name; PFS_EIO; PFS_ECANCELED. */
int pfs_gateway_mount_get(struct pfs_gateway_mounts *all, const char *name,
                          struct pfs_gateway_mount **out, char **dir) PFS_MUST_USE;
/* Release a reference to a mount. m may be NULL. */
void pfs_gateway_mount_put(struct pfs_gateway_mount *m);

#endif
