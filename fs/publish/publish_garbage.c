/* Keeps the table of the objects that are in the store, and removes those to which the root object
 * (root.h) no longer refers. An object is in one of three states:
 *
 *     live       it was uploaded, or a sweep has found that it is needed
 *     dropped    no future root will refer to it
 *     garbage    such a root was stored, or a sweep (publish_sweep.c) has found it unreferenced
 *
 * The last two are in the *queue*. Garbage is removed after a while, because others may still be
 * reading it, and only while this process is the root's writer. */
#include <assert.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "fs/layout/generations.h"
#include "fs/layout/lease.h"
#include "fs/publish/publish_impl.h"

#define BATCH 1000

/* --- the table; the static functions need mu -------------------------------------------------- */

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct pub_object *)a)->name, ((const struct pub_object *)b)->name);
}

static struct pub_object *find(struct pfs_publisher *p, const char *name)
{
    const struct pub_object key = {.name = name};
    struct pub_object *const *found = tfind(&key, &p->objects, compare_names);

    return found ? *found : NULL;
}

/* A new entry is live. NULL: out of memory, so a sweep has to find the object. */
static struct pub_object *find_or_add(struct pfs_publisher *p, const char *name)
{
    struct pub_object *o = find(p, name);

    if (o)
        return o;
    o = calloc(1, sizeof(*o) + strlen(name) + 1);
    if (o)
        o->name = strcpy((char *)(o + 1), name);
    if (o && tsearch(o, &p->objects, compare_names))
        return o;
    free(o);
    p->has_missed_drops = true;
    return NULL;
}

static void set_state(struct pfs_publisher *p, struct pub_object *o, enum pub_object_state state)
{
    if (o->state == PUB_LIVE && state != PUB_LIVE)
        LIST_INSERT_HEAD(&p->queue, o, link);
    if (o->state != PUB_LIVE && state == PUB_LIVE)
        LIST_REMOVE(o, link);
    if (o->state == PUB_GARBAGE) {
        p->stats.garbage--;
        p->stats.garbage_bytes -= o->size_bytes;
    }
    if (state == PUB_GARBAGE) {
        p->stats.garbage++;
        p->stats.garbage_bytes += o->size_bytes;
    }
    o->state = state;
}

static void set_size(struct pfs_publisher *p, struct pub_object *o, uint64_t size_bytes)
{
    p->stats.stored_bytes += size_bytes - o->size_bytes;
    if (o->state == PUB_GARBAGE)
        p->stats.garbage_bytes += size_bytes - o->size_bytes;
    o->size_bytes = size_bytes;
}

static void make_garbage(struct pfs_publisher *p, struct pub_object *o,
                         const struct pfs_garbage_entry *since)
{
    set_state(p, o, PUB_GARBAGE);
    o->since_ns = pfs_mono_ns() - pfs_min64(since->age_ns, p->config.garbage_ns);
    o->sequence = since->sequence;
}

static void drop(struct pfs_publisher *p, struct pub_object *o)
{
    set_state(p, o, PUB_DROPPED);
    o->drop_number = ++p->drops;
}

static void forget(struct pfs_publisher *p, struct pub_object *o)
{
    set_state(p, o, PUB_LIVE);
    set_size(p, o, 0);
    tdelete(o, &p->objects, compare_names);
    free(o);
}

void pfs_pub_forget_objects(struct pfs_publisher *p)
{
    tdestroy(p->objects, free);
}

int pfs_pub_put(struct pfs_publisher *p, const char *name, const void *data, size_t len)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    const int err =
        pfs_obj_put(p->config.store, &call, name, data, len, PFS_OBJ_IF_ABSENT, NULL, NULL);
    struct pub_object *o;

    if (err && err != PFS_EEXIST)
        return err;
    pthread_mutex_lock(&p->mu);
    o = find_or_add(p, name);
    if (o) {
        set_state(p, o, PUB_LIVE); /* a piece of journal may be uploaded again */
        set_size(p, o, len);
    }
    pthread_mutex_unlock(&p->mu);
    return err;
}

bool pfs_pub_note_listed(struct pfs_publisher *p, const char *name, uint64_t size_bytes,
                         const struct pfs_garbage_entry *since)
{
    struct pub_object *o;
    bool is_news;

    pthread_mutex_lock(&p->mu);
    o = find_or_add(p, name);
    is_news = o && since && o->state == PUB_LIVE;
    if (o)
        set_size(p, o, size_bytes);
    if (is_news)
        make_garbage(p, o, since);
    pthread_mutex_unlock(&p->mu);
    return is_news;
}

