/* Reads a layer's footer, index and filter. They are at the end of the
 * file, so one request gets all of them from an object, if it asks for enough. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "fs/store/layer/bloom.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/merge/low_priority.h"

#define TAIL_MIN ((uint64_t)64 << 10)

/* --- footer ----------------------------------------------------------------------------------- */

/* Compare the layer with what the manifest expects. The message names the field that differs. */
static int check_expected(const char *name, const struct pfs_layer_info *is,
                          const struct pfs_layer_info *want)
{
    const char *what = NULL;

    if (memcmp(is->uuid, want->uuid, sizeof(is->uuid)) != 0)
        what = "it belongs to another volume";
    else if (is->branch != want->branch)
        what = "it belongs to another branch";
    else if (is->lsn_from != want->lsn_from || is->lsn_to != want->lsn_to)
        what = "its LSN range differs";
    else if (is->size_bytes != want->size_bytes)
        what = "its size differs";
    else if (is->entries != want->entries || is->raw_bytes != want->raw_bytes ||
             is->checksum != want->checksum)
        what = "its content differs";
    if (!what)
        return 0;
    return pfs_fail(PFS_ECORRUPT, "%s: footer at offset %llu: not the layer that was expected: %s",
                    name, (unsigned long long)(is->size_bytes - PFS_LAYER_FOOTER_BYTES), what);
}

/* Blocks are two thirds full, except with large values, and there are no more keys than entries. A
 * wrong estimate costs another request. */
uint64_t pfs_layer_tail_bytes(const struct pfs_layer_info *info)
{
    const uint64_t blocks = info->raw_bytes / PFS_LAYER_BLOCK_TARGET * 3 / 2;
    const uint64_t len = blocks * PFS_LAYER_INDEX_ENTRY_BYTES + pfs_bloom_bytes(info->entries) +
                         PFS_LAYER_FOOTER_BYTES;

    return pfs_min64(info->size_bytes, pfs_max64(len, TAIL_MIN));
}

static int read_footer(struct pfs_layer *layer, struct pfs_pooled_file *copy,
                       struct pfs_layer_ahead *ahead)
{
    unsigned char bytes[PFS_LAYER_FOOTER_BYTES];
    uint64_t size = layer->info.size_bytes;
    int err = 0;

    if (copy == &layer->here)
        err = pfs_layer_size(layer, copy, &size);
    if (err)
        return err;
    if (size < PFS_LAYER_HEADER_BYTES + PFS_LAYER_FOOTER_BYTES)
        return pfs_fail(PFS_ECORRUPT, "%s: truncated at offset %llu: too short for a layer",
                        copy->name, (unsigned long long)size);
    if (copy == &layer->object_file) {
        const uint64_t len = pfs_layer_tail_bytes(&layer->info);

        err = pfs_layer_ahead_fill(layer, ahead, len, size - len);
    }
    if (!err)
        err = pfs_layer_pread(layer, copy, ahead, bytes, sizeof(bytes), size - sizeof(bytes));
    if (!err)
        err = pfs_layer_footer_decode(bytes, copy->name, size, &layer->footer);
    if (!err && layer->expected)
        err = check_expected(copy->name, &layer->footer.info, &layer->info);
    return err;
}

static int take_footer(struct pfs_layer *layer, struct pfs_pooled_file *copy, void *ahead)
{
    const uint64_t size = layer->info.size_bytes, len = pfs_layer_tail_bytes(&layer->info);
    int err = read_footer(layer, copy, ahead);

    if (err == PFS_ECORRUPT && pfs_layer_distrust(layer, copy, ahead, size - len, len))
        err = read_footer(layer, copy, ahead);
    return err;
}

/* --- index and filter ------------------------------------------------------------------------- */

/* Decode one entry of the index, and set the next one's offset. Returns why it is invalid, or
 * NULL. */
static const char *index_entry(const struct pfs_layer *layer, const unsigned char *p,
                               struct pfs_layer_index *e, uint64_t offset)
{
    uint32_t stored = pfs_get32(p + PFS_LAYER_INDEX_STORED);
    uint32_t raw = pfs_get32(p + PFS_LAYER_INDEX_STORED + 4);

