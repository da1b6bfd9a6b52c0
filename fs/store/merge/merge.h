/* Merges several sorted runs of layers (run.h): passes their versions in order to a sink, without
 * those that are no longer needed. Memory is bounded, whatever the size of the runs. Private to
 * fs/store.
 *
 * A version is visible from its own LSN until the key's next newer version. It is dropped if the
 * retention rule (retain.h) needs no LSN in that range, which never applies to the newest version.
 * It is also dropped if it is *hidden* at all needed LSNs, because its file was deleted or
 * truncated (liveness.h). A DELETE without older versions has no effect, and is dropped, too, if it
 * is at or below the horizon and the merge includes the oldest history. */
#ifndef PFS_FS_STORE_MERGE_MERGE_H
#define PFS_FS_STORE_MERGE_MERGE_H

#include <stdatomic.h>
#include <stdbool.h>

#include "fs/store/layer/layer_damage.h"
#include "fs/store/layer/run.h"
#include "fs/store/merge/retain.h"

struct pfs_merge_config {
    struct pfs_run *const *runs; /* newest first, adjacent */
    unsigned n_runs;
    uint32_t page_size;
    const struct pfs_retain *retain;
    bool bottom;                       /* there are no versions older than those of the runs */
    const struct pfs_key *first, *end; /* process only the keys in [first, end); or both NULL */
    bool is_verbatim;                  /* Pass on every version as it is, whatever the rule says. */
    bool is_lookup; /* The range has few keys: read through the cache, and fail at any damage. */
    const atomic_bool *stop; /* if this becomes true, stop with PFS_EBUSY; may be NULL */

    /* Lists files and their sizes, so that a damaged block can be replaced by *lost versions*:
     * placeholders for the pages that it may have held (layer_damage.h). If a lost version has to
     * be kept, that is an error unless `accepts_loss` is set. */
    struct pfs_extents extents;
    bool accepts_loss;
    /* Called with the damaged layer for each lost version that is kept; may be NULL. */
    void (*gives_up)(void *ctx, const struct pfs_layer *layer);

    /* Whether the page version `v`, which is replaced at `to`, is hidden at every LSN that must be
     * retained. `newest`: `v` is the key's newest version in the runs. NULL: nothing is hidden. */
    int (*hidden)(void *ctx, const struct pfs_version *v, pfs_lsn to, bool newest,
                  bool *hidden_out);
    /* Reads a page as it is at `lsn`, from versions older than all runs of the merge (repack.h). */
    int (*below)(void *ctx, const struct pfs_key *key, pfs_lsn lsn, void *page);
    int (*sink)(void *ctx, const struct pfs_version *v);
    void (*tick)(void *ctx); /* called before each version that is read; may be NULL */
    void *ctx;
};

/* The LSNs of one or more runs. */
struct pfs_run_span {
    pfs_lsn from, to;
};

struct pfs_merge_stats {
    uint64_t bytes_in, bytes_out; /* of keys and values */
    uint64_t dead_chains; /* collected deltas of hidden pages whose bases are in older runs */
    bool has_lost;        /* versions to keep were in a damaged block */
    /* The run whose damage stopped the merge (layer_damage.h); or zeros. */
    struct pfs_run_span stuck;
};

/* Fail with PFS_ECORRUPT, because going on would lose versions in a damaged block of `where`. */
int pfs_merge_refuse_loss(const char *where);

/* Run the merge. Errors: those of reading the runs (PFS_ECORRUPT with file and offset), and of the
 * callbacks. */
int pfs_merge(const struct pfs_merge_config *config, struct pfs_merge_stats *stats) PFS_MUST_USE;

/* Collect garbage in a single run, the last of `runs`, between two keys, without merging it with
 * others. The sink gets the versions to keep, in no more bytes than they take in that run
 * (repack.h). The other runs, all newer, are read only to find which versions are replaced, and
 * which ones their deltas are based on. stats are those of the last run. With is_lookup, the result
 * is only an estimate, which assumes that the newer runs have already dropped their deltas of
 * hidden pages. */
int pfs_merge_collect(const struct pfs_merge_config *config, const struct pfs_key *first,
                      const struct pfs_key *last, struct pfs_merge_stats *stats) PFS_MUST_USE;

#endif
