#include "tests/lib/page_history.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/layer/layer_impl.h"
#include "fs/store/store_impl.h"
#include "tests/lib/memio.h"

/* With an odd seed, a third of it is constant, so that blocks are compressed and sliced. */
void past_write(struct past *p, unsigned file, uint64_t offset, size_t len)
{
    struct pfs_handle *h = calls_open(p->c, p->ino[file]);
    unsigned char *bytes = p->now.bytes[file] + offset;

    for (size_t i = 0; i < len; i += 8)
        memcpy(bytes + i, &(uint64_t){rng_next(&p->rng)}, pfs_min64(8, len - i));
    memset(bytes, 'x', p->seed % 2 ? len / 3 : 0);
    calls_write(p->c, h, bytes, len, offset);
    pfs_tree_release(p->c->tree, h);
    p->now.size[file] = pfs_max64(p->now.size[file], offset + len);
}

void past_change(struct past *p)
{
    const unsigned file = (unsigned)rng_below(&p->rng, FILES);
    const uint64_t offset = rng_below(&p->rng, PAGES) * PAGE;

    if (rng_one_in(&p->rng, 12)) {
        calls_truncate(p->c, p->ino[file], offset);
        memset(p->now.bytes[file] + offset, 0, PAGES * PAGE - offset);
        p->now.size[file] = offset;
    } else {
        past_write(p, file, offset, rng_one_in(&p->rng, 2) ? PAGE : 100);
    }
}

void past_overwrite_all(struct past *p)
{
    for (unsigned i = 0; i < FILES * PAGES; i++)
        past_write(p, i / PAGES, (uint64_t)i % PAGES * PAGE, PAGE);
    assert_int_equal(pfs_store_flush(p->store), 0);
}

struct past *past_begin_empty(uint64_t seed)
{
    struct past *p = calloc(1, sizeof(*p));
    void *state;

    assert_int_equal(calls_setup(&state), 0);
    p->c = state;
    p->store = p->c->x->store;
    p->seed = seed;
    p->rng = rng_make(seed);
    for (unsigned i = 0; i < FILES; i++)
        p->ino[i] = calls_file(p->c, PFS_ROOT_INO, (char[]){(char)('a' + i), 0});
    return p;
}

struct past *past_begin(uint64_t seed)
{
    struct past *p = past_begin_empty(seed);

    past_overwrite_all(p);
    return p;
}

void past_end(struct past *p)
{
    assert_int_equal(calls_teardown(&(void *){p->c}), 0);
    free(p);
}

unsigned char *past_damage(struct past *p, unsigned run, uint64_t which)
{
    struct pfs_layer *layer = p->store->runs[run]->layers[0].layer;
    unsigned char *at;
    size_t len;

    assert_int_equal(pfs_layer_load(layer), 0);
    assert_true(layer->footer.blocks > 1);
    at = memio_bytes(p->c->x->io, layer->name, &len) +
         layer->index[which == INODES ? 0 : 1 + which % (layer->footer.blocks - 1)].offset + 9;
    *at ^= 1;
    pfs_block_cache_drop(layer->cache, layer->owner, layer->footer.blocks);
    return at;
}

uint64_t past_unreadable(struct past *p, const struct contents *want)
{
    struct pfs_tree_config config = {.branch_id = 1};
    unsigned char page[PAGE];
    struct pfs_tree *tree;
    uint64_t lost = 0;

    assert_int_equal(pfs_store_view_open(p->store, want->lsn ? want->lsn : pfs_store_head(p->store),
                                         &config.store),
                     0);
    config.name_seed = 42;
    assert_int_equal(pfs_tree_open(&config, &tree), 0);
    for (unsigned i = 0; i < FILES * PAGES; i++) {
        const uint64_t offset = (uint64_t)i % PAGES * PAGE, size = want->size[i / PAGES];
        struct pfs_handle *h;
        size_t len;
        int err;

        assert_int_equal(pfs_tree_open_file(tree, p->ino[i / PAGES], 0, &h), 0);
        err = pfs_file_read(tree, h, page, PAGE, offset, &len);
        pfs_tree_release(tree, h);
        if (err == PFS_ECORRUPT)
            lost |= UINT64_C(1) << i;
        else if (err || len != pfs_min64(PAGE, size - pfs_min64(size, offset)) ||
                 memcmp(page, want->bytes[i / PAGES] + offset, len) != 0)
            fail_msg("seed %u: page %u is wrong", (unsigned)p->seed, i);
    }
    pfs_tree_close(tree);
    assert_int_equal(pfs_store_close(config.store), 0);
    return lost;
}

void past_keep_only(struct past *p, pfs_lsn pin)
{
    const struct pfs_retain r = {
        .horizon = pfs_store_head(p->store), .pins = &pin, .n_pins = pin != 0};

    assert_int_equal(pfs_store_set_retain(p->store, &r), 0);
}

void past_merge_all(struct past *p)
{
    if (pfs_store_compact(p->store, PFS_COMPACT_FULL, NULL, NULL))
        fail_msg("seed %u: %s", (unsigned)p->seed, pfs_err_message());
    assert_int_equal(pfs_store_verify(p->store, NULL, NULL), 0);
}
