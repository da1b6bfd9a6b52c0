/* Repairs the layers of a volume in a directory. Threads: any. */
#ifndef PFS_REPAIR_DIR_REPAIR_H
#define PFS_REPAIR_DIR_REPAIR_H

#include "fs/repair/repair.h"

struct pfs_dir_repair {
    struct pfs_repair_sources sources;
    void (*repaired)(void *ctx, const char *file);
    void (*failed)(void *ctx, const char *text); /* receives why a layer stays as it is */
    void *ctx;
};

/* Rebuild damaged indexes, filters and footers, and take damaged blocks, missing layers and lost
 * versions from other copies. A layer is replaced only by one that has no damaged block. Errors:
 * PFS_EBUSY the volume is in use; PFS_EINVAL the backup is of another volume; those of both
 * sides. */
int pfs_dir_repair(const char *path, const struct pfs_dir_repair *how) PFS_MUST_USE;

#endif
