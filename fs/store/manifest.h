/* The manifest of a branch determines its layers, from where its journal must be replayed, and how
 * far back its history can be read. Layers that it doesn't list are garbage. Layers are grouped
 * into *runs*: the layers of a run cover the same LSN range and disjoint key ranges. The oldest
 * runs may be *copies* of data that the branch inherits from its ancestors.
 *
 * Version 5 of the format: sealed JSON (sealed.h); 64-bit numbers are 16 hex digits ("hex"), keys
 * are TT:AAAAAAAAAAAAAAAA:BBBBBBBBBBBBBBBB in hex digits.
 *
 *     uuid_high, uuid_low   hex     of the volume
 *     branch                number
 *     start                 hex     where the branch's own journal begins
 *     flushed               hex     all records that end at or below this are in layers
 *     flushed_prev          hex     checksum of the last of them
 *     durable               hex     the journal is known to reach at least here
 *     durable_prev          hex     checksum of the record that ends there; missing: not known
 *     horizon               hex     below this, only pinned LSNs can be read
 *     next_ino, next_layer  number
 *     given_up              array of hex: the checksums of the last layers whose damaged blocks a
 *                           merge has given up; omitted if there are none
 *     stamp                 number  see store_prune.h; omitted if it is 0
 *     closed                array of the children whose forks are closed; omitted if it is empty:
 *         child, stamp      number  the child's manifest must have at least this stamp
 *         lsn               hex     of the fork
 *     kept                  object, optional, only in object storage: the states that the layers
 *                           still have (retain.h), since a recovery may use an earlier catalog:
 *         horizon, ceiling  hex
 *         pins              array of hex: those below that horizon
 *     runs                  array, oldest first, covering (start, flushed] without a gap, or from
 *                           an earlier LSN on if there are copies (store_inherit.c):
 *         from, to          hex     LSNs
 *         retain            hex     what was to be kept when it was collected, 0: it never was
 *         horizon           hex     the horizon of its merge; missing: not known
 *         layers            array, ascending, with disjoint key ranges:
 *             number        hex     the file is layers/NUMBER.delta; never used again
 *             first, last   key
 *             from, to      hex     only of a *kept* layer, which a merge took over unchanged: the
 *                                   LSNs in its footer, which lie within those of the run
 *             entries, raw_bytes, size_bytes  number
 *             checksum      hex     of the footer
 *             lost_first, lost_last  key: the range of its lost pages; omitted if it has none
 *     merge                 object, if a merge is running: like a run, of the layers made so far;
 *                           its LSNs are those of all runs that it merges
 *     sample                object, optional: the last sample for garbage (store_sample.c)
 *         checked           hex     the probes reflect all changes up to this LSN
 *         probes            array of key, from and to (hex), and bytes (number)
 *
 * Otherwise a layer's LSN range is that of its run. After a crash, a merge continues after the last
 * key of its last layer; readers ignore an unfinished merge. Version 4 had no kept layers, version
 * 3 no closed forks, and version 2 no copies. No release has written version 1. */
#ifndef PFS_STORE_MANIFEST_H
#define PFS_STORE_MANIFEST_H

#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "fs/store/layer/layer.h"
#include "fs/store/merge/retain.h"
#include "wal/lsn.h"

#define PFS_MANIFEST_VERSION 5
#define PFS_CLOSED_FORKS_MAX 32
#define PFS_GIVEN_UP_MAX     32
#define PFS_PROBES_MAX       64

struct pfs_manifest_layer {
    uint64_t number;
    /* The first and last key in the layer. */
    struct pfs_key first, last;
    struct pfs_lost_range lost;
    struct pfs_layer_info info;
};

struct pfs_manifest_run {
    pfs_lsn from, to;
    uint64_t retain;
    pfs_lsn horizon;
    unsigned n_layers;
    struct pfs_manifest_layer *layers; /* heap */
};

/* Whether a layer was written for an earlier run, and kept by the merge that made this one. */
static inline bool pfs_manifest_layer_is_kept(const struct pfs_manifest_run *run,
                                              const struct pfs_manifest_layer *layer)
{
    return layer->info.lsn_from != run->from || layer->info.lsn_to != run->to;
}

/* A sampled version, which represents `bytes` bytes of layers. */
struct pfs_probe {
    struct pfs_key key;
    /* The version is visible in [from, to); `to` is PFS_LSN_MAX if it is still current. */
    pfs_lsn from, to;
    uint64_t bytes;
};

struct pfs_garbage_sample {
    pfs_lsn checked; /* 0: there is no sample */
    unsigned n;
    struct pfs_probe probes[PFS_PROBES_MAX];
};

/* A child of a deleted branch whose state at the fork may lack pages (store_prune.h). */
struct pfs_closed_fork {
    uint32_t child;
    pfs_lsn lsn;
    uint64_t stamp;
};

struct pfs_closed_forks {
    unsigned n;
    struct pfs_closed_fork at[PFS_CLOSED_FORKS_MAX];
};

/* The minimum stamp that a child's manifest must have; 0: any stamp is accepted. A stamp is a
 * counter that is raised before an ancestor is pruned (store_prune.h). */
uint64_t pfs_closed_forks_stamp(const struct pfs_closed_forks *closed, uint32_t child);

