/* The format of a layer file, version 3. Version 2 has no sliced blocks and no dictionaries.
 *
 *     header | block 0 | block 1 | … | index | filter | footer
 *
 * There are no gaps between these parts. Numbers are little-endian. Checksums are pfs_checksum(),
 * 64 bits. A key consists of a type and two numbers, `a` and `b` (wal/key.h); for a page, these are
 * the inode and the page number. version.h explains `kind` and `depth`.
 *
 * Header, 64 bytes. Only for file(1) and for salvaging data: the footer contains the same values.
 *
 *     0   8  magic "pfslayer"
 *     8   4  version
 *    12   4  branch
 *    16  16  uuid of the volume
 *    32   8  lsn_from
 *    40   8  lsn_to
 *    48   8  zero
 *    56   8  checksum of bytes 0 to 55
 *
 * Block: raw, or compressed as one zstd frame, or sliced. The writer compresses only if that saves
 * a sixteenth, so a block is raw if its stored and raw lengths in the index are equal. The raw form
 * has the entries, then a table of offsets for searching them:
 *
 *     entry 0 | entry 1 | … | offset of entry 0, 4 bytes | … | number of entries, 4 bytes
 *
 * Entries are sorted by pfs_version_cmp(), without gaps; the first is at offset 0. A block isn't
 * longer than PFS_LAYER_BLOCK_TARGET, unless its only entry is. If the newest version of a key is a
 * delta, the writer puts it into one block with what it is based on, provided that they fit.
 *
 * Entry, 32 bytes and the data:
 *
 *     0   1  type of the key
 *     1   1  kind
 *     2   1  depth
 *     3   1  zero
 *     4   4  len, bytes of data
 *     8   8  a
 *    16   8  b
 *    24   8  lsn
 *    32 len  data
 *
 * Sliced block: the entries are cut between two pages of the block's first file, and each slice is
 * a zstd frame. So one page is decompressed alone, and its versions are compressed together. The
 * table of offsets is left out. The frames follow a directory:
 *
 *     0   1  0xff, which begins neither a frame nor an entry
 *     1   1  number of slices, 2 to 8
 *     2   1  number of their dictionary, which an earlier block has given; 0: none
 *     3   1  1: the first slice is the layer's next dictionary, and needs none itself
 *
 * and for each slice:
 *
 *     0   4  b of its first key, less that of the block's
 *     4   2  number of entries
 *     6   2  their length
 *     8   2  length of the frame
 *
 * Index, 48 bytes per block. Each block begins where the previous one ends, the first after the
 * header.
 *
 *     0   1  type of the block's first entry
 *     1   1  1: no earlier block has a newer version of its key; 0: one may (always 0 in version 1)
 *     2   6  zero
 *     8   8  a
 *    16   8  b
 *    24   8  lsn
 *    32   4  stored length
 *    36   4  raw length
 *    40   8  checksum of the stored bytes
 *
 * The index ends with a copy of each frame that is a dictionary. Readers use the copy, so a damaged
 * block doesn't make other blocks unreadable; and a damaged copy is rebuilt from the blocks, like
 * the rest of the index. A dictionary holds only versions of its own layer, so it keeps no expired
 * data. zstd takes it as raw content, since an entry doesn't begin with the magic of a trained
 * dictionary.
 *
 * Filter: a split-block Bloom filter over the keys, see bloom.h. Empty if the layer is.
 *
 * Footer, 144 bytes, at the end of the file:
 *
 *     0   8  offset of the index
 *     8   8  length of the index
 *    16   8  checksum of the index
 *    24   8  offset of the filter
 *    32   8  length of the filter
 *    40   8  checksum of the filter
 *    48   8  number of entries
 *    56   8  bytes of entries, raw, without the offset tables
 *    64   8  number of keys in the filter
 *    72   8  lsn_from
 *    80   8  lsn_to
 *    88  16  uuid of the volume
 *   104   4  branch
 *   108   4  number of blocks
 *   112   8  zero
 *   120   8  checksum of bytes 0 to 119
 *   128   4  version
 *   132   4  the same with all bits inverted, to distinguish damage from a newer version
 *   136   8  magic "pfslayer"
 *
 * All later versions will keep the last 16 bytes and the first 12.
 *
 * A damaged block that was given up, because no intact copy exists (layer_damage.h), is overwritten
 * with the magic "pfs-lost", the checksum that it should have, and zeros. Older programs treat such
 * a block as damaged, and also any block that contains lost versions (version.h).
 *
 * A layer is valid if its checksums, lengths, zeros, order and LSN range (lsn_from < lsn <= lsn_to)
 * are right. The manifest contains the footer's checksum, the footer those of index and filter, and
 * the index those of the blocks. So a layer that matches the manifest is exactly the right one, and
 * every byte is verified before it is used.
 *
 * A reader reads and verifies the footer, index and filter, and caches them: 40 bytes per
 * block of 33 KiB, and 12 bits per key. To find (key, lsn), it checks the filter, then finds by
 * binary search the last block whose first entry isn't after it, or the next block if that begins
 * with the key's newest version. It reads that block, verifies it, decompresses it or one slice,
 * checks the entries once, and caches it. Then it finds the entry by binary search in the offset
 * table. So a lookup reads at most one block, and perhaps a piece of the index (layer_outline.c).
 *
 * Why blocks of 33 KiB: they hold four 8 KiB pages with their headers. Larger ones compress hardly
 * better, but each page read would fetch more; smaller ones need a larger index and more
 * requests. Why offsets in the block: a block of metadata has hundreds of entries. Why zstd at
 * level 1: it compresses faster than a disk writes. Why checksums are in the index, not in the
 * blocks: this detects not only flipped bits, but also an old block, or one from another file, in
 * the wrong place. */
