/* The encrypting store: translates sizes and ranges of plaintext to those of encrypted blocks. It
 * calls the operations of the underlying store directly, without objstore.c: names have been
 * checked already, and messages should name the object only once. */
#include "objstore/crypt/crypt.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "objstore/bundle.h"
#include "objstore/crypt/crypt_object.h"
#include "objstore/crypt/keyring_store.h"

#define READ_AGAIN_MAX 8

struct crypt_store {
    struct pfs_objstore store;
    struct pfs_objstore *inner;
    struct pfs_crypt crypt;
};

static struct crypt_store *of(struct pfs_objstore *store)
{
    return (struct crypt_store *)(void *)store;
}

/* Whether the name is that of an unencrypted object of the underlying store, which is hidden
 * here. */
static bool is_ours(const char *name)
{
    return strcmp(name, PFS_KEYRING_NAME) == 0;
}

static int check_name(const char *name)
{
    return is_ours(name) ? pfs_fail(PFS_EINVAL, "the name is reserved for the key ring") : 0;
}

static int crypt_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                     const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                     struct pfs_obj_info *info)
{
    struct crypt_store *s = of(store);
    unsigned char *sealed;
    size_t stored;
    int err = check_name(name);

    if (err)
        return err;
    if (len > PFS_CRYPT_PLAIN_MAX)
        return pfs_fail(PFS_EINVAL, "an object of %zu bytes is too large", len);
    stored = (size_t)pfs_crypt_stored_size(len);
    sealed = malloc(stored);
    if (!sealed)
        return pfs_fail(PFS_ENOMEM, "out of memory for %zu bytes", stored);
    err = pfs_crypt_seal(&s->crypt, name, data, len, sealed);
    if (!err)
        err = s->inner->ops->put(s->inner, call, name, sealed, stored, cond, etag, info);
    if (!err)
        info->size_bytes = len;
    free(sealed);
    return err;
}

/* --- get -------------------------------------------------------------------------------------- */

/* A range to read, and the blocks [first, end) that contain it. */
struct span {
    uint64_t off, len; /* of plaintext */
    uint64_t first, end;
};

/* off is limited to PFS_CRYPT_PLAIN_MAX, which no object exceeds. An empty range still reads the
 * block at its offset: only a block that can be decrypted proves that the object is ours, and its
 * size. */
static struct span span_of(uint64_t off, uint64_t len)
{
    struct span span = {.off = pfs_min64(off, PFS_CRYPT_PLAIN_MAX)};
    uint64_t end;

    span.len = pfs_min64(len, 2 * PFS_CRYPT_PLAIN_MAX);
    end = span.off + pfs_max64(span.len, 1);
    span.first = span.off / PFS_CRYPT_BLOCK;
    span.end = (end + PFS_CRYPT_BLOCK - 1) / PFS_CRYPT_BLOCK;
    return span;
}

/* Get encrypted blocks and decrypt them in place. plain_out: the object's size; frames is empty if
 * the object ends before the first block. info is that of the underlying store. */
static int read_blocks(struct crypt_store *s, const struct pfs_obj_call *call, const char *name,
                       uint64_t first, uint64_t end, struct pfs_buf *frames,
                       struct pfs_obj_info *info, uint64_t *plain_out)
{
    const uint64_t off = first * PFS_CRYPT_FRAME;
    const bool all = end > PFS_CRYPT_PLAIN_MAX / PFS_CRYPT_BLOCK;
    const uint64_t len = all ? UINT64_MAX : (end - first) * PFS_CRYPT_FRAME;
    int err = s->inner->ops->get(s->inner, call, name, off, len, frames, info);

    if (!err)
        err = pfs_crypt_plain_size(info->size_bytes, plain_out);
    if (err)
        return err;
    if (frames->len != (off < info->size_bytes ? pfs_min64(len, info->size_bytes - off) : 0))
        return pfs_fail(PFS_EIO, "the store returned %zu bytes for a range of it", frames->len);
    return frames->len
               ? pfs_crypt_unseal(&s->crypt, name, *plain_out, first, frames->data, frames->len)
               : 0;
}

/* The range begins past the object's end, so nothing was read. Decrypt the object's last block to
 * verify that it really ends there: otherwise a truncated object would look like a short one.
 * *again: the object was replaced meanwhile. */
static int check_end(struct crypt_store *s, const struct pfs_obj_call *call, const char *name,
                     struct pfs_obj_info *info, uint64_t *plain, bool *again)
{
    const uint64_t stored = info->size_bytes, last = (stored - 1) / PFS_CRYPT_FRAME;
    struct pfs_buf frame;
    int err;

    pfs_buf_init(&frame, PFS_CRYPT_FRAME);
    err = read_blocks(s, call, name, last, last + 1, &frame, info, plain);
    *again = !err && info->size_bytes != stored;
    pfs_buf_release(&frame);
    return err;
}

/* Append the requested range of the decrypted blocks. */
static int copy_range(const struct span *span, uint64_t plain, const unsigned char *frames,
                      struct pfs_buf *out)
{
    const uint64_t end = pfs_min64(span->off + span->len, plain);
    int err = span->off < end ? pfs_buf_reserve(out, (size_t)(end - span->off)) : 0;

