/* Repairs a layer: fills its *gaps*, the key ranges that are damaged or lost (layer_gaps.h), with
 * versions from another copy of its branch, the donor, whose layers may have been merged
 * differently. A wrong page would be worse than a lost one, so each of the two methods proves that
 * its result is correct.
 *
 * Method 1 rebuilds the layer from its intact versions and whatever the donor has, as the original
 * merge or flush would have written it. If the result has the checksum in the manifest, it is
 * identical to the original layer. This also works with a backup that is older than the layer's
 * end, if the damaged keys haven't changed since.
 *
 * Method 2 replaces the layer by a new one. For each gap, the donor's runs of layers (run.h) must
 * begin where the layer's run does, and end at the gap's LSN: only at a boundary between runs does
 * a delta depend on nothing but the newest version below it. The donor must also be known to have
 * all versions that are needed: either its history is the same and it keeps every state that the
 * branch keeps, or it has an intact copy of the damaged layer that a merge has replaced.
 *
 * Threads: one at a time. */
#ifndef PFS_FS_STORE_LAYER_LAYER_REPAIR_H
#define PFS_FS_STORE_LAYER_LAYER_REPAIR_H

#include "fs/store/branch_copy.h"
#include "fs/store/layer/layer_gaps.h"

struct pfs_layer_repair {
    const struct pfs_branch_copy *own, *donor;
    pfs_lsn common; /* both copies have the same history up to here (pfs_branch_copy_common()) */
    unsigned run, layer; /* indexes in own->manifest */
    const struct pfs_gaps *gaps;
    uint32_t page_size;
    unsigned style;   /* the style of the volume's new layers (layer.h) */
    const char *name; /* of the file to create, in own's scratch directory */
};

/* Create a layer that has no damaged block, and fewer gaps. *out describes it, with the old layer's
 * number; if the checksum is also the same, the original layer was restored exactly. Errors:
 * PFS_ENOENT the donor is of no use, and the message says why; those of reading and writing. */
int pfs_layer_repair(const struct pfs_layer_repair *how,
                     struct pfs_manifest_layer *out) PFS_MUST_USE;

#endif
