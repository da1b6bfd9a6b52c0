#include "fs/store/layer/layer_repair.h"

#include <stdlib.h>

#include "base/array.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/merge/merge.h"

/* One attempt to write the layer. */
struct rewrite {
    const struct pfs_layer_repair *how;
    const struct pfs_manifest_run *run;
    const struct pfs_manifest_layer *entry;
    const struct pfs_run_layer *layer;
    bool is_replay;           /* the first way of layer_repair.h */
    bool is_verbatim;         /* replay a flush instead of a merge */
    struct pfs_retain retain; /* its pins are borrowed */
    struct pfs_gap *gaps;     /* those to fill; heap */
    size_t n_gaps;
    struct pfs_layer_writer *writer; /* NULL: versions are only counted */
    uint64_t entries, raw_bytes;
};

/* A trial of the donor's versions for a gap. */
struct trial {
    const struct rewrite *w;
    const struct pfs_gap *gap;
    struct pfs_version last; /* without its data */
};

static int unusable(const char *why)
{
    return pfs_fail(PFS_ENOENT, "%s", why);
}

/* --- the donor's versions --------------------------------------------------------------------- */

static int no_extents(void *ctx, pfs_lsn from, uint64_t *ino, uint64_t *pages)
{
    (void)ctx, (void)from, (void)ino, (void)pages;
    return pfs_fail(PFS_ECORRUPT, "a block is damaged");
}

/* Deltas on a version in an older run then stay as they are. */
static int no_base(void *ctx, const struct pfs_key *key, pfs_lsn lsn, void *page)
{
    (void)ctx, (void)key, (void)lsn, (void)page;
    return PFS_ECORRUPT;
}

/* Choose the donor's runs for a gap. A replay takes as many as there are. */
static int choose_runs(const struct rewrite *w, const struct pfs_gap *gap,
                       struct pfs_merge_config *config)
{
    const struct pfs_branch_copy *donor = w->how->donor;
    unsigned first = 0, end;

    if (w->is_verbatim) {
        config->runs = donor->runs;
        config->n_runs = donor->n_runs;
        return donor->n_runs > 0 ? 0 : unusable("it has no layers");
    }
    if (!w->is_replay && donor->end < gap->upto)
        return pfs_fail(PFS_ENOENT, "it ends at LSN %s, and the pages may have changed until %s",
                        pfs_lsn_print(donor->end).s, pfs_lsn_print(gap->upto).s);
    while (first < donor->n_runs && donor->runs[first]->to > gap->upto)
        first++;
    for (end = first; end < donor->n_runs && donor->runs[end]->from >= w->run->from;)
        end++;
    if (end == first || donor->runs[end - 1]->from != w->run->from ||
        (!w->is_replay && donor->runs[first]->to != gap->upto))
        return unusable("its layers were merged further");
    config->runs = donor->runs + first;
    config->n_runs = end - first;
    return 0;
}

struct gap_sink {
    const struct pfs_gap *gap;
    int (*take)(void *ctx, const struct pfs_version *v);
    void *ctx;
};

static int take_up_to_top(void *ctx, const struct pfs_version *v)
{
    const struct gap_sink *sink = ctx;

    return v->lsn <= sink->gap->top ? sink->take(sink->ctx, v) : 0;
}

static int merge_gap(const struct rewrite *w, const struct pfs_gap *gap,
                     int (*take)(void *ctx, const struct pfs_version *v), void *ctx)
{
    struct gap_sink sink = {gap, take, ctx};
    struct pfs_merge_config config = {.page_size = w->how->page_size,
                                      .retain = &w->retain,
                                      .bottom = w->is_replay && w->run->from == PFS_LSN_FIRST &&
                                                w->how->own->manifest->start == PFS_LSN_FIRST,
                                      .is_verbatim = w->is_verbatim,
                                      .first = &gap->first,
                                      .end = &gap->end,
                                      .extents.next = no_extents,
                                      .below = no_base,
                                      .sink = take_up_to_top,
                                      .ctx = &sink};
    int err = choose_runs(w, gap, &config);

    if (!err)
        err = pfs_merge(&config, &(struct pfs_merge_stats){0});
    return err == PFS_ECORRUPT ? unusable("it is damaged there, too") : err;
}

