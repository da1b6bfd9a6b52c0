#include "tests/lib/branch_sketch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/marks/marks.h"
#include "fs/volume/volume_dir.h"

#define INO 100

static unsigned position_of(pfs_lsn lsn)
{
    return (unsigned)((lsn - PFS_LSN_FIRST) / 8);
}

/* Two versions of a page differ in each byte, so that no merge turns one into a delta. */
static void fill_page(unsigned char *page, const struct pfs_version *v)
{
    memset(page, (int)(v->key.b + position_of(v->lsn)), SKETCH_PAGE);
}

/* --- writing ---------------------------------------------------------------------------------- */

static void add_version(struct pfs_layer_writer *w, const char *word)
{
    static const unsigned char delta[] = {0, 0, 1, 0, 0xff}; /* sets the first byte */
    unsigned char data[SKETCH_PAGE];
    char *suffix;
    struct pfs_version v = {.lsn = SKETCH_LSN(strtoul(word + 1, &suffix, 10)), .data = data};

    v.key = *word == 'm' ? pfs_key(PFS_KEY_MARK, PFS_MARK_TIME, 0)
                         : pfs_key(PFS_KEY_PAGE, INO, (uint64_t)*word);
    if (*suffix == '+') {
        v.kind = PFS_KIND_DELTA;
        v.depth = 1;
        v.data = delta;
        v.len = sizeof(delta);
    } else if (*suffix == '-') {
        v.kind = PFS_KIND_DELETE;
    } else if (*suffix == '?') {
        v.kind = PFS_KIND_LOST;
        v.len = sizeof(pfs_lsn);
        pfs_put64(data, SKETCH_LSN(strtoul(suffix + 1, NULL, 10)));
    } else {
        v.kind = PFS_KIND_VALUE;
        v.len = SKETCH_PAGE;
        fill_page(data, &v);
    }
    assert_int_equal(pfs_layer_writer_add(w, &v), 0);
}

static void add_run(struct pfs_io *io, char *text, struct pfs_manifest *m)
{
    char name[256], *flag, *rest;
    const pfs_lsn to = SKETCH_LSN(strtoul(strtok_r(text, " ", &rest), &flag, 10));
    struct pfs_manifest_layer l = {.number = m->next_layer++,
                                   .info = {.branch = 1, .lsn_from = m->flushed, .lsn_to = to}};
    struct pfs_layer_writer *w;

    memcpy(l.info.uuid, m->uuid, sizeof(m->uuid));
    pfs_manifest_layer_name(name, SKETCH_DIR, l.number);
    assert_int_equal(pfs_layer_writer_create(io, name, &l.info, 0, &w), 0);
    for (const char *word; (word = strtok_r(NULL, " ", &rest)) != NULL;)
        add_version(w, word);
    assert_int_equal(pfs_layer_writer_finish(w, &l.info), 0);
    pfs_layer_writer_keys(w, &l.first, &l.last, &l.lost);
    pfs_layer_writer_destroy(w);

    if (*flag == '!')
        assert_int_equal(io->ops->unlink(io, name), 0);
    if (*flag == '*')
        pfs_manifest_note_given_up(m, l.info.checksum);
    assert_int_equal(pfs_manifest_add_run(m, m->flushed, to), 0);
    assert_int_equal(pfs_manifest_run_add(&m->runs[m->n_runs - 1], &l), 0);
    m->flushed = m->durable = to;
}

static void write_catalog(struct pfs_io *io, unsigned snapshot)
{
    const struct pfs_snapshot_ref ref = {.name = "s", .branch = 1, .lsn = SKETCH_LSN(snapshot)};
    struct pfs_catalog c;

    assert_int_equal(pfs_catalog_init(&c, 1), 0);
    if (snapshot)
        assert_int_equal(pfs_catalog_add_snapshot(&c, &ref), 0);
    assert_int_equal(pfs_catalog_write(io, &c), 0);
    pfs_catalog_release(&c);
}

void sketch_write(struct pfs_io *io, const struct sketch *s, struct pfs_manifest *out)
{
    static const char *const dirs[] = {"branches", SKETCH_DIR, SKETCH_DIR "/layers"};
    struct pfs_path text = pfs_path("%s", s->runs);

    *out = (struct pfs_manifest){.uuid = {s->volume},
                                 .branch_id = 1,
                                 .start = SKETCH_LSN(s->start),
                                 .flushed = PFS_LSN_FIRST,
                                 .flushed_prev = 1 + s->last_record,
                                 .horizon = SKETCH_LSN(s->horizon),
                                 .next_ino = INO + 1,
                                 .next_layer = 100}; /* above those of a new volume */
    for (size_t i = 0; i < sizeof(dirs) / sizeof(*dirs); i++) {
        const int err = io->ops->mkdir(io, dirs[i]);

        assert_true(!err || err == PFS_EEXIST);
    }
    for (char *rest = text.s; rest;)
        add_run(io, strsep(&rest, "|"), out);
    assert_int_equal(pfs_manifest_write(io, SKETCH_DIR, out), 0);
    write_catalog(io, s->snapshot);
}

/* --- reading ---------------------------------------------------------------------------------- */

static struct pfs_path read_version(const struct pfs_version *v)
{
    const int letter = v->key.type == PFS_KEY_MARK ? 'm' : (int)v->key.b;
    const unsigned at = position_of(v->lsn);
    unsigned char page[SKETCH_PAGE];

    if (v->kind == PFS_KIND_LOST)
        return pfs_path("%c%u?%u", letter, at, position_of(pfs_lost_version_lsn(v, PFS_LSN_MAX)));
    if (v->kind == PFS_KIND_DELTA || v->kind == PFS_KIND_DELETE)
        return pfs_path("%c%u%c", letter, at, v->kind == PFS_KIND_DELTA ? '+' : '-');
    fill_page(page, v);
    assert_int_equal(v->len, SKETCH_PAGE);
    assert_memory_equal(v->data, page, SKETCH_PAGE);
    return pfs_path("%c%u", letter, at);
}

static struct pfs_path read_layer(struct pfs_io *io, const struct pfs_manifest_layer *l,
                                  struct pfs_block_cache *cache)
{
    struct pfs_path text = pfs_path("%u:", position_of(l->info.lsn_to));
    struct pfs_layer_cursor cur;
    struct pfs_layer *layer;
    char name[256];
    int err;

    pfs_manifest_layer_name(name, SKETCH_DIR, l->number);
    err = pfs_layer_open(io, name, &l->info, cache, &layer);
    if (err == PFS_ENOENT)
        return pfs_path("%u!:", position_of(l->info.lsn_to));
    assert_int_equal(err, 0);
    pfs_layer_cursor_init(&cur, layer);
    assert_int_equal(pfs_layer_cursor_seek(&cur, &l->first, PFS_LSN_MAX), 0);
    while (cur.valid) {
        text = pfs_path("%s %s", text.s, read_version(&cur.at).s);
        assert_int_equal(pfs_layer_cursor_next(&cur), 0);
    }
    pfs_layer_cursor_release(&cur);
    pfs_layer_close(layer);
    return text;
}

struct pfs_path sketch_read(struct pfs_io *io, const struct pfs_manifest *m)
{
    struct pfs_path text = {""};
    struct pfs_block_cache *cache;

    assert_int_equal(pfs_block_cache_create(1 << 20, &cache), 0);
    for (unsigned i = 0; i < m->n_runs; i++)
        text =
            pfs_path("%s%s%s", text.s, i ? " | " : "", read_layer(io, m->runs[i].layers, cache).s);
    pfs_block_cache_destroy(cache);
    return text;
}
