#include "fs/remote/warm.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "fs/layout/hot_layers.h"
#include "fs/store/manifest.h"
#include "objstore/fetch_policy.h"

#define STEP_NS     (PFS_NS_PER_S / 4)
#define READ_BYTES  ((size_t)1 << 20)
#define AHEAD_BYTES (8 * PFS_FETCH_REGION_BYTES)

struct pfs_warmer {
    struct pfs_io *objects;
    struct pfs_hot_layers hot;
    unsigned next;         /* index of the current layer */
    uint64_t at;           /* offset in that layer */
    struct pfs_file *file; /* the open layer, or NULL */
    struct pfs_warmed so_far;
    struct { /* how far the layers were announced: the layer, the offset in it, and the total */
        unsigned layer;
        uint64_t at, bytes;
    } ahead;
    unsigned char buf[READ_BYTES];
};

int pfs_warmer_create(struct pfs_volume *vol, struct pfs_objstore *store, struct pfs_io *objects,
                      uint64_t max_bytes, struct pfs_warmer **out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_warmer *w = calloc(1, sizeof(*w));
    unsigned n = 0;
    int err = w ? pfs_hot_get(store, &call, &w->hot) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (err) {
        pfs_warmer_destroy(w);
        return err;
    }
    w->objects = objects;
    for (unsigned i = 0; i < w->hot.n; i++) {
        const struct pfs_hot_layer *l = &w->hot.at[i];

        if (vol && pfs_branch_is_archived(vol, l->branch))
            continue;
        if (w->so_far.all_bytes + l->size_bytes > max_bytes)
            break;
        w->so_far.all_bytes += l->size_bytes;
        w->hot.at[n++] = *l;
    }
    w->hot.n = n;
    *out = w;
    return 0;
}

void pfs_warmer_destroy(struct pfs_warmer *w)
{
    if (!w)
        return;
    if (w->file)
        w->objects->ops->close(w->file);
    free(w->hot.at);
    free(w);
}

static void next_layer(struct pfs_warmer *w)
{
    if (w->file)
        w->objects->ops->close(w->file);
    w->file = NULL;
    w->at = 0;
    w->next++;
}

static int open_layer(struct pfs_warmer *w, unsigned i, struct pfs_file **out)
{
    const struct pfs_hot_layer *l = &w->hot.at[i];
    const struct pfs_manifest_layer as = {.number = l->number, .info.checksum = l->checksum};
    char name[256];

    pfs_manifest_object_name(name, l->branch, &as);
    return w->objects->ops->open(w->objects, name, PFS_IO_RDONLY, out);
}

/* Queue the next regions as guesses. Few are queued at a time, so the regions that clients miss
 * don't wait behind a long list. */
static void announce(struct pfs_warmer *w)
{
    while (w->ahead.layer < w->hot.n && w->ahead.bytes < w->so_far.done_bytes + AHEAD_BYTES) {
        const uint64_t size = w->hot.at[w->ahead.layer].size_bytes;
        const uint64_t len = pfs_min64(PFS_FETCH_REGION_BYTES, size - w->ahead.at);
        struct pfs_file *file;

        if (w->ahead.layer >= w->next && open_layer(w, w->ahead.layer, &file) == 0) {
            file->ops->prefetch(file, w->ahead.at, len, PFS_PREFETCH_GUESS);
            file->ops->close(file);
        }
        w->ahead.bytes += len;
        w->ahead.at += len;
        if (w->ahead.at == size) {
            w->ahead.layer++;
            w->ahead.at = 0;
        }
    }
}

/* Reading waits for what was announced, and checks that it has arrived. */
static int read_some(struct pfs_warmer *w)
{
    const uint64_t size = w->hot.at[w->next].size_bytes;
    const size_t len = (size_t)pfs_min64(READ_BYTES, size - w->at);
    int err = w->file ? 0 : open_layer(w, w->next, &w->file);

    announce(w);
    if (!err)
        err = w->file->ops->pread(w->file, w->buf, len, w->at);
    /* It was merged meanwhile; if not, its readers will report it. */
    if (err == PFS_ENOENT || err == PFS_ECORRUPT) {
        w->so_far.done_bytes += size - w->at;
        next_layer(w);
        return 0;
    }
    if (err)
        return err;
    w->at += len;
    w->so_far.done_bytes += len;
    if (w->at == size)
        next_layer(w);
    return 0;
}

int pfs_warmer_step(struct pfs_warmer *w, struct pfs_warmed *out)
{
    const uint64_t until = pfs_mono_ns() + STEP_NS;
    int err = 0;

    while (!err && w->next < w->hot.n && pfs_mono_ns() < until)
        err = read_some(w);
    *out = w->so_far;
    return err;
}