/* --- writing ---------------------------------------------------------------------------------- */

static int put(void *ctx, const struct pfs_version *v)
{
    struct rewrite *w = ctx;

    if (w->is_replay && (v->lsn <= w->entry->info.lsn_from || v->lsn > w->entry->info.lsn_to))
        return 0;
    w->entries++;
    w->raw_bytes += PFS_LAYER_ENTRY_BYTES + v->len;
    return w->writer ? pfs_layer_writer_add(w->writer, v) : 0;
}

static bool is_before(const struct pfs_version *v, const struct pfs_gap *gap)
{
    return !gap || pfs_version_cmp(&v->key, v->lsn, &gap->first, gap->top) < 0;
}

/* Whether a cursor has failed at a block that has nothing from before the gap. */
static bool has_reached(const struct pfs_layer_cursor *cur, const struct pfs_gap *gap)
{
    struct pfs_version first = {0};

    if (!cur->pinned)
        return false;
    first.key = pfs_layer_index_key(&cur->layer->index[cur->block_no]);
    first.lsn = cur->layer->index[cur->block_no].lsn;
    return !is_before(&first, gap);
}

/* Copy the layer's own versions, from a key up to the next gap; NULL: up to the end. */
static int copy_own(struct rewrite *w, const struct pfs_key *from, const struct pfs_gap *gap)
{
    const struct pfs_key end = gap ? gap->first : pfs_key_after(w->layer->last);
    struct pfs_layer_cursor cur;
    int err;

    if ((!gap || gap->is_damaged) && pfs_key_cmp(from, &end) >= 0)
        return 0;
    pfs_layer_cursor_init(&cur, w->layer->layer);
    cur.uncached = true;
    err = pfs_layer_cursor_seek(&cur, from, PFS_LSN_MAX);
    while (!err && cur.valid && is_before(&cur.at, gap)) {
        err = put(w, &cur.at);
        if (!err)
            err = pfs_layer_cursor_next(&cur);
    }
    if (err == PFS_ECORRUPT && has_reached(&cur, gap))
        err = 0;
    pfs_layer_cursor_release(&cur);
    return err;
}

static int put_all(struct rewrite *w)
{
    const struct pfs_key *from = &w->layer->first;
    int err = 0;

    w->entries = w->raw_bytes = 0;
    for (size_t i = 0; i < w->n_gaps && !err; i++) {
        err = copy_own(w, from, &w->gaps[i]);
        if (!err)
            err = merge_gap(w, &w->gaps[i], put, w);
        from = &w->gaps[i].end;
    }
    return err ? err : copy_own(w, from, NULL);
}

static int write_file(struct rewrite *w, unsigned style, struct pfs_manifest_layer *out)
{
    struct pfs_io *scratch = w->how->own->places.scratch;
    int err;

    *out = *w->entry;
    if (!w->is_replay) { /* the donor may have more LSNs than a layer that a merge has kept */
        out->info.lsn_from = w->run->from;
        out->info.lsn_to = w->run->to;
    }
    (void)!scratch->ops->unlink(scratch, w->how->name); /* of an earlier attempt */
    err = pfs_layer_writer_create(scratch, w->how->name, &out->info, style, &w->writer);
    if (err)
        return err;
    err = put_all(w);
    if (!err && w->entries == 0)
        err = unusable("it has no versions of these keys");
    if (!err)
        err = pfs_layer_writer_finish(w->writer, &out->info);
    if (!err)
        pfs_layer_writer_keys(w->writer, &out->first, &out->last, &out->lost);
    pfs_layer_writer_destroy(w->writer);
    w->writer = NULL;
    return err;
}

static int add_gap(struct rewrite *w, const struct pfs_gap *gap)
{
    if (pfs_array_grow(&w->gaps, w->n_gaps, 1, sizeof(*w->gaps)))
        return PFS_ENOMEM;
    w->gaps[w->n_gaps++] = *gap;
    return 0;
}

