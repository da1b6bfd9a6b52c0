/* The callbacks through which a node calls its mount. Their context is the struct pfs_mount. */
#ifndef PFS_MOUNT_FRONTEND_H
#define PFS_MOUNT_FRONTEND_H

#include "fs/node/node.h"

extern const struct pfs_frontend pfs_mount_frontend;

#endif
