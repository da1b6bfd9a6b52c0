/* Samples the versions that a store has written, in proportion to the space that they take. The
 * cost doesn't grow with the store. Threads: any. */
#ifndef PFS_STORE_VERSION_SAMPLE_H
#define PFS_STORE_VERSION_SAMPLE_H

#include "fs/store/store.h"

/* Receives a version, and the bytes of layers or journal for which it stands. Several threads may
 * call it at once. What it reads doesn't make layers hot. */
typedef int pfs_version_sample_cb(void *ctx, const struct pfs_key *key, pfs_lsn lsn,
                                  uint64_t bytes);

/* Sample the versions up to an LSN: about 1,024 of them, or 128 if many would be downloads. The
 * same store gives the same sample. Errors: those of cb, and of reading layers. */
int pfs_store_sample_versions(struct pfs_store *store, pfs_lsn up_to, pfs_version_sample_cb *cb,
                              void *ctx) PFS_MUST_USE;

/* Add up the uncompressed sizes of the store's own versions of a key in (from, to]. */
int pfs_store_versions_bytes(struct pfs_store *store, const struct pfs_key *key, pfs_lsn from,
                             pfs_lsn to, uint64_t *out) PFS_MUST_USE;

#endif
