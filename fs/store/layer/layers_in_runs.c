/* Implements the interface of layers.h over sorted runs of layer files. A lookup searches the runs
 * from newest to oldest; a scan gets one stream for each run. */
#include <stdlib.h>

#include "fs/store/layer/layers.h"

struct in_runs {
    struct pfs_layers base;
    unsigned n;
    struct pfs_run *runs[]; /* newest first */
};

/* --- one key ---------------------------------------------------------------------------------- */

/* After moving the cursor: is it on a version of the key? Otherwise PFS_ENOENT. */
static int settle(struct pfs_layers_found *f, const struct pfs_key *key, int err)
{
    if (!err && f->cursor.valid && pfs_key_cmp(&f->cursor.at.key, key) == 0) {
        f->at = f->cursor.at;
        f->whole = false;
        return 0;
    }
    pfs_layer_cursor_release(&f->cursor);
    return err ? err : PFS_ENOENT;
}

static int find(const struct pfs_layers *layers, const struct pfs_key *key, pfs_lsn lsn,
                struct pfs_layers_found *f, unsigned *touched)
{
    const struct in_runs *l = (const struct in_runs *)layers;

    for (unsigned i = 0; i < l->n; i++) {
        const struct pfs_run *run = l->runs[i];
        struct pfs_layer *layer = run->from < lsn ? pfs_run_find(run, key) : NULL;
        int err;

        if (!layer || !pfs_layer_is_worth_a_seek(layer, key))
            continue;
        ++*touched;
        pfs_layer_cursor_init(&f->cursor, layer);
        f->cursor.sweep = f->sweep;
        err = settle(f, key, pfs_layer_cursor_seek(&f->cursor, key, lsn));
        /* Whether damage is met must not depend on what is in memory. */
        if (err == PFS_ECORRUPT && !pfs_layer_may_have(layer, key))
            continue;
        f->run_from = run->from;
        if (err != PFS_ENOENT)
            return err;
        pfs_layer_note_miss(layer);
    }
    return PFS_ENOENT;
}

/* The next older version directly follows in the same layer. If it doesn't, search the older
 * runs. */
static int find_older(const struct pfs_layers *layers, struct pfs_layers_found *f,
                      unsigned *touched)
{
    const struct pfs_key key = f->at.key;
    int err = PFS_ENOENT;

    if (pfs_layer_cursor_may_have_older(&f->cursor))
        err = settle(f, &key, pfs_layer_cursor_next(&f->cursor));
    else
        pfs_layer_cursor_release(&f->cursor);
    return err == PFS_ENOENT ? find(layers, &key, f->run_from, f, touched) : err;
}

static void let_go(struct pfs_layers_found *f)
{
    pfs_layer_cursor_release(&f->cursor);
}

/* --- all keys --------------------------------------------------------------------------------- */

struct run_stream {
    struct pfs_layers_stream base;
    struct pfs_run_cursor cursor;
};

static int show(struct run_stream *s, int err)
{
    s->base.valid = !err && pfs_run_cursor_valid(&s->cursor);
    if (s->base.valid)
        s->base.at = s->cursor.in.at;
    return err;
}

static int stream_seek(struct pfs_layers_stream *stream, const struct pfs_key *key, pfs_lsn lsn)
{
    struct run_stream *s = (struct run_stream *)stream;

    return show(s, pfs_run_cursor_seek(&s->cursor, key, lsn));
}

static int stream_next(struct pfs_layers_stream *stream)
{
    struct run_stream *s = (struct run_stream *)stream;

    return show(s, pfs_run_cursor_next(&s->cursor));
}

static void stream_end(struct pfs_layers_stream *stream)
{
    struct run_stream *s = (struct run_stream *)stream;

    pfs_run_cursor_release(&s->cursor);
    free(s);
}

static int scan(const struct pfs_layers *layers, pfs_lsn from, pfs_lsn to,
                const struct pfs_key *last, pfs_layers_stream_cb *add, void *ctx)
{
    static const struct pfs_layers_stream_ops ops = {
        .seek = stream_seek, .next = stream_next, .end = stream_end};
    const struct in_runs *l = (const struct in_runs *)layers;
    int err = 0;

    for (unsigned i = 0; i < l->n && !err; i++) {
        struct run_stream *s;

        if (l->runs[i]->from >= to || l->runs[i]->to <= from)
            continue; /* it has nothing in this range */
        s = calloc(1, sizeof(*s));
        if (!s)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        s->base.ops = &ops;
        pfs_run_cursor_init(&s->cursor, l->runs[i], false);
        s->cursor.limit = *last;
        err = add(ctx, &s->base);
    }
    return err;
}

/* --- the object ------------------------------------------------------------------------------- */

static void release(struct pfs_layers *layers)
{
    struct in_runs *l = (struct in_runs *)layers;

    for (unsigned i = 0; i < l->n; i++)
        pfs_run_put(l->runs[i]);
    free(l);
}

static const struct pfs_layers_ops ops = {
    .find = find, .find_older = find_older, .let_go = let_go, .scan = scan, .release = release};

struct pfs_layers *pfs_layers_of_runs(struct pfs_run *const *runs, unsigned n_runs)
{
    struct in_runs *l = malloc(sizeof(*l) + n_runs * sizeof(struct pfs_run *));

    if (!l)
        return NULL;
    l->base.ops = &ops;
    atomic_init(&l->base.refs, 1);
    l->n = n_runs;
    for (unsigned i = 0; i < n_runs; i++)
        l->runs[i] = pfs_run_get(runs[i]);
    return &l->base;
}

struct pfs_run **pfs_layers_runs(struct pfs_layers *layers, unsigned *n_out)
{
    struct in_runs *l = layers->ops == &ops ? (struct in_runs *)layers : NULL;

    *n_out = l ? l->n : 0;
    return l ? l->runs : NULL;
}
