#include "fs/repair/repair.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/path.h"
#include "fs/layout/fetch.h"
#include "fs/layout/generations.h"
#include "fs/repair/repair_journal.h"
#include "fs/store/layer/layer_repair.h"
#include "objstore/objio.h"

#define CACHE_BYTES ((size_t)8 << 20)
#define RUNS_MAX    1024 /* of a donor; one for each segment of journal */

/* A layer that has gaps, or had. */
struct faulty_layer {
    unsigned run, layer; /* indexes in the manifest */
    struct pfs_gaps gaps;
    char why[400]; /* the first donor was of no use */
};

struct branch_repair {
    const struct pfs_repair *how;
    struct pfs_manifest *manifest;
    struct pfs_layer_places places;
    struct pfs_branch_copy own;
    struct faulty_layer *faulty; /* oldest run first */
    size_t n_faulty;
    struct pfs_repair_journal *journal;
    unsigned n_files; /* made in the scratch directory */
    bool has_failed;  /* to store a layer */
};

/* Another copy of the branch. */
struct donor {
    const char *name; /* for messages */
    struct pfs_manifest manifest;
    struct pfs_catalog catalog;
    const struct pfs_root_branch *in_root; /* if it is a state of the backup */
    struct pfs_layer_places places;
};

/* What a copy lacks, or what is of no use, is left to the next one. */
static int unless_lacking(int err)
{
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

static struct pfs_path file_name(unsigned n)
{
    return pfs_path("layer-%u", n);
}

/* The states that a copy keeps (retain.h). A manifest in a store has a horizon of at most its
 * flushed LSN, so the real one may be anywhere up to `end`. */
static int find_kept(const struct pfs_catalog *c, const struct pfs_manifest *m, pfs_lsn end,
                     struct pfs_retain *out)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, m->branch_id);
    const int err = pfs_catalog_pin_states(c, m->branch_id, out);

    out->horizon = m->n_runs > 0 && m->horizon == m->flushed ? end : m->horizon;
    if (ref && !*ref->name)
        out->ceiling = pfs_max64(m->start, pfs_catalog_reach(c, m->branch_id));
    return err;
}

/* --- the layers that have gaps ---------------------------------------------------------------- */

static struct pfs_run *opened_run(const struct branch_repair *r, const struct faulty_layer *f)
{
    return r->own.runs[r->own.n_runs - 1 - f->run];
}

static struct pfs_run_layer *opened_layer(const struct branch_repair *r,
                                          const struct faulty_layer *f)
{
    return &opened_run(r, f)->layers[f->layer];
}

static struct pfs_manifest_layer *listed_layer(const struct branch_repair *r,
                                               const struct faulty_layer *f)
{
    return &r->manifest->runs[f->run].layers[f->layer];
}

static bool is_suspect(const struct branch_repair *r, const struct faulty_layer *f)
{
    if (r->how->scope == PFS_REPAIR_ALL || listed_layer(r, f)->lost.first.type)
        return true;
    return r->how->scope == PFS_REPAIR_MISSING && pfs_layer_load(opened_layer(r, f)->layer) != 0;
}

static int examine_layer(struct branch_repair *r, unsigned run, unsigned layer)
{
    struct faulty_layer f = {.run = run, .layer = layer};
    int err = is_suspect(r, &f) ? pfs_layer_find_gaps(opened_run(r, &f), f.layer, &f.gaps) : 0;

    if (!err && f.gaps.n > 0)
        err = pfs_array_grow(&r->faulty, r->n_faulty, 1, sizeof(f));
    if (err || f.gaps.n == 0)
        free(f.gaps.at);
    else
        r->faulty[r->n_faulty++] = f;
    return err;
}

static int find_faulty(struct branch_repair *r)
{
    const struct pfs_manifest *m = r->manifest;
    int err = pfs_branch_copy_open(m, &r->places, &r->own);

    if (!err)
        err = find_kept(r->how->catalog, m, m->horizon, &r->own.kept);
    for (unsigned k = 0; k < m->n_runs; k++)
        for (unsigned i = 0; i < m->runs[k].n_layers && !err; i++)
            err = examine_layer(r, k, i);
    return err;
}