void pfs_pub_drop(struct pfs_publisher *p, const char *name)
{
    struct pub_object *o;

    pthread_mutex_lock(&p->mu);
    o = find_or_add(p, name);
    if (o)
        drop(p, o);
    pthread_mutex_unlock(&p->mu);
}

struct prefix_walk {
    struct pfs_publisher *p;
    const char *prefix;
};

static void drop_if_below(const void *node, VISIT visit, void *ctx)
{
    struct pub_object *o = *(struct pub_object *const *)node;
    const struct prefix_walk *walk = ctx;

    if ((visit == postorder || visit == leaf) && o->state == PUB_LIVE &&
        strncmp(o->name, walk->prefix, strlen(walk->prefix)) == 0)
        drop(walk->p, o);
}

void pfs_pub_drop_all(struct pfs_publisher *p, const char *prefix)
{
    pthread_mutex_lock(&p->mu);
    twalk_r(p->objects, drop_if_below, &(struct prefix_walk){p, prefix});
    pthread_mutex_unlock(&p->mu);
}

uint64_t pfs_pub_drops(struct pfs_publisher *p)
{
    uint64_t n;

    pthread_mutex_lock(&p->mu);
    n = p->drops;
    pthread_mutex_unlock(&p->mu);
    return n;
}

void pfs_pub_confirm_drops(struct pfs_publisher *p, uint64_t drops)
{
    const struct pfs_garbage_entry now = {.sequence = p->root.sequence};

    pthread_mutex_lock(&p->mu);
    for (struct pub_object *o = LIST_FIRST(&p->queue); o; o = LIST_NEXT(o, link))
        if (o->state == PUB_DROPPED && o->drop_number <= drops)
            make_garbage(p, o, &now);
    pthread_mutex_unlock(&p->mu);
}

uint64_t pfs_pub_next_removal_ns(struct pfs_publisher *p)
{
    uint64_t ns = PFS_NEVER;

    pthread_mutex_lock(&p->mu);
    for (const struct pub_object *o = LIST_FIRST(&p->queue); o; o = LIST_NEXT(o, link))
        if (o->state == PUB_GARBAGE)
            ns = pfs_min64(ns, o->since_ns + p->config.garbage_ns);
    pthread_mutex_unlock(&p->mu);
    return ns;
}

void pfs_pub_visit_garbage(struct pfs_publisher *p, pub_garbage_cb *cb, void *ctx)
{
    pthread_mutex_lock(&p->mu);
    for (struct pub_object *o = LIST_FIRST(&p->queue); o; o = LIST_NEXT(o, link))
        if (o->state == PUB_GARBAGE)
            cb(ctx, o, pfs_mono_ns() - o->since_ns);
    pthread_mutex_unlock(&p->mu);
}

/* --- removal ---------------------------------------------------------------------------------- */

int pfs_pub_check_writer(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_obj_info info;
    int err = pfs_obj_head(p->config.store, &call, PFS_OBJECT_ROOT, &info);

    if (!err && strcmp(info.etag, p->etag) != 0) {
        p->unsure = true; /* the next round checks it */
        err = pfs_fail(PFS_ECHANGED, "%s: the root was replaced", p->config.store->url);
    }
    return err;
}

int pfs_pub_check_certain(const struct pfs_publisher *p)
{
    if (p->unsure || p->resends || p->stats.fenced)
        return pfs_fail(PFS_EBUSY, "%s: the root was replaced", p->config.store->url);
    return 0;
}

/* Whether a local reader still uses a layer that was merged away. */
static bool is_read(struct pfs_publisher *p, uint32_t branch)
{
    struct pfs_store *store;
    bool yes;

    if (pfs_mirror_borrow(p->config.volume, branch, NULL, &store) || !store)
        return false;
    yes = pfs_store_has_old_layers(store);
    pfs_mirror_borrow_end(p->config.volume, store);
    return yes;
}

bool pfs_pub_is_made(struct pfs_publisher *p, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    const bool made = ref && ref->made;

    pfs_volume_catalog_put(p->config.volume, c);
    return made;
}

/* Whether a layer was uploaded again. That should never happen (see pfs_remote_branches.has_all),
 * but what is removed here is lost for good. A deleted branch's last manifest doesn't count. */
static bool is_sent(struct pfs_publisher *p, const struct pfs_object_id *id)
{
    const struct pub_branch *b = pfs_pub_branch(p, id->branch);
    bool yes;

    pthread_mutex_lock(&p->mu);
    yes = b && pfs_pub_find_layer(&b->sent.layers, id->number, id->checksum);
    pthread_mutex_unlock(&p->mu);
    return yes && (pfs_root_find(&p->root, id->branch) || pfs_pub_is_made(p, id->branch));
}