struct pfs_manifest {
    uint8_t uuid[16];
    uint32_t branch_id;
    pfs_lsn start;
    pfs_lsn flushed;
    uint64_t flushed_prev;
    pfs_lsn durable;
    uint64_t durable_prev; /* 0: not known */
    pfs_lsn horizon;
    uint64_t next_ino;
    uint64_t next_layer;
    /* Checksums of damaged layers; newest first, zero-terminated. */
    uint64_t given_up[PFS_GIVEN_UP_MAX];
    unsigned n_runs;
    struct pfs_manifest_run *runs;  /* heap */
    struct pfs_manifest_run *merge; /* heap, or NULL: no merge is running */
    struct pfs_garbage_sample sample;
    uint64_t stamp;
    struct pfs_closed_forks closed;
    struct pfs_retain kept; /* all zeros: not recorded. pfs_manifest_write() leaves it out */
};

/* Read or write DIR/manifest; a written one is durable on return. Errors: PFS_ENOENT, PFS_ECORRUPT,
 * PFS_EVERSION. Ownership: the caller releases m with pfs_manifest_release(). */
int pfs_manifest_read(struct pfs_io *io, const char *dir, struct pfs_manifest *m) PFS_MUST_USE;
int pfs_manifest_write(struct pfs_io *io, const char *dir,
                       const struct pfs_manifest *m) PFS_MUST_USE;
void pfs_manifest_release(struct pfs_manifest *m);
/* Encode the file's text, which the caller frees, and decode it; name is for messages. */
int pfs_manifest_text(const struct pfs_manifest *m, char **text_out, size_t *len_out) PFS_MUST_USE;
int pfs_manifest_parse(const char *name, const void *text, size_t len,
                       struct pfs_manifest *m) PFS_MUST_USE;

/* Append an empty run; or append a layer to a run. Errors: PFS_ENOMEM. */
int pfs_manifest_add_run(struct pfs_manifest *m, pfs_lsn from, pfs_lsn to) PFS_MUST_USE;
int pfs_manifest_run_add(struct pfs_manifest_run *run,
                         const struct pfs_manifest_layer *layer) PFS_MUST_USE;
void pfs_manifest_run_release(struct pfs_manifest_run *run);

/* The LSN at which the runs begin: `start`, or less if there are copies of what ancestors wrote. */
pfs_lsn pfs_manifest_begin(const struct pfs_manifest *m);
/* Whether the running merge copies what ancestors wrote (store_inherit.c), into a run that goes
 * below the existing runs. */
bool pfs_manifest_copies(const struct pfs_manifest *m);

/* Compute the manifest in which the running merge replaces the runs that it merges, runs[*first_out
 * .. *first_out + *count_out): no runs if the merge copies ancestors' data. `next` shares its
 * layers with m. To use it, call pfs_manifest_adopt(); to discard it, free(next->runs). Errors:
 * PFS_ENOMEM. */
int pfs_manifest_merged(const struct pfs_manifest *m, struct pfs_manifest *next,
                        unsigned *first_out, unsigned *count_out) PFS_MUST_USE;
void pfs_manifest_adopt(struct pfs_manifest *m, const struct pfs_manifest *next);

/* A number that changes whenever the manifest lists other layers, or has another sample, stamp or
 * closed fork; never 0. A running merge doesn't count. */
uint64_t pfs_manifest_version(const struct pfs_manifest *m);

/* Mix a sample into a hash. Without a sample, the hash stays as it is. */
uint64_t pfs_garbage_sample_hash(const struct pfs_garbage_sample *sample, uint64_t hash);

/* Remember a layer that had a damaged block, so that a repair recognizes a copy of it. */
void pfs_manifest_note_given_up(struct pfs_manifest *m, uint64_t checksum);
bool pfs_manifest_has_given_up(const struct pfs_manifest *m, uint64_t checksum);

/* Whether the manifest lists a layer with this number. */
bool pfs_manifest_names(const struct pfs_manifest *m, uint64_t number);

/* The set of a manifest's layer numbers. For many lookups it is faster than pfs_manifest_names(),
 * which searches all layers each time. The caller frees `at`.
 * Errors: PFS_ENOMEM. */
struct pfs_layer_numbers {
    uint64_t *at;
    size_t n;
};
int pfs_layer_numbers_of(const struct pfs_manifest *m, struct pfs_layer_numbers *out) PFS_MUST_USE;
bool pfs_layer_numbers_have(const struct pfs_layer_numbers *numbers, uint64_t number);

/* The number of layers in the complete runs. */
size_t pfs_manifest_layers(const struct pfs_manifest *m);

/* Format a layer's file name, such as "DIR/layers/000000000000000a.delta". */
void pfs_manifest_layer_name(char name[256], const char *dir, uint64_t number);
/* The name of the same layer as an object: "branches/1/layers/000000000000000a-CHECKSUM.delta" */
void pfs_manifest_object_name(char name[256], uint32_t branch,
                              const struct pfs_manifest_layer *layer);

/* Private to fs/store/manifest*.c: check that the values are consistent. Errors: PFS_ECORRUPT. */
int pfs_manifest_check(const struct pfs_manifest *m) PFS_MUST_USE;

#endif
