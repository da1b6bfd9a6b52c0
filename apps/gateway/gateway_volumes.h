/* The volumes that a gateway serves, by name. The configuration selects one of these sets:
 *
 *     volumes that it names         each must be mounted on this machine
 *     volumes of some pageservers   each is mounted while it is used (gateway_mounts.h)
 *     by default                    all volumes that root or the gateway's user has mounted here
 *                                   for writing, named by the last part of their directory or URL
 *
 * Nothing is cached: the table of mounts is authoritative.
 * Threads: any. */
#ifndef PFS_APPS_GATEWAY_GATEWAY_VOLUMES_H
#define PFS_APPS_GATEWAY_GATEWAY_VOLUMES_H

#include "apps/gateway/gateway_mounts.h"
#include "apps/gateway/token.h"
#include "base/path.h"

struct pfs_gateway_volumes {
    const char *const *named;          /* "[NAME=]VOLUME", up to a NULL; or NULL */
    const char *url;                   /* pagefs://HOSTS; or NULL */
    const char *options;               /* mount options for the volumes at `url`; or NULL */
    struct pfs_gateway_mounts *mounts; /* the mounts of the volumes at `url` */
};

struct pfs_gateway_volume {
    char name[PFS_GATEWAY_NAME_MAX + 1];
    char uuid[PFS_UUID_TEXT];
    struct pfs_path dir;             /* for fs/client */
    struct pfs_gateway_mount *mount; /* NULL unless the gateway has mounted the volume */
};

/* List the volumes' names, without mounting any. Ownership: the caller releases the array. */
int pfs_gateway_volumes_list(const struct pfs_gateway_volumes *v, json_t **names) PFS_MUST_USE;

/* Find a volume, and mount it if need be. Ownership: the caller releases it with
 * pfs_gateway_volume_put(). Errors: PFS_ENOENT; PFS_EEXIST two have that name; PFS_EIO it can't be
 * mounted, or its mount is dead. */
int pfs_gateway_volumes_find(const struct pfs_gateway_volumes *v, const char *name,
                             struct pfs_gateway_volume *out) PFS_MUST_USE;
/* Release a volume, so that its mount can become idle. *volume may be already released, or
 * zeroed. */
void pfs_gateway_volume_put(struct pfs_gateway_volume *volume);

/* Fail with PFS_ENOENT, in the same words for a volume that is missing and one that is hidden. */
int pfs_gateway_no_volume(const char *name);

#endif