    if (p[1] > (layer->footer.version > 1) || !pfs_all_zero(p + 2, 6))
        return "reserved bytes aren't zero";
    if (raw < PFS_LAYER_RAW_MIN || raw > PFS_LAYER_RAW_MAX || stored == 0 || stored > raw)
        return "impossible length of a block";
    if (stored > layer->footer.index_offset - offset)
        return "a block extends into the index";
    if ((offset + stored) >> PFS_LAYER_OFFSET_BITS)
        return "the layer is too large";
    *e = (struct pfs_layer_index){
        .type = p[0],
        .a = pfs_get64(p + 8),
        .b = pfs_get64(p + 16),
        .lsn = pfs_get64(p + 24),
        .offset = offset,
        .begins_key = p[1],
        .raw_len = raw,
        .checksum = pfs_get64(p + PFS_LAYER_INDEX_CHECKSUM),
    };
    e[1].offset = offset + stored;
    return NULL;
}

int pfs_layer_decode_entries(const struct pfs_layer *layer, const unsigned char *stored, uint32_t n,
                             uint64_t offset, struct pfs_layer_index *out)
{
    out[n] = (struct pfs_layer_index){.offset = offset};
    for (uint32_t i = 0; i < n; i++) {
        const size_t at = (size_t)i * PFS_LAYER_INDEX_ENTRY_BYTES;
        struct pfs_layer_index *e = &out[i];
        const char *fault = index_entry(layer, stored + at, e, offset);

        if (!fault && i > 0) {
            struct pfs_key key = pfs_layer_index_key(e), before = pfs_layer_index_key(e - 1);

            if (pfs_version_cmp(&before, e[-1].lsn, &key, e->lsn) >= 0)
                fault = "blocks out of order";
        }
        if (fault)
            return pfs_fail(PFS_ECORRUPT, "%s: index at offset %llu: %s", layer->name,
                            (unsigned long long)(layer->footer.index_offset + at), fault);
        offset = e[1].offset;
    }
    return 0;
}

/* The parts of a layer, before they are added to it. */
struct tail {
    unsigned char *stored; /* the index, with the frames of the dictionaries */
    struct pfs_layer_index *index;
    unsigned char *filter, *frames;
    struct pfs_dictionaries *dictionaries;
};

static int decode_tail(struct pfs_layer *layer, struct tail *t)
{
    const struct pfs_layer_footer *f = &layer->footer;
    const uint64_t frames_len = pfs_layer_frames_len(layer);
    int err =
        pfs_layer_decode_entries(layer, t->stored, f->blocks, PFS_LAYER_HEADER_BYTES, t->index);

    if (!err && t->index[f->blocks].offset != f->index_offset)
        err = pfs_fail(PFS_ECORRUPT, "%s: bytes at offset %llu belong to no block", layer->name,
                       (unsigned long long)t->index[f->blocks].offset);
    if (!err && t->frames) {
        memcpy(t->frames, t->stored + f->index_len - frames_len, frames_len);
        pfs_index_part_value(t->frames);
        err = pfs_layer_unpack_dictionaries(layer, t->frames, &t->dictionaries);
    }
    if (!err && !layer->outline)
        err = pfs_layer_make_outline(layer, t->index, t->stored);
    return err;
}

static int read_index_and_filter(struct pfs_layer *layer, struct pfs_layer_ahead *ahead)
{
    const struct pfs_layer_footer *f = &layer->footer;
    const uint64_t frames_len = pfs_layer_frames_len(layer);
    struct tail t = {.stored = malloc(f->index_len + 1),
                     .index = pfs_index_part_create((f->blocks + (size_t)1) * sizeof(*t.index)),
                     .filter = pfs_index_part_create(f->filter_len),
                     .frames = frames_len ? pfs_index_part_create(frames_len) : NULL};
    int err = PFS_ENOMEM;

    if (t.stored && t.index && t.filter && (t.frames || !frames_len))
        err = pfs_layer_read_tail(layer, ahead, t.stored, t.filter);
    else
        (void)pfs_fail(err, "%s: out of memory for its index", layer->name);
    if (!err)
        err = decode_tail(layer, &t);
    free(t.stored);
    if (err) {
        pfs_index_part_destroy(t.index);
        pfs_index_part_destroy(t.filter);
        pfs_index_part_destroy(t.frames);
        pfs_index_part_destroy(t.dictionaries);
        return err;
    }
    pfs_index_part_add(layer, (void *)&layer->filter, t.filter);
    pfs_index_part_add(layer, (void *)&layer->frames, t.frames);
    pfs_index_part_add(layer, (void *)&layer->dictionaries, t.dictionaries);
    pfs_index_part_add(layer, (void *)&layer->index, t.index);
    return 0;
}

