#include "tests/sim/memstore.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"

struct object {
    char name[PFS_OBJ_NAME_MAX + 1];
    void *data;
    struct pfs_obj_info info;
};

struct memstore {
    struct pfs_objstore base;
    pthread_mutex_t mu; /* blocks are read ahead by threads */
    struct object *at;  /* sorted by name */
    unsigned n, capacity;
    uint64_t puts;
    memstore_put_cb *watch;
    void *ctx;
};

static struct memstore *of(struct pfs_objstore *store)
{
    return (struct memstore *)store;
}

/* The first object whose name isn't before this one. */
static unsigned find(const struct memstore *s, const char *name)
{
    unsigned lo = 0, hi = s->n;

    while (lo < hi) {
        const unsigned mid = lo + (hi - lo) / 2;

        if (strcmp(s->at[mid].name, name) < 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

static struct object *get(const struct memstore *s, const char *name)
{
    const unsigned i = find(s, name);

    return i < s->n && strcmp(s->at[i].name, name) == 0 ? &s->at[i] : NULL;
}

static void *need(void *p)
{
    if (!p)
        abort();
    return p;
}

static struct object *add(struct memstore *s, const char *name)
{
    const unsigned i = find(s, name);

    if (s->n == s->capacity) {
        s->capacity = s->capacity * 2 + 64;
        s->at = need(realloc(s->at, s->capacity * sizeof(*s->at)));
    }
    memmove(&s->at[i + 1], &s->at[i], (s->n - i) * sizeof(*s->at));
    s->n++;
    s->at[i] = (struct object){.data = NULL};
    snprintf(s->at[i].name, sizeof(s->at[i].name), "%s", name);
    return &s->at[i];
}

static bool is_same(const struct object *o, const void *data, size_t len)
{
    return o && o->info.size_bytes == len && memcmp(o->data, data, len) == 0;
}

static int check(const struct object *o, enum pfs_obj_if cond, const char *etag)
{
    if (cond == PFS_OBJ_ALWAYS || (cond == PFS_OBJ_IF_ABSENT && !o))
        return 0;
    if (cond == PFS_OBJ_IF_ABSENT)
        return pfs_fail(PFS_EEXIST, "%s exists", o->name);
    return o && strcmp(o->info.etag, etag) == 0 ? 0 : pfs_fail(PFS_ECHANGED, "it has changed");
}

static void replace(struct memstore *s, struct object *o, const void *data, size_t len)
{
    free(o->data);
    o->data = need(malloc(len + 1));
    if (len)
        memcpy(o->data, data, len);
    o->info.size_bytes = len;
    snprintf(o->info.etag, sizeof(o->info.etag), "%" PRIu64, ++s->puts);
}

static int put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
               const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
               struct pfs_obj_info *info_out)
{
    struct memstore *s = of(store);
    struct object *o;
    bool same;
    int err;

    (void)call;
    pthread_mutex_lock(&s->mu);
    o = get(s, name);
    same = is_same(o, data, len); /* it was sent twice */
    err = same ? 0 : check(o, cond, etag);
    if (!err && !same) {
        o = o ? o : add(s, name);
        replace(s, o, data, len);
    }
    if (!err) {
        o->info.modified_ns = pfs_wall_ns();
        if (info_out)
            *info_out = o->info;
    }
    pthread_mutex_unlock(&s->mu);
    if (!err && !same && s->watch)
        s->watch(s->ctx, name, data, len);
    return err;
}

static int absent(const char *name)
{
    return pfs_fail(PFS_ENOENT, "%s doesn't exist", name);
}

static int read(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info_out)
{
    struct memstore *s = of(store);
    const struct object *o;
    int err = 0;

    (void)call;
    pthread_mutex_lock(&s->mu);
    o = get(s, name);
    if (!o) {
        err = absent(name);
    } else {
        off = pfs_min64(off, o->info.size_bytes);
        len = pfs_min64(len, o->info.size_bytes - off);
        err = pfs_buf_reserve(out, (size_t)len);
        if (!err)
            err = pfs_buf_add(out, (const char *)o->data + off, (size_t)len);
        if (info_out)
            *info_out = o->info;
    }
    pthread_mutex_unlock(&s->mu);
    return err;
}

static int head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                struct pfs_obj_info *info_out)
{
    struct memstore *s = of(store);
    const struct object *o;

    (void)call;
    pthread_mutex_lock(&s->mu);
    o = get(s, name);
    if (o)
        *info_out = o->info;
    pthread_mutex_unlock(&s->mu);
    return o ? 0 : absent(name);
}

/* cb may change the store. */
static int list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct memstore *s = of(store);
    char name[PFS_OBJ_NAME_MAX + 2];
    struct pfs_obj_info info;
    int err = 0;

    (void)call;
    snprintf(name, sizeof(name), "%s", strcmp(after, prefix) > 0 ? after : prefix);
    while (!err) {
        unsigned i;

        pthread_mutex_lock(&s->mu);
        i = find(s, name);
        i += i < s->n && strcmp(s->at[i].name, after) == 0;
        if (i == s->n || strncmp(s->at[i].name, prefix, strlen(prefix)) != 0) {
            pthread_mutex_unlock(&s->mu);
            return 0;
        }
        snprintf(name, sizeof(name), "%s", s->at[i].name);
        info = s->at[i].info;
        pthread_mutex_unlock(&s->mu);
        err = cb(ctx, name, &info);
        strcat(name, "\x01"); /* the next one is behind it */
    }
    return err;
}

static int remove_all(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const char *const *names, unsigned n)
{
    struct memstore *s = of(store);

    (void)call;
    pthread_mutex_lock(&s->mu);
    for (unsigned i = 0; i < n; i++) {
        struct object *o = get(s, names[i]);

        if (!o)
            continue;
        free(o->data);
        s->n--;
        memmove(o, o + 1, (size_t)(&s->at[s->n] - o) * sizeof(*o));
    }
    pthread_mutex_unlock(&s->mu);
    return 0;
}

static void stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    *out = (struct pfs_obj_stats){.puts = of(store)->puts};
}

static void destroy(struct pfs_objstore *store)
{
    struct memstore *s = of(store);

    for (unsigned i = 0; i < s->n; i++)
        free(s->at[i].data);
    free(s->at);
    pthread_mutex_destroy(&s->mu);
    free(s);
}

struct pfs_objstore *memstore_create(void)
{
    static const struct pfs_objstore_ops ops = {.put = put,
                                                .get = read,
                                                .head = head,
                                                .list = list,
                                                .remove = remove_all,
                                                .stats = stats,
                                                .destroy = destroy};
    struct memstore *s = need(calloc(1, sizeof(*s)));

    s->base = (struct pfs_objstore){.ops = &ops, .url = need(strdup("memory")), .place = 1};
    pthread_mutex_init(&s->mu, NULL);
    return &s->base;
}

void memstore_watch(struct pfs_objstore *store, memstore_put_cb *cb, void *ctx)
{
    of(store)->watch = cb;
    of(store)->ctx = ctx;
}
