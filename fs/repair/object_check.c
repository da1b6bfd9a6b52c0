#include "fs/repair/object_check.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/parallel.h"
#include "base/path.h"
#include "base/uuid.h"
#include "fs/layout/clone_state.h"
#include "fs/layout/fetch.h"
#include "fs/layout/generations.h"
#include "fs/layout/journal_tail.h"
#include "fs/layout/writer.h"
#include "fs/registry/no_volume.h"
#include "fs/repair/object_check_impl.h"
#include "fs/store/layer/block_cache.h"
#include "fs/store/layer/layer.h"
#include "fs/store/layer/layer_damage.h"
#include "fs/volume/catalog/catalog.h"
#include "objstore/objio.h"

#define THREADS     4
#define CACHE_BYTES ((size_t)1 << 20)
#define TRIES       3
#define YOUNG_NS    (600 * PFS_NS_PER_S) /* objects younger than this may be referenced soon */

static void report(struct examine *x, enum pfs_object_fault fault, const char *name,
                   const char *text)
{
    if (x->how->fault)
        x->how->fault(x->how->ctx, fault, name, text);
}

/* Have the next clone mend an object. The marks of a generation's view belong to its backup. */
static void set_mark(struct examine *x, const char *name, bool is_faulty)
{
    struct pfs_objstore *backup;
    bool is_done;

    if (x->how->purpose != PFS_CHECK_TO_VERIFY)
        return;
    (void)pfs_bundle_view_number(x->store, &backup);
    is_done =
        pfs_writer_is_clone(&x->root) && !pfs_generations_mark_incomplete(backup, name, is_faulty);
    if (is_faulty && !is_done)
        x->out->is_unmarked = true;
}

static void note_unusable(struct examine *x, const char *name, const char *text)
{
    x->out->unusable++;
    if (x->how->unusable)
        x->how->unusable(x->how->ctx, name, text);
}

/* A catalog or a manifest can't be parsed. */
static void note_unreadable(struct examine *x, const char *name)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    x->out->damaged++;
    report(x, PFS_OBJECT_DAMAGED, name, why.s);
    if (pfs_object_put_back(x, name) == 0) {
        x->out->repaired++;
        return;
    }
    note_unusable(x, name, why.s);
    set_mark(x, name, true);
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

