/* Delta layers: immutable, sorted, compressed, checksummed files of versions. layer_format.h
 * describes the format. Source: the sorted-string tables of LevelDB and the delta layers of
 * Neon. */
#ifndef PFS_FS_STORE_LAYER_LAYER_H
#define PFS_FS_STORE_LAYER_LAYER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/version.h"

/* A layer as described by the manifest. The file's footer must agree. */
struct pfs_layer_info {
    uint8_t uuid[16]; /* of the volume */
    uint32_t branch;  /* the branch from whose journal it was made */
    pfs_lsn lsn_from; /* every version v has lsn_from < v.lsn <= lsn_to */
    pfs_lsn lsn_to;
    uint64_t entries;   /* number of versions */
    uint64_t raw_bytes; /* of keys and values before compression */
    uint64_t size_bytes;
    uint64_t checksum; /* of the footer, which contains those of index and filter */
};

/* The first and the last page of a layer that have a *lost version*, a placeholder for data that
 * was in a damaged block (version.h). All zeros if there is no such page. */
struct pfs_lost_range {
    struct pfs_key first, last;
};

/* --- writing ------------------------------------------------------------------------------ */

struct pfs_layer_writer;

/* Flags for the `style` in which a layer is written. */
enum {
    /* Version 2 of the format, only to rebuild a damaged layer of that version byte for byte. */
    PFS_LAYER_UNSLICED = 1,
    PFS_LAYER_LIGHT = 2, /* compressed less, to be read faster; readers needn't know */
    PFS_LAYER_STYLES = 4,
};

/* Create a layer in the new file `name`, with uuid, branch, lsn_from and lsn_to from info.
 * Errors: PFS_EEXIST, PFS_ENOSPC, PFS_EIO, PFS_ENOMEM.
 * Threads: one per writer. */
int pfs_layer_writer_create(struct pfs_io *io, const char *name, const struct pfs_layer_info *info,
                            unsigned style, struct pfs_layer_writer **out) PFS_MUST_USE;

/* Add the next version; asserts their order (key ascending, LSN descending, no duplicates).
 * Ownership: copies. Errors: PFS_EINVAL it is longer than PFS_LAYER_VALUE_MAX, and wasn't added;
 * PFS_ENOSPC, PFS_EIO, PFS_ENOMEM: the layer is then useless. */
int pfs_layer_writer_add(struct pfs_layer_writer *w, const struct pfs_version *v) PFS_MUST_USE;

/* Before the first version: compress on this many threads, instead of one for each CPU. */
void pfs_layer_writer_set_threads(struct pfs_layer_writer *w, unsigned threads);

/* The threads that compress can also fetch the data of versions, each from a *source*: a pointer
 * that only `read` interprets. Set that function before the first version. It is called in any
 * thread, until the writer is finished or destroyed, and its errors become the writer's. */
typedef int pfs_layer_source_cb(void *ctx, const void *source, void *data_out);
void pfs_layer_writer_set_sources(struct pfs_layer_writer *w, pfs_layer_source_cb *read, void *ctx);
/* Like pfs_layer_writer_add(). If v->data is NULL, the data is fetched from `source`. */
int pfs_layer_writer_add_from(struct pfs_layer_writer *w, const struct pfs_version *v,
                              const void *source) PFS_MUST_USE;

/* Write index, filter and footer, and sync the file, but not its directory. Sets all of
 * *info_out. */
int pfs_layer_writer_finish(struct pfs_layer_writer *w,
                            struct pfs_layer_info *info_out) PFS_MUST_USE;

/* The keys of the first and the last version, and of lost pages; at least one version must have
 * been added. */
void pfs_layer_writer_keys(const struct pfs_layer_writer *w, struct pfs_key *first,
                           struct pfs_key *last, struct pfs_lost_range *lost);

/* Size of the keys and values added so far, before compression. */
uint64_t pfs_layer_writer_raw_bytes(const struct pfs_layer_writer *w);

/* Free the writer, whether finished or not. The caller must delete an unfinished file. */
void pfs_layer_writer_destroy(struct pfs_layer_writer *w);

/* --- reading ------------------------------------------------------------------------------ */

struct pfs_layer;

