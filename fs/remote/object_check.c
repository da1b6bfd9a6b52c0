#include "fs/remote/object_check.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/parallel.h"
#include "base/path.h"
#include "base/uuid.h"
#include "fs/remote/fetch.h"
#include "fs/remote/generations.h"
#include "fs/remote/journal_piece.h"
#include "fs/store/block_cache.h"
#include "fs/store/layer.h"
#include "fs/store/layer_damage.h"
#include "fs/volume/catalog.h"
#include "objstore/objio.h"

#define THREADS     4
#define CACHE_BYTES ((size_t)1 << 20)
#define OBJECT_MAX  ((size_t)1 << 30)
#define TRIES       3
#define MARK_NS     (86400 * PFS_NS_PER_S)
#define YOUNG_NS    (600 * PFS_NS_PER_S) /* objects younger than this may be referenced soon */

/* A referenced object. */
struct named {
    char name[PFS_OBJ_NAME_ROOM];
    uint64_t size_bytes; /* 0: not known */
    bool there, wrong;
    bool is_marked;    /* as incomplete, by a clone */
    unsigned given_up; /* blocks of a layer */
    uint32_t branch;
    struct pfs_manifest_layer layer; /* number 0: not a layer */
    struct pfs_piece_ref piece;      /* `to` 0: not a piece */
};

struct examine {
    struct pfs_objstore *store;
    struct pfs_obj_call call;
    const struct pfs_object_check *how;
    struct pfs_object_check_result *out;
    struct pfs_root root;
    char etag[PFS_OBJ_ETAG_MAX]; /* of the root */
    bool keeps_journal;
    uint8_t uuid[16];
    struct named *named; /* the first n are referenced, sorted by name; the others follow */
    size_t n, n_all;
    struct pfs_io *objects; /* for layers */
    struct pfs_block_cache *cache;
    pthread_mutex_t mu;
    uint64_t done; /* guarded by mu, like all of *out while threads are running */
};

static void report(struct examine *x, enum pfs_object_fault fault, const char *name,
                   const char *text)
{
    if (x->how->fault)
        x->how->fault(x->how->ctx, fault, name, text);
}

/* Copy an object from the backup. Names are never reused, so it has the same contents. */
static int put_back(struct examine *x, const char *name)
{
    struct pfs_buf data;
    int err;

    if (!x->how->backup || x->how->only_completes)
        return PFS_ENOENT;
    pfs_buf_init(&data, OBJECT_MAX);
    err = pfs_obj_get(x->how->backup, &x->call, name, 0, UINT64_MAX, &data, NULL);
    if (!err)
        err =
            pfs_obj_put(x->store, &x->call, name, data.data, data.len, PFS_OBJ_ALWAYS, NULL, NULL);
    pfs_buf_release(&data);
    return err;
}

/* A catalog or a manifest can't be parsed. */
static void note_unreadable(struct examine *x, const char *name)
{
    x->out->damaged++;
    report(x, PFS_OBJECT_DAMAGED, name, pfs_err_message());
    x->out->repaired += put_back(x, name) == 0;
}

/* --- referenced objects ----------------------------------------------------------------------- */

static int add(struct examine *x, const struct named *one)
{
    if (pfs_array_grow(&x->named, x->n_all, 1, sizeof(*x->named)))
        return PFS_ENOMEM;
    x->named[x->n_all++] = *one;
    return 0;
}

static int add_layers(struct examine *x, const struct pfs_manifest *m)
{
    int err = 0;

    for (unsigned r = 0; r < m->n_runs; r++)
        for (unsigned i = 0; i < m->runs[r].n_layers && !err; i++) {
            const struct pfs_manifest_layer *l = &m->runs[r].layers[i];
            struct named one = {
                .size_bytes = l->info.size_bytes, .branch = m->branch_id, .layer = *l};
            char name[256];

            pfs_manifest_object_name(name, m->branch_id, l);
            snprintf(one.name, sizeof(one.name), "%s", name);
            err = add(x, &one);
        }
    return err;
}

static int add_branch(struct examine *x, const struct pfs_root_branch *b)
{
    struct named manifest = {.branch = b->id};
    struct pfs_manifest m;
    int err;

    pfs_object_manifest(manifest.name, b->id, b->manifest);
    err = add(x, &manifest);
    for (unsigned i = 0; i < b->n_pieces && !err; i++) {
        struct named one = {.branch = b->id, .piece = b->pieces[i]};

        pfs_object_piece(one.name, b->id, &b->pieces[i]);
        err = add(x, &one);
    }
    if (err)
        return err;
    err = pfs_fetch_manifest(x->store, &x->call, b, &m);
    if (err == PFS_ECORRUPT)
        note_unreadable(x, manifest.name);
    /* A missing or damaged one is found later, with the others. */
    if (err == PFS_ENOENT || err == PFS_ECORRUPT)
        return 0;
    if (!err) {
        err = add_layers(x, &m);
        pfs_manifest_release(&m);
    }
    return err;
}

