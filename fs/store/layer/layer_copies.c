/* Reads from the copies of a layer: a local file, and an object in object storage. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/log.h"
#include "fs/store/layer/layer_impl.h"

#define AHEAD_BYTES ((uint64_t)1 << 20)
#define WHY_MAX     512

/* --- one copy --------------------------------------------------------------------------------- */

static int pread_copy(struct pfs_layer *layer, struct pfs_pooled_file *copy, void *buf,
                      uint64_t len, uint64_t offset)
{
    struct pfs_file_pool *pool = pfs_block_cache_files(layer->cache);
    struct pfs_file *file;
    int err = pfs_file_pool_get(pool, copy, &file);

    if (err)
        return err;
    err = file->ops->pread(file, buf, len, offset);
    pfs_file_pool_put(pool, copy);
    return err;
}

int pfs_layer_size(struct pfs_layer *layer, struct pfs_pooled_file *copy, uint64_t *size_out)
{
    struct pfs_file_pool *pool = pfs_block_cache_files(layer->cache);
    struct pfs_file *file;
    int err = pfs_file_pool_get(pool, copy, &file);

    if (err)
        return err;
    err = file->ops->size(file, size_out);
    pfs_file_pool_put(pool, copy);
    return err;
}

bool pfs_layer_distrust(struct pfs_layer *layer, struct pfs_pooled_file *copy,
                        struct pfs_layer_ahead *ahead, uint64_t offset, uint64_t len)
{
    struct pfs_file_pool *pool = pfs_block_cache_files(layer->cache);
    struct pfs_file *file;
    char why[WHY_MAX];
    bool again = false;

    snprintf(why, sizeof(why), "%s", pfs_err_message());
    if (ahead)
        ahead->len = 0;
    if (!pfs_file_pool_get(pool, copy, &file)) {
        if (file->ops->distrust)
            again = file->ops->distrust(file, offset, len);
        pfs_file_pool_put(pool, copy);
    }
    (void)pfs_fail(PFS_ECORRUPT, "%s", why);
    return again;
}

int pfs_layer_ahead_fill(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, uint64_t len,
                         uint64_t offset)
{
    int err;

    ahead->len = 0;
    if (len > ahead->cap) {
        free(ahead->bytes);
        ahead->bytes = malloc(len);
        ahead->cap = ahead->bytes ? len : 0;
    }
    if (!ahead->bytes)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory", layer->object);
    err = pread_copy(layer, &layer->object_file, ahead->bytes, len, offset);
    if (err)
        return err;
    ahead->offset = offset;
    ahead->len = len;
    return 0;
}

void pfs_layer_ahead_release(struct pfs_layer_ahead *ahead)
{
    free(ahead->bytes);
    memset(ahead, 0, sizeof(*ahead));
}

int pfs_layer_pread(struct pfs_layer *layer, struct pfs_pooled_file *copy,
                    struct pfs_layer_ahead *ahead, void *buf, uint64_t len, uint64_t offset)
{
    if (!ahead || copy == &layer->here)
        return pread_copy(layer, copy, buf, len, offset);
    if (offset < ahead->offset || offset + len > ahead->offset + ahead->len) {
        const uint64_t left = layer->info.size_bytes - offset;
        const uint64_t fill = pfs_max64(len, pfs_min64(left, AHEAD_BYTES));
        int err;

        pfs_layer_note_read(layer, &ahead->reader, offset, fill);
        err = pfs_layer_ahead_fill(layer, ahead, fill, offset);
        if (err == PFS_ECORRUPT) /* what doesn't decrypt may lie behind these bytes */
            return pread_copy(layer, copy, buf, len, offset);
        if (err)
            return err;
    }
    memcpy(buf, ahead->bytes + (offset - ahead->offset), len);
    return 0;
}

/* --- reading from any copy -------------------------------------------------------------------- */

/* Log that the file can't be read, for the reason `why`, and that the object is read instead. */
static void log_unreadable(struct pfs_layer *layer, int err, const char *why)
{
    if (layer->away) /* the file was just removed, as intended */
        return;
    if (err == PFS_ENOENT)
        layer->away = true;
    if (!atomic_exchange(&layer->logged, true))
        pfs_log_warn("store", "%s; reading %s instead", why, layer->object);
}

int pfs_layer_take_any(struct pfs_layer *layer, pfs_layer_take *take, void *ctx)
{
    const bool asked = !layer->away;
    int here = PFS_ENOENT, err;
    char why[WHY_MAX];

    if (asked) {
        here = take(layer, &layer->here, ctx);
        if (!here || !layer->object_file.io || pfs_is_impatient())
            return here;
        snprintf(why, sizeof(why), "%s", pfs_err_message());
    }
    err = take(layer, &layer->object_file, ctx);
    if (!err && asked)
        log_unreadable(layer, here, why);
    if (err == PFS_ENOENT)
        return here == PFS_ENOENT
                   ? pfs_fail(here, "%s: missing, both on this disk and in the store",
                              layer->object)
                   : pfs_fail(here, "%s, and there is no %s", why, layer->object);
    return err && asked ? pfs_context(err, "%s", why) : err;
}

struct part {
    const char *what;
    void *buf;
    uint64_t len, offset, checksum;
    struct pfs_layer_ahead *ahead;
};

static int read_part(struct pfs_layer *layer, struct pfs_pooled_file *copy, const struct part *p)
{
    int err = 0;

    if (p->len > 0)
        err = pfs_layer_pread(layer, copy, p->ahead, p->buf, p->len, p->offset);
    if (!err && pfs_checksum(p->buf, p->len) != p->checksum)
        err = pfs_fail(PFS_ECORRUPT, "%s: %s at offset %llu: checksum mismatch", copy->name,
                       p->what, (unsigned long long)p->offset);
    return err;
}

static int take_part(struct pfs_layer *layer, struct pfs_pooled_file *copy, void *ctx)
{
    const struct part *p = ctx;
    int err = read_part(layer, copy, p);

    if (err == PFS_ECORRUPT && !pfs_is_impatient() &&
        pfs_layer_distrust(layer, copy, p->ahead, p->offset, p->len))
        err = read_part(layer, copy, p);
    return err;
}

int pfs_layer_read_part(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, const char *what,
                        void *buf, uint64_t len, uint64_t offset, uint64_t checksum)
{
    struct part part = {what, buf, len, offset, checksum, ahead};

    return pfs_layer_take_any(layer, take_part, &part);
}

int pfs_layer_read_tail(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, void *index,
                        void *filter)
{
    const struct pfs_layer_footer *f = &layer->footer;
    const unsigned char *rebuilt = layer->rebuilt;
    int err;

    if (rebuilt) {
        memcpy(index, rebuilt, f->index_len);
        memcpy(filter, rebuilt + f->index_len, f->filter_len);
        return 0;
    }
    err = pfs_layer_read_part(layer, ahead, "index", index, f->index_len, f->index_offset,
                              f->index_checksum);
    if (err)
        return err;
    return pfs_layer_read_part(layer, ahead, "filter", filter, f->filter_len, f->filter_offset,
                               f->filter_checksum);
}