/* Open a layer: read and verify footer, index and filter. `expect` may be
 * NULL; otherwise the footer must agree with all of its fields, and a damaged footer, index or
 * filter is rebuilt from the blocks. Blocks are cached in `cache`, which
 * is shared and borrowed. Errors: PFS_ENOENT, PFS_ECORRUPT (with file and offset), PFS_EVERSION,
 * PFS_EIO, PFS_ENOMEM. Threads: any number may read a layer at once. */
int pfs_layer_open(struct pfs_io *io, const char *name, const struct pfs_layer_info *expect,
                   struct pfs_block_cache *cache, struct pfs_layer **out) PFS_MUST_USE;
void pfs_layer_close(struct pfs_layer *layer);
/* pfs_layer_share() takes another reference, which pfs_layer_close() drops. pfs_layer_is_shared()
 * returns whether the layer has more than one reference. */
struct pfs_layer *pfs_layer_share(struct pfs_layer *layer);
bool pfs_layer_is_shared(const struct pfs_layer *layer);

/* Narrow [*first, *last], the keys of the layer, to those of the block at an offset in its file.
 * Errors: those of opening. */
int pfs_layer_keys_at(struct pfs_layer *layer, uint64_t offset, struct pfs_key *first,
                      struct pfs_key *last) PFS_MUST_USE;

/* The location of a layer in object storage. A layer may be a file, an object, or both. */
struct pfs_layer_object {
    struct pfs_io *io; /* borrowed */
    const char *name;
};

/* Like pfs_layer_open(), but the layer may also be in object storage; `object` is NULL if it isn't.
 * Only the file's size is checked until the layer is used. Without a file, one request then reads
 * footer, index and filter. Damaged parts of the file are read from the object, which is logged
 * once. `expect` must not be NULL. Errors: those of pfs_layer_open(); PFS_ENOENT only if there is
 * no object. */
int pfs_layer_open_any(struct pfs_io *io, const char *name, const struct pfs_layer_object *object,
                       const struct pfs_layer_info *expect, struct pfs_block_cache *cache,
                       struct pfs_layer **out) PFS_MUST_USE;

/* Read and verify footer, index and filter now, unless they are in memory. Errors: PFS_ENOENT there
 * is neither file nor object; PFS_ECORRUPT, PFS_EVERSION, PFS_EIO, PFS_ENOMEM. */
int pfs_layer_load(struct pfs_layer *layer) PFS_MUST_USE;

/* Delete the file of a layer whose object is durable; the object is read from now on. After an
 * error, the file may be deleted by another call, or used again by the next open. Threads: any,
 * alongside readers. */
int pfs_layer_evict(struct pfs_layer *layer) PFS_MUST_USE;
bool pfs_layer_is_local(const struct pfs_layer *layer); /* whether it has a local file */

/* The number of blocks that page lookups have loaded into the cache since the last call. Inodes and
 * time marks don't count, because even an idle mount reads some. */
uint64_t pfs_layer_take_reads(struct pfs_layer *layer);
/* Exclude this thread's reads from pfs_layer_take_reads(), or stop doing so; calls nest.
 * Housekeeping must not make a layer look hot, because the next mount downloads hot layers
 * whole. */
void pfs_layer_ignore_reads(bool ignore);

/* Copy the whole file (info's size_bytes), verifying each part, from whichever copy is intact.
 * Errors: PFS_ENOENT there is no copy any more; PFS_ECORRUPT, PFS_EIO, PFS_ENOMEM. */
int pfs_layer_copy(struct pfs_layer *layer, void *out) PFS_MUST_USE;

/* Return the values from the layer's footer, and the name that the layer was opened by. Both
 * results live as long as the layer. */
const struct pfs_layer_info *pfs_layer_info(const struct pfs_layer *layer);
const char *pfs_layer_name(const struct pfs_layer *layer);

/* False if the layer has no version of the key. True if it may have one (a Bloom filter, wrong in
 * about 1 % of cases), or if the filter can't be read: then a cursor reports the error. For
 * dentries and xattrs, the low two bits of key->b are ignored, because names are looked up in
 * groups of four slots (fs/tree/name.h). */
