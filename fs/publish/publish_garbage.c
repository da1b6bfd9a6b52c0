/* Removes objects to which the root object (root.h) no longer refers, in three steps. An object is
 * first dropped: no future root will refer to it. It becomes garbage when such a root was stored.
 * It is removed after a while, because others may still be reading it, and only while this process
 * is the root's writer.
 *
 * If the process exits before the removal, a sweep, which lists the whole store, finds the object,
 * as well as those left by failed attempts. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/generations.h"
#include "fs/layout/lease.h"
#include "fs/publish/publish_impl.h"

#define BATCH 1000

static struct pub_garbage *new_garbage(const char *name)
{
    struct pub_garbage *g = malloc(sizeof(*g));

    if (!g)
        return NULL; /* a sweep will find it */
    g->since_ns = pfs_mono_ns();
    snprintf(g->name, sizeof(g->name), "%s", name);
    return g;
}

void pfs_pub_drop(struct pfs_publisher *p, const char *name)
{
    struct pub_garbage *g = new_garbage(name);

    if (!g)
        return;
    pthread_mutex_lock(&p->mu);
    g->next = p->dropped;
    p->dropped = g;
    pthread_mutex_unlock(&p->mu);
}

struct pub_garbage *pfs_pub_take_dropped(struct pfs_publisher *p)
{
    struct pub_garbage *list;

    pthread_mutex_lock(&p->mu);
    list = p->dropped;
    p->dropped = NULL;
    pthread_mutex_unlock(&p->mu);
    return list;
}

/* The caller holds round_mu, which guards the list. */
static void count_garbage(struct pfs_publisher *p)
{
    uint64_t n = 0;

    for (const struct pub_garbage *g = p->garbage; g; g = g->next)
        n++;
    pthread_mutex_lock(&p->mu);
    p->stats.garbage = n;
    pthread_mutex_unlock(&p->mu);
}

void pfs_pub_put_dropped(struct pfs_publisher *p, struct pub_garbage *list, bool replaced)
{
    struct pub_garbage **to = replaced ? &p->garbage : &p->dropped, *next;

    pthread_mutex_lock(&p->mu);
    for (; list; list = next) {
        next = list->next;
        list->since_ns = pfs_mono_ns();
        list->sequence = p->root.sequence;
        list->next = *to;
        *to = list;
    }
    pthread_mutex_unlock(&p->mu);
    count_garbage(p);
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

struct batch {
    struct pfs_publisher *p;
    char (*names)[PFS_OBJ_NAME_SIZE];
    unsigned n;
    uint64_t removed;
    uint64_t before_ns; /* wall clock: younger objects stay */
    struct pfs_generation_needs needs;
};

static int remove_batch(struct batch *b)
{
    const struct pfs_obj_call call = pfs_pub_call(b->p);
    const char *names[BATCH];
    int err;

    if (b->n == 0)
        return 0;
    for (unsigned i = 0; i < b->n; i++)
        names[i] = b->names[i];
    err = pfs_pub_check_writer(b->p); /* another writer may refer again to what we would remove */
    if (!err)
        err = pfs_obj_remove(b->p->config.store, &call, names, b->n);
    b->removed += err ? 0 : b->n;
    b->n = 0;
    return err;
}

/* Only publish_resend.c adds a generation while the root is ours, so a store without any is
 * asked only once. */
static int check_generations(struct batch *b, const char *name, bool *may_go)
{
    struct pfs_publisher *p = b->p;
    const int err =
        p->needs_nothing_older ? 0 : pfs_generation_needs_load(p->config.store, &b->needs);

    p->needs_nothing_older = !b->needs.unknown && json_object_size(b->needs.names) == 0;
    *may_go = !pfs_generation_needs_has(&b->needs, name);
    return err;
}

static int add_to_batch(struct batch *b, const char *name)
{
    bool may_go;
    const int err = check_generations(b, name, &may_go);

    if (err || !may_go)
        return err;
    assert(b->n < BATCH);
    assert(strcmp(name, PFS_OBJECT_ROOT) != 0 && strcmp(name, PFS_OBJECT_VOLUME) != 0);
    snprintf(b->names[b->n++], PFS_OBJ_NAME_SIZE, "%s", name);
    return b->n == BATCH ? remove_batch(b) : 0;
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

/* Whether a branch of the catalog has layers in the store, or may get some once we release its
 * lock. */
static bool is_made(struct pfs_publisher *p, uint32_t id)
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
    return yes && (pfs_root_find(&p->root, id->branch) || is_made(p, id->branch));
}

static bool lists_piece(const struct pub_branch *b, const struct pfs_piece_ref *piece)
{
    for (unsigned i = 0; b && i < b->n_pieces; i++)
        if (b->pieces[i].from == piece->from && b->pieces[i].to == piece->to &&
            b->pieces[i].checksum == piece->checksum)
            return true;
    return false;
}

/* Whether a dropped object is needed after all. Journal that is sent again (publish_root.c) may be
 * cut into the same pieces as before. */
static bool is_back(struct pfs_publisher *p, const struct pfs_object_id *id)
{
    if (id->kind == PFS_OBJECT_PIECE)
        return pfs_root_find(&p->root, id->branch) &&
               lists_piece(pfs_pub_branch(p, id->branch), &id->piece);
    return id->kind == PFS_OBJECT_LAYER && is_sent(p, id);
}

static int new_batch(struct pfs_publisher *p, struct batch *b)
{
    *b = (struct batch){.p = p, .names = calloc(BATCH, sizeof(*b->names))};
    return b->names ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static void release_batch(struct batch *b)
{
    pfs_generation_needs_release(&b->needs);
    free(b->names);
}

/* Whether any garbage is that old. */
static bool is_due(const struct pfs_publisher *p, uint64_t now, uint64_t for_ns)
{
    const struct pub_garbage *g = p->garbage;

    while (g && now - g->since_ns < for_ns)
        g = g->next;
    return g != NULL;
}

int pfs_pub_clean(struct pfs_publisher *p, uint64_t for_ns)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    const uint64_t now = pfs_mono_ns();
    struct pub_garbage **at = &p->garbage, *g;
    struct pfs_object_id id;
    struct batch batch;
    uint64_t oldest;
    int err;

    if (!is_due(p, now, for_ns))
        return 0;
    err = pfs_lease_oldest(p->config.store, &call, pfs_volume_now(p->config.volume), &oldest);
    if (!err)
        err = new_batch(p, &batch);
    if (err)
        return err;
    while ((g = *at) != NULL && !err) {
        pfs_object_parse(g->name, &id);
        if (now - g->since_ns < for_ns || g->sequence > oldest ||
            (id.kind == PFS_OBJECT_LAYER && is_read(p, id.branch))) {
            at = &g->next;
            continue;
        }
        if (!is_back(p, &id))
            err = add_to_batch(&batch, g->name);
        *at = g->next;
        free(g);
    }
    if (!err)
        err = remove_batch(&batch);
    release_batch(&batch);
    count_garbage(p);
    return err;
}

static int drop_object(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)info;
    pfs_pub_drop(ctx, name);
    return 0;
}

