/* Implements the option as_of=, which shows a bucket with versioning as it was at an earlier time,
 * read-only.
 *
 * All versions are listed once, when the store is opened. For each name, the newest version that
 * isn't later than that time counts, and a delete marker hides the name. The store's times never go
 * back, so even if it keeps only seconds, the result is a state that it once had. A state from the
 * middle of a backup run looks as if that run had been killed.
 *
 * Azure doesn't record when a blob was deleted, so on Azure the result also includes objects that
 * had already been deleted. No root object refers to them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/timetext.h"
#include "objstore/auth/sign.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/cloud/s3_versions.h"

struct past_object {
    char *name, *id; /* heap */
    struct pfs_obj_info info;
    size_t position; /* in the store's list, which decides between equal times */
    bool is_deleted;
};

struct pfs_s3_past {
    struct pfs_objstore_ops ops;
    void (*destroy_store)(struct pfs_objstore *store);
    struct past_object *objects; /* heap; once opened: by name, and without deleted ones */
    size_t n;
    uint64_t time_ns, oldest_ns; /* by the store's clock */
};

/* --- choosing versions ------------------------------------------------------------------------ */

static void release_object(struct past_object *o)
{
    free(o->name);
    free(o->id);
}

static int note_version(void *ctx, const struct pfs_s3_version *v)
{
    struct pfs_s3_past *past = ctx;
    const struct past_object *before = past->n ? &past->objects[past->n - 1] : NULL;
    struct past_object o = {.info = v->info, .position = past->n, .is_deleted = v->is_deletion};

    past->oldest_ns = pfs_min64(past->oldest_ns, v->info.modified_ns);
    if (v->info.modified_ns > past->time_ns)
        return 0;
    if (before && !strcmp(before->name, v->name) && before->info.modified_ns >= v->info.modified_ns)
        return 0; /* this saves memory: a root may have a version for every few seconds */
    o.name = strdup(v->name);
    o.id = strdup(v->id);
    if (!o.name || !o.id || pfs_array_grow(&past->objects, past->n, 1, sizeof(o))) {
        release_object(&o);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    past->objects[past->n++] = o;
    return 0;
}

static int by_name_then_newest(const void *a, const void *b)
{
    const struct past_object *x = a, *y = b;
    const int order = strcmp(x->name, y->name);

    if (order)
        return order;
    if (x->info.modified_ns != y->info.modified_ns)
        return x->info.modified_ns > y->info.modified_ns ? -1 : 1;
    return (x->position > y->position) - (x->position < y->position);
}

/* Some stores list a page's delete markers apart from its versions, so the order isn't trusted. */
static void keep_newest(struct pfs_s3_past *past)
{
    char name[PFS_S3_KEY_SIZE] = "";
    size_t kept = 0;

    if (past->n > 0)
        qsort(past->objects, past->n, sizeof(*past->objects), by_name_then_newest);
    for (size_t i = 0; i < past->n; i++) {
        struct past_object *o = &past->objects[i];
        const bool is_newest = strcmp(name, o->name) != 0;

        strcpy(name, o->name);
        if (is_newest && !o->is_deleted)
            past->objects[kept++] = *o;
        else
            release_object(o);
    }
    past->n = kept;
}

/* --- the store's calls ------------------------------------------------------------------------ */

/* The index of the first object whose name isn't before this one. */
static size_t seek(const struct pfs_s3_past *past, const char *name)
{
    size_t low = 0, high = past->n;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (strcmp(past->objects[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct pfs_obj_info info_of(const struct pfs_bucket *s3, const struct past_object *o)
{
    struct pfs_obj_info info = o->info;

    info.modified_ns = pfs_bucket_our_time(s3, info.modified_ns);
    return info;
}

static int version_query(const struct pfs_dialect *dialect, const char *id, char *out, size_t size)
{
    *out = '\0';
    if (dialect == &pfs_azure_dialect && strcmp(id, PFS_NO_VERSION_ID) == 0)
        return 0; /* it is still current */
    snprintf(out, size, "%s=", dialect->version_parameter);
    return pfs_sign_encode(id, 0, out + strlen(out), size - strlen(out));
}

static int past_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                    uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info)
{
    const struct pfs_s3_past *past = pfs_bucket_of(store)->past;
    const struct pfs_dialect *dialect = pfs_bucket_of(store)->dialect;
    const size_t i = seek(past, name);
    char query[16 + 3 * PFS_S3_KEY_SIZE];
    int err;

    if (i == past->n || strcmp(past->objects[i].name, name) != 0)
        return pfs_fail(PFS_ENOENT, "no such object as of %s", pfs_time_print(past->time_ns).s);
    *info = info_of(pfs_bucket_of(store), &past->objects[i]);
    if (len == 0 || off >= info->size_bytes)
        return 0;
    err = version_query(dialect, past->objects[i].id, query, sizeof(query));
    if (!err)
        err = pfs_bucket_get_version(store, call, name, query, off, len, out, info);
    if (err == PFS_EACCES && dialect == &pfs_s3_dialect)
        return pfs_context(err, "reading versions needs s3:GetObjectVersion");
    return err;
}

static int past_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                     struct pfs_obj_info *info)
{
    return past_get(store, call, name, 0, 0, NULL, info);
}

static int past_list(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const char *prefix, const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    const struct pfs_s3_past *past = pfs_bucket_of(store)->past;
    int result = pfs_obj_canceled(call);

    for (size_t i = seek(past, prefix); !result && i < past->n; i++) {
        const struct past_object *o = &past->objects[i];
        const struct pfs_obj_info info = info_of(pfs_bucket_of(store), o);

        if (strncmp(o->name, prefix, strlen(prefix)) != 0)
            break;
        if (strcmp(o->name, after) > 0)
            result = cb(ctx, o->name, &info);
    }
    return result;
}

static int refuse(void)
{
    return pfs_fail(PFS_EACCES, "with as_of= a store is read-only: restore it to another location");
}

static int past_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                    const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                    struct pfs_obj_info *info)
{
    (void)store, (void)call, (void)name, (void)data, (void)len, (void)cond, (void)etag, (void)info;
    return refuse();
}

static int past_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *const *names, unsigned n)
{
    (void)store, (void)call, (void)names, (void)n;
    return refuse();
}

static void past_destroy(struct pfs_objstore *store)
{
    struct pfs_s3_past *past = pfs_bucket_of(store)->past;

    past->destroy_store(store);
    for (size_t i = 0; i < past->n; i++)
        release_object(&past->objects[i]);
    free(past->objects);
    free(past);
}

/* --- opening ---------------------------------------------------------------------------------- */

static int check_time(const struct pfs_bucket *s3)
{
    const struct pfs_s3_past *past = s3->past;

    /* Such a view would still change, and caches rely on its place. */
    if (pfs_bucket_our_time(s3, past->time_ns) > pfs_wall_ns())
        return pfs_fail(PFS_EINVAL, "that is in the future; a time without a zone is UTC");
    if (past->n > 0)
        return 0;
    if (past->oldest_ns == UINT64_MAX)
        return pfs_fail(PFS_ENOENT, "it has no objects, and no versions of any");
    return pfs_fail(PFS_ENOENT,
                    "it had no objects then; its oldest version is of %s. To choose a time, see: "
                    "pagefs objstore history",
                    pfs_time_print(past->oldest_ns).s);
}

int pfs_s3_open_as_of(struct pfs_bucket *s3, uint64_t time_ns)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_objstore *store = &s3->store;
    struct pfs_s3_past *past = malloc(sizeof(*past));
    int err;

    if (!past)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *past = (struct pfs_s3_past){.ops = {past_put, past_get, past_head, past_list, past_remove,
                                         store->ops->stats, past_destroy},
                                 .destroy_store = store->ops->destroy,
                                 .time_ns = time_ns,
                                 .oldest_ns = UINT64_MAX};
    s3->past = past;
    store->ops = &past->ops;
    store->is_past = true;
    /* A name may mean other bytes now, which a cache must not take for these. */
    store->place = pfs_hash("as_of", 5, store->place ^ time_ns);
    err = pfs_s3_list_versions(store, &call, note_version, past);
    if (err)
        return err;
    keep_newest(past);
    return check_time(s3);
}