/* The piece at which a tail breaks off is missing or damaged. Its end isn't known. */
static int add_gap(struct examine *x, const struct pfs_root_branch *b)
{
    const pfs_lsn end = pfs_root_branch_end(b);
    struct named one = {.branch = b->id,
                        .piece = {.from = end, .to = b->tail_end, .tail = b->tail},
                        .is_marked = true};

    pfs_object_piece(one.name, b->id, &one.piece);
    return b->tail_end > end ? add(x, &one) : 0;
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
    if (err || (err = add_gap(x, b)))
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

/* --- the objects of generations --------------------------------------------------------------- */

struct earlier_objects {
    struct examine *x;
    uint64_t number; /* of the generation that is being added */
    json_t *indexes; /* in x->named, by name */
};

static struct named *find_named(const struct examine *x, const char *name)
{
    struct named key;

    snprintf(key.name, sizeof(key.name), "%s", name);
    return bsearch(&key, x->named, x->n, sizeof(key), cmp_name);
}

static int add_earlier(void *ctx, const struct pfs_needed_object *object)
{
    struct earlier_objects *e = ctx;
    struct examine *x = e->x;
    const json_t *index = json_object_get(e->indexes, object->name);
    struct named one = {.branch = object->branch, .first = e->number, .last = e->number};

    if (index)
        x->named[json_integer_value(index)].last = e->number;
    if (index || find_named(x, object->name))
        return 0;
    if (x->how->purpose == PFS_CHECK_TO_HEAL &&
        !pfs_generations_is_marked(&x->listed, object->name))
        return 0;
    memcpy(one.name, object->name, sizeof(one.name));
    if (object->layer) {
        one.layer = *object->layer;
        one.size_bytes = one.layer.info.size_bytes;
    } else {
        one.piece = *object->piece;
    }
    if (json_object_set_new(e->indexes, one.name, json_integer((json_int_t)x->n_all)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return add(x, &one);
}

static void note_cold(struct examine *x, uint64_t first, uint64_t last)
{
    x->out->cold++;
    if (!last)
        return;
    x->out->cold_from = x->out->cold_from ? pfs_min64(x->out->cold_from, first) : first;
    x->out->cold_to = pfs_max64(x->out->cold_to, last);
}

/* Its bundle is read after the listing and is removed before its objects, so none of those is
 * missing just because it has expired. */
static int add_generation(struct earlier_objects *e, const struct pfs_generation *g)
{
    const struct pfs_path name = pfs_bundle_name(g->number);
    struct pfs_needs_walk walk = {.use = add_earlier, .ctx = e};
    struct examine *x = e->x;
    int err;

    e->number = g->number;
    err = pfs_generation_walk(x->store, g, &walk);
    if (!err && walk.is_partial)
        err = pfs_fail(PFS_ECORRUPT, "it lacks a manifest or its catalog");
    x->out->generations += !err;
    if (err != PFS_ECORRUPT || x->how->purpose != PFS_CHECK_TO_VERIFY)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    if (g->is_cold) {
        note_cold(x, g->number, g->number);
    } else {
        x->out->damaged++;
        x->out->unusable_earlier++;
    }
    report(x, g->is_cold ? PFS_OBJECT_COLD : PFS_OBJECT_DAMAGED, name.s, pfs_err_message());
    return 0;
}

/* In the view of one generation, the others don't count. */
static bool needs_generations(const struct examine *x)
{
    if (x->how->purpose == PFS_CHECK_STATE || pfs_bundle_view_base(x->store) != x->store)
        return false;
    for (size_t i = 0; i < x->listed.n && x->how->purpose == PFS_CHECK_TO_HEAL; i++) {
        const struct pfs_path marked = pfs_generations_marked_object(x->listed.at[i].name);

        if (*marked.s && x->listed.at[i].info.size_bytes && !find_named(x, marked.s))
            return true;
    }
    return x->how->purpose == PFS_CHECK_TO_VERIFY;
}

static int add_generations(struct examine *x)
{
    struct earlier_objects e = {.x = x, .indexes = json_object()};
    struct pfs_generations all;
    int err = pfs_generations_in(&x->listed, &all);

    for (size_t i = 0; i < all.n && !err; i++)
        err = add_generation(&e, &all.at[i]);
    free(all.at);
    json_decref(e.indexes);
    x->n = x->n_all;
    qsort(x->named, x->n, sizeof(*x->named), cmp_name);
    return err;
}

/* --- existing objects ------------------------------------------------------------------------- */

/* Whether a piece of journal is kept although layers cover it. */
static bool is_kept(const struct examine *x, const struct pfs_object_id *id)
{
    const struct pfs_root_branch *b = pfs_root_find(&x->root, id->branch);

    return x->keeps_journal && b && id->kind == PFS_OBJECT_PIECE &&
           pfs_piece_is_kept(&id->piece, b);
}

static int note(struct examine *x, const char *name, const struct pfs_obj_info *info)
{
    const bool is_cold = info->is_cold && x->how->purpose != PFS_CHECK_STATE;
    struct named one = {.size_bytes = info->size_bytes}, *found = find_named(x, name);
    struct pfs_object_id id;

    snprintf(one.name, sizeof(one.name), "%s", name);
    if (found) {
        found->there = true;
        found->is_cold = is_cold;
        found->wrong = found->size_bytes && found->size_bytes != info->size_bytes;
        x->out->bytes += info->size_bytes;
        return 0;
    }
    pfs_object_parse(name, &id);
    if (pfs_tail_is_closer(&id, info->size_bytes))
        return 0;
    if (is_kept(x, &id)) {
        one.there = one.is_spare = true;
        one.is_cold = is_cold;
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
    struct pfs_object_id id;
    int err = 0;

    if (pfs_bundle_view_base(x->store) != x->store || x->how->purpose == PFS_CHECK_TO_HEAL)
        return 0;
    for (size_t i = x->n; i < x->n_all && !err; i++) {
        err = pfs_generation_needs_load(x->store, &needs);
        if (pfs_generation_needs_has(&needs, x->named[i].name))
            continue;
        x->out->leaked++;
        x->out->leaked_bytes += x->named[i].size_bytes;
        pfs_object_parse(x->named[i].name, &id);
        if (!id.piece.tail) /* each commit leaves one, until it is removed as garbage */
            report(x, PFS_OBJECT_LEAKED, x->named[i].name, "nothing refers to it");
    }
    pfs_generation_needs_release(&needs);
    return err;
}

/* --- verification ----------------------------------------------------------------------------- */

static struct pfs_path needed_by(const struct named *n)
{
    if (!n->last)
        return (struct pfs_path){""};
    if (n->first == n->last)
        return pfs_path("; generation %" PRIu64 " needs it", n->last);
    return pfs_path("; generations %" PRIu64 " to %" PRIu64 " need it", n->first, n->last);
}

/* The caller holds mu. */
static void count_fault(struct examine *x, const struct named *n, const char *why, bool mended)
{
    const enum pfs_object_fault fault = !n->there    ? PFS_OBJECT_MISSING
                                        : n->is_cold ? PFS_OBJECT_COLD
                                                     : PFS_OBJECT_DAMAGED;
    const char *const repaired = n->there ? "was damaged; repaired" : "was missing; repaired";

    x->out->missing += fault == PFS_OBJECT_MISSING;
    x->out->damaged += fault == PFS_OBJECT_DAMAGED;
    x->out->repaired += mended;
    if (n->is_cold)
        note_cold(x, n->first, n->last);
    report(x, fault, n->name, mended ? repaired : pfs_path("%s%s", why, needed_by(n).s).s);
    if (mended)
        return;
    if (!n->last && !n->is_spare)
        note_unusable(x, n->name, why);
    else if (!n->is_cold)
        x->out->unusable_earlier++;
    if (!n->is_cold && !n->is_spare)
        set_mark(x, n->name, true);
}

/* err: the fault, with its message, or 0. Returns whether the object is whole afterwards. */
static bool report_or_repair(struct examine *x, struct named *n, int err)
{
    const struct pfs_path why = pfs_path("%s", err ? pfs_err_message() : "isn't there");
    const bool is_faulty = err || !n->there;
    const bool mended = pfs_object_repair(x, n, is_faulty);

    pthread_mutex_lock(&x->mu);
    x->out->given_up += n->given_up;
    if (is_faulty || mended)
        count_fault(x, n, why.s, mended);
    else if (n->given_up)
        report(x, PFS_OBJECT_INCOMPLETE, n->name,
               pfs_path("it lacks damaged blocks that were given up%s", needed_by(n).s).s);
    x->done++;
    if (x->how->progress)
        x->how->progress(x->how->ctx, x->done, x->n);
    pthread_mutex_unlock(&x->mu);
    return (mended || !is_faulty) && !n->given_up;
}

/* The object existed a moment ago. If the root was replaced since, the new one doesn't refer to
 * it; or its generation has expired. */
static bool has_gone(struct examine *x, const struct named *n)
{
    struct pfs_obj_info info;

    if (n->last)
        return pfs_obj_head(x->store, &x->call, pfs_bundle_name(n->last).s, &info) == PFS_ENOENT;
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

/* A cold object can be read for as long as somebody has restored it. That is enough to verify it,
 * but not for tonight's backup. Errors: PFS_ECORRUPT it counts as cold. */
static int check_cold(struct examine *x, struct named *n)
{
    struct pfs_buf byte;
    int err = PFS_EACCES;

    pfs_buf_init(&byte, 1);
    if (x->how->purpose == PFS_CHECK_TO_VERIFY)
        err = pfs_obj_get(x->store, &x->call, n->name, 0, 1, &byte, NULL);
    pfs_buf_release(&byte);
    n->is_cold = err == PFS_EACCES;
    return n->is_cold
               ? pfs_fail(PFS_ECORRUPT,
                          "its storage class is cold, such as Glacier; on Azure, rehydrate it")
               : err;
}

/* Errors: PFS_ECORRUPT, PFS_ENOENT it is faulty. */
static int examine_object(struct examine *x, struct named *n)
{
    const bool heals = x->how->purpose == PFS_CHECK_TO_HEAL;
    const bool has_data = n->layer.number || n->piece.to;
    int err;

    if (n->wrong) {
        n->is_cold = false;
        return pfs_fail(PFS_ECORRUPT, "its size is wrong");
    }
    if (heals && n->is_spare)
        return 0;
    err = n->is_cold ? check_cold(x, n) : 0;
    if (err || !(x->how->read_all || n->is_marked))
        return err;
    if (heals && (n->last || !has_data))
        return pfs_fail(PFS_ECORRUPT, "it is marked as damaged");
    if (n->layer.number)
        return pfs_layer_examine(&(struct pfs_layer_object){x->objects, n->name}, &n->layer.info,
                                 x->cache, &n->given_up);
    return has_data ? pfs_object_verify_piece(x, x->store, n) : 0;
}

static int check_object(void *ctx, unsigned i)
{
    struct examine *x = ctx;
    struct named *n = &x->named[i];
    bool is_whole;
    int err;

    n->is_marked = pfs_generations_is_marked(&x->listed, n->name);
    err = n->there ? examine_object(x, n) : 0;
    if (err == PFS_ENOENT && has_gone(x, n))
        err = 0;
    if (err && err != PFS_ECORRUPT && err != PFS_ENOENT)
        return err;
    is_whole = report_or_repair(x, n, err);
    if (is_whole && n->is_marked && x->how->repairs)
        return pfs_generations_mark_incomplete(x->store, n->name, false);
    if (is_whole && n->is_marked && (n->layer.number || n->piece.to))
        set_mark(x, n->name, false);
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
    if (!err && !x->how->root)
        err = pfs_tails_follow(x->store, &x->call, &x->root);
    if (!err)
        err = pfs_uuid_parse(x->root.uuid, x->uuid);
    if (!err)
        err = list_named(x);
    if (!err)
        err = pfs_object_list_load(x->store, &x->listed);
    if (!err && needs_generations(x))
        err = add_generations(x);
    for (size_t i = 0; i < x->listed.n && !err; i++)
        err = note(x, x->listed.at[i].name, &x->listed.at[i].info);
    if (!err && !x->how->root)
        err = check_root(x);
    if (!err && x->how->purpose == PFS_CHECK_TO_VERIFY)
        err = pfs_clone_lacks_data(x->store, &x->root, &x->out->lacks_data, x->out->outside);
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
    pfs_object_list_release(&x.listed);
    free(x.named);
    return err == PFS_ENOENT ? pfs_no_volume_explain(store, NULL, "") : err;
}
