/* Lists the versions of a key with their sizes, to tell what takes the space. Threads: any. */
#ifndef PFS_FS_STORE_MERGE_KEPT_VERSIONS_H
#define PFS_FS_STORE_MERGE_KEPT_VERSIONS_H

#include "fs/store/store.h"

/* Call cb for each version of a key from the head's back to the one that `from` shows, including
 * those of ancestors. A version has no data; its len is that before compression, and that of a
 * whole page if it comes from a pageserver. An error of cb ends the loop and is returned. */
typedef int pfs_kept_version_cb(void *ctx, const struct pfs_version *version);
int pfs_store_kept_versions(struct pfs_store *store, const struct pfs_key *key, pfs_lsn from,
                            pfs_kept_version_cb *cb, void *ctx) PFS_MUST_USE;

#endif