/* --- the same layer again --------------------------------------------------------------------- */

static bool is_original(const struct rewrite *w, const struct pfs_manifest_layer *made)
{
    return made->info.checksum == w->entry->info.checksum &&
           made->info.size_bytes == w->entry->info.size_bytes;
}

static int replay(struct rewrite *w, struct pfs_manifest_layer *out)
{
    const struct pfs_gaps *gaps = w->how->gaps;
    int err = 0;

    w->is_replay = true;
    if (w->run->horizon)
        w->retain.horizon = w->run->horizon;
    for (size_t i = 0; i < gaps->n && !err; i++)
        if (gaps->at[i].is_damaged)
            err = add_gap(w, &gaps->at[i]);
    if (!err)
        err = put_all(w);
    if (!err && (w->entries != w->entry->info.entries || w->raw_bytes != w->entry->info.raw_bytes))
        return PFS_ENOENT;
    /* The settings may have changed since, so try today's style first, and then all others. */
    for (unsigned change = 0; change < PFS_LAYER_STYLES && !err; change++) {
        err = write_file(w, w->how->style ^ change, out);
        if (!err && is_original(w, out))
            return 0;
    }
    return err ? err : PFS_ENOENT;
}

static int replay_flush(struct rewrite *w, struct pfs_manifest_layer *out)
{
    w->is_verbatim = true;
    return replay(w, out);
}

/* --- a new layer ------------------------------------------------------------------------------ */

/* Whether the donor's run that ends with the gap has a layer that a merge has given up here. */
static bool has_given_up_layer(const struct rewrite *w, const struct pfs_gap *gap)
{
    const struct pfs_branch_copy *donor = w->how->donor;

    for (unsigned i = 0; i < donor->n_runs; i++) {
        const struct pfs_layer *layer = pfs_run_find(donor->runs[i], &gap->first);

        if (donor->runs[i]->to == gap->upto && layer)
            return pfs_manifest_has_given_up(w->how->own->manifest, layer->info.checksum);
    }
    return false;
}

/* That layer shows that the history is the same, but the donor may have collected older runs. So it
 * must have each version that is still here, and only the layer's own may be lost. */
static int check_older_versions(const struct rewrite *w, const struct pfs_gap *gap)
{
    struct pfs_version_digest ours, theirs;
    unsigned n_lost = 0;

    for (pfs_lsn at = gap->top;; at = ours.lsn - 1) {
        int err = pfs_branch_copy_find(w->how->own, &gap->first, at, &ours);

        if (!err && ours.lsn <= w->run->from)
            return 0;
        if (!err)
            err = pfs_branch_copy_find(w->how->donor, &gap->first, ours.lsn, &theirs);
        if (err)
            return err == PFS_ECORRUPT ? unusable("an older layer is damaged") : err;
        if (ours.kind == PFS_KIND_LOST ? ++n_lost > 1 : theirs.lsn != ours.lsn)
            return unusable("it lacks older versions of these pages");
    }
}

/* Whether the donor may have been pruned of pages that descendants still read here. */
static bool is_pruned_further(const struct pfs_layer_repair *how)
{
    const struct pfs_closed_forks *theirs = &how->donor->manifest->closed;

    for (const struct pfs_closed_fork *f = theirs->at; f < theirs->at + theirs->n; f++)
        if (f->stamp > pfs_closed_forks_stamp(&how->own->manifest->closed, f->child))
            return true;
    return false;
}

static int check_history(const struct rewrite *w, const struct pfs_gap *gap)
{
    const struct pfs_layer_repair *how = w->how;
    const bool is_same = how->common >= pfs_max64(gap->upto, how->donor->kept.horizon);

    if (is_same && pfs_retain_includes(&how->donor->kept, &how->own->kept) &&
        !is_pruned_further(how))
        return 0;
    if (!gap->is_damaged && has_given_up_layer(w, gap))
        return check_older_versions(w, gap);
    return unusable(is_same ? "it has dropped states that the volume keeps"
                            : "its history isn't known to be the same");
}