static int cmp_name(const void *a, const void *b)
{
    return strcmp(((const struct named *)a)->name, ((const struct named *)b)->name);
}

/* Add an object of the catalog. Unless the one before it is unusable, read the catalog up to it. */
static int add_refs(struct examine *x, const char *tag, bool *usable)
{
    struct pfs_root up_to = {0};
    struct named one = {0};
    struct pfs_catalog c;
    int err;

    pfs_object_refs(one.name, tag);
    err = add(x, &one);
    if (err || !*usable)
        return err;
    snprintf(up_to.refs, sizeof(up_to.refs), "%s", tag);
    err = pfs_fetch_catalog(x->store, &x->call, &up_to, &c);
    *usable = !err;
    x->keeps_journal = err || c.keep_journal;
    if (!err)
        pfs_catalog_release(&c);
    if (err == PFS_ECORRUPT)
        note_unreadable(x, one.name);
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

static int add_catalog(struct examine *x)
{
    bool usable = true;
    const int err = *x->root.base ? add_refs(x, x->root.base, &usable) : 0;

    return err ? err : add_refs(x, x->root.refs, &usable);
}

static int list_named(struct examine *x)
{
    struct named one = {0};
    int err;

    x->n = x->n_all = 0;
    strcpy(one.name, PFS_OBJECT_VOLUME);
    err = add(x, &one);
    if (!err)
        err = add_catalog(x);
    for (unsigned i = 0; i < x->root.n_branches && !err; i++)
        err = add_branch(x, &x->root.branches[i]);
    x->n = x->n_all;
    if (!err)
        qsort(x->named, x->n, sizeof(*x->named), cmp_name);
    return err;
}

/* --- existing objects ------------------------------------------------------------------------- */

/* Whether a piece of journal is kept although layers cover it. */
static bool is_kept(const struct examine *x, const struct pfs_object_id *id)
{
    const struct pfs_root_branch *b = pfs_root_find(&x->root, id->branch);

    return x->keeps_journal && b && id->kind == PFS_OBJECT_PIECE && id->piece.to <= b->flushed;
}

/* A mark is stored before its layer, and stays as long as that does. */
static int note_mark(struct examine *x, const char *layer, const struct pfs_obj_info *info)
{
    struct named one, *found;
    struct pfs_obj_info unused;

    snprintf(one.name, sizeof(one.name), "%.*s", (int)sizeof(one.name) - 1, layer);
    found = bsearch(&one, x->named, x->n, sizeof(one), cmp_name);
    if (found)
        found->is_marked = true;
    else if (x->how->repairs && info->modified_ns + MARK_NS < pfs_wall_ns() &&
             pfs_obj_head(x->store, &x->call, layer, &unused) == PFS_ENOENT)
        return pfs_generations_mark_incomplete(x->store, layer, false);
    return 0;
}

static int note(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct examine *x = ctx;
    struct named one = {.size_bytes = info->size_bytes}, *found;
    const struct pfs_path marked = pfs_generations_marked_layer(name);
    struct pfs_object_id id;

    if (*marked.s)
        return info->size_bytes ? note_mark(x, marked.s, info) : 0;
    snprintf(one.name, sizeof(one.name), "%s", name);
    found = bsearch(&one, x->named, x->n, sizeof(one), cmp_name);
    if (found) {
        found->there = true;
        found->wrong = found->size_bytes && found->size_bytes != info->size_bytes;
        x->out->bytes += info->size_bytes;
        return 0;
    }
    pfs_object_parse(name, &id);
    if (is_kept(x, &id)) {
        one.there = true;
        one.branch = id.branch;
        one.piece = id.piece;
        x->out->bytes += info->size_bytes;
        return add(x, &one);
    }
    /* OTHER: a bucket may also contain other programs' objects. */
    return id.kind == PFS_OBJECT_FIXED || id.kind == PFS_OBJECT_COPY ||
                   id.kind == PFS_OBJECT_OTHER || info->modified_ns + YOUNG_NS > pfs_wall_ns()
               ? 0
               : add(x, &one);
}

/* An object is missing. That may be because the root was replaced meanwhile. */
static int check_root(struct examine *x)
{
    struct pfs_obj_info info;
    bool missing = false;
    int err;

    for (size_t i = 0; i < x->n; i++)
        missing |= !x->named[i].there;
    err = missing ? pfs_obj_head(x->store, &x->call, PFS_OBJECT_ROOT, &info) : 0;
    if (!err && missing && strcmp(info.etag, x->etag) != 0)
        err = pfs_fail(PFS_ECHANGED, "%s keeps changing", x->store->url);
    return err;
}

/* Treat kept pieces like referenced ones. */
static void take_kept(struct examine *x)
{
    for (size_t i = x->n; i < x->n_all; i++)
        if (x->named[i].there) {
            const struct named kept = x->named[i];

            x->named[i] = x->named[x->n];
            x->named[x->n++] = kept;
        }
}

/* In the view of one generation, the objects of later states would look leaked. */
static int report_leaked(struct examine *x)
{
    struct pfs_generation_needs needs = {0};
    int err = 0;

    if (pfs_bundle_view_base(x->store) != x->store)
        return 0;
    for (size_t i = x->n; i < x->n_all && !err; i++) {
        err = pfs_generation_needs_load(x->store, &needs);
        if (pfs_generation_needs_has(&needs, x->named[i].name))
            continue;
        x->out->leaked++;
        x->out->leaked_bytes += x->named[i].size_bytes;
        report(x, PFS_OBJECT_LEAKED, x->named[i].name, "nothing refers to it");
    }
    pfs_generation_needs_release(&needs);
    return err;
}

/* --- verification ----------------------------------------------------------------------------- */

static int verify_piece(struct examine *x, struct pfs_objstore *store, const struct named *n)
{
    struct pfs_segment_id whose = {.branch = n->branch};
    struct pfs_buf data, raw;
    int err;

    memcpy(whose.uuid, x->uuid, sizeof(whose.uuid));
    pfs_buf_init(&data, PFS_PIECE_MAX);
    pfs_buf_init(&raw, PFS_SEGMENT_SIZE);
    err = pfs_obj_get(store, &x->call, n->name, 0, UINT64_MAX, &data, NULL);
    if (!err)
        err = pfs_piece_decode(n->name, &whose, &n->piece, data.data, data.len, &raw);
    pfs_buf_release(&data);
    pfs_buf_release(&raw);
    return err;
}

/* Replace a layer by the intact parts of itself and of another copy, or NULL, if that leaves no new
 * damage. Of one that is only incomplete, it must bring blocks back. */
static bool mend_layer(struct examine *x, struct named *n, bool is_faulty,
                       const struct pfs_layer_object *other)
{
    const struct pfs_layer_object own = {x->objects, n->name};
    struct pfs_layer_loss loss;
    void *bytes;
    bool mended;

    if (pfs_layer_mend(&own, other, &n->layer.info, x->cache, &bytes, &loss))
        return false;
    mended = loss.fresh == 0 && loss.known < n->given_up + is_faulty &&
             pfs_obj_put(x->store, &x->call, n->name, bytes, n->size_bytes, PFS_OBJ_ALWAYS, NULL,
                         NULL) == 0;
    if (mended)
        n->given_up = loss.known;
    free(bytes);
    return mended;
}

static bool repair_layer(struct examine *x, struct named *n, bool is_faulty)
{
    char file[256];
    const struct pfs_layer_object local = {x->how->repair_from, file};
    struct pfs_layer_object backup = {.name = n->name};
    bool mended;

    pfs_manifest_layer_name(file, pfs_path("branches/%" PRIu32, n->branch).s, n->layer.number);
    mended = mend_layer(x, n, is_faulty, local.io ? &local : NULL);
    if (mended || (is_faulty && x->how->only_completes))
        return mended;
    if (!x->how->backup || pfs_obj_io_create(x->how->backup, NULL, &backup.io))
        return false;
    mended = mend_layer(x, n, is_faulty, &backup);
    backup.io->ops->destroy(backup.io);
    return mended;
}

static bool repair(struct examine *x, struct named *n, bool is_faulty)
{
    if (!x->how->repairs || (!is_faulty && !n->given_up))
        return false;
    if (n->layer.number)
        return repair_layer(x, n, is_faulty);
    if (!x->how->backup || (n->piece.to && verify_piece(x, x->how->backup, n)))
        return false;
    return put_back(x, n->name) == 0;
}

static void report_or_repair(struct examine *x, struct named *n, int err)
{
    char why[512];
    bool mended;

    snprintf(why, sizeof(why), "%s", err ? pfs_err_message() : "");
    mended = repair(x, n, err || !n->there);
    pthread_mutex_lock(&x->mu);
    x->out->repaired += mended;
    x->out->given_up += n->given_up;
    if (!n->there) {
        x->out->missing++;
        report(x, PFS_OBJECT_MISSING, n->name, mended ? "was missing; repaired" : "isn't there");
    } else if (err || mended) {
        x->out->damaged++;
        report(x, PFS_OBJECT_DAMAGED, n->name, mended ? "was damaged; repaired" : why);
    } else if (n->given_up) {
        report(x, PFS_OBJECT_INCOMPLETE, n->name, "it lacks damaged blocks that were given up");
    }
    x->done++;
    if (x->how->progress)
        x->how->progress(x->how->ctx, x->done, x->n);
    pthread_mutex_unlock(&x->mu);
}

/* The object existed a moment ago. If the root was replaced since, the new one doesn't refer to
 * it. */
static bool has_gone(struct examine *x)
{
    struct pfs_obj_info info;

    return pfs_obj_head(x->store, &x->call, PFS_OBJECT_ROOT, &info) == 0 &&
           strcmp(info.etag, x->etag) != 0;
}

/* Pause for as long as this object may take. */
static int pace(const struct examine *x, const struct named *n)
{
    const uint64_t bytes = n->layer.number ? n->size_bytes : n->piece.to - n->piece.from;

    if (!x->how->bytes_per_s)
        return 0;
    return pfs_cancel_sleep(bytes * 1000000 / x->how->bytes_per_s * 1000);
}

static int check_object(void *ctx, unsigned i)
{
    struct examine *x = ctx;
    struct named *n = &x->named[i];
    int err = n->wrong ? pfs_fail(PFS_ECORRUPT, "its size is wrong") : 0;

    if (n->there && !n->wrong && (x->how->read_all || n->is_marked) && n->layer.number)
        err = pfs_layer_examine(&(struct pfs_layer_object){x->objects, n->name}, &n->layer.info,
                                x->cache, &n->given_up);
    else if (n->there && x->how->read_all && n->piece.to)
        err = verify_piece(x, x->store, n);
    if (err == PFS_ENOENT && has_gone(x))
        err = 0;
    if (err && err != PFS_ECORRUPT && err != PFS_ENOENT)
        return err;
    report_or_repair(x, n, err);
    if (!err && n->there && n->is_marked && !n->given_up && x->how->repairs)
        return pfs_generations_mark_incomplete(x->store, n->name, false);
    return pace(x, n);
}

/* --- the whole check -------------------------------------------------------------------------- */

static int once(struct examine *x)
{
    int err;

    memset(x->out, 0, sizeof(*x->out));
    x->done = 0;
    pfs_root_release(&x->root);
    err = x->how->root ? pfs_root_copy(x->how->root, &x->root)
                       : pfs_root_get(x->store, &x->call, &x->root, x->etag);
    if (!err)
        err = pfs_uuid_parse(x->root.uuid, x->uuid);
    if (!err)
        err = list_named(x);
    if (!err)
        err = pfs_obj_list(x->store, &x->call, "", "", note, x);
    if (!err && !x->how->root)
        err = check_root(x);
    if (err)
        return err;
    take_kept(x);
    x->out->objects = x->n;
    err = report_leaked(x);
    if (err)
        return err;
    return pfs_parallel(x->how->bytes_per_s ? 1 : THREADS, (unsigned)x->n, check_object, x);
}

int pfs_check_objects(struct pfs_objstore *store, const struct pfs_object_check *how,
                      struct pfs_object_check_result *out)
{
    struct examine x = {.store = store, .call.cancel = pfs_cancel_flag(), .how = how, .out = out};
    int err = pfs_obj_io_create(store, NULL, &x.objects);

    if (err)
        return err;
    pthread_mutex_init(&x.mu, NULL);
    err = pfs_block_cache_create(CACHE_BYTES, &x.cache);
    if (!err)
        err = PFS_ECHANGED;
    for (unsigned i = 0; i < TRIES && err == PFS_ECHANGED; i++)
        err = once(&x);
    if (x.cache)
        pfs_block_cache_destroy(x.cache);
    x.objects->ops->destroy(x.objects);
    pthread_mutex_destroy(&x.mu);
    pfs_root_release(&x.root);
    free(x.named);
    return err == PFS_ENOENT ? pfs_root_none(store, "") : err;
}
