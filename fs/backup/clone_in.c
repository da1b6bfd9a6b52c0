/* Creates a volume in a directory from a clone in object storage. */
#include <assert.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/parallel.h"
#include "base/path.h"
#include "base/replace_file.h"
#include "fs/backup/clone.h"
#include "fs/backup/clone_lineage.h"
#include "fs/layout/fetch.h"
#include "fs/layout/journal_tail.h"
#include "fs/layout/lease.h"
#include "fs/registry/no_volume.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/layer/layer_damage.h"
#include "fs/store/sealed.h"
#include "fs/volume/move_mark.h"
#include "fs/volume/volume_dir.h"
#include "objstore/objio.h"

#define CACHE_BYTES ((size_t)1 << 20)
#define THREADS     4
#define LAYER_NS    (120 * PFS_NS_PER_S)
#define BYTES_PER_S (UINT64_C(64) << 10) /* on a slower connection, requests fail */

struct layer {
    uint32_t branch;
    const struct pfs_manifest_layer *is;
};

struct in {
    struct pfs_objstore *from;
    struct pfs_io *io;
    const char *path;
    unsigned flags;
    const char *source; /* with PFS_CLONE_MOVE: the name of `from` for the mark */
    struct pfs_block_cache *cache;
    struct pfs_root root;
    struct pfs_manifest *manifests; /* one per branch of the root */
    unsigned n_manifests;
    struct layer *layers;
    unsigned n_layers;

    pfs_clone_progress *progress; /* may be NULL */
    void *ctx;
    pthread_mutex_t mu;
    uint64_t done_bytes; /* guarded by mu */
    json_t *verified;    /* guarded by mu: the checksums of intact layers, by file name; or NULL */
    struct pfs_clone_stats *stats; /* guarded by mu */
};

/* --- layers ----------------------------------------------------------------------------------- */

/* Check whether a file is the layer described by the manifest. */
static int check_layer(struct in *in, const char *name, const struct layer *l, unsigned *lost)
{
    return pfs_layer_examine(&(struct pfs_layer_object){in->io, name}, &l->is->info, in->cache,
                             lost);
}

/* Fetch what is intact of a damaged object, part by part. */
static int salvage_layer(struct in *in, const struct layer *l, const char *name, unsigned *lost)
{
    char object[256];
    struct pfs_layer_object copy = {.name = object};
    struct pfs_layer_loss loss;
    void *bytes;
    int err = pfs_obj_io_create(in->from, NULL, &copy.io);

    if (err)
        return err;
    pfs_manifest_object_name(object, l->branch, l->is);
    err = pfs_layer_mend(&copy, NULL, &l->is->info, in->cache, &bytes, &loss);
    copy.io->ops->destroy(copy.io);
    if (err)
        return err;
    *lost = loss.fresh + loss.known;
    err = pfs_io_replace_file(in->io, pfs_path("branches/%" PRIu32 "/layers", l->branch).s, name,
                              bytes, l->is->info.size_bytes);
    free(bytes);
    return err;
}

static int copy_layer(struct in *in, const struct layer *l, const char *name, const char *dir,
                      unsigned *lost)
{
    const uint64_t size = l->is->info.size_bytes;
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + LAYER_NS +
                                                     size / BYTES_PER_S * PFS_NS_PER_S};
    char object[256], layers[48];
    struct pfs_buf data;
    int err;

    snprintf(layers, sizeof(layers), "%s/layers", dir);
    pfs_manifest_object_name(object, l->branch, l->is);
    pfs_buf_init(&data, (size_t)size + 1);
    err = pfs_obj_get(in->from, &call, object, 0, UINT64_MAX, &data, NULL);
    if (err == PFS_ENOENT)
        err = pfs_fail(PFS_ENOENT, "%s: %s is missing, though the volume refers to it",
                       in->from->url, object);
    if (!err)
        err = pfs_io_replace_file(in->io, layers, name, data.data, data.len);
    pfs_buf_release(&data);
    if (!err)
        err = check_layer(in, name, l, lost);
    return err == PFS_ECORRUPT ? salvage_layer(in, l, name, lost) : err;
}

