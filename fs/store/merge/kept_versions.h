/* Lists the versions of a key with their sizes, for reports of space usage. Threads: any. */
#ifndef PFS_FS_STORE_MERGE_KEPT_VERSIONS_H
#define PFS_FS_STORE_MERGE_KEPT_VERSIONS_H

#include "fs/store/store.h"

/* Call `cb` for each version of a key, from the version visible at the head back to the one visible
 * at `from`, including versions in ancestors. Versions are passed without data; `len` is the
 * uncompressed length, or the page size if the version comes from a pageserver. An error of `cb`
 * stops the loop and is returned. */
typedef int pfs_kept_version_cb(void *ctx, const struct pfs_version *version);
int pfs_store_kept_versions(struct pfs_store *store, const struct pfs_key *key, pfs_lsn from,
                            pfs_kept_version_cb *cb, void *ctx) PFS_MUST_USE;

#endif
