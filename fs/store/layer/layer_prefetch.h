/* Tells object storage which parts of layers will be read (prefetch() in base/io.h). Layers that
 * have a local file are skipped, and errors are left to the readers. Threads: any that isn't
 * impatient (base/blocking.h). Private to fs/store. */
#ifndef PFS_FS_STORE_LAYER_LAYER_PREFETCH_H
#define PFS_FS_STORE_LAYER_LAYER_PREFETCH_H

#include "fs/store/layer/run.h"

/* Prefetch the indexes of the layers that may have the keys [first, last]. Never waits. */
void pfs_run_prefetch_indexes(const struct pfs_run *run, const struct pfs_key *first,
                              const struct pfs_key *last);

/* Prefetch the blocks that may have the keys [first, last], and add their size to *bytes. With
 * `is_long`, the keys that follow will be wanted, too, so a few blocks aren't worth a request of
 * their own. Never waits. Returns false if an index hasn't arrived yet: call again later. */
bool pfs_run_prefetch_keys(const struct pfs_run *run, const struct pfs_key *first,
                           const struct pfs_key *last, bool is_long, uint64_t *bytes);

/* Prefetch what mounting a branch and starting a server will read: inodes, directories, and the
 * beginnings of small files, in which a database has its catalogs. That is at most 32 MiB, plus the
 * indexes of 48 layers. Waits for these indexes, which are requested together. */
void pfs_runs_prefetch_start(struct pfs_run *const *runs, unsigned n_runs);

#endif