/* The end of the newest run that still has gaps; 0: none has. */
static pfs_lsn last_gap(const struct branch_repair *r)
{
    for (size_t i = r->n_faulty; i-- > 0;)
        if (r->faulty[i].gaps.n > 0)
            return r->manifest->runs[r->faulty[i].run].to;
    return 0;
}

/* --- repairing one of them -------------------------------------------------------------------- */

static int put_layer(const struct branch_repair *r, const char *name,
                     const struct pfs_manifest_layer *made)
{
    void *bytes;
    size_t len;
    int err = pfs_io_read_file(r->places.scratch, name, made->info.size_bytes, &bytes, &len);

    if (err)
        return err;
    err = r->how->put(r->how->ctx, made, bytes);
    free(bytes);
    return err;
}

/* The layer is read back, and verified, before it is stored. */
static int adopt(struct branch_repair *r, struct faulty_layer *f, const char *name,
                 struct pfs_manifest_layer *made)
{
    struct pfs_run_layer opened = {.first = made->first, .last = made->last};
    struct pfs_manifest *m = r->manifest;
    int err = pfs_layer_open(r->places.scratch, name, &made->info, r->places.cache, &opened.layer);

    if (err)
        return err;
    pfs_layer_close(opened_layer(r, f)->layer);
    *opened_layer(r, f) = opened;
    free(f->gaps.at);
    err = pfs_layer_find_gaps(opened_run(r, f), f->layer, &f->gaps);
    if (!err && f->gaps.any_damaged)
        err = pfs_fail(PFS_EIO, "a repaired layer can't be read back");
    if (made->info.checksum != listed_layer(r, f)->info.checksum)
        made->number = m->next_layer++;
    if (!err)
        err = put_layer(r, name, made);
    if (!err && made->number != listed_layer(r, f)->number)
        *listed_layer(r, f) = *made;
    return err;
}

static void note_why(struct faulty_layer *f, const char *donor_name)
{
    if (!*f->why && donor_name)
        snprintf(f->why, sizeof(f->why), "%s: %s", donor_name, pfs_err_message());
}

static int repair_layer(struct branch_repair *r, struct faulty_layer *f, const char *donor_name,
                        struct pfs_layer_repair how)
{
    int err = 0;

    how.run = f->run;
    how.layer = f->layer;
    how.gaps = &f->gaps;
    while (!err && f->gaps.n > 0) { /* once its blocks are back, its lost versions may follow */
        const struct pfs_path name = file_name(r->n_files++);
        struct pfs_manifest_layer made;

        how.name = name.s;
        err = pfs_layer_repair(&how, &made);
        if (err)
            break;
        err = adopt(r, f, name.s, &made);
        r->has_failed = err != 0;
    }
    if (err != PFS_ENOENT || r->has_failed)
        return err;
    note_why(f, donor_name);
    return 0;
}

/* --- one donor -------------------------------------------------------------------------------- */

/* The next LSN at which a donor needs a run to begin or to end. */
static pfs_lsn next_cut(const struct branch_repair *r, pfs_lsn after)
{
    pfs_lsn next = r->manifest->flushed;

    for (const struct faulty_layer *f = r->faulty; f < r->faulty + r->n_faulty; f++) {
        const pfs_lsn from = r->manifest->runs[f->run].from;

        next = from > after ? pfs_min64(next, from) : next;
        for (size_t i = 0; i < f->gaps.n; i++)
            next = f->gaps.at[i].upto > after ? pfs_min64(next, f->gaps.at[i].upto) : next;
    }
    return next;
}

/* Go a little past the last gap, to time marks that the volume still has. */
static int extend(struct branch_repair *r, const struct donor *d, struct pfs_branch_copy *copy)
{
    const pfs_lsn goal = pfs_min64(last_gap(r) + PFS_SEGMENT_SIZE, r->manifest->flushed);
    pfs_lsn before = 0;
    int err = 0;

    while (!err && copy->end < goal && copy->end > before && copy->n_runs < RUNS_MAX) {
        before = copy->end;
        err = pfs_repair_journal_extend(r->journal, d->in_root, copy, next_cut(r, before));
    }
    return err;
}