/* --- all of it -------------------------------------------------------------------------------- */

/* Once there is an outline, readers use the footer, so it isn't written again. */
static int load_rebuilt(struct pfs_layer *layer)
{
    int err = pfs_layer_rebuild(layer);

    if (!err && !layer->outline)
        err = pfs_layer_footer_decode(layer->rebuilt + layer->rebuilt_len - PFS_LAYER_FOOTER_BYTES,
                                      layer->name, layer->info.size_bytes, &layer->footer);
    return err ? err : read_index_and_filter(layer, NULL);
}

static int load(struct pfs_layer *layer)
{
    struct pfs_layer_ahead ahead = {0};
    int err = layer->outline ? 0 : pfs_layer_take_any(layer, take_footer, &ahead);

    if (!err)
        err = read_index_and_filter(layer, &ahead);
    if (err == PFS_ECORRUPT)
        err = load_rebuilt(layer);
    pfs_layer_ahead_release(&ahead);
    layer->loaded = layer->outline != NULL;
    return err;
}

/* whole: an outline isn't enough. */
static bool is_loaded(const struct pfs_layer *layer, bool whole)
{
    if (!layer->loaded)
        return false;
    return !whole ||
           (layer->index && layer->filter && (layer->frames || !pfs_layer_frames_len(layer)));
}

static int load_once(struct pfs_layer *layer, bool whole)
{
    int err;

    pfs_low_priority_pause();
    pfs_mutex_lock(&layer->load_mu);
    err = is_loaded(layer, whole) ? 0 : load(layer);
    pthread_mutex_unlock(&layer->load_mu);
    pfs_low_priority_resume();
    return err;
}

static int pin(struct pfs_layer *layer, bool whole)
{
    int err = 0;

    layer->pins++;
    if (!is_loaded(layer, whole))
        err = pfs_is_impatient() ? PFS_EAGAIN : load_once(layer, whole);
    if (err)
        pfs_layer_unpin(layer);
    return err;
}

int pfs_layer_pin(struct pfs_layer *layer)
{
    const int err = pin(layer, true);

    if (!err) {
        pfs_index_part_use(layer->index);
        pfs_index_part_use(layer->filter);
    }
    return err;
}

int pfs_layer_hold(struct pfs_layer *layer)
{
    return pin(layer, false);
}

/* Load the index if that takes no request. Errors are ignored: a reader that needs the layer loads
 * it again, and rebuilds or reports what is damaged. */
static void load_if_at_hand(struct pfs_layer *layer)
{
    struct pfs_layer_ahead ahead = {0};

    assert(!pfs_is_impatient());
    pfs_impatient(true);
    if (!layer->outline && !read_footer(layer, &layer->object_file, &ahead) &&
        !read_index_and_filter(layer, &ahead))
        layer->loaded = true;
    pfs_impatient(false);
    pfs_layer_ahead_release(&ahead);
}

bool pfs_layer_try_hold(struct pfs_layer *layer)
{
    layer->pins++;
    if (!layer->loaded && pthread_mutex_trylock(&layer->load_mu) == 0) {
        load_if_at_hand(layer);
        pthread_mutex_unlock(&layer->load_mu);
    }
    if (layer->loaded)
        return true;
    pfs_layer_unpin(layer);
    return false;
}

void pfs_layer_unpin(struct pfs_layer *layer)
{
    const unsigned before = layer->pins--;

    assert(before > 0);
}

int pfs_layer_load(struct pfs_layer *layer)
{
    const int err = pfs_layer_pin(layer);

    if (!err)
        pfs_layer_unpin(layer);
    return err;
}