bool pfs_pub_lists_piece(const struct pub_branch *b, const struct pfs_piece_ref *piece)
{
    for (unsigned i = 0; b && i < b->n_pieces; i++)
        if (pfs_piece_is_same(&b->pieces[i], piece))
            return true;
    return false;
}

/* Whether a dropped object is needed after all. Journal that is sent again (publish_root.c) may be
 * cut into the same pieces as before. */
static bool is_back(struct pfs_publisher *p, const struct pfs_object_id *id)
{
    if (id->kind == PFS_OBJECT_PIECE)
        return pfs_root_find(&p->root, id->branch) &&
               pfs_pub_lists_piece(pfs_pub_branch(p, id->branch), &id->piece);
    return id->kind == PFS_OBJECT_LAYER && is_sent(p, id);
}

/* The garbage that is old enough. Its entries stay valid, since only a thread that holds round_mu
 * frees any. */
struct due {
    uint64_t for_ns;
    struct pub_object **at;
    unsigned n;
};

static void add_if_due(void *ctx, struct pub_object *o, uint64_t age_ns)
{
    struct due *due = ctx;

    if (age_ns >= due->for_ns && pfs_array_grow(&due->at, due->n, 1, sizeof(void *)) == 0)
        due->at[due->n++] = o;
}

/* Only publish_resend.c adds a generation while the root is ours, so a store without any is
 * asked only once. */
static int load_generations(struct pfs_publisher *p, struct pfs_generation_needs *needs)
{
    const int err = p->needs_nothing_older ? 0 : pfs_generation_needs_load(p->config.store, needs);

    p->needs_nothing_older = !err && !needs->unknown && json_object_size(needs->names) == 0;
    return err;
}

/* Whether the object may be removed now. `oldest`: the first root that a reader has a lease on. An
 * object that turns out to be needed leaves the queue. */
static bool may_go(struct pfs_publisher *p, struct pub_object *o, uint64_t oldest,
                   const struct pfs_generation_needs *needs)
{
    struct pfs_object_id id;

    pfs_object_parse(o->name, &id);
    if (o->sequence > oldest || (id.kind == PFS_OBJECT_LAYER && is_read(p, id.branch)))
        return false;
    if (!is_back(p, &id) && !pfs_generation_needs_has(needs, o->name))
        return true;
    pthread_mutex_lock(&p->mu);
    set_state(p, o, PUB_LIVE);
    pthread_mutex_unlock(&p->mu);
    return false;
}

/* If the store refuses, the objects wait anew, so that it isn't asked in each round. */
static int remove_batch(struct pfs_publisher *p, struct pub_object *const *objects, unsigned n)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    const char *names[BATCH];
    int err;

    for (unsigned i = 0; i < n; i++) {
        names[i] = objects[i]->name;
        assert(strcmp(names[i], PFS_OBJECT_ROOT) != 0 && strcmp(names[i], PFS_OBJECT_VOLUME) != 0);
    }
    err = pfs_pub_check_writer(p); /* another writer may refer again to what we would remove */
    if (!err)
        err = pfs_obj_remove(p->config.store, &call, names, n);
    pthread_mutex_lock(&p->mu);
    for (unsigned i = 0; i < n; i++)
        if (err)
            objects[i]->since_ns = pfs_mono_ns();
        else
            forget(p, objects[i]);
    pthread_mutex_unlock(&p->mu);
    return err;
}

int pfs_pub_clean(struct pfs_publisher *p, uint64_t for_ns, bool heeds_leases, uint64_t *removed)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_generation_needs needs = {0};
    struct due due = {.for_ns = for_ns};
    uint64_t oldest = UINT64_MAX;
    unsigned n = 0;
    int err;

    pfs_pub_visit_garbage(p, add_if_due, &due);
    if (due.n == 0)
        return 0;
    err = pfs_pub_check_certain(p);
    if (!err && heeds_leases)
        err = pfs_lease_oldest(p->config.store, &call, pfs_volume_now(p->config.volume), &oldest);
    if (!err)
        err = load_generations(p, &needs);
    for (unsigned i = 0; i < due.n && !err; i++)
        if (may_go(p, due.at[i], oldest, &needs))
            due.at[n++] = due.at[i];
    for (unsigned i = 0; i < n && !err; i += BATCH) {
        const unsigned batch = (unsigned)pfs_min64(BATCH, n - i);

        err = remove_batch(p, due.at + i, batch);
        if (!err && removed)
            *removed += batch;
    }
    pfs_generation_needs_release(&needs);
    free(due.at);
    return err;
}
