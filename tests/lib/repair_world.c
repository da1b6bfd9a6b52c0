#include "tests/lib/repair_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/repair/repair.h"
#include "fs/store/merge/store_merge.h"
#include "tests/lib/memio.h"

#define DIR "branches/1"

/* --- the volume ------------------------------------------------------------------------------- */

void world_close_volume(struct world *w)
{
    pfs_tree_close(w->p->c->tree);
    assert_int_equal(pfs_store_close(w->p->store), 0);
}

void world_keep(struct world *w, pfs_lsn horizon)
{
    pfs_lsn pins[] = {w->pin, w->second_pin};
    const struct pfs_retain rule = {
        .horizon = horizon, .pins = pins, .n_pins = (w->pin != 0) + (w->second_pin != 0)};

    w->horizon = horizon;
    assert_int_equal(pfs_store_set_retain(w->p->store, &rule), 0);
}

void world_open_volume(struct world *w)
{
    struct calls *c = w->p->c;

    fixture_open_store(c->x);
    w->p->store = c->x->store;
    c->tree = fixture_open_tree(c->x);
    world_keep(w, pfs_store_horizon(w->p->store));
}

void world_set_snapshot(struct world *w, pfs_lsn lsn)
{
    const struct pfs_snapshot_ref snapshot = {.name = "s", .branch = 1, .lsn = lsn};
    const struct pfs_snapshot_ref second = {.name = "t", .branch = 1, .lsn = w->second_pin};
    struct pfs_catalog c;

    w->pin = lsn;
    assert_int_equal(pfs_catalog_init(&c, 1), 0);
    if (lsn)
        assert_int_equal(pfs_catalog_add_snapshot(&c, &snapshot), 0);
    if (second.lsn)
        assert_int_equal(pfs_catalog_add_snapshot(&c, &second), 0);
    assert_int_equal(pfs_catalog_write(w->p->c->x->io, &c), 0);
    pfs_catalog_release(&c);
}

void world_end(struct world *w)
{
    past_overwrite_all(w->p);
    past_keep_only(w->p, 0);
    past_merge_all(w->p);
    past_end(w->p);
    for (unsigned i = 0; w->copies[i]; i++)
        w->copies[i]->ops->destroy(w->copies[i]);
    free(w);
}

void world_back_up(struct world *w)
{
    assert_null(w->copies[COPIES_MAX - 1]);
    world_close_volume(w);
    world_open_volume(w);
    memmove(w->copies + 1, w->copies, COPIES_MAX * sizeof(struct pfs_io *));
    w->copies[0] = memio_copy(w->p->c->x->io);
}

void world_note_state(struct world *w)
{
    assert_true(w->n_states < STATES_MAX);
    w->states[w->n_states] = w->p->now;
    w->states[w->n_states++].lsn = pfs_store_head(w->p->store);
}

void world_flush(struct world *w)
{
    assert_int_equal(pfs_store_flush(w->p->store), 0);
}

void world_update(struct world *w, unsigned file, unsigned block)
{
    struct past *p = w->p;
    unsigned char *page = p->now.bytes[file] + (size_t)block * PAGE;
    struct pfs_handle *h = calls_open(p->c, p->ino[file]);

    page[rng_below(&p->rng, 4)] ^= 1; /* so that a later update often takes it back */
    calls_write(p->c, h, page, PAGE, (uint64_t)block * PAGE);
    pfs_tree_release(p->c->tree, h);
    p->now.size[file] = pfs_max64(p->now.size[file], (block + UINT64_C(1)) * PAGE);
}

void world_update_all(struct world *w)
{
    for (unsigned i = 0; i < FILES * PAGES; i++)
        world_update(w, i / PAGES, i % PAGES);
}

void world_remove_layer(struct world *w, unsigned run)
{
    struct pfs_io *io = w->p->c->x->io;

    assert_int_equal(io->ops->unlink(io, pfs_layer_name(w->p->store->runs[run]->layers[0].layer)),
                     0);
}

uint64_t world_unreadable(struct world *w)
{
    uint64_t lost = past_unreadable(w->p, &w->p->now);

    for (const struct contents *s = w->states; s < w->states + w->n_states; s++)
        if (s->lsn >= w->horizon || s->lsn == w->pin || s->lsn == w->second_pin)
            lost |= past_unreadable(w->p, s);
    return lost;
}

/* --- the repair ------------------------------------------------------------------------------- */

static int put(void *ctx, const struct pfs_manifest_layer *l, const void *bytes)
{
    struct world *w = ctx;
    char name[256];

    pfs_manifest_layer_name(name, DIR, l->number);
    memio_put(w->p->c->x->io, name, bytes, l->info.size_bytes);
    w->n_put++;
    return 0;
}

static void failed(void *ctx, const char *text)
{
    struct world *w = ctx;

    snprintf(w->why, sizeof(w->why), "%s", text);
}

static int refuse_name(void *ctx, const char *name)
{
    (void)ctx;
    fail_msg("%s was left in the scratch directory", name);
    return 0;
}

/* The volume's own journal has all of these short histories, so it would always be enough. */
static void repair_closed(struct world *w)
{
    struct pfs_io *io = w->p->c->x->io, *files = memio_copy(io);
    struct pfs_volume_info volume = {.page_size = PAGE};
    struct pfs_manifest m;
    struct pfs_catalog c;
    const struct pfs_repair how = {.volume = &volume,
                                   .catalog = &c,
                                   .files = files,
                                   .sources.disks = w->copies,
                                   .scratch = memio_create(),
                                   .scope = PFS_REPAIR_ALL,
                                   .put = put,
                                   .failed = failed,
                                   .ctx = w};
    uint64_t next_layer;

    assert_int_equal(pfs_io_remove_tree(files, DIR "/journal"), 0);
    assert_int_equal(pfs_catalog_read(io, &c), 0);
    assert_int_equal(pfs_manifest_read(io, DIR, &m), 0);
    memcpy(volume.uuid, m.uuid, sizeof(m.uuid));
    next_layer = m.next_layer;
    if (pfs_repair_branch(&how, &m))
        fail_msg("seed %u: %s", (unsigned)w->p->seed, pfs_err_message());
    w->n_new += (unsigned)(m.next_layer - next_layer);
    assert_int_equal(pfs_manifest_write(io, DIR, &m), 0);
    assert_int_equal(how.scratch->ops->list(how.scratch, ".", refuse_name, NULL), 0);
    how.scratch->ops->destroy(how.scratch);
    files->ops->destroy(files);
    pfs_manifest_release(&m);
    pfs_catalog_release(&c);
}

void world_repair(struct world *w)
{
    world_close_volume(w);
    repair_closed(w);
    world_open_volume(w);
}

void world_trim_journal(struct pfs_io *copy)
{
    struct pfs_manifest m;
    size_t len;
    unsigned char *segment = memio_bytes(copy, DIR "/journal/0000000001000000.seg", &len);

    assert_non_null(segment);
    assert_int_equal(pfs_manifest_read(copy, DIR, &m), 0);
    memset(segment + PFS_SEGMENT_HEADER, 0, m.flushed - PFS_LSN_FIRST);
    pfs_manifest_release(&m);
}

void world_back_up_trimmed(struct world *w)
{
    world_back_up(w);
    world_trim_journal(w->copies[0]);
}
