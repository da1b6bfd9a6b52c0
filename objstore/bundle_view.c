/* Implements a read-only view of a store as it was when a bundle was created (bundle.h). */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "objstore/bundle.h"

struct bundle_view {
    struct pfs_objstore base;
    struct pfs_objstore *inner;
    uint64_t number;
    struct pfs_bundle bundle;
};

static struct bundle_view *view_of(struct pfs_objstore *store)
{
    return (struct bundle_view *)store;
}

static struct pfs_obj_info info_of(const struct pfs_bundle_member *m)
{
    return (struct pfs_obj_info){.size_bytes = m->len, .etag = "unchanging"};
}

static int refuse(const struct pfs_objstore *store)
{
    return pfs_fail(
        PFS_EACCES,
        "%s is an earlier generation, which is read-only: restore it to another location",
        store->url);
}

static int view_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                    const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                    struct pfs_obj_info *info_out)
{
    (void)call, (void)name, (void)data, (void)len, (void)cond, (void)etag, (void)info_out;
    return refuse(store);
}

static int view_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *const *names, unsigned n)
{
    (void)call, (void)names, (void)n;
    return refuse(store);
}

static int view_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                    uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info_out)
{
    const struct bundle_view *v = view_of(store);
    const struct pfs_bundle_member *m = pfs_bundle_find(&v->bundle, name);

    if (!m)
        return pfs_obj_get(v->inner, call, name, off, len, out, info_out);
    if (info_out)
        *info_out = info_of(m);
    return off < m->len ? pfs_buf_add(out, m->data + off, pfs_min64(len, m->len - off)) : 0;
}

static int view_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                     struct pfs_obj_info *info_out)
{
    const struct bundle_view *v = view_of(store);
    const struct pfs_bundle_member *m = pfs_bundle_find(&v->bundle, name);

    if (!m)
        return pfs_obj_head(v->inner, call, name, info_out);
    *info_out = info_of(m);
    return 0;
}

struct merged_list {
    const struct pfs_bundle *bundle;
    size_t next;
    const char *prefix, *after;
    pfs_obj_list_cb *cb;
    void *ctx;
};

/* List the members before a name; NULL: the rest. */
static int list_members(struct merged_list *l, const char *before)
{
    int result = 0;

    for (; !result && l->next < l->bundle->n; l->next++) {
        const struct pfs_bundle_member *m = &l->bundle->members[l->next];
        const struct pfs_obj_info info = info_of(m);

        if (before && strcmp(m->name, before) >= 0)
            break;
        if (strncmp(m->name, l->prefix, strlen(l->prefix)) == 0 && strcmp(m->name, l->after) > 0)
            result = l->cb(l->ctx, m->name, &info);
    }
    return result;
}

static int list_object(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct merged_list *l = ctx;
    const int result = list_members(l, name);

    return result || pfs_bundle_find(l->bundle, name) ? result : l->cb(l->ctx, name, info);
}

static int view_list(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const char *prefix, const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct merged_list l = {&view_of(store)->bundle, 0, prefix, after, cb, ctx};
    const int result = pfs_obj_list(view_of(store)->inner, call, prefix, after, list_object, &l);

    return result ? result : list_members(&l, NULL);
}

static void view_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    pfs_obj_stats(view_of(store)->inner, out);
}

static void view_destroy(struct pfs_objstore *store)
{
    pfs_objstore_close(view_of(store)->inner);
    pfs_bundle_release(&view_of(store)->bundle);
    free(store);
}

static const struct pfs_objstore_ops view_ops = {view_put,    view_get,   view_head,   view_list,
                                                 view_remove, view_stats, view_destroy};

int pfs_bundle_view_open(struct pfs_objstore *store, uint64_t number, struct pfs_objstore **out)
{
    struct bundle_view *v = calloc(1, sizeof(*v));
    int err;

    if (!v) {
        pfs_objstore_close(store);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    v->inner = store;
    v->number = number;
    v->base = *store;
    v->base.ops = &view_ops;
    v->base.url = strdup(pfs_path("%s/%s", store->url, pfs_bundle_name(number).s).s);
    err =
        v->base.url ? pfs_objstore_check_plain(store, NULL) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_bundle_get(store, number, &v->bundle);
    if (err)
        pfs_objstore_close(&v->base);
    else
        *out = &v->base;
    return err;
}

uint64_t pfs_bundle_view_number(struct pfs_objstore *store, struct pfs_objstore **below)
{
    const bool is_view = store->ops == &view_ops;

    *below = is_view ? view_of(store)->inner : store;
    return is_view ? view_of(store)->number : 0;
}

const struct pfs_objstore *pfs_bundle_view_base(const struct pfs_objstore *store)
{
    return store->ops == &view_ops ? ((const struct bundle_view *)store)->inner : store;
}