int pfs_pub_drop_all(struct pfs_publisher *p, const char *prefix)
{
    const struct pfs_obj_call call = pfs_pub_call(p);

    return pfs_obj_list(p->config.store, &call, prefix, "", drop_object, p);
}

/* --- sweeps ----------------------------------------------------------------------------------- */

/* Objects are listed by name, so a branch's come one after the other. Until they have been checked
 * and removed, none of the branch's layers is uploaded. An unreferenced layer left by a failed
 * upload stays if the next manifest needs it: an abandoned removal might take effect after that
 * refers to it. */
struct sweep {
    struct batch batch;
    struct pub_branch *b; /* NULL: none */
    bool in_use;          /* unreferenced layers are being read, or will be referenced */
    bool made;            /* the branch is in the catalog */
    bool waits;           /* wait for running uploads of layers, instead of skipping the branch */
    uint32_t passed;
    json_t *garbage; /* the names in p->garbage, which only a new root adds to, unless swept */
};

static int end_branch(struct sweep *s)
{
    int err = remove_batch(&s->batch);

    if (!s->b)
        return err;
    if (!s->in_use) {
        s->b->others.n = 0;
        s->b->listed = false;
    }
    pthread_mutex_unlock(&s->b->layers_mu);
    s->b = NULL;
    return err;
}

/* The caller holds layers_mu. */
static bool is_in_use(struct pfs_publisher *p, const struct pub_branch *b)
{
    bool yes = b->others.n > 0;
    struct pfs_store *store;

    if (yes || pfs_mirror_borrow(p->config.volume, b->id, NULL, &store) || !store)
        return yes;
    yes = pfs_store_has_old_layers(store) || pfs_store_layers_version(store) != b->sent.version;
    pfs_mirror_borrow_end(p->config.volume, store);
    return yes;
}

/* Afterwards the layers in its manifest are known, too. */
static int begin_branch(struct sweep *s, uint32_t id)
{
    int err = end_branch(s);

    s->b = err ? NULL : pfs_pub_branch(s->batch.p, id);
    if (!s->b)
        return err ? err : pfs_fail(PFS_ENOMEM, "out of memory");
    if (s->waits) {
        pthread_mutex_lock(&s->b->layers_mu);
    } else if (pthread_mutex_trylock(&s->b->layers_mu) != 0) {
        s->b = NULL;
        s->passed = id;
        return 0;
    }
    s->made = is_made(s->batch.p, id);
    if (pfs_root_find(&s->batch.p->root, id))
        err = pfs_pub_learn(s->batch.p, s->b);
    s->in_use = err || is_in_use(s->batch.p, s->b);
    return err;
}

/* Whether the root refers to this piece, or will, or it is kept anyway. It may also be a part of a
 * longer one with the same bytes, and still be needed: if the longer one was uploaded by a fenced
 * writer, the valid journal continues from the shorter one. */