    for (uint64_t at = span->off; at < end && !err;) {
        const uint64_t number = at / PFS_CRYPT_BLOCK, within = at % PFS_CRYPT_BLOCK;
        const size_t n = (size_t)pfs_min64(end - at, PFS_CRYPT_BLOCK - within);

        err = pfs_buf_add(
            out, frames + (number - span->first) * PFS_CRYPT_FRAME + PFS_CRYPT_HEADER + within, n);
        at += n;
    }
    return err;
}

/* The maximum to read: the blocks that fit in out, and one more if the range begins within a
 * block. */
static size_t frames_max(const struct span *span, const struct pfs_buf *out)
{
    const uint64_t space_left = pfs_min64(out->max - out->len, 2 * PFS_CRYPT_PLAIN_MAX);
    const struct span most = span_of(span->off, pfs_min64(span->len, space_left));

    return (size_t)((most.end - most.first) * PFS_CRYPT_FRAME);
}

static int crypt_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                     uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info)
{
    struct crypt_store *s = of(store);
    const struct span span = span_of(off, len);
    bool again = true;
    int err = check_name(name);

    for (unsigned i = 0; again && !err; i++) {
        struct pfs_buf frames;
        uint64_t plain = 0;

        if (i == READ_AGAIN_MAX)
            return pfs_fail(PFS_EIO, "it was replaced each time it was read");
        again = false;
        pfs_buf_init(&frames, frames_max(&span, out));
        err = read_blocks(s, call, name, span.first, span.end, &frames, info, &plain);
        if (!err && frames.len == 0)
            err = check_end(s, call, name, info, &plain, &again);
        else if (!err)
            err = copy_range(&span, plain, frames.data, out);
        info->size_bytes = plain;
        pfs_buf_release(&frames);
    }
    return err;
}

/* --- other calls ------------------------------------------------------------------------------ */

static int crypt_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                      struct pfs_obj_info *info)
{
    struct crypt_store *s = of(store);
    int err = check_name(name);

    if (!err)
        err = s->inner->ops->head(s->inner, call, name, info);
    return err ? err : pfs_crypt_plain_size(info->size_bytes, &info->size_bytes);
}

struct listing {
    pfs_obj_list_cb *cb;
    void *ctx;
};

static int list_one(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct listing *l = ctx;
    struct pfs_obj_info plain = *info;

    if (is_ours(name))
        return 0;
    if (pfs_crypt_plain_size(info->size_bytes, &plain.size_bytes))
        /* A get will report the problem; here it must not hide the other objects. */
        plain.size_bytes = 0;
    return l->cb(l->ctx, name, &plain);
}

static int crypt_list(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const char *prefix, const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct crypt_store *s = of(store);
    struct listing l = {.cb = cb, .ctx = ctx};

    return s->inner->ops->list(s->inner, call, prefix, after, list_one, &l);
}

static int crypt_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                        const char *const *names, unsigned n)
{
    struct crypt_store *s = of(store);
    int err = 0;

    for (unsigned i = 0; i < n && !err; i++)
        if (check_name(names[i]))
            err = pfs_context(PFS_EINVAL, "%s", names[i]);
    return err ? err : s->inner->ops->remove(s->inner, call, names, n);
}

static void crypt_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    pfs_obj_stats(of(store)->inner, out);
}

static void crypt_destroy(struct pfs_objstore *store)
{
    struct crypt_store *s = of(store);

    pfs_objstore_close(s->inner);
    pfs_crypt_release(&s->crypt);
    free(s);
}

static const struct pfs_objstore_ops crypt_ops = {
    .put = crypt_put,
    .get = crypt_get,
    .head = crypt_head,
    .list = crypt_list,
    .remove = crypt_remove,
    .stats = crypt_stats,
    .destroy = crypt_destroy,
};

bool pfs_obj_crypt_is(const struct pfs_objstore *store)
{
    return pfs_bundle_view_base(store)->ops == &crypt_ops;
}

int pfs_obj_crypt_open(struct pfs_objstore *inner, const struct pfs_volume_key *key,
                       struct pfs_objstore **out)
{
    struct crypt_store *s = calloc(1, sizeof(*s));
    char *url = strdup(inner->url);
    int err = s && url ? pfs_crypt_init(&s->crypt, key) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (err) {
        free(url);
        free(s);
        return err;
    }
    s->store.ops = &crypt_ops;
    s->store.url = url;
    s->store.place = pfs_obj_crypt_place(inner->place);
    s->store.is_past = inner->is_past;
    s->store.endpoint = inner->endpoint;
    s->store.born_us = inner->born_us;
    s->store.timeout_ns = inner->timeout_ns;
    s->store.pace_ns = inner->pace_ns;
    s->inner = inner;
    *out = &s->store;
    return 0;
}

uint64_t pfs_obj_crypt_place(uint64_t inner)
{
    return pfs_hash("encrypted", 9, inner);
}
