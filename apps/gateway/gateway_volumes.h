/* The volumes that a gateway serves, by name. They are, by its configuration, one of
 *
 *     those that were named        each must be mounted on this machine
 *     those of some pageservers    each is mounted while it is used (gateway_mounts.h)
 *     else all that root or the gateway's user has mounted here, for writing. The name is the last
 *     part of the volume's directory or URL
 *
 * Nothing is cached: the table of mounts says what is true.
 * Threads: any. */
#ifndef PFS_APPS_GATEWAY_GATEWAY_VOLUMES_H
#define PFS_APPS_GATEWAY_GATEWAY_VOLUMES_H

#include "apps/gateway/gateway_mounts.h"
#include "apps/gateway/token.h"
#include "base/path.h"

struct pfs_gateway_volumes {
    const char *const *named;          /* "[NAME=]VOLUME", up to a NULL; or NULL */
    const char *url;                   /* pagefs://HOSTS; or NULL */
    const char *options;               /* for mounting these; or NULL */
    struct pfs_gateway_mounts *mounts; /* of these */
};

struct pfs_gateway_volume {
    char name[PFS_GATEWAY_NAME_MAX + 1];
    char uuid[PFS_UUID_TEXT];
    struct pfs_path dir;             /* for fs/client */
    struct pfs_gateway_mount *mount; /* NULL unless the gateway has made it */
};

/* List their names, without mounting any. Ownership: the caller releases the array. */
int pfs_gateway_volumes_list(const struct pfs_gateway_volumes *v, json_t **names) PFS_MUST_USE;

/* Find one, and mount it if need be. Ownership: the caller puts it back. Errors: PFS_ENOENT;
 * PFS_EEXIST two have that name; PFS_EIO it can't be mounted, or its mount is dead. */
int pfs_gateway_volumes_find(const struct pfs_gateway_volumes *v, const char *name,
                             struct pfs_gateway_volume *out) PFS_MUST_USE;
/* Let its mount become idle. It may have been put back already, or be all zeros. */
void pfs_gateway_volume_put(struct pfs_gateway_volume *volume);

/* Fail with PFS_ENOENT, in the same words for a volume that is missing and one that is hidden. */
int pfs_gateway_no_volume(const char *name);

#endif