static bool has_piece(const struct sweep *s, const struct pfs_root_branch *ref,
                      const struct pfs_piece_ref *piece)
{
    return (s->batch.p->keeps && piece->to <= ref->flushed) || lists_piece(s->b, piece);
}

/* Whether the current root refers to the object, or the next one will. */
static bool is_named(const struct sweep *s, const struct pfs_object_id *id)
{
    const struct pfs_root *root = &s->batch.p->root;
    const struct pfs_root_branch *ref = pfs_root_find(root, id->branch);

    if (id->kind == PFS_OBJECT_OTHER || id->kind == PFS_OBJECT_FIXED)
        return true;
    if (id->kind == PFS_OBJECT_REFS)
        return pfs_root_has_refs(root, id->tag);
    if (id->kind == PFS_OBJECT_COPY)
        return !s->batch.p->copy[0] || strcmp(id->tag, s->batch.p->copy) == 0;
    if (!ref) /* the branch was deleted, or just created */
        return s->made;
    if (id->kind == PFS_OBJECT_PIECE)
        return has_piece(s, ref, &id->piece);
    if (strcmp(s->b->sent.tag, ref->manifest) != 0 || s->in_use) /* check it another time */
        return true;
    return id->kind == PFS_OBJECT_MANIFEST
               ? strcmp(id->tag, ref->manifest) == 0
               : pfs_pub_find_layer(&s->b->sent.layers, id->number, id->checksum) != NULL;
}

/* A merge may drop all layers of a branch, so that the list is too long to search for each. */
static int index_garbage(struct sweep *s)
{
    s->garbage = json_object();
    for (const struct pub_garbage *g = s->batch.p->garbage; g; g = g->next)
        if (json_object_set_new_nocheck(s->garbage, g->name, json_true()))
            return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

/* Whether the object was just dropped: then it will be removed after the usual time. */
static bool is_waiting(const struct sweep *s, const char *name)
{
    struct pfs_publisher *p = s->batch.p;
    bool found = json_object_get(s->garbage, name) != NULL;

    pthread_mutex_lock(&p->mu);
    for (const struct pub_garbage *g = p->dropped; g && !found; g = g->next)
        found = strcmp(g->name, name) == 0;
    pthread_mutex_unlock(&p->mu);
    return found;
}

static int sweep_object(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct sweep *s = ctx;
    struct pfs_object_id id;
    int err = 0;

    pfs_object_parse(name, &id);
    if (id.branch && id.branch != s->passed && (!s->b || s->b->id != id.branch))
        err = begin_branch(s, id.branch);
    if (err || (id.branch && id.branch == s->passed) || is_named(s, &id) ||
        (s->batch.before_ns && info->modified_ns >= s->batch.before_ns) ||
        (s->batch.before_ns && is_waiting(s, name)))
        return err;
    pfs_log_debug("remote", "%s: removing %s, which nothing refers to",
                  s->batch.p->config.store->url, name);
    json_object_del(s->garbage, name);
    return add_to_batch(&s->batch, name);
}

/* What the sweep has removed ahead of its time no longer waits for that. */
static void forget_swept(const struct sweep *s)
{
    struct pub_garbage **at = &s->batch.p->garbage, *g;

    while ((g = *at) != NULL) {
        if (json_object_get(s->garbage, g->name)) {
            at = &g->next;
        } else {
            *at = g->next;
            free(g);
        }
    }
    count_garbage(s->batch.p);
}

int pfs_pub_sweep(struct pfs_publisher *p, uint64_t for_ns, bool readers, uint64_t *removed)
{
    static const char *const prefixes[] = {"refs-", "root-", "branches/"};
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct sweep s = {.waits = removed != NULL}; /* the user has requested it */
    const uint64_t now_ns = pfs_volume_now(p->config.volume);
    uint64_t oldest = UINT64_MAX;
    int err = readers ? pfs_lease_oldest(p->config.store, &call, now_ns, &oldest) : 0, end_err;

    if (removed)
        *removed = 0;
    /* Somebody may be reading what an older root refers to. If that root is one of ours, these
     * objects are waiting to be removed, and a sweep that spares young objects spares them, too. So
     * a reader that is always a little behind doesn't prevent it. */
    if (err || oldest < (for_ns > 0 ? p->first_sequence : p->root.sequence))
        return err;
    err = new_batch(p, &s.batch);
    if (err)
        return err;
    if (for_ns > 0)
        s.batch.before_ns = now_ns - for_ns;
    err = index_garbage(&s);
    for (unsigned i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]) && !err; i++)
        err = pfs_obj_list(p->config.store, &call, prefixes[i], "", sweep_object, &s);
    if (err)
        s.batch.n = 0;
    end_err = end_branch(&s);
    if (!err && !end_err)
        forget_swept(&s);
    if (removed)
        *removed = s.batch.removed;
    json_decref(s.garbage);
    release_batch(&s.batch);
    return err ? err : end_err;
}
