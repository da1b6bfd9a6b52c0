/* Recovers a branch from its newest manifest whose layers all exist, and the journal after it. If
 * there are signs that the branch had later writes than this recovers, tries older manifests, and
 * the journal from the branch's start, if it was kept. If a manifest has a lost layer, the sorted
 * runs of layers that are older than that layer are used. Next, the safekeepers and the local
 * directories of pageservers and mounts are tried. As a last resort, damaged blocks are recorded as
 * lost. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/path.h"
#include "fs/layout/fetch.h"
#include "fs/repair/recover_impl.h"

struct search {
    struct recovery *r;
    const struct pfs_branch_ref *ref;
    struct rec_branch *b;
    struct rec_line line;
    struct rec_way best;
    struct pfs_salvage_range range; /* that the safekeepers have */
    bool gives_up_blocks;
    bool lacks_layer;
    pfs_lsn seen; /* the branch is known to have reached this LSN */
};

/* Takes over `way`. */
static void keep_better(struct search *s, struct rec_way *way)
{
    const bool better =
        !s->best.found || pfs_root_branch_end(&way->ref) > pfs_root_branch_end(&s->best.ref);
    struct rec_way *worse = better ? &s->best : way;

    free(worse->ref.pieces);
    if (better)
        s->best = *way;
}

/* The stamp that the branch's manifest needs, because its parent was pruned (store_prune.h). An
 * older manifest, or the journal alone, may need pages that the parent no longer has. */
static uint64_t least_stamp(const struct search *s)
{
    pfs_lsn fork = s->ref->fork;
    const struct rec_branch *parent =
        pfs_rec_find(s->r, pfs_catalog_origin(&s->r->catalog, s->ref->parent, &fork));

    return parent ? pfs_closed_forks_stamp(&parent->closed, s->ref->id) : 0;
}

/* --- from a manifest -------------------------------------------------------------------------- */

/* Set way->layers and way->ref.flushed by the runs below the first that lacks a layer. Errors:
 * PFS_ENOENT these show no state that is kept. */
static int check_runs(struct search *s, const struct pfs_manifest *m, struct rec_way *way)
{
    if (m->stamp < least_stamp(s))
        return PFS_ENOENT;
    way->closed = m->closed;
    for (unsigned k = 0; k < m->n_runs; k++) {
        const struct pfs_manifest_run *run = &m->runs[k];
        int err = 0;

        for (unsigned i = 0; i < run->n_layers && !err; i++)
            err = pfs_rec_layer(s->r, s->b, &run->layers[i],
                                s->gives_up_blocks ? &way->lost_blocks : NULL);
        if (err == PFS_ENOENT || err == PFS_ECORRUPT) {
            s->lacks_layer = true;
            way->ref.flushed = run->from;
            return run->from > m->start && run->from >= m->horizon ? 0 : PFS_ENOENT;
        }
        if (err)
            return err;
        way->layers += run->n_layers;
    }
    way->ref.flushed = m->flushed;
    return 0;
}

static int read_manifest(const struct search *s, const char *tag, struct pfs_manifest *m)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf text;
    int err;

    pfs_object_manifest(name, s->b->id, tag);
    err = pfs_fetch_text(s->r->store, NULL, name, &text);
    if (err)
        return err;
    err = pfs_manifest_parse(name, text.data, text.len, m);
    pfs_buf_release(&text);
    if (err || (m->branch_id == s->b->id && m->start == s->ref->start &&
                memcmp(m->uuid, s->r->volume.uuid, sizeof(m->uuid)) == 0))
        return err;
    pfs_manifest_release(m);
    return pfs_fail(PFS_ECORRUPT, "%s belongs to another branch", name);
}

