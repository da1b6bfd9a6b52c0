/* Gives a repair read access to one copy of a branch's data: the volume's own copy, a state
 * (generation) of its backup, or the files on some machine's disk. A copy is only a list of runs of
 * layers (run.h), any part of which may be missing or damaged. Journal records that follow the
 * copy's end are converted to further runs.
 * Threads: one at a time. */
#ifndef PFS_STORE_BRANCH_COPY_H
#define PFS_STORE_BRANCH_COPY_H

#include "fs/store/layer/run.h"
#include "fs/store/manifest.h"
#include "fs/store/merge/retain.h"
#include "wal/segment.h"

/* Where the layers of a copy are. All fields are borrowed. */
struct pfs_layer_places {
    struct pfs_io *files;   /* a volume's directory; or NULL */
    struct pfs_io *objects; /* object storage, read as files; or NULL */
    struct pfs_io *scratch; /* a directory for the layers that a repair creates */
    struct pfs_block_cache *cache;
};

/* A zeroed struct may be passed to pfs_branch_copy_release(). */
struct pfs_branch_copy {
    const struct pfs_manifest *manifest; /* borrowed */
    struct pfs_layer_places places;
    struct pfs_retain kept; /* the states that the copy is known to retain; set by the caller */
    struct pfs_run **runs;  /* newest first */
    unsigned n_runs;
    pfs_lsn end;
    uint64_t prev; /* checksum of the record that ends at `end`; 0: not known */
};

/* Open the layers that `manifest` lists. The caller releases *out, also after an error. Errors:
 * PFS_ENOMEM, PFS_EIO, PFS_EVERSION. */
int pfs_branch_copy_open(const struct pfs_manifest *manifest, const struct pfs_layer_places *places,
                         struct pfs_branch_copy *out) PFS_MUST_USE;
/* Free the copy, and remove its files from the scratch directory. */
void pfs_branch_copy_release(struct pfs_branch_copy *copy);

/* Extend the copy by a run that is built from journal records, up to the LSN `limit` or the first
 * invalid record. `bytes` holds `len` bytes of journal from copy->end on, within one segment. If no
 * valid record follows copy->end, the copy is unchanged. Errors: those of writing a layer. */
int pfs_branch_copy_append(struct pfs_branch_copy *copy, const struct pfs_segment_id *id,
                           const void *bytes, size_t len, pfs_lsn limit) PFS_MUST_USE;

/* Identifies a version without keeping its data. */
struct pfs_version_digest {
    pfs_lsn lsn; /* 0: there is none */
    uint8_t kind;
    uint64_t checksum;
};
/* Find the newest version of a key at or below lsn. Errors: PFS_ECORRUPT, PFS_EIO, PFS_ENOMEM. */
int pfs_branch_copy_find(const struct pfs_branch_copy *copy, const struct pfs_key *key, pfs_lsn lsn,
                         struct pfs_version_digest *out) PFS_MUST_USE;

/* Find an LSN up to which another copy is known to have the same history; 0: there is none. Copies
 * that have diverged use the same LSNs for different records, so both copies must have the same
 * record, or the same time mark (a timestamp in the journal, marks.h). Each writer puts a time mark
 * into its first record. Errors: PFS_EIO, PFS_ENOMEM. */
int pfs_branch_copy_common(const struct pfs_branch_copy *copy, const struct pfs_branch_copy *other,
                           pfs_lsn *out) PFS_MUST_USE;

#endif
