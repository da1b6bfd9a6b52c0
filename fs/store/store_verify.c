/* Checks a store's layers, the output of an unfinished merge, and the unflushed journal for
 * corruption. Reports damage by file and offset. */
#include "fs/store/store_impl.h"
#include "wal/reader.h"

struct reporter {
    pfs_store_damage_cb *cb;
    void *ctx;
    const char *file;
};

static void layer_damage(void *arg, uint64_t offset, const char *text)
{
    struct reporter *r = arg;

    if (r->cb)
        r->cb(r->ctx, r->file, offset, text);
}

static void journal_damage(struct pfs_store *s, struct reporter *r, pfs_lsn lsn)
{
    char name[PFS_SEGMENT_NAME];

    pfs_segment_name(name, s->journal_dir, pfs_segment_start(&s->segment_id, lsn));
    r->cb(r->ctx, name, PFS_SEGMENT_HEADER + pfs_segment_offset(&s->segment_id, lsn),
          pfs_err_message());
}

/* Recovery has already read the journal from the last flush on. Read it from disk again, because it
 * may have been damaged since. */
static int verify_journal(struct pfs_store *s, struct reporter *r)
{
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err;

    err = pfs_reader_create(s->io, s->journal_dir, &s->segment_id, s->manifest.flushed,
                            s->manifest.flushed_prev, &reader);
    if (err)
        return err;
    do
        err = pfs_reader_next(reader, &rec, &entries);
    while (!err);
    if (err == PFS_ETORN) /* the files of a replicated journal end anywhere */
        err = s->config.replicated ? 0 : pfs_reader_check_tail(reader);
    if (!err && pfs_reader_position(reader) < s->head)
        err = pfs_fail(PFS_ECORRUPT, "the journal ends at LSN %s, before %s",
                       pfs_lsn_print(pfs_reader_position(reader)).s, pfs_lsn_print(s->head).s);
    if (err == PFS_ECORRUPT)
        journal_damage(s, r, pfs_reader_position(reader));
    pfs_reader_destroy(reader);
    return err;
}

static int verify_run(const struct pfs_run *run, struct reporter *r)
{
    int worst = 0;

    for (unsigned i = 0; i < run->n; i++) {
        int err;

        r->file = pfs_layer_name(run->layers[i].layer);
        err = pfs_layer_verify(run->layers[i].layer, layer_damage, r);
        if (err == PFS_ENOENT) {
            layer_damage(r, 0, pfs_err_message());
            err = PFS_ECORRUPT;
        }
        if (err)
            worst = err;
    }
    return worst;
}

static int verify_merged_layer(struct pfs_store *s, const struct pfs_manifest_run *merge,
                               const struct pfs_manifest_layer *layer, struct reporter *r)
{
    struct pfs_manifest_layer copy = *layer;
    const struct pfs_manifest_run one = {
        .from = merge->from, .to = merge->to, .n_layers = 1, .layers = &copy};
    struct pfs_run *run;
    char name[256];
    int err = pfs_store_open_run(s, &one, &run);

    if (!err) {
        err = verify_run(run, r);
        pfs_run_put(run);
    } else if (err == PFS_ECORRUPT && r->cb) {
        pfs_manifest_layer_name(name, s->dir, layer->number);
        r->cb(r->ctx, name, 0, pfs_err_message());
    }
    return err;
}

int pfs_store_verify_merge(struct pfs_store *s, pfs_store_damage_cb *cb, void *ctx)
{
    /* Only the holder of compact_mu changes it. */
    const struct pfs_manifest_run *merge = s->manifest.merge;
    struct reporter r = {.cb = cb, .ctx = ctx};
    int worst = 0;

    for (unsigned i = 0; merge && i < merge->n_layers; i++) {
        const struct pfs_manifest_layer *l = &merge->layers[i];
        /* A kept layer belongs to one of the runs, too. */
        int err = pfs_manifest_layer_is_kept(merge, l) ? 0 : verify_merged_layer(s, merge, l, &r);

        if (err)
            worst = err;
    }
    return worst;
}

int pfs_store_verify(struct pfs_store *s, pfs_store_damage_cb *cb, void *ctx)
{
    struct reporter r = {.cb = cb, .ctx = ctx};
    struct pfs_source_set *sources;
    int worst = 0;

    if (s->is_view)
        return 0;
    sources = pfs_store_sources(s);
    for (unsigned i = 0; i < sources->n_runs; i++) {
        int err = verify_run(sources->runs[i], &r);

        if (err)
            worst = err;
    }
    pfs_source_set_put(sources);
    /* Verify the layers of an unfinished merge, unless it is running: then they are just being
     * written. */
    if (pthread_mutex_trylock(&s->compact_mu) == 0) {
        int err = pfs_store_verify_merge(s, cb, ctx);

        pthread_mutex_unlock(&s->compact_mu);
        if (err)
            worst = err;
    }
    if (!worst || worst == PFS_ECORRUPT) {
        int err;

        pthread_mutex_lock(&s->flush_mu); /* a flush would move the journal's start */
        err = verify_journal(s, &r);
        pthread_mutex_unlock(&s->flush_mu);
        if (err)
            worst = err;
    }
    return worst;
}