static int try_manifest(struct search *s, const char *tag, uint64_t modified_ns)
{
    struct rec_way way = {.ref = {.id = s->b->id}, .when_ns = modified_ns, .found = true};
    struct pfs_manifest m;
    int err = read_manifest(s, tag, &m);

    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    if (!s->line.known_end || (s->line.known_end == m.flushed && !s->line.known_end_prev)) {
        s->line.known_end = m.flushed;
        s->line.known_end_prev = m.flushed_prev;
    }
    if (m.flushed <= s->line.known_end) { /* otherwise it was uploaded by a fenced writer */
        bool is_whole;

        s->seen = pfs_max64(s->seen, m.flushed);
        err = check_runs(s, &m, &way);
        is_whole = way.ref.flushed == m.flushed;
        strcpy(is_whole ? way.ref.manifest : way.origin.tag, tag);
        if (!err)
            err =
                pfs_rec_follow(s->r, s->b, &s->line, is_whole ? m.flushed_prev : 0, &way, &s->seen);
        if (!err)
            keep_better(s, &way);
    }
    pfs_manifest_release(&m);
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* A merge there may have relied on all journal up to the horizon. */
static int try_disk(struct search *s, struct pfs_volume_dir *disk)
{
    struct rec_way way = {.ref = {.id = s->b->id}, .origin.disk = disk, .found = true};
    struct pfs_manifest m;
    int err = pfs_rec_disk_manifest(disk, s->b->id, &m);

    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    if (m.n_runs > 0 && m.start == s->ref->start && m.flushed > pfs_root_branch_end(&s->best.ref)) {
        s->seen = pfs_max64(s->seen, m.flushed);
        err = check_runs(s, &m, &way);
        way.origin.version = pfs_manifest_version(&m);
        way.tail = way.ref.flushed == m.flushed ? m.flushed_prev : 0;
        if (!err)
            err = pfs_rec_extend(s->r, &s->range, &way);
        if (!err && pfs_root_branch_end(&way.ref) >= m.horizon)
            keep_better(s, &way);
        else
            free(way.ref.pieces);
    }
    pfs_manifest_release(&m);
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* --- from the journal alone ------------------------------------------------------------------- */

static int try_journal(struct search *s)
{
    struct rec_way way = {.ref = {.id = s->b->id, .flushed = s->ref->start}, .found = true};
    int err = pfs_rec_follow(s->r, s->b, &s->line, 0, &way, &s->seen);

    if (err)
        return err;
    if (way.ref.n_pieces > 0 && least_stamp(s) == 0)
        keep_better(s, &way);
    else
        free(way.ref.pieces);
    return 0;
}

/* --- new manifests ---------------------------------------------------------------------------- */

/* Drop the runs after `end`, and any merge. */
static void cut_manifest(struct pfs_manifest *m, pfs_lsn end)
{
    while (m->n_runs > 0 && m->runs[m->n_runs - 1].from >= end)
        pfs_manifest_run_release(&m->runs[--m->n_runs]);
    assert(m->n_runs > 0 && m->runs[m->n_runs - 1].to == end);
    if (m->merge)
        pfs_manifest_run_release(m->merge);
    free(m->merge);
    m->merge = NULL;
    m->flushed_prev = m->durable_prev = end == m->flushed ? m->flushed_prev : 0;
    m->flushed = m->durable = end;
    m->horizon = pfs_min64(m->horizon, end);
}

static int reread_manifest(const struct rec_origin *origin, uint32_t branch, struct pfs_manifest *m)
{
    const int err = pfs_rec_disk_manifest(origin->disk, branch, m);

    if (err || pfs_manifest_version(m) == origin->version)
        return err;
    pfs_manifest_release(m);
    return pfs_fail(PFS_ECHANGED, "%s is still being changed", pfs_volume_dir_path(origin->disk));
}

int pfs_rec_put_manifest(struct recovery *r, const struct pfs_manifest *m, uint64_t sequence,
                         struct pfs_root_branch *b)
{
    char name[PFS_OBJ_NAME_SIZE], *text;
    size_t len;
    int err = pfs_tag_make(b->manifest, sequence);

    if (!err)
        err = pfs_manifest_text(m, &text, &len);
    if (err)
        return err;
    pfs_object_manifest(name, b->id, b->manifest);
    err = pfs_obj_put(r->store, NULL, name, text, len, PFS_OBJ_IF_ABSENT, NULL, NULL);
    free(text);
    return err;
}

static int put_manifest(struct recovery *r, struct pfs_root_branch *b)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(&r->catalog, b->id);
    const struct search s = {.r = r, .ref = ref, .b = pfs_rec_find(r, b->id)};
    struct pfs_manifest m = {.branch_id = b->id,
                             .start = b->flushed,
                             .flushed = b->flushed,
                             .durable = b->flushed,
                             .horizon = b->flushed,
                             .next_ino = ref->first_ino,
                             .next_layer = 1};
    int err = 0;

    memcpy(m.uuid, r->volume.uuid, sizeof(m.uuid));
    if (s.b->origin.disk)
        err = reread_manifest(&s.b->origin, b->id, &m);
    else if (*s.b->origin.tag)
        err = read_manifest(&s, s.b->origin.tag, &m);
    if (err)
        return err;
    if (m.n_runs > 0)
        cut_manifest(&m, b->flushed);
    err = pfs_rec_put_manifest(r, &m, r->next.sequence, b);
    pfs_manifest_release(&m);
    return err;
}

int pfs_rec_put_manifests(struct recovery *r)
{
    int err = 0;

    for (unsigned i = 0; i < r->next.n_branches && !err; i++)
        if (!r->next.branches[i].manifest[0])
            err = put_manifest(r, &r->next.branches[i]);
    return err;
}

/* --- the whole branch ------------------------------------------------------------------------- */

static bool is_all(const struct search *s)
{
    return s->best.found && pfs_root_branch_end(&s->best.ref) >= s->seen;
}

/* Use what the root said about the branch. A copy of the root may be older than the journal of the
 * last writer, but of no other writer. */
static void know(struct search *s, const struct pfs_root_branch *old)
{
    const struct pfs_root *root = &s->r->old;

    s->seen = pfs_max64(pfs_root_branch_end(old), old->tail_end);
    s->line.known_end = old->flushed;
    if (old->n_pieces)
        s->line.piece = old->pieces[old->n_pieces - 1];
    if (!s->r->copied || (old->generation != root->generation && !old->tail))
        s->line.limit = s->seen;
}

/* Try the manifest of the root first, because it belongs to the root's catalog. */
static int find_best(struct search *s)
{
    const struct pfs_root_branch *old = pfs_root_find(&s->r->old, s->ref->id);
    int err = 0;

    s->line.limit = PFS_LSN_MAX;
    if (old) {
        know(s, old);
        err = try_manifest(s, old->manifest, s->r->old.written_ns);
    }
    for (unsigned i = 0; i < s->b->n_manifests && !err && !is_all(s); i++)
        if (!old || strcmp(s->b->manifests[i].tag, old->manifest) != 0)
            err = try_manifest(s, s->b->manifests[i].tag, s->b->manifests[i].modified_ns);
    return err || is_all(s) ? err : try_journal(s);
}

/* Continue the best way in the store with the safekeepers' journal, or find a better one on a
 * disk. */
static int use_other_copies(struct search *s)
{
    struct recovery *r = s->r;
    int err = 0;

    if (!r->salvage)
        return 0;
    s->seen = pfs_max64(s->seen, s->range.end);
    if (!s->best.found)
        s->best.ref = (struct pfs_root_branch){.id = s->ref->id, .flushed = s->ref->start};
    if (s->best.found || least_stamp(s) == 0) {
        err = pfs_rec_extend(r, &s->range, &s->best);
        s->best.found |=
            s->best.ref.n_pieces > 0 || (s->range.end && s->range.first <= s->ref->start);
    }
    for (unsigned i = 0; i < r->n_disks && !err; i++)
        err = try_disk(s, r->disks[i]);
    return err;
}

static int try_without_damaged_blocks(struct search *s)
{
    struct search again = {
        .r = s->r, .ref = s->ref, .b = s->b, .range = s->range, .gives_up_blocks = true};
    int err = find_best(&again);

    if (!err)
        err = use_other_copies(&again);
    if (!err && again.best.found)
        keep_better(s, &again.best);
    else
        free(again.best.ref.pieces);
    return err;
}

static int search_everywhere(struct search *s)
{
    int err = find_best(s);

    if (!err && s->r->salvage) {
        const struct pfs_path has =
            pfs_path("all up to LSN %s", pfs_lsn_print(pfs_root_branch_end(&s->best.ref)).s);

        pfs_rec_copy(s->r, pfs_path("branch %s: %s has %s", pfs_rec_name(s->ref), s->r->store->url,
                                    s->best.found ? has.s : "no complete state")
                               .s);
        err = pfs_rec_salvage_branch(s->r, s->ref, &s->range);
    }
    if (!err)
        err = use_other_copies(s);
    return err || is_all(s) || !s->lacks_layer ? err : try_without_damaged_blocks(s);
}

static void report(const struct search *s)
{
    const struct pfs_root_branch *ref = &s->best.ref;
    const pfs_lsn end = pfs_root_branch_end(ref);
    /* A root or a manifest may be much younger than the state that is left of it. */
    const bool is_dated = ref->n_pieces > 0 || end >= s->seen;
    const struct pfs_recovered_branch branch = {.id = ref->id,
                                                .name = s->ref->name,
                                                .end = end,
                                                .end_ns = is_dated ? s->best.when_ns : 0,
                                                .layers = s->best.layers,
                                                .journal = end - ref->flushed};

    s->r->out->branches++;
    if (s->r->how->branch)
        s->r->how->branch(s->r->how->ctx, &branch);
    if (s->best.lost_blocks)
        pfs_rec_lost(s->r,
                     "branch %s has damaged blocks (%" PRIu64
                     "): the pages, files or names in them give I/O errors",
                     pfs_rec_name(s->ref), s->best.lost_blocks);
    if (s->seen > end)
        pfs_rec_lost(s->r, "branch %s reached at least LSN %s, but is missing or damaged after %s",
                     pfs_rec_name(s->ref), pfs_lsn_print(s->seen).s, pfs_lsn_print(end).s);
}

/* A manifest may be newer than the catalog, and lack states that were deleted in between. One that
 * a root has together with the catalog has all of that catalog's states. */
static int note_kept(const struct search *s, const struct pfs_root_branch *old)
{
    const char *tag = *s->best.ref.manifest ? s->best.ref.manifest : s->best.origin.tag;
    const bool is_with_catalog =
        old && strcmp(old->manifest, tag) == 0 && strcmp(s->r->old.refs, s->r->next.refs) == 0;
    struct pfs_manifest m;
    int err;

    if (!*tag || is_with_catalog)
        return 0;
    err = read_manifest(s, tag, &m);
    if (err)
        return err;
    s->b->next_ino = m.next_ino;
    err = pfs_retain_copy(&m.kept, &s->b->kept);
    pfs_manifest_release(&m);
    return err;
}

int pfs_rec_branch(struct recovery *r, const struct pfs_branch_ref *ref, bool *found)
{
    struct search s = {.r = r, .ref = ref};
    const struct pfs_root_branch *old = pfs_root_find(&r->old, ref->id);
    int err = pfs_rec_get(r, ref->id, &s.b);

    if (!err)
        err = search_everywhere(&s);
    if (!err && s.best.found)
        err = note_kept(&s, old);
    r->out->lost_layers |= s.lacks_layer && (!is_all(&s) || s.best.lost_blocks);
    *found = !err && s.best.found;
    if (!*found) {
        free(s.best.ref.pieces);
        return err;
    }
    report(&s);
    s.b->origin = s.best.origin;
    s.b->closed = s.best.closed;
    r->other_layers |= !old || strcmp(old->manifest, s.best.ref.manifest) != 0;
    s.best.ref.newest_ns = 0; /* the branch may end elsewhere now */
    return pfs_root_add(&r->next, &s.best.ref);
}
