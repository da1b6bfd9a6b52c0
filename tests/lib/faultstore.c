#include "tests/lib/faultstore.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* A put or a removal that was given up, and is still under way. */
struct late {
    struct late *next;
    char *name;
    void *data; /* NULL: a removal */
    size_t len;
    enum pfs_obj_if cond;
    char etag[PFS_OBJ_ETAG_MAX];
};

struct faultstore {
    struct pfs_objstore base;
    struct pfs_objstore *below;
    faultstore_hook *hook;
    void *hook_ctx;
    struct faultstore_policy policy;
    pthread_mutex_t mu; /* guards all below */
    uint64_t random;
    unsigned often;
    unsigned at; /* 0: none is chosen */
    const char *part;
    enum faultstore_fault fault;
    bool met, cut;
    struct late *late;
};

static struct faultstore *of(struct pfs_objstore *store)
{
    return (struct faultstore *)store;
}

/* Holds mu. */
static uint64_t below(struct faultstore *f, uint64_t n)
{
    f->random ^= f->random << 13;
    f->random ^= f->random >> 7;
    f->random ^= f->random << 17;
    return (f->random >> 11) % n;
}

/* --- what is late ----------------------------------------------------------------------------- */

static void *need(void *p)
{
    if (!p)
        abort();
    return p;
}

static void add_late(struct faultstore *f, const char *name, const void *data, size_t len,
                     enum pfs_obj_if cond, const char *etag)
{
    struct late *l = need(calloc(1, sizeof(*l)));

    l->name = need(strdup(name));
    if (data) {
        l->data = need(malloc(len + 1));
        memcpy(l->data, data, len);
    }
    l->len = len;
    l->cond = cond;
    if (etag)
        strcpy(l->etag, etag);
    pthread_mutex_lock(&f->mu);
    l->next = f->late;
    f->late = l;
    pthread_mutex_unlock(&f->mu);
}

/* One that nobody waits for any more: whatever becomes of it. */
static void take_effect(struct faultstore *f, struct late *l)
{
    const char *name = l->name;

    if (l->data)
        (void)!pfs_obj_put(f->below, NULL, name, l->data, l->len, l->cond,
                           *l->etag ? l->etag : NULL, NULL);
    else
        (void)!pfs_obj_remove(f->below, NULL, &name, 1);
    free(l->name);
    free(l->data);
    free(l);
}

static void settle_one_in(struct faultstore *f, unsigned n)
{
    struct late *l = NULL;

    pthread_mutex_lock(&f->mu);
    if (f->late && below(f, n) == 0) {
        l = f->late;
        f->late = l->next;
    }
    pthread_mutex_unlock(&f->mu);
    if (l)
        take_effect(f, l);
}

void faultstore_settle(struct pfs_objstore *store)
{
    while (of(store)->late)
        settle_one_in(of(store), 1);
}

/* --- which fail ------------------------------------------------------------------------------- */

/* False: it gets through. */
static bool fails(struct faultstore *f, const char *what, const char *name, bool changes,
                  enum faultstore_fault *how)
{
    bool yes;

    pthread_mutex_lock(&f->mu);
    *how = changes ? (enum faultstore_fault)below(f, FAULTSTORE_FAULTS) : FAULTSTORE_REFUSED;
    yes = f->often && below(f, f->often) == 0;
    if (changes && f->at && (!f->part || strstr(name, f->part)) && --f->at == 0) {
        yes = f->met = true;
        *how = f->fault;
    }
    if (f->cut) {
        yes = true;
        *how = FAULTSTORE_REFUSED;
    }
    pthread_mutex_unlock(&f->mu);
    if (!yes && f->hook)
        f->hook(f->hook_ctx, what, name);
    if (!yes)
        settle_one_in(f, 5);
    return yes;
}

static int failed(enum faultstore_fault how, const char *what, const char *name)
{
    return pfs_fail(how == FAULTSTORE_REFUSED ? PFS_EIO : PFS_EUNKNOWN, "%s %s: it was to fail",
                    what, name);
}

static bool is_cold(const struct faultstore *f, const char *name, const struct pfs_obj_info *info)
{
    return info->modified_ns < f->policy.cold_before_ns &&
           (strstr(name, "/layers/") || strstr(name, "/journal/")) && name[0] != '.';
}

static int fault_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                     const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                     struct pfs_obj_info *info_out)
{
    struct faultstore *f = of(store);
    enum faultstore_fault how;

    if (f->policy.is_full)
        return pfs_fail(PFS_ENOSPC, "the store is full");
    if (!fails(f, "put", name, true, &how))
        return pfs_obj_put(f->below, call, name, data, len, cond, etag, info_out);
    if (how == FAULTSTORE_LATE)
        add_late(f, name, data, len, cond, etag);
    if (how == FAULTSTORE_DONE) {
        int err = pfs_obj_put(f->below, call, name, data, len, cond, etag, info_out);

        if (err)
            return err;
    }
    return failed(how, "put", name);
}

