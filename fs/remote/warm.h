/* Prefetches the most-read layers on a machine that has no data of a volume yet. Works in steps, so
 * that other work can run in between, and progress can be shown. */
#ifndef PFS_REMOTE_WARM_H
#define PFS_REMOTE_WARM_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/io.h"
#include "fs/volume/volume.h"
#include "objstore/objstore.h"

struct pfs_warmer;

/* Prepare to prefetch at most `max_bytes`, and nothing of the archived branches of vol, which may
 * be NULL. `objects` reads the store's objects through the machine's disk cache (objio.h), which
 * fills that cache. `store` and `objects` are borrowed. */
int pfs_warmer_create(struct pfs_volume *vol, struct pfs_objstore *store, struct pfs_io *objects,
                      uint64_t max_bytes, struct pfs_warmer **out) PFS_MUST_USE;
void pfs_warmer_destroy(struct pfs_warmer *w); /* w may be NULL */

/* Prefetch for about a quarter of a second, and report the progress in *out. Errors: those of the
 * store. Threads: one at a time. */
int pfs_warmer_step(struct pfs_warmer *w, struct pfs_warmed *out) PFS_MUST_USE;

#endif