static int use_donor(struct branch_repair *r, const struct donor *d)
{
    const struct pfs_manifest *m = &d->manifest;
    const struct pfs_catalog *c = r->how->catalog;
    struct pfs_branch_copy copy;
    struct pfs_layer_repair how = {.own = &r->own,
                                   .donor = &copy,
                                   .page_size = r->how->volume->page_size,
                                   .style = pfs_catalog_layer_style(c)};
    int err;

    if (memcmp(m->uuid, r->manifest->uuid, sizeof(m->uuid)) != 0 || m->start != r->manifest->start)
        return 0;
    err = pfs_branch_copy_open(m, &d->places, &copy);
    if (!err)
        err = find_kept(&d->catalog, m, d->in_root ? pfs_root_branch_end(d->in_root) : m->horizon,
                        &copy.kept);
    if (!err)
        err = extend(r, d, &copy);
    if (!err)
        err = pfs_branch_copy_common(&r->own, &copy, &how.common);
    for (size_t i = 0; i < r->n_faulty && !err; i++)
        err = repair_layer(r, &r->faulty[i], d->name, how);
    pfs_branch_copy_release(&copy);
    return err;
}

static void release_donor(struct donor *d)
{
    pfs_manifest_release(&d->manifest);
    pfs_catalog_release(&d->catalog);
}

/* --- the donors ------------------------------------------------------------------------------- */

static int read_state(struct pfs_objstore *store, const struct pfs_root *root, struct donor *d)
{
    struct pfs_manifest manifest;
    struct pfs_catalog catalog;
    int err = d->in_root ? pfs_fetch_manifest(store, NULL, d->in_root, &manifest) : PFS_ENOENT;

    if (err)
        return err;
    d->manifest = manifest;
    err = pfs_fetch_catalog(store, NULL, root, &catalog);
    if (!err)
        d->catalog = catalog;
    return err;
}

static int use_state(struct branch_repair *r, struct pfs_objstore *store)
{
    struct donor d = {.name = store->url, .places = r->places};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    int err = pfs_root_get(store, NULL, &root, etag);

    if (err)
        return unless_lacking(err);
    d.in_root = pfs_root_find(&root, r->manifest->branch_id);
    d.places.files = d.places.objects = NULL;
    err = read_state(store, &root, &d);
    if (!err)
        err = pfs_obj_io_create(store, NULL, &d.places.objects);
    err = err ? unless_lacking(err) : use_donor(r, &d);
    if (d.places.objects)
        d.places.objects->ops->destroy(d.places.objects);
    release_donor(&d);
    pfs_root_release(&root);
    return err;
}

/* A state in cold storage, or of a newer format, is left to the next donor, too. Other errors may
 * pass, so nothing is given up because of them. */
static int unless_closed(struct branch_repair *r, const char *donor_name, int err)
{
    if (r->has_failed || (err != PFS_EACCES && err != PFS_EVERSION))
        return err;
    for (size_t i = 0; i < r->n_faulty; i++)
        note_why(&r->faulty[i], donor_name);
    return 0;
}

static int use_generation(struct branch_repair *r, uint64_t number)
{
    const struct pfs_repair_sources *sources = &r->how->sources;
    const struct pfs_path url = pfs_path("%s/%s", sources->backup->url, pfs_bundle_name(number).s);
    struct pfs_objstore *view;
    int err = pfs_objstore_open(url.s, sources->backup_options, &view);

    if (err)
        return unless_closed(r, url.s, unless_lacking(err));
    err = unless_closed(r, url.s, use_state(r, view));
    pfs_objstore_close(view);
    return err;
}

