/* Creates a volume in a directory from a clone in object storage. */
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
#include "fs/store/layer/block_cache.h"
#include "fs/store/layer/layer_damage.h"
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
    unsigned flags;
    struct pfs_block_cache *cache;
    struct pfs_root root;
    struct pfs_manifest *manifests; /* one per branch of the root */
    unsigned n_manifests;
    struct layer *layers;
    unsigned n_layers;

    pfs_clone_progress *progress; /* may be NULL */
    void *ctx;
    pthread_mutex_t mu;
    uint64_t done_bytes;           /* guarded by mu */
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

static int fetch_layer(void *ctx, unsigned i)
{
    struct in *in = ctx;
    const struct layer *l = &in->layers[i];
    char dir[32], name[256];
    unsigned lost;
    bool there;
    int err = 0;

    snprintf(dir, sizeof(dir), "branches/%" PRIu32, l->branch);
    pfs_manifest_layer_name(name, dir, l->is->number);
    there = check_layer(in, name, l, &lost) == 0 && !lost; /* fetched by an earlier attempt */
    if (!there)
        err = copy_layer(in, l, name, dir, &lost);
    if (err)
        return err;
    pthread_mutex_lock(&in->mu);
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

int pfs_clone_in(struct pfs_objstore *from, const char *path, unsigned flags,
                 pfs_clone_progress *progress, void *ctx, struct pfs_clone_stats *stats)
{
    char etag[PFS_OBJ_ETAG_MAX], why[1024];
    struct in in = {.from = from, .flags = flags, .progress = progress, .ctx = ctx, .stats = stats};
    struct pfs_lease *lease = NULL;
    int lock_fd, err = pfs_objstore_check_plain(from, NULL);

    memset(stats, 0, sizeof(*stats));
    if (err)
        return err;
    err = pfs_root_get(from, NULL, &in.root, etag);
    if (err)
        return err == PFS_ENOENT ? pfs_root_none(from, "") : err;
    pthread_mutex_init(&in.mu, NULL);
    err = pfs_volume_dir_begin(path, &in.io, &lock_fd);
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