bool pfs_layer_may_have(struct pfs_layer *layer, const struct pfs_key *key);
/* Like pfs_layer_may_have(), for a point lookup. A filter that isn't in memory is loaded only once
 * that would save reads; until then the result is true. If the seek then finds nothing, the caller
 * reports that with pfs_layer_note_miss(). */
bool pfs_layer_is_worth_a_seek(struct pfs_layer *layer, const struct pfs_key *key);
void pfs_layer_note_miss(struct pfs_layer *layer);

/* A reader that goes through a layer's object in order (layer_prefetch.c). Initialize with
 * zeros. */
struct pfs_layer_reader {
    uint64_t next;       /* the offset after its last read */
    uint64_t read_bytes; /* in order, up to `next` */
    uint64_t announced;  /* it has had the object prefetched up to this offset */
};

/* A buffer for read-ahead from an object. A zeroed struct is empty. */
struct pfs_layer_ahead {
    struct pfs_layer_reader reader;
    unsigned char *bytes;
    uint64_t offset, len; /* position in the object */
    uint64_t cap;
};

/* A long sequential read, which began at the key `from` and is now at the key `at`. A block whose
 * keys are all in that range won't be needed again, and isn't kept in the cache. */
struct pfs_sweep {
    struct pfs_key from, at;
};

/* A position in a layer. A plain struct; it pins the index, and one block of the cache. */
struct pfs_layer_cursor {
    struct pfs_layer *layer;
    struct pfs_block *block; /* pinned, or NULL */
    uint32_t block_no;
    const unsigned char *raw; /* the raw block, or one slice decompressed as a raw block */
    uint32_t raw_len;
    uint32_t offset;     /* of the entry after `at` in raw */
    uint32_t next_slice; /* 0: `raw` is the last part of the block */
    bool was_cold;       /* the cursor has had a miss in the block cache */
    bool seeks_page;     /* the last seek was for a page */
    bool pinned;         /* the cursor has pinned the layer's index */
    bool valid;          /* `at` is a version; false: past the end */
    /* Set by the owner before the first seek: blocks aren't cached, but are read ahead from an
     * object. */
    bool uncached;
    const struct pfs_sweep *sweep; /* set before the first seek; borrowed, or NULL */
    /* Set before the first seek, together with `uncached`; or NULL. If set, a damaged block yields
     * lost versions instead of an error: up to the layer's last key, for its run's LSNs. */
    const struct pfs_extents *extents;
    const struct pfs_key *last;
    pfs_lsn run_from, run_to;
    bool in_damage;               /* `at` comes from a damaged block */
    struct pfs_layer_ahead ahead; /* without `uncached`, only its reader is used */
    struct pfs_version at;        /* at.data is borrowed until the cursor moves or is released */
};

/* Initialize a cursor without a position. It belongs to one thread, and must be released before the
 * layer is closed. */
void pfs_layer_cursor_init(struct pfs_layer_cursor *cur, struct pfs_layer *layer);
/* Move to the first version at or after (key, lsn). Errors: PFS_ECORRUPT, PFS_EIO, PFS_ENOMEM. */
int pfs_layer_cursor_seek(struct pfs_layer_cursor *cur, const struct pfs_key *key,
                          pfs_lsn lsn) PFS_MUST_USE;
/* Move to the next version. The cursor must be valid. Errors: as for seek. */
int pfs_layer_cursor_next(struct pfs_layer_cursor *cur) PFS_MUST_USE;
/* Whether the key may have an older version in this layer, as far as a valid cursor can tell
 * without reading or decompressing more. */
bool pfs_layer_cursor_may_have_older(const struct pfs_layer_cursor *cur);
void pfs_layer_cursor_release(struct pfs_layer_cursor *cur);

/* Read and verify everything: each block's checksum, the order, counts, LSN range and filter.
 * Bypasses the cache. Reports all damage through cb (offset in the file, text), and continues where
 * possible. Returns 0, PFS_ECORRUPT after any damage, or another error: PFS_ENOENT if the layer no
 * longer exists. Blocks that are already marked as lost (given up, layer_damage.h) don't count as
 * damage. */
typedef void pfs_layer_damage_cb(void *ctx, uint64_t offset, const char *text);
int pfs_layer_verify(struct pfs_layer *layer, pfs_layer_damage_cb *cb, void *ctx) PFS_MUST_USE;

#endif