static int use_backup(struct branch_repair *r, struct pfs_objstore *backup)
{
    struct pfs_generations all = {0};
    int err = unless_closed(r, backup->url, use_state(r, backup));

    if (!err && last_gap(r) && pfs_bundle_view_base(backup) == backup)
        err = pfs_generations_list(backup, &all);
    for (size_t i = all.n; i-- > 0 && !err && last_gap(r);)
        err = use_generation(r, all.at[i].number);
    free(all.at);
    return err;
}

/* The layers that a disk doesn't have are in the volume's store. */
static int use_disk(struct branch_repair *r, struct pfs_io *disk)
{
    const struct pfs_path dir = pfs_path("branches/%" PRIu32, r->manifest->branch_id);
    struct donor d = {.name = "a local directory", .places = r->places};
    struct pfs_catalog catalog;
    int err = pfs_manifest_read(disk, dir.s, &d.manifest);

    d.places.files = disk;
    if (!err)
        err = pfs_catalog_read(disk, &catalog);
    if (!err)
        d.catalog = catalog;
    err = err ? unless_lacking(err) : use_donor(r, &d);
    release_donor(&d);
    return err;
}

static int use_journal_alone(struct branch_repair *r)
{
    const struct pfs_manifest *m = r->manifest;
    struct donor d = {.manifest = {.branch_id = m->branch_id,
                                   .start = m->start,
                                   .flushed = m->start,
                                   .horizon = m->start},
                      .places = r->places};

    memcpy(d.manifest.uuid, m->uuid, sizeof(m->uuid));
    return use_donor(r, &d);
}

static int use_donors(struct branch_repair *r)
{
    const struct pfs_repair_sources *sources = &r->how->sources;
    int err = pfs_repair_journal_open(r->how, r->manifest->branch_id, &r->journal);

    if (!err && sources->backup)
        err = use_backup(r, sources->backup);
    for (struct pfs_io *const *disk = sources->disks; disk && *disk && !err && last_gap(r); disk++)
        err = use_disk(r, *disk);
    return err || !last_gap(r) ? err : use_journal_alone(r);
}

/* --- the branch ------------------------------------------------------------------------------- */

static void report_failures(const struct branch_repair *r)
{
    for (const struct faulty_layer *f = r->faulty; f < r->faulty + r->n_faulty; f++)
        if (f->gaps.n > 0 && *f->why && r->how->failed)
            r->how->failed(r->how->ctx,
                           pfs_path("branch %" PRIu32 ", layer %" PRIx64 ": no copy has its %s. %s",
                                    r->manifest->branch_id, listed_layer(r, f)->number,
                                    f->gaps.any_damaged ? "damaged versions" : "lost versions",
                                    f->why)
                               .s);
}

static void release(struct branch_repair *r)
{
    struct pfs_io *scratch = r->places.scratch;

    pfs_repair_journal_close(r->journal);
    pfs_branch_copy_release(&r->own);
    for (unsigned i = 0; i < r->n_files; i++)
        (void)!scratch->ops->unlink(scratch, file_name(i).s);
    for (size_t i = 0; i < r->n_faulty; i++)
        free(r->faulty[i].gaps.at);
    free(r->faulty);
    if (r->places.objects)
        r->places.objects->ops->destroy(r->places.objects);
    pfs_block_cache_destroy(r->places.cache);
}

int pfs_repair_branch(const struct pfs_repair *how, struct pfs_manifest *manifest)
{
    struct branch_repair r = {
        .how = how, .manifest = manifest, .places = {.files = how->files, .scratch = how->scratch}};
    struct pfs_path why;
    int err = pfs_block_cache_create(CACHE_BYTES, &r.places.cache);

    if (err)
        return err;
    if (how->home)
        err = pfs_obj_io_create(how->home, NULL, &r.places.objects);
    if (!err)
        err = find_faulty(&r);
    if (!err && r.n_faulty > 0)
        err = use_donors(&r);
    if (!err)
        report_failures(&r);
    why = pfs_path("%s", pfs_err_message());
    release(&r);
    return err ? pfs_fail(err, "%s", why.s) : 0;
}