static bool was_verified(struct in *in, const char *name, const struct layer *l)
{
    uint64_t checksum;
    bool is_noted;

    pthread_mutex_lock(&in->mu);
    is_noted =
        json_object_get(in->verified, name) && !pfs_json_get_hex64(in->verified, name, &checksum);
    pthread_mutex_unlock(&in->mu);
    return is_noted && checksum == l->is->info.checksum && pfs_exists(in->path, name);
}

static int fetch_layer(void *ctx, unsigned i)
{
    struct in *in = ctx;
    const struct layer *l = &in->layers[i];
    char dir[32], name[256];
    unsigned lost = 0;
    bool there;
    int err = 0;

    snprintf(dir, sizeof(dir), "branches/%" PRIu32, l->branch);
    pfs_manifest_layer_name(name, dir, l->is->number);
    /* An earlier attempt may have fetched it. */
    there = was_verified(in, name, l) || (check_layer(in, name, l, &lost) == 0 && !lost);
    if (!there)
        err = copy_layer(in, l, name, dir, &lost);
    if (err)
        return err;
    pthread_mutex_lock(&in->mu);
    if (!lost)
        json_object_set_new(in->verified, name, pfs_json_hex64(l->is->info.checksum));
    in->stats->lost_blocks += lost;
    in->done_bytes += l->is->info.size_bytes;
    if (!there) {
        in->stats->layers_copied++;
        in->stats->bytes_copied += l->is->info.size_bytes;
    }
    if (in->progress)
        in->progress(in->ctx, in->done_bytes, in->stats->bytes);
    pthread_mutex_unlock(&in->mu);
    return 0;
}

static int list_layers(struct in *in, const struct pfs_manifest *m)
{
    for (unsigned r = 0; r < m->n_runs; r++) {
        if (pfs_array_grow(&in->layers, in->n_layers, m->runs[r].n_layers, sizeof(*in->layers)))
            return PFS_ENOMEM;
        for (unsigned i = 0; i < m->runs[r].n_layers; i++) {
            const struct pfs_manifest_layer *l = &m->runs[r].layers[i];

            in->layers[in->n_layers++] = (struct layer){.branch = m->branch_id, .is = l};
            in->stats->bytes += l->info.size_bytes;
        }
    }
    in->stats->layers = in->n_layers;
    return 0;
}

/* --- branches --------------------------------------------------------------------------------- */

/* Create the branch's directory for layers; existing contents stay. */
static int begin_branch(struct in *in, uint32_t id)
{
    const int err = pfs_fetch_make_dir(in->io, pfs_path("branches/%u", id).s);

    return err ? err : pfs_fetch_make_dir(in->io, pfs_path("branches/%u/layers", id).s);
}

struct pruning {
    struct pfs_io *io;
    const json_t *needed; /* an object whose keys are the paths to keep */
    struct pfs_path dir;
};

static int prune_entry(void *ctx, const char *name)
{
    const struct pruning *p = ctx;
    struct pruning below = {p->io, p->needed, pfs_path("%s/%s", p->dir.s, name)};
    const json_t *is_dir = json_object_get(p->needed, below.dir.s);

    if (!is_dir)
        return pfs_io_remove_tree(p->io, below.dir.s);
    return json_is_true(is_dir) ? p->io->ops->list(p->io, below.dir.s, prune_entry, &below) : 0;
}

/* Remove what an earlier attempt has left below branches/, except for the layers that are
 * needed. */
static int prune(struct in *in)
{
    json_t *needed = json_object();
    struct pruning all = {in->io, needed, {"branches"}};
    int failed = 0, err;

    for (unsigned i = 0; i < in->root.n_branches; i++) {
        const struct pfs_path dir = pfs_path("branches/%" PRIu32, in->root.branches[i].id);

        failed |= json_object_set_new(needed, dir.s, json_true());
        failed |= json_object_set_new(needed, pfs_path("%s/layers", dir.s).s, json_true());
    }
    for (const struct layer *l = in->layers; l < in->layers + in->n_layers; l++) {
        char name[256];

        pfs_manifest_layer_name(name, pfs_path("branches/%" PRIu32, l->branch).s, l->is->number);
        failed |= json_object_set_new(needed, name, json_false());
    }
    err = failed ? pfs_fail(PFS_ENOMEM, "out of memory")
                 : in->io->ops->list(in->io, all.dir.s, prune_entry, &all);
    json_decref(needed);
    return err;
}

