/* Finds a block without having the layer's whole index in memory.
 *
 * When an index is first read and verified, it is cut into *pieces* of 128 entries. The *outline*
 * has the first entry of each piece, with the checksum of the piece in place of the block's. It
 * takes 1.6 KiB for a layer of 128 MiB, and stays while the layer is open. So once the index has
 * been dropped, a lookup reads and verifies one piece of 6 KiB, and then its block. Nothing of this
 * is stored, so it works for layers of every version. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/checksum.h"
#include "fs/store/layer/bloom.h"
#include "fs/store/layer/layer_impl.h"

#define PIECE_BYTES (PFS_LAYER_PIECE_BLOCKS * PFS_LAYER_INDEX_ENTRY_BYTES)
#define MISS_BYTES  (16 * 1024) /* what a seek for a missing key reads, roughly */

static int no_memory(const struct pfs_layer *layer)
{
    return pfs_fail(PFS_ENOMEM, "%s: out of memory for its index", layer->name);
}

static uint32_t blocks_in(const struct pfs_layer *layer, uint32_t piece)
{
    return (uint32_t)pfs_min64(layer->footer.blocks - piece * PFS_LAYER_PIECE_BLOCKS,
                               PFS_LAYER_PIECE_BLOCKS);
}

int pfs_layer_make_outline(struct pfs_layer *layer, const struct pfs_layer_index *index,
                           const unsigned char *stored)
{
    const uint32_t n = pfs_layer_pieces(layer);
    const size_t frames_len = pfs_layer_frames_len(layer);
    struct pfs_layer_index *outline = malloc((n + (size_t)1) * sizeof(*outline));
    void *pieces = calloc(n + (size_t)1, sizeof(void *));

    if (!outline || !pieces) {
        free(outline);
        free(pieces);
        return no_memory(layer);
    }
    for (uint32_t i = 0; i < n; i++) {
        const size_t len = (size_t)blocks_in(layer, i) * PFS_LAYER_INDEX_ENTRY_BYTES;

        outline[i] = index[(size_t)i * PFS_LAYER_PIECE_BLOCKS];
        outline[i].checksum = pfs_checksum(stored + (size_t)i * PIECE_BYTES, len);
    }
    outline[n] = index[layer->footer.blocks];
    layer->frames_checksum =
        pfs_checksum(stored + layer->footer.index_len - frames_len, frames_len);
    layer->outline = outline;
    layer->pieces = pieces;
    pfs_layer_indexes_add(layer);
    return 0;
}

/* Read bytes of the index or the filter. */
static int read_tail_part(struct pfs_layer *layer, const char *what, void *buf, uint64_t len,
                          uint64_t offset, uint64_t checksum)
{
    const unsigned char *rebuilt = layer->rebuilt;

    if (!rebuilt)
        return pfs_layer_read_part(layer, NULL, what, buf, len, offset, checksum);
    memcpy(buf, rebuilt + (offset - layer->footer.index_offset), len);
    return 0;
}

/* Only a load of everything can rebuild what is damaged. */
static int or_load_all(struct pfs_layer *layer, int err)
{
    return err == PFS_ECORRUPT ? pfs_layer_load(layer) : err;
}

/* Load a part that is kept as it is stored. */
static int load_as_stored(struct pfs_layer *layer, void *slot, const char *what, uint64_t len,
                          uint64_t offset, uint64_t checksum)
{
    void *data = pfs_index_part_create(len);
    const int err =
        data ? read_tail_part(layer, what, data, len, offset, checksum) : no_memory(layer);

    if (err) {
        pfs_index_part_destroy(data);
        return or_load_all(layer, err);
    }
    pfs_index_part_add(layer, slot, data);
    return 0;
}

/* --- the index -------------------------------------------------------------------------------- */

static int load_piece(struct pfs_layer *layer, uint32_t i)
{
    const uint32_t n = blocks_in(layer, i);
    const uint64_t offset = layer->footer.index_offset + (uint64_t)i * PIECE_BYTES;
    struct pfs_layer_index *piece = pfs_index_part_create((n + (size_t)1) * sizeof(*piece));
    unsigned char stored[PIECE_BYTES];
    int err;

    if (!piece)
        return no_memory(layer);
    err = read_tail_part(layer, "index", stored, (uint64_t)n * PFS_LAYER_INDEX_ENTRY_BYTES, offset,
                         layer->outline[i].checksum);
    if (!err)
        err = pfs_layer_decode_entries(layer, stored, n, layer->outline[i].offset, piece);
    if (err) {
        pfs_index_part_destroy(piece);
        return or_load_all(layer, err);
    }
    piece[n] = layer->outline[i + 1];
    pfs_index_part_add(layer, (void *)&layer->pieces[i], piece);
    return 0;
}

int pfs_layer_need_entry(struct pfs_layer *layer, uint32_t block_no)
{
    const uint32_t i = block_no / PFS_LAYER_PIECE_BLOCKS;
    struct pfs_layer_index *part = layer->index;

    assert(block_no < layer->footer.blocks);
    if (!part)
        part = layer->pieces[i];
    if (!part)
        return load_piece(layer, i);
    pfs_index_part_use(part);
    return 0;
}