#ifndef PFS_FS_STORE_LAYER_LAYER_FORMAT_H
#define PFS_FS_STORE_LAYER_LAYER_FORMAT_H

#include <stdint.h>

#include "base/bytes.h"
#include "fs/store/layer/layer.h"

#define PFS_LAYER_MAGIC            "pfslayer"
#define PFS_LAYER_VERSION          3
#define PFS_LAYER_VERSION_UNSLICED 2
#define PFS_LAYER_LOST             "pfs-lost"

#define PFS_LAYER_HEADER_BYTES      64
#define PFS_LAYER_ENTRY_BYTES       32 /* without its data */
#define PFS_LAYER_INDEX_ENTRY_BYTES 48
#define PFS_LAYER_FOOTER_BYTES      144
#define PFS_LAYER_LOST_BYTES        16

#define PFS_LAYER_SLICED_MARKER    0xff
#define PFS_LAYER_SLICES_MAX       8
#define PFS_LAYER_DICTIONARIES_MAX 15

#define PFS_LAYER_BLOCK_TARGET (33 * 1024)

/* The maximum length of a value: a page of 64 KiB, or an attribute of 64 KiB with its name, plus a
 * margin for future use. */
#define PFS_LAYER_VALUE_MAX (128 * 1024)
/* Limits of raw blocks: one entry without data, its offset and the count; one entry with the most
 * data. */
#define PFS_LAYER_RAW_MIN (PFS_LAYER_ENTRY_BYTES + 8)
#define PFS_LAYER_RAW_MAX (PFS_LAYER_RAW_MIN + PFS_LAYER_VALUE_MAX)
/* Maximum memory of an index (a million blocks, 40 GiB) and of a filter (44 million keys). */
#define PFS_LAYER_INDEX_MAX  (64 * 1024 * 1024)
#define PFS_LAYER_FILTER_MAX (64 * 1024 * 1024)

/* Offsets in header, footer and index that several functions use. */
enum {
    PFS_LAYER_HEADER_CHECKSUM = 56,
    PFS_LAYER_FOOTER_CHECKSUM = 120,
    PFS_LAYER_FOOTER_TAIL = 128,
    PFS_LAYER_INDEX_STORED = 32,
    PFS_LAYER_INDEX_CHECKSUM = 40,
};

