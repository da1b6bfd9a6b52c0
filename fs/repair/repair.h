/* Repairs a branch by key and LSN (fs/store/layer/layer_repair.h): damaged blocks, missing layers
 * and the versions that merges have recorded as lost. The data comes from these copies, in this
 * order:
 *
 *     the backup and each of its generations, newest first
 *     the local directories of pageservers and mounts
 *     the journal alone, if all of it exists
 *
 * Each copy is extended with any journal that follows it: in the backup, in the volume's own store,
 * on those disks or on the safekeepers. All of them are only read. Threads: any. */
#ifndef PFS_REPAIR_REPAIR_H
#define PFS_REPAIR_REPAIR_H

#include "fs/store/manifest.h"
#include "fs/volume/volume_dir.h"
#include "net/tls.h"
#include "objstore/objstore.h"

/* Where to look for copies. All pointers are borrowed, and may be NULL. */
struct pfs_repair_sources {
    struct pfs_objstore *backup;
    const char *backup_options; /* the store options for opening the backup's earlier generations */
    struct pfs_io *const *disks; /* local directories of pageservers and mounts; NULL-terminated */
    /* Also read journal from the catalog's safekeepers, and from more_safekeepers. */
    bool asks_safekeepers;
    const struct pfs_members *more_safekeepers;
    struct pfs_tls *tls;
};

/* Which layers are read to find missing data. Each scope includes the scopes before it. */
enum pfs_repair_scope {
    PFS_REPAIR_LOST,    /* those with lost pages, according to the manifest */
    PFS_REPAIR_MISSING, /* those whose index can't be read */
    PFS_REPAIR_ALL,
};

struct pfs_repair {
    const struct pfs_volume_info *volume;
    const struct pfs_catalog *catalog;
    struct pfs_io *files;      /* the volume's directory, */
    struct pfs_objstore *home; /* or its store */
    struct pfs_repair_sources sources;
    struct pfs_io *scratch; /* an empty directory */
    enum pfs_repair_scope scope;
    uint32_t segment_bytes; /* 0 except in tests */

    /* Store a repaired layer durably. It may be one that the manifest names already. */
    int (*put)(void *ctx, const struct pfs_manifest_layer *layer, const void *bytes);
    /* Receives the reason why a layer wasn't repaired. May be NULL. */
    void (*failed)(void *ctx, const char *text);
    void *ctx;
};

/* Repair the layers in a branch's manifest. If pfs_manifest_version() changes, the caller must
 * store the manifest. That is also safe after an error. A layer that can't be repaired isn't an
 * error. Errors: those of the volume, the backup and the scratch directory. */
int pfs_repair_branch(const struct pfs_repair *how, struct pfs_manifest *manifest) PFS_MUST_USE;

#endif
