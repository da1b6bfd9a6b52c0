/* Keeps a reader, such as a standby, up to date. The journals of its branches come from the
 * safekeepers; this file fetches everything else from object storage. */
#include <ftw.h>
#include <string.h>
#include <sys/statvfs.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "fs/layout/fetch.h"
#include "fs/remote/remote_impl.h"

#define OLD_NS      (3600 * PFS_NS_PER_S)
#define SMALL_BYTES (UINT64_C(32) << 20) /* so little isn't what fills a disk */
#define N_OPEN      8                    /* directories that the walk keeps open */

/* Take the root's catalog. Unless `whole` is set, a change is fetched without the catalog before
 * it. */
static int take_catalog(struct pfs_remote *r, const struct pfs_root *root, struct pfs_volume *vol,
                        bool whole)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char base[PFS_TAG_MAX];
    struct pfs_buf text;
    int err = (whole ? pfs_fetch_chain : pfs_fetch_refs)(r->store, &call, root->refs, &text, base);

    if (err)
        return err;
    err = pfs_volume_take_catalog(vol, text.data, text.len);
    pfs_buf_release(&text);
    return err;
}

/* A catalog is immutable, so it is fetched only if the root names a newer one. */
static int follow_catalog(struct pfs_remote *r, const struct pfs_root *root, struct pfs_volume *vol)
{
    const int err =
        root->catalog > pfs_volume_generation(vol) ? take_catalog(r, root, vol, false) : 0;

    return err == PFS_ESTALE ? take_catalog(r, root, vol, true) : err;
}

static void report_written(const struct pfs_root *old, const struct pfs_root *new,
                           pfs_written_cb *written, void *ctx)
{
    for (unsigned i = 0; i < new->n_branches; i++) {
        const struct pfs_root_branch *is = &new->branches[i], *was = pfs_root_find(old, is->id);

        if (!was || pfs_root_branch_end(was) != pfs_root_branch_end(is))
            written(ctx, is->id);
    }
}

/* --- the lease -------------------------------------------------------------------------------- */

static bool has_layers_of(const struct pfs_manifest *m, const struct pfs_manifest *old)
{
    struct pfs_layer_numbers named;
    bool has_all = pfs_layer_numbers_of(m, &named) == 0;

    for (unsigned i = 0; i < old->n_runs; i++)
        for (unsigned k = 0; k < old->runs[i].n_layers && has_all; k++)
            has_all = pfs_layer_numbers_have(&named, old->runs[i].layers[k].number);
    free(named.at);
    return has_all;
}

/* Whether the branch still has all the layers that it had. False also if that can't be found
 * out. */
static bool keeps_layers(struct pfs_remote *r, const struct pfs_root_branch *was,
                         const struct pfs_root_branch *is)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_manifest old, new;
    bool keeps = false;

    if (!is || strcmp(was->manifest, is->manifest) == 0)
        return is != NULL;
    if (pfs_fetch_manifest(r->store, &call, was, &old))
        return false;
    if (pfs_fetch_manifest(r->store, &call, is, &new) == 0) {
        keeps = has_layers_of(&new, &old);
        pfs_manifest_release(&new);
    }
    pfs_manifest_release(&old);
    return keeps;
}

/* A branch that was fetched goes on reading the layers that it had then; the rest of it is on this
 * disk. So the lease follows the root until that lacks a layer, and then stays until the volume is
 * opened anew. */
static void advance_lease(struct pfs_remote *r, const struct pfs_root *root)
{
    for (unsigned i = 0; i < r->root.n_branches && !r->outdated_ns; i++)
        if (!keeps_layers(r, &r->root.branches[i], pfs_root_find(root, r->root.branches[i].id)))
            r->outdated_ns = pfs_mono_ns();
    if (!r->outdated_ns)
        pfs_lease_advance(r->lease, root->sequence);
}

/* The root names every branch, so it is fetched and compared only if it has changed. */
static bool is_current(struct pfs_remote *r, const struct pfs_obj_call *call)
{
    struct pfs_obj_info info;

    return pfs_obj_head(r->store, call, PFS_OBJECT_ROOT, &info) == 0 && *info.etag &&
           strcmp(info.etag, r->etag) == 0;
}

/* --- interface -------------------------------------------------------------------------------- */

int pfs_remote_refresh(struct pfs_remote *r, struct pfs_volume *vol, pfs_written_cb *written,
                       void *ctx)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root, old;
    int err;

    if (is_current(r, &call))
        return 0;
    r->grown = true;
    err = pfs_root_get(r->store, &call, &root, etag);
    if (err)
        return err;
    err = follow_catalog(r, &root, vol);
    if (!err) { /* only this thread replaces r->root */
        report_written(&r->root, &root, written, ctx);
        advance_lease(r, &root);
    }
    pthread_mutex_lock(&r->mu);
    old = err ? root : r->root;
    if (!err) {
        r->root = root;
        strcpy(r->etag, etag);
    }
    pthread_mutex_unlock(&r->mu);
    pfs_root_release(&old);
    return err;
}

static _Thread_local uint64_t dir_bytes;

static int add_size(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
    (void)path, (void)ftw;
    dir_bytes += kind == FTW_F ? (uint64_t)st->st_blocks * 512 : 0;
    return 0;
}

/* Whether the directory takes more than the cache may, or more than it leaves free on its disk. */
static bool is_large(const struct pfs_remote *r)
{
    struct statvfs sv;

    dir_bytes = 0;
    return nftw(r->dir, add_size, N_OPEN, FTW_PHYS) == 0 &&
           (dir_bytes > r->cache_bytes || (dir_bytes > SMALL_BYTES && statvfs(r->dir, &sv) == 0 &&
                                           dir_bytes > (uint64_t)sv.f_bavail * sv.f_frsize));
}

bool pfs_remote_is_old(struct pfs_remote *r)
{
    /* Garbage stays for a while anyway, so a lease that is less behind than that costs nothing. */
    return pfs_mono_ns() - r->opened_ns > OLD_NS ||
           (r->outdated_ns && pfs_mono_ns() - r->outdated_ns > pfs_remote_garbage_ns() / 2) ||
           (atomic_exchange(&r->grown, false) && is_large(r));
}

void pfs_remote_cancel(struct pfs_remote *r)
{
    if (r && r->remote_branches.io)
        pfs_obj_io_cancel(r->remote_branches.io);
}