/* The oldest version of a key is a delta: its base must be in the older runs here, too. */
static int check_base(const struct rewrite *w, const struct pfs_key *key)
{
    const pfs_lsn from = w->run->from;
    struct pfs_version_digest ours, theirs;
    int err;

    if (from >= w->how->own->kept.horizon)
        return 0;
    err = pfs_branch_copy_find(w->how->own, key, from, &ours);
    if (!err)
        err = pfs_branch_copy_find(w->how->donor, key, from, &theirs);
    if (err || ours.lsn == theirs.lsn || ours.kind == PFS_KIND_LOST)
        return err;
    return unusable("its pages are changes to versions that have expired");
}

/* If that delta depends on an ancestor's version, a merge here may have made the page whole, and
 * the ancestor may have been pruned of it since (store_prune.h). */
static int check_inherited_base(const struct rewrite *w, const struct pfs_key *key)
{
    struct pfs_version_digest ours = {.lsn = w->run->from + 1, .kind = PFS_KIND_DELTA};
    int err = 0;

    if (w->how->donor->manifest->stamp >= w->how->own->manifest->stamp)
        return 0;
    while (!err && ours.lsn && ours.kind == PFS_KIND_DELTA)
        err = pfs_branch_copy_find(w->how->own, key, ours.lsn - 1, &ours);
    if (err || ours.lsn)
        return err;
    return unusable("its pages are changes to versions that a deleted branch may have dropped");
}

static int end_key(const struct trial *t)
{
    int err;

    if (t->last.kind != PFS_KIND_DELTA)
        return 0;
    err = check_base(t->w, &t->last.key);
    return err ? err : check_inherited_base(t->w, &t->last.key);
}

static int try_version(void *ctx, const struct pfs_version *v)
{
    struct trial *t = ctx;
    const int err = pfs_key_cmp(&v->key, &t->last.key) != 0 ? end_key(t) : 0;

    t->last = *v;
    if (!err && v->kind == PFS_KIND_LOST && !t->gap->is_damaged)
        return unusable("it has lost these pages, too");
    return err;
}

static int try_gap(const struct rewrite *w, const struct pfs_gap *gap)
{
    struct trial t = {.w = w, .gap = gap};
    int err = merge_gap(w, gap, try_version, &t);

    if (!err)
        err = end_key(&t);
    if (!err)
        err = check_history(w, gap);
    return err == PFS_ECORRUPT ? unusable("an older layer is damaged") : err;
}

/* A lost version that can't be replaced stays for another donor. A damaged block can't. */
static int replace(struct rewrite *w, struct pfs_manifest_layer *out)
{
    const struct pfs_gaps *gaps = w->how->gaps;

    w->retain.ceiling = 0; /* it is only a lower bound */
    for (size_t i = 0; i < gaps->n; i++) {
        int err = try_gap(w, &gaps->at[i]);

        if (!err)
            err = add_gap(w, &gaps->at[i]);
        if (err && (err != PFS_ENOENT || gaps->at[i].is_damaged))
            return err;
    }
    return w->n_gaps > 0 ? write_file(w, w->how->style, out) : PFS_ENOENT;
}

static int attempt(const struct pfs_layer_repair *how,
                   int (*way)(struct rewrite *w, struct pfs_manifest_layer *out),
                   struct pfs_manifest_layer *out)
{
    const struct pfs_branch_copy *own = how->own;
    const struct pfs_manifest_run *run = &own->manifest->runs[how->run];
    struct rewrite w = {.how = how,
                        .run = run,
                        .entry = &run->layers[how->layer],
                        .layer = &own->runs[own->n_runs - 1 - how->run]->layers[how->layer],
                        .retain = own->kept};
    const int err = way(&w, out);

    free(w.gaps);
    return err;
}

int pfs_layer_repair(const struct pfs_layer_repair *how, struct pfs_manifest_layer *out)
{
    int err = how->gaps->any_damaged ? attempt(how, replay, out) : PFS_ENOENT;

    if (err == PFS_ENOENT && how->gaps->any_damaged)
        err = attempt(how, replay_flush, out);
    return err == PFS_ENOENT ? attempt(how, replace, out) : err;
}
