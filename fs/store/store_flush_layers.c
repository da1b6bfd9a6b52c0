/* Writes a frozen memtable to layer files: one for each long sequence of appended pages
 * (appended_pages.h), and one for whatever lies before, between or after these. */
#include <string.h>

#include "fs/store/appended_pages.h"
#include "fs/store/memtable_write.h"
#include "fs/store/merge/compact.h"
#include "fs/store/store_impl.h"

struct flush {
    struct pfs_store *s;
    const struct pfs_memtable *mt;
    struct pfs_manifest_run *run;
};

static int read_payload(void *store, const void *version, void *out)
{
    return pfs_store_payload(store, version, out);
}

/* Write the versions in [first, end) to a new layer, and add it to the run. */
static int write_layer(const struct flush *f, const struct pfs_mem_version *first,
                       const struct pfs_mem_version *end)
{
    struct pfs_store *s = f->s;
    struct pfs_manifest_layer l = {
        .number = pfs_store_layer_number(s),
        .info = {.branch = s->config.branch_id, .lsn_from = f->run->from, .lsn_to = f->run->to}};
    struct pfs_layer_writer *w;
    char name[256];
    int err;

    pfs_manifest_layer_name(name, s->dir, l.number);
    memcpy(l.info.uuid, s->config.uuid, sizeof(l.info.uuid));
    err = pfs_layer_writer_create(s->io, name, &l.info, pfs_store_layer_style(s), &w);
    if (err)
        return err;
    if (s->config.threads)
        pfs_layer_writer_set_threads(w, s->config.threads);
    pfs_layer_writer_set_sources(w, read_payload, s);
    err = pfs_memtable_write(f->mt, first, end, w);
    if (!err)
        err = pfs_layer_writer_finish(w, &l.info);
    if (!err)
        pfs_layer_writer_keys(w, &l.first, &l.last, &l.lost);
    pfs_layer_writer_destroy(w);
    if (!err)
        err = pfs_manifest_run_add(f->run, &l);
    if (err)
        (void)!s->io->ops->unlink(s->io, name);
    return err;
}

/* Find the next sequence of appended pages, as pfs_appended_find() does. */
static const struct pfs_mem_version *find_appended(struct pfs_store *s,
                                                   const struct pfs_mem_version *from,
                                                   const struct pfs_mem_version **end_out)
{
    struct pfs_source_set *sources;
    const struct pfs_mem_version *first;

    sources = pfs_store_sources(s);
    first = pfs_appended_find(
        &(struct pfs_appended_search){.previous = sources->n_runs ? sources->runs[0] : NULL,
                                      .min_bytes =
                                          pfs_store_layer_bytes(s) / PFS_COMPACT_KEEP_PART},
        from, end_out);
    pfs_source_set_put(sources);
    return first;
}

int pfs_store_write_layers(struct pfs_store *s, const struct pfs_memtable *mt,
                           struct pfs_manifest_run *run)
{
    const struct flush f = {.s = s, .mt = mt, .run = run};
    const struct pfs_mem_version *at = pfs_memtable_first(mt), *first, *end;
    int err = 0;

    while (!err && (first = find_appended(s, at, &end)) != NULL) {
        if (first != at)
            err = write_layer(&f, at, first);
        if (!err)
            err = write_layer(&f, first, end);
        at = end;
    }
    if (!err)
        err = write_layer(&f, at, NULL);
    return err ? err : s->io->ops->sync_dir(s->io, s->layers_dir);
}

void pfs_store_remove_layers(struct pfs_store *s, const struct pfs_manifest_run *run)
{
    for (unsigned i = 0; i < run->n_layers; i++) {
        char name[256];

        if (pfs_manifest_layer_is_kept(run, &run->layers[i]))
            continue; /* a kept layer's file still belongs to one of the merge's inputs */
        pfs_manifest_layer_name(name, s->dir, run->layers[i].number);
        (void)!s->io->ops->unlink(s->io, name); /* if this fails, the next mount removes it */
    }
}
