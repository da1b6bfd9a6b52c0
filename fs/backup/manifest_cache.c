#include "fs/backup/manifest_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "fs/layout/generations.h"

#define ETAGS "etags"

struct manifest_cache {
    struct pfs_objstore base;
    struct pfs_objstore *inner;
    pthread_mutex_t mu;      /* leaf */
    struct pfs_bundle known; /* guarded by mu */
};

static struct manifest_cache *cache_of(struct pfs_objstore *store)
{
    return (struct manifest_cache *)store;
}

static bool is_cached_kind(const char *name)
{
    struct pfs_object_id id;

    pfs_object_parse(name, &id);
    return id.kind == PFS_OBJECT_MANIFEST || id.kind == PFS_OBJECT_REFS;
}

static int remember(struct manifest_cache *c, const char *name, const void *data, size_t len)
{
    int err;

    pthread_mutex_lock(&c->mu);
    err = pfs_bundle_add(&c->known, name, data, len);
    pthread_mutex_unlock(&c->mu);
    return err;
}

/* Errors: PFS_ENOENT, without a message. */
static int recall(struct manifest_cache *c, const char *name, struct pfs_buf *out,
                  struct pfs_obj_info *info_out)
{
    const struct pfs_bundle_member *m;
    int err;

    pthread_mutex_lock(&c->mu);
    m = pfs_bundle_find(&c->known, name);
    *info_out = (struct pfs_obj_info){.size_bytes = m ? m->len : 0};
    err = m ? pfs_buf_add(out, m->data, m->len) : PFS_ENOENT;
    pthread_mutex_unlock(&c->mu);
    return err;
}

static int cached_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                      uint64_t off, uint64_t len, struct pfs_buf *out,
                      struct pfs_obj_info *info_out)
{
    struct manifest_cache *c = cache_of(store);
    const bool is_cached = off == 0 && len == UINT64_MAX && is_cached_kind(name);
    const size_t before = out->len;
    int err = is_cached ? recall(c, name, out, info_out) : PFS_ENOENT;

    if (err != PFS_ENOENT)
        return err;
    err = c->inner->ops->get(c->inner, call, name, off, len, out, info_out);
    if (err || !is_cached || out->len == before)
        return err;
    return remember(c, name, out->data + before, out->len - before);
}

static int cached_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                      const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                      struct pfs_obj_info *info_out)
{
    struct manifest_cache *c = cache_of(store);
    const int err = c->inner->ops->put(c->inner, call, name, data, len, cond, etag, info_out);

    return err || !is_cached_kind(name) ? err : remember(c, name, data, len);
}

static int cached_head(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *name, struct pfs_obj_info *info_out)
{
    struct pfs_objstore *inner = cache_of(store)->inner;

    return inner->ops->head(inner, call, name, info_out);
}

static int cached_list(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *prefix, const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct pfs_objstore *inner = cache_of(store)->inner;

    return inner->ops->list(inner, call, prefix, after, cb, ctx);
}

static int cached_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         const char *const *names, unsigned n)
{
    struct pfs_objstore *inner = cache_of(store)->inner;

    return inner->ops->remove(inner, call, names, n);
}

static void cached_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    pfs_obj_stats(cache_of(store)->inner, out);
}

static void cached_destroy(struct pfs_objstore *store)
{
    pthread_mutex_destroy(&cache_of(store)->mu);
    pfs_bundle_release(&cache_of(store)->known);
    free(store);
}

static const struct pfs_objstore_ops cached_ops = {
    cached_put, cached_get, cached_head, cached_list, cached_remove, cached_stats, cached_destroy};

/* A directory's listing has no etags, but its requests cost little. */
static bool may_use_copy(const struct pfs_object_list *objects, const char *name,
                         const json_t *etags)
{
    const struct pfs_obj_info *info = pfs_object_list_find(objects, name);

    if (!info || pfs_generations_is_marked(objects, name))
        return true;
    return *info->etag && strcmp(info->etag, pfs_json_string(etags, name)) == 0;
}

static int take_copies(struct manifest_cache *c, const struct pfs_object_list *objects,
                       const struct pfs_generation *newest)
{
    struct pfs_bundle bundle;
    int err = pfs_generation_get(c->inner, newest, &bundle);
    const struct pfs_bundle_member *text = pfs_bundle_find(&bundle, ETAGS);
    json_t *etags = text ? json_loadb((const char *)text->data, text->len, 0, NULL) : NULL;

    for (size_t i = 0; i < bundle.n && !err; i++) {
        const struct pfs_bundle_member *m = &bundle.members[i];

        if (is_cached_kind(m->name) && may_use_copy(objects, m->name, etags))
            err = remember(c, m->name, m->data, m->len);
    }
    json_decref(etags);
    pfs_bundle_release(&bundle);
    return err == PFS_ENOENT || err == PFS_ECORRUPT || err == PFS_EVERSION ? 0 : err;
}

int pfs_manifest_cache_open(struct pfs_objstore *store, const struct pfs_object_list *objects,
                            struct pfs_objstore **out)
{
    struct manifest_cache *c = calloc(1, sizeof(*c));
    struct pfs_generations all = {0};
    int err;

    if (!c)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&c->mu, NULL);
    c->inner = store;
    c->base = *store;
    c->base.ops = &cached_ops;
    c->base.url = strdup(store->url);
    err = c->base.url ? pfs_generations_in(objects, &all) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && all.n > 0)
        err = take_copies(c, objects, &all.at[all.n - 1]);
    free(all.at);
    if (err)
        pfs_objstore_close(&c->base);
    else
        *out = &c->base;
    return err;
}

int pfs_manifest_cache_add_etags(struct pfs_bundle *bundle, const struct pfs_object_list *objects)
{
    json_t *etags = json_object();
    char *text;
    int err;

    for (size_t i = 0; i < bundle->n; i++) {
        const char *name = bundle->members[i].name;
        const struct pfs_obj_info *info = pfs_object_list_find(objects, name);

        if (info && *info->etag)
            pfs_json_set_text(etags, name, info->etag);
    }
    text = json_dumps(etags, JSON_COMPACT);
    err = text ? pfs_bundle_add(bundle, ETAGS, text, strlen(text))
               : pfs_fail(PFS_ENOMEM, "out of memory");
    free(text);
    json_decref(etags);
    return err;
}
