/* Roughly estimates a store's garbage, without downloading whole layers from object storage. */
#ifndef PFS_FS_STORE_MERGE_STORE_SAMPLE_H
#define PFS_FS_STORE_MERGE_STORE_SAMPLE_H

#include "fs/store/merge/retain.h"
#include "fs/store/store.h"

/* Estimate which part of the layers a garbage collection would free, in percent, under a retention
 * rule (NULL: the store's own). A result below worth_percent may be only an upper bound. The store
 * must not be a reader, because the sample may be saved in its manifest.
 * Errors: those of reading layers, except that damaged blocks are skipped. Threads: any. */
int pfs_store_sample_garbage(struct pfs_store *s, const struct pfs_retain *rule,
                             unsigned worth_percent, unsigned *percent_out) PFS_MUST_USE;

#endif
