/* A cache of a backup's manifests and catalog, which saves each run of the backup (a clone) one
 * request per branch. A clone reads the backup's manifests and catalog several times, and most of
 * them haven't changed since the newest generation (generations.h), which has copies of them all in
 * one object, its bundle. So the cache is an object store that wraps the backup's store for the
 * duration of one clone, and serves these reads from memory.
 *
 * A copy in the bundle is used if the listing shows the etag that the object had when it was
 * copied; or if the object is lost or marked as faulty, which lets the clone send it again.
 * Threads: any. */
#ifndef PFS_BACKUP_MANIFEST_CACHE_H
#define PFS_BACKUP_MANIFEST_CACHE_H

#include "fs/layout/object_list.h"
#include "objstore/bundle.h"

/* Open a cache around `store`, which is borrowed, and must have passed pfs_objstore_check_plain().
 * `objects` is a listing of `store`. The caller closes *out. Errors: those of the store. */
int pfs_manifest_cache_open(struct pfs_objstore *store, const struct pfs_object_list *objects,
                            struct pfs_objstore **out) PFS_MUST_USE;

/* Add the member `etags` to a generation's bundle: JSON with the etags of its other members, from a
 * listing that was made before they were read. Errors: PFS_ENOMEM. */
int pfs_manifest_cache_add_etags(struct pfs_bundle *bundle,
                                 const struct pfs_object_list *objects) PFS_MUST_USE;

#endif