/* Of n entries, the one for the first version at or after (key, lsn), or the one before it. */
static uint32_t search(const struct pfs_layer_index *entries, uint32_t n, const struct pfs_key *key,
                       pfs_lsn lsn)
{
    /* The first entry that begins after (key, lsn) is in [low, high]. */
    uint32_t low = 0, high = n;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        struct pfs_key first = pfs_layer_index_key(&entries[mid]);

        if (pfs_version_cmp(&first, entries[mid].lsn, key, lsn) <= 0)
            low = mid + 1;
        else
            high = mid;
    }
    if (low < n && entries[low].begins_key) {
        const struct pfs_key first = pfs_layer_index_key(&entries[low]);

        if (pfs_key_cmp(&first, key) == 0)
            return low;
    }
    return low > 0 ? low - 1 : 0;
}

int pfs_layer_find_block(struct pfs_layer *layer, const struct pfs_key *key, pfs_lsn lsn,
                         uint32_t *out)
{
    const uint32_t piece = search(layer->outline, pfs_layer_pieces(layer), key, lsn);
    int err;

    *out = piece * PFS_LAYER_PIECE_BLOCKS;
    if (layer->footer.blocks == 0)
        return 0;
    err = pfs_layer_need_entry(layer, *out);
    if (!err)
        *out += search(pfs_layer_entry(layer, *out), blocks_in(layer, piece), key, lsn);
    return err;
}

void pfs_layer_find_range(const struct pfs_layer *layer, const struct pfs_key *first,
                          const struct pfs_key *last, uint64_t *from, uint64_t *to)
{
    const struct pfs_layer_index *index = layer->index, *entries = index ? index : layer->outline;
    const uint32_t n = index ? layer->footer.blocks : pfs_layer_pieces(layer);

    *from = entries[search(entries, n, first, PFS_LSN_MAX)].offset;
    *to = n ? entries[search(entries, n, last, 0) + 1].offset : *from;
}

/* --- the dictionaries ------------------------------------------------------------------------- */

int pfs_layer_unpack_dictionaries(const struct pfs_layer *layer, const unsigned char *frames,
                                  struct pfs_dictionaries **out)
{
    const uint64_t len = pfs_layer_frames_len(layer);
    struct pfs_dictionaries all = {0}, *part = NULL;
    int err = pfs_dictionaries_add(&all, frames, len);

    if (!err)
        part = pfs_index_part_create(sizeof(*part) + all.end[all.n]);
    if (part) {
        *part = all;
        part->bytes = memcpy(part + 1, all.bytes, all.end[all.n]);
    } else {
        err = err ? err : PFS_ENOMEM;
        err = pfs_fail(err, "%s: dictionaries at offset %llu: %s", layer->name,
                       (unsigned long long)(layer->footer.filter_offset - len),
                       err == PFS_ENOMEM ? "out of memory" : "cannot be unpacked");
    }
    pfs_dictionaries_release(&all);
    *out = part;
    return err;
}

int pfs_layer_need_dictionaries(struct pfs_layer *layer, const struct pfs_dictionaries **out)
{
    const uint64_t len = pfs_layer_frames_len(layer);
    struct pfs_dictionaries *unpacked = layer->dictionaries;
    int err = 0;

    if (len == 0)
        return 0;
    if (!unpacked && !layer->frames)
        err = load_as_stored(layer, (void *)&layer->frames, "dictionaries", len,
                             layer->footer.filter_offset - len, layer->frames_checksum);
    if (!unpacked && !err) {
        pfs_index_part_value(layer->frames);
        err = pfs_layer_unpack_dictionaries(layer, layer->frames, &unpacked);
        pfs_index_part_add(layer, (void *)&layer->dictionaries, unpacked);
    }
    if (err)
        return err;
    pfs_index_part_use(layer->dictionaries);
    *out = layer->dictionaries;
    return 0;
}

/* --- the filter ------------------------------------------------------------------------------- */

static bool ask_filter(struct pfs_layer *layer, const struct pfs_key *key)
{
    const struct pfs_layer_footer *f = &layer->footer;

    if (!layer->filter) {
        if (pfs_is_impatient() ||
            load_as_stored(layer, (void *)&layer->filter, "filter", f->filter_len, f->filter_offset,
                           f->filter_checksum))
            return true;
        layer->misses = 0;
    }
    if (pfs_bloom_may_have(layer->filter, f->filter_len, pfs_bloom_hash(key)))
        return true;
    pfs_index_part_value(layer->filter);
    return false;
}

bool pfs_layer_may_have(struct pfs_layer *layer, const struct pfs_key *key)
{
    bool may;

    if (pfs_layer_hold(layer))
        return true;
    may = ask_filter(layer, key);
    if (layer->filter)
        pfs_index_part_use(layer->filter);
    pfs_layer_unpin(layer);
    return may;
}

/* A filter is loaded again once the lack of it has cost as many bytes as it has. So a layer that
 * has the keys that it is asked for does without, and any other reads at most twice the least. */
bool pfs_layer_is_worth_a_seek(struct pfs_layer *layer, const struct pfs_key *key)
{
    bool worth = true;

    if (pfs_layer_hold(layer))
        return true;
    if (layer->filter || (uint64_t)layer->misses * MISS_BYTES >= layer->footer.filter_len)
        worth = ask_filter(layer, key);
    pfs_layer_unpin(layer);
    return worth;
}

void pfs_layer_note_miss(struct pfs_layer *layer)
{
    if (!layer->filter)
        layer->misses++;
}