static int fault_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                     uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info_out)
{
    struct faultstore *f = of(store);
    enum faultstore_fault how;
    struct pfs_obj_info info;

    if (f->policy.cold_before_ns && !pfs_obj_head(f->below, call, name, &info) &&
        is_cold(f, name, &info))
        return pfs_fail(PFS_EACCES, "it is in cold storage");
    return fails(of(store), "get", name, false, &how)
               ? failed(how, "get", name)
               : pfs_obj_get(of(store)->below, call, name, off, len, out, info_out);
}

static int fault_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                      struct pfs_obj_info *info_out)
{
    enum faultstore_fault how;

    return fails(of(store), "head", name, false, &how)
               ? failed(how, "head", name)
               : pfs_obj_head(of(store)->below, call, name, info_out);
}

struct classed_list {
    const struct faultstore *f;
    pfs_obj_list_cb *cb;
    void *ctx;
};

static int list_with_class(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const struct classed_list *l = ctx;
    struct pfs_obj_info classed = *info;

    classed.is_cold |= is_cold(l->f, name, info);
    return l->cb(l->ctx, name, &classed);
}

static int fault_list(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const char *prefix, const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct classed_list l = {of(store), cb, ctx};
    enum faultstore_fault how;

    return fails(of(store), "list", prefix, false, &how)
               ? failed(how, "list", prefix)
               : pfs_obj_list(of(store)->below, call, prefix, after, list_with_class, &l);
}

/* Each by itself, so that some may be gone after an error. */
static int fault_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                        const char *const *names, unsigned n)
{
    struct faultstore *f = of(store);
    enum faultstore_fault how;
    int err = f->policy.denies_removal ? pfs_fail(PFS_EACCES, "the keys may not delete") : 0;

    for (unsigned i = 0; i < n && !err; i++) {
        const bool fault = fails(f, "remove", names[i], true, &how);

        if (fault && how == FAULTSTORE_LATE)
            add_late(f, names[i], NULL, 0, PFS_OBJ_ALWAYS, NULL);
        if (!fault || how == FAULTSTORE_DONE)
            err = pfs_obj_remove(f->below, call, &names[i], 1);
        if (!err && fault)
            err = failed(how, "remove", names[i]);
    }
    return err;
}

static void fault_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    pfs_obj_stats(of(store)->below, out);
}

static void fault_destroy(struct pfs_objstore *store)
{
    faultstore_settle(store);
    pthread_mutex_destroy(&of(store)->mu);
    free(store);
}

static const struct pfs_objstore_ops fault_ops = {
    .put = fault_put,
    .get = fault_get,
    .head = fault_head,
    .list = fault_list,
    .remove = fault_remove,
    .stats = fault_stats,
    .destroy = fault_destroy,
};

/* --- what a test says ------------------------------------------------------------------------- */

struct pfs_objstore *faultstore_create(struct pfs_objstore *store, uint64_t seed)
{
    struct faultstore *f = need(calloc(1, sizeof(*f)));

    f->base.ops = &fault_ops;
    f->base.url = need(strdup(store->url));
    f->base.place = store->place;
    f->below = store;
    f->random = seed * UINT64_C(0x9E3779B97F4A7C15) + 1;
    pthread_mutex_init(&f->mu, NULL);
    return &f->base;
}

void faultstore_set_policy(struct pfs_objstore *store, struct faultstore_policy policy)
{
    of(store)->policy = policy;
}

void faultstore_often(struct pfs_objstore *store, unsigned n)
{
    pthread_mutex_lock(&of(store)->mu);
    of(store)->often = n;
    pthread_mutex_unlock(&of(store)->mu);
}

void faultstore_at(struct pfs_objstore *store, unsigned nth, const char *part,
                   enum faultstore_fault fault)
{
    struct faultstore *f = of(store);

    pthread_mutex_lock(&f->mu);
    f->at = nth;
    f->part = part;
    f->fault = fault;
    f->met = false;
    pthread_mutex_unlock(&f->mu);
}

bool faultstore_met(struct pfs_objstore *store)
{
    bool met;

    pthread_mutex_lock(&of(store)->mu);
    met = of(store)->met;
    pthread_mutex_unlock(&of(store)->mu);
    return met;
}

void faultstore_cut(struct pfs_objstore *store, bool cut)
{
    pthread_mutex_lock(&of(store)->mu);
    of(store)->cut = cut;
    pthread_mutex_unlock(&of(store)->mu);
}

void faultstore_on_request(struct pfs_objstore *store, faultstore_hook *hook, void *ctx)
{
    of(store)->hook = hook;
    of(store)->hook_ctx = ctx;
}