static int make_branches(struct in *in)
{
    const struct pfs_root *root = &in->root;
    int err = pfs_fetch_make_dir(in->io, "branches");

    for (unsigned i = 0; i < root->n_branches && !err; i++) {
        err = pfs_fetch_manifest(in->from, NULL, &root->branches[i], &in->manifests[i]);
        in->n_manifests += !err;
        if (!err)
            err = begin_branch(in, root->branches[i].id);
        if (!err)
            err = list_layers(in, &in->manifests[i]);
    }
    if (!err)
        err = prune(in);
    if (!err)
        err = pfs_parallel(THREADS, in->n_layers, fetch_layer, in);
    if (!err)
        err = PFS_FAILPOINT("clone-layers-fetched");
    for (unsigned i = 0; i < root->n_branches && !err; i++)
        err = pfs_fetch_branch(in->from, NULL, &root->branches[i], &in->manifests[i], true, 0,
                               in->io);
    return err ? err : in->io->ops->sync_dir(in->io, "branches");
}

/* --- the whole clone -------------------------------------------------------------------------- */

/* The store may be the home of a volume with safekeepers, which stay with it. */
static int make_volume(struct in *in)
{
    struct pfs_catalog catalog;
    int err = pfs_fetch_catalog(in->from, NULL, &in->root, &catalog);

    if (err)
        return err;
    pfs_catalog_drop_safekeepers(&catalog);
    if (!(in->flags & PFS_CLONE_MOVE)) {
        pfs_catalog_rewind_all(&catalog);
        pfs_catalog_make_copy(&catalog);
    }
    if (in->flags & PFS_CLONE_ORIGINAL)
        pfs_catalog_make_original(&catalog);
    err = pfs_fetch_volume_with(in->from, NULL, &catalog, in->io);
    pfs_catalog_release(&catalog);
    return err;
}

static int fill(struct in *in)
{
    int err;

    in->manifests = calloc(in->root.n_branches + 1, sizeof(*in->manifests));
    err = in->manifests ? pfs_block_cache_create(CACHE_BYTES, &in->cache)
                        : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err) {
        err = make_branches(in);
        if (!err)
            err = make_volume(in);
        pfs_block_cache_destroy(in->cache);
    }
    while (in->n_manifests > 0)
        pfs_manifest_release(&in->manifests[--in->n_manifests]);
    free(in->manifests);
    free(in->layers);
    return err;
}

/* A referenced object is missing: the root may have been replaced meanwhile. */
static int missing(struct in *in)
{
    char etag[PFS_OBJ_ETAG_MAX], why[1024];
    struct pfs_root now;
    bool same;

    snprintf(why, sizeof(why), "%s", pfs_err_message());
    if (pfs_root_get(in->from, NULL, &now, etag))
        return pfs_fail(PFS_ECORRUPT, "%s", why);
    same = now.sequence == in->root.sequence;
    pfs_root_release(&now);
    return same
               ? pfs_fail(PFS_ECORRUPT, "%s", why)
               : pfs_fail(
                     PFS_ECHANGED,
                     "%s has changed in the meantime; try again to continue with its current state",
                     in->from->url);
}

/* Whether the directory's volume file is that of the root's volume. */
static bool has_same_volume(const struct in *in)
{
    struct pfs_volume_dir *dir;
    bool is_same;

    if (pfs_volume_dir_open(in->path, PFS_VOLUME_PEEK, 0, &dir))
        return false;
    is_same = strcmp(pfs_volume_dir_info(dir)->uuid_text, in->root.uuid) == 0;
    pfs_volume_dir_close(dir);
    return is_same;
}

