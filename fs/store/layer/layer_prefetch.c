#include "fs/store/layer/layer_prefetch.h"

#include "base/bytes.h"
#include "fs/store/layer/layer_impl.h"

#define MIB (UINT64_C(1) << 20)
/* Fetching so many more bytes costs less than another request. */
#define CHEAP_BYTES        MIB
#define DICTIONARIES_BYTES (UINT64_C(64) << 10) /* at most; they are stored with the index */

#define READER_MIN_BYTES   (UINT64_C(128) << 10) /* a few adjacent blocks may be chance */
#define READER_AHEAD_BYTES (24 * MIB)

#define START_LAYERS      48
#define SMALL_FILE_PAGES  1024 /* a segment of WAL has more */
#define START_PAGES       256  /* of each small file */
#define START_BYTES       (32 * MIB)
#define START_LAYER_BYTES (8 * MIB)

static void prefetch(struct pfs_layer *layer, uint64_t from, uint64_t to, enum pfs_prefetch need)
{
    struct pfs_file_pool *pool = pfs_block_cache_files(layer->cache);
    struct pfs_file *file;

    to = pfs_min64(to, layer->info.size_bytes);
    if (from >= to || pfs_file_pool_get(pool, &layer->object_file, &file))
        return;
    if (file->ops->prefetch)
        file->ops->prefetch(file, from, to - from, need);
    pfs_file_pool_put(pool, &layer->object_file);
}

/* A small layer comes whole. */
static void prefetch_index(struct pfs_layer *layer)
{
    const uint64_t size = layer->info.size_bytes;
    const uint64_t len = pfs_layer_tail_bytes(&layer->info) + DICTIONARIES_BYTES;

    if (!layer->loaded)
        prefetch(layer, size <= pfs_max64(len, CHEAP_BYTES) ? 0 : size - len, size,
                 PFS_PREFETCH_SURE);
}

/* --- one layer in order ----------------------------------------------------------------------- */

void pfs_layer_note_read(struct pfs_layer *layer, struct pfs_layer_reader *reader, uint64_t offset,
                         uint64_t len)
{
    const uint64_t end = offset + len;
    uint64_t window;

    /* A buffer is refilled from the first block that it has only a part of. */
    if (offset > reader->next || end <= reader->next || reader->next == 0) {
        *reader = (struct pfs_layer_reader){.next = end, .announced = end};
        return;
    }
    reader->read_bytes += end - reader->next;
    reader->next = end;
    window = pfs_min64(4 * reader->read_bytes, READER_AHEAD_BYTES);
    if (reader->read_bytes < READER_MIN_BYTES || reader->announced > end + window * 3 / 4)
        return;
    prefetch(layer, pfs_max64(reader->announced, end), end + window, PFS_PREFETCH_SURE);
    reader->announced = end + window;
}

/* --- a range of keys -------------------------------------------------------------------------- */

static bool begins_by(const struct pfs_run *run, unsigned i, const struct pfs_key *last)
{
    return i < run->n && pfs_key_cmp(&run->layers[i].first, last) <= 0;
}

void pfs_run_prefetch_indexes(const struct pfs_run *run, const struct pfs_key *first,
                              const struct pfs_key *last)
{
    for (unsigned i = pfs_run_seek(run, first); begins_by(run, i, last); i++)
        if (run->layers[i].layer->away)
            prefetch_index(run->layers[i].layer);
}

bool pfs_run_prefetch_keys(const struct pfs_run *run, const struct pfs_key *first,
                           const struct pfs_key *last, bool is_long, uint64_t *bytes)
{
    bool is_complete = true;

    for (unsigned i = pfs_run_seek(run, first); begins_by(run, i, last); i++) {
        struct pfs_layer *layer = run->layers[i].layer;
        uint64_t from, to;

        if (!layer->away)
            continue;
        if (!pfs_layer_try_hold(layer)) {
            prefetch_index(layer);
            is_complete = false;
            continue;
        }
        pfs_layer_find_range(layer, first, last, &from, &to);
        pfs_layer_unpin(layer);
        *bytes += to - from;
        prefetch(layer, from, is_long ? pfs_round_up(to, CHEAP_BYTES) : to, PFS_PREFETCH_SURE);
    }
    return is_complete;
}

/* --- a start ---------------------------------------------------------------------------------- */

struct start {
    struct pfs_layer *layers[START_LAYERS];
    unsigned n;
};

static bool has_metadata(const struct pfs_run_layer *l)
{
    return l->first.type != PFS_KEY_PAGE || l->last.type != PFS_KEY_PAGE;
}

static bool has_small_files(const struct pfs_run_layer *l)
{
    return !has_metadata(l) && l->last.a - l->first.a > 1;
}

/* Old runs and low inode numbers come first, because a database makes its catalogs first. */
static void choose_layers(struct start *start, struct pfs_run *const *runs, unsigned n_runs,
                          bool (*is_wanted)(const struct pfs_run_layer *))
{
    while (n_runs-- > 0) {
        const struct pfs_run *run = runs[n_runs];

        for (unsigned i = 0; i < run->n && start->n < START_LAYERS; i++)
            if (run->layers[i].layer->away && is_wanted(&run->layers[i]))
                start->layers[start->n++] = run->layers[i].layer;
    }
}

/* Whether the file in which a block begins has only low pages in this layer. */
static bool is_of_small_file(const struct pfs_layer_index *e, const struct pfs_layer_index *end)
{
    const struct pfs_layer_index *last = e;

    while (last + 1 < end && last[1].type == e->type && last[1].a == e->a &&
           last->b < SMALL_FILE_PAGES)
        last++;
    return last->b < SMALL_FILE_PAGES;
}

/* A block that skips inodes may contain whole small files. */
static bool is_for_start(const struct pfs_layer_index *e, const struct pfs_layer_index *end)
{
    if (e->type != PFS_KEY_PAGE)
        return e->type < PFS_KEY_PAGE;
    return e[1].a > e->a + 1 || (e->b < START_PAGES && is_of_small_file(e, end));
}

/* Returns how many bytes it has prefetched. The layer's index is pinned. */
static uint64_t prefetch_start_blocks(struct pfs_layer *layer, uint64_t max_bytes)
{
    const struct pfs_layer_index *index = layer->index, *end = index + layer->footer.blocks;
    uint64_t from = 0, to = 0, bytes = 0;

    for (const struct pfs_layer_index *e = index; e < end; e++) {
        if (!is_for_start(e, end))
            continue;
        if (to == 0 || e->offset - to > CHEAP_BYTES / 2) {
            prefetch(layer, from, to, PFS_PREFETCH_GUESS);
            bytes += to - from;
            from = to = e->offset;
        }
        if (bytes + e[1].offset - from > max_bytes)
            break;
        to = e[1].offset;
    }
    prefetch(layer, from, to, PFS_PREFETCH_GUESS);
    return bytes + to - from;
}

void pfs_runs_prefetch_start(struct pfs_run *const *runs, unsigned n_runs)
{
    struct start start = {.n = 0};
    uint64_t left_bytes = START_BYTES;

    choose_layers(&start, runs, n_runs, has_metadata);
    choose_layers(&start, runs, n_runs, has_small_files);
    for (unsigned i = 0; i < start.n; i++)
        prefetch_index(start.layers[i]);
    for (unsigned i = 0; i < start.n; i++) {
        if (pfs_layer_pin(start.layers[i]))
            return; /* the store may be away, and each further layer would wait as long */
        left_bytes -=
            prefetch_start_blocks(start.layers[i], pfs_min64(left_bytes, START_LAYER_BYTES));
        pfs_layer_unpin(start.layers[i]);
    }
}
