/* Repairs the layers of a volume in a directory. Threads: any. */
#ifndef PFS_REPAIR_DIR_REPAIR_H
#define PFS_REPAIR_DIR_REPAIR_H

#include "fs/repair/repair.h"

struct pfs_dir_repair {
    struct pfs_repair_sources sources;
    void (*repaired)(void *ctx, const char *file);
    /* Receives the reason why a layer wasn't repaired. */
    void (*failed)(void *ctx, const char *text);
    void *ctx;
};

/* Rebuild damaged indexes, filters and footers, and take damaged blocks, missing layers and lost
 * versions from other copies. A layer is replaced only by one that has no damaged block. Errors:
 * PFS_EBUSY the volume is in use; PFS_EINVAL the backup is of another volume; those of the volume
 * and the other copies. */
int pfs_dir_repair(const char *path, const struct pfs_dir_repair *how) PFS_MUST_USE;

#endif