/* Mark the locked directory as arriving. It is no volume until this round has completed it, so its
 * volume file is removed. */
static int begin_arrival(struct in *in, bool is_empty)
{
    struct pfs_move_mark arriving = pfs_move_mark_make(PFS_MOVE_ARRIVING, in->source);
    struct pfs_move_mark mark;
    int err = pfs_move_mark_read(in->io, &mark);

    if (err)
        return err;
    if (!is_empty && !pfs_move_mark_is(&mark, PFS_MOVE_ARRIVING, in->source) &&
        !(mark.state == PFS_MOVE_RETIRED && has_same_volume(in)))
        return pfs_fail(PFS_EEXIST, "%s belongs to another move; choose an empty or new directory",
                        in->path);
    arriving.stamp = in->root.sequence;
    err = pfs_move_mark_write(in->io, &arriving);
    if (!err)
        err = in->io->ops->unlink(in->io, "volume");
    return err == PFS_ENOENT ? 0 : err;
}

static int open_destination(struct in *in, int *lock_fd)
{
    const bool moves = in->flags & PFS_CLONE_MOVE;
    const bool has_mark = moves && pfs_exists(in->path, PFS_MOVE_MARK_FILE);
    int err = has_mark ? pfs_volume_dir_lock(in->path, &in->io, lock_fd)
                       : pfs_volume_dir_begin(in->path, &in->io, lock_fd);

    if (err || !moves)
        return err;
    err = begin_arrival(in, !has_mark);
    if (err) {
        close(*lock_fd);
        in->io->ops->destroy(in->io);
    }
    return err;
}

static int fetch_all(struct in in)
{
    char etag[PFS_OBJ_ETAG_MAX], why[1024];
    struct pfs_objstore *from = in.from;
    struct pfs_clone_stats *stats = in.stats;
    struct pfs_lease *lease = NULL;
    int lock_fd, err = pfs_objstore_check_plain(from, NULL);

    memset(stats, 0, sizeof(*stats));
    if (err)
        return err;
    err = pfs_root_get(from, NULL, &in.root, etag);
    if (err)
        return err == PFS_ENOENT ? pfs_no_volume_explain(from, NULL, "") : err;
    pthread_mutex_init(&in.mu, NULL);
    err = open_destination(&in, &lock_fd);
    if (!err) {
        err = pfs_lease_take(from, &in.root, etag, NULL, &lease);
        if (!err)
            err = pfs_tails_follow(from, NULL, &in.root);
        if (!err)
            err = pfs_clone_lacks_data(from, &in.root, &stats->is_incomplete, stats->outside);
        if (!err)
            err = fill(&in);
        if (err == PFS_ENOENT)
            err = missing(&in);
        snprintf(why, sizeof(why), "%s", err ? pfs_err_message() : "");
        pfs_lease_end(lease);
        if (err)
            pfs_fail(err, "%s", why);
        close(lock_fd);
        in.io->ops->destroy(in.io);
    }
    pthread_mutex_destroy(&in.mu);
    stats->sequence = in.root.generation;
    stats->branches = in.root.n_branches;
    pfs_root_release(&in.root);
    return err;
}

int pfs_clone_in(struct pfs_objstore *from, const char *path, unsigned flags,
                 pfs_clone_progress *progress, void *ctx, struct pfs_clone_stats *stats)
{
    assert(!(flags & PFS_CLONE_MOVE));
    return fetch_all((struct in){.from = from,
                                 .path = path,
                                 .flags = flags,
                                 .progress = progress,
                                 .ctx = ctx,
                                 .stats = stats});
}

int pfs_clone_move_in(struct pfs_objstore *from, const char *source, const char *path,
                      json_t *verified, pfs_clone_progress *progress, void *ctx,
                      struct pfs_clone_stats *stats)
{
    return fetch_all((struct in){.from = from,
                                 .path = path,
                                 .flags = PFS_CLONE_MOVE,
                                 .source = source,
                                 .verified = verified,
                                 .progress = progress,
                                 .ctx = ctx,
                                 .stats = stats});
}