_Static_assert(sizeof(PFS_LAYER_MAGIC) - 1 == 8, "the magic has 8 bytes");
_Static_assert(PFS_LAYER_HEADER_CHECKSUM + 8 == PFS_LAYER_HEADER_BYTES, "checksum ends the header");
_Static_assert(PFS_LAYER_FOOTER_CHECKSUM + 8 == PFS_LAYER_FOOTER_TAIL, "checksum, then the tail");
_Static_assert(PFS_LAYER_FOOTER_TAIL + 16 == PFS_LAYER_FOOTER_BYTES, "the tail ends the footer");
_Static_assert(PFS_LAYER_INDEX_CHECKSUM + 8 == PFS_LAYER_INDEX_ENTRY_BYTES, "no gap in the index");
_Static_assert(PFS_LAYER_BLOCK_TARGET < PFS_LAYER_RAW_MAX, "the target is no limit");
_Static_assert(PFS_LAYER_SLICES_MAX <= PFS_BLOCK_PARTS, "the cache has room for each slice");

struct pfs_layer_footer {
    struct pfs_layer_info info;
    uint64_t index_offset;
    uint64_t index_len;
    uint64_t index_checksum;
    uint64_t filter_offset;
    uint64_t filter_len;
    uint64_t filter_checksum;
    uint64_t keys;
    uint32_t blocks;
    uint32_t version; /* of the format */
};

/* Encode version, uuid, branch and LSN range as the header. */
void pfs_layer_header_encode(const struct pfs_layer_footer *footer,
                             unsigned char out[PFS_LAYER_HEADER_BYTES]);

/* Encode the footer. Also sets footer->info.checksum. */
void pfs_layer_footer_encode(struct pfs_layer_footer *footer,
                             unsigned char out[PFS_LAYER_FOOTER_BYTES]);

/* Decode the footer of the file `name`, which has size bytes. Checks that all lengths are within
 * the file and our limits, and are consistent. Errors: PFS_ECORRUPT, PFS_EVERSION. */
int pfs_layer_footer_decode(const unsigned char in[PFS_LAYER_FOOTER_BYTES], const char *name,
                            uint64_t size, struct pfs_layer_footer *out) PFS_MUST_USE;

/* The raw length of a block with so many entries and bytes of their data. */
static inline size_t pfs_layer_block_bytes(size_t entries, size_t data_bytes)
{
    return entries * (PFS_LAYER_ENTRY_BYTES + 4) + data_bytes + 4;
}

/* The number of entries in a raw block, and the offset of its offset table. */
static inline uint32_t pfs_layer_block_count(const unsigned char *raw, uint32_t raw_len)
{
    return pfs_get32(raw + raw_len - 4);
}

static inline uint32_t pfs_layer_block_table(const unsigned char *raw, uint32_t raw_len)
{
    return raw_len - 4 - 4 * pfs_layer_block_count(raw, raw_len);
}

/* Decode the entry at p, in a block that was already checked. out->data points just after the
 * entry's header. */
static inline void pfs_layer_entry_decode(const unsigned char *p, struct pfs_version *out)
{
    out->key.type = p[0];
    out->kind = p[1];
    out->depth = p[2];
    out->len = pfs_get32(p + 4);
    out->key.a = pfs_get64(p + 8);
    out->key.b = pfs_get64(p + 16);
    out->lsn = pfs_get64(p + 24);
    out->data = p + PFS_LAYER_ENTRY_BYTES;
}

/* Decode entry i of a raw block whose offsets are valid. */
static inline void pfs_layer_block_entry(const unsigned char *raw, uint32_t raw_len, uint32_t i,
                                         struct pfs_version *out)
{
    pfs_layer_entry_decode(raw + pfs_get32(raw + pfs_layer_block_table(raw, raw_len) + 4 * i), out);
}

static inline void pfs_layer_entry_encode(const struct pfs_version *v,
                                          unsigned char p[PFS_LAYER_ENTRY_BYTES])
{
    p[0] = v->key.type;
    p[1] = v->kind;
    p[2] = v->depth;
    p[3] = 0;
    pfs_put32(p + 4, v->len);
    pfs_put64(p + 8, v->key.a);
    pfs_put64(p + 16, v->key.b);
    pfs_put64(p + 24, v->lsn);
}

#endif
