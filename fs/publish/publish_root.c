/* A round: uploads the journal of all branches in use, the catalog if it has changed, and the root.
 *
 * Manifests are those from before the catalog was read, journal is from after it. So everything in
 * the catalog is covered: it was written already, and no merge has dropped it yet.
 *
 * If the journal that the round needs takes more than one slice (publish_slice.c), an interim root
 * follows each. It has the new journal, but keeps the previous catalog, except for production's
 * changes (publish_production.c). If production changes again meanwhile, the round begins anew. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/layout/writer.h"
#include "fs/publish/publish_impl.h"

/* Writers are slowed down if more journal than this isn't uploaded, by at most DRAG_NS_MAX. */
#define LAG_BYTES   (UINT64_C(1) << 30)
#define DRAG_NS_MAX (UINT64_C(50) * 1000000)
#define QUICK_BYTES (UINT64_C(256) << 10) /* take only a moment on any link */

#define BEGIN_ANEW 1 /* the result of a round that was given up for a newer catalog */

/* --- the current root ------------------------------------------------------------------------- */

int pfs_pub_fenced(struct pfs_publisher *p, const struct pfs_root *now)
{
    char writer[512];

    pthread_mutex_lock(&p->mu);
    p->stats.fenced = true;
    p->stats.recovered = now->binding.incarnation != p->root.binding.incarnation;
    pthread_mutex_unlock(&p->mu);
    if (p->config.hold == PFS_HOLD_HOME)
        return pfs_writer_put_out(p->hands_over ? NULL : p->config.volume, p->config.store, now);
    pfs_writer_say(now, writer, sizeof(writer));
    return pfs_fail(PFS_EFENCED,
                    "%s: this clone isn't valid, because another was made there meanwhile by %s",
                    p->config.store->url, writer);
}

/* A new root was stored: update everything that depends on it. Takes over *next. */
static int adopt(struct pfs_publisher *p, struct pfs_root *next)
{
    struct pfs_root old = p->root;
    int err = 0;

    assert(next->generation == old.generation && strcmp(next->uuid, old.uuid) == 0);
    p->root = *next;
    for (unsigned i = 0; i < next->n_branches; i++) {
        struct pub_branch *b = pfs_pub_branch(p, next->branches[i].id);

        b->end = pfs_root_branch_end(&next->branches[i]);
        pfs_pub_drop_pieces(p, b, next->branches[i].flushed);
    }
    for (unsigned i = 0; i < old.n_branches && !err; i++) {
        char prefix[64];

        snprintf(prefix, sizeof(prefix), "branches/%u/", (unsigned)old.branches[i].id);
        if (!pfs_root_find(next, old.branches[i].id)) /* the branch was deleted */
            err = pfs_pub_drop_all(p, prefix);
    }
    pfs_pub_drop_refs(p, &old);
    pfs_root_release(&old);
    if (p->config.replaced)
        p->config.replaced(p->config.replaced_ctx, &p->root);
    return err;
}

/* Whether the root is ours. Each writer that takes over a root increments its generation. But if
 * there was no root, several writers may have begun with the first generation; then the owner
 * decides. */
static bool is_ours(const struct pfs_publisher *p, const struct pfs_root *now)
{
    return now->generation == p->root.generation && strcmp(now->uuid, p->root.uuid) == 0 &&
           (p->etag[0] || now->writer_id == p->root.writer_id);
}

/* Another writer has replaced the root, or we did and never received the response. */
static int look_again(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root now;
    int err = pfs_root_get(p->config.store, &call, &now, etag);

    if (err == PFS_ENOENT && !p->etag[0]) { /* the first root: it wasn't stored after all */
        p->unsure = false;
        return 0;
    }
    if (err)
        return err;
    if (!is_ours(p, &now)) {
        err = pfs_pub_fenced(p, &now);
        pfs_root_release(&now);
        return err;
    }
    p->unsure = false;
    if (strcmp(etag, p->etag) == 0) {
        pfs_root_release(&now);
        return 0;
    }
    memcpy(p->etag, etag, sizeof(p->etag));
    return adopt(p, &now);
}

/* --- after a round ---------------------------------------------------------------------------- */

/* Tell the branch's store what was uploaded. */
static void update_store(struct pfs_publisher *p, struct pub_branch *b)
{
    const uint64_t over = b->lag > LAG_BYTES ? b->lag - LAG_BYTES : 0;
    const struct pfs_root_branch *shown = pfs_root_find(&p->root, b->id);
    struct pfs_store *store;

    if (p->config.hold != PFS_HOLD_HOME || /* a clone leaves no trace */
        pfs_mirror_look(p->config.volume, b->id, NULL, &store) || !store)
        return;
    if (shown)
        pfs_store_note_elsewhere(store, shown->flushed);
    pfs_store_note_uploaded(store, b->end);
    pfs_store_drag(store, pfs_min64(DRAG_NS_MAX, over / (LAG_BYTES / DRAG_NS_MAX)));
    pfs_mirror_look_end(p->config.volume, store);
}

static void note_success(struct pfs_publisher *p)
{
    pthread_mutex_lock(&p->mu);
    p->stats.generation = p->root.generation;
    p->stats.sequence = p->root.sequence;
    p->stats.catalog = p->root.catalog;
    p->stats.published_s = pfs_wall_ns() / PFS_NS_PER_S;
    p->stats.branches = p->root.n_branches;
    pthread_mutex_unlock(&p->mu);
    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        if (b->busy)
            update_store(p, b);
}

/* --- rounds ----------------------------------------------------------------------------------- */

static int replace(struct pfs_publisher *p, struct pfs_root *next, bool *replaced)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    char etag[PFS_OBJ_ETAG_MAX];
    uint64_t began_ns;
    int err = PFS_FAILPOINT("publish-begins");

    assert(!p->stats.fenced && next->sequence == p->root.sequence + 1 && *next->refs);
    assert(next->binding.incarnation == p->root.binding.incarnation);
    memcpy(etag, p->etag, sizeof(etag));
    if (!err)
        err = pfs_pub_copy_root(p, next);
    began_ns = pfs_mono_ns();
    if (!err)
        err = pfs_root_put(p->config.store, &call, next, etag);
    if (err == PFS_ECHANGED) {
        p->unsure = true;
        err = look_again(p);
        return err ? err : pfs_fail(PFS_EBUSY, "%s: the root was replaced", p->config.store->url);
    }
    if (!err)
        err = PFS_FAILPOINT("published");
    p->unsure = err != 0;
    if (err)
        return err;
    memcpy(p->etag, etag, sizeof(etag));
    p->stored_ns = pfs_mono_ns();
    p->root_ns = p->stored_ns - began_ns;
    *replaced = true;
    return adopt(p, next);
}

/* Find out what has become of an attempt whose outcome is unknown. */
static int check_root(struct pfs_publisher *p)
{
    if (p->stats.fenced)
        return pfs_fail(PFS_EFENCED, "another mount writes to the volume now");
    return p->unsure ? look_again(p) : 0;
}

static int put_interim_root(struct pfs_publisher *p, const struct pfs_catalog *c)
{
    struct pfs_root next = {0};
    bool replaced = false;
    int err = pfs_pub_draft_interim(p, c, &next);

    if (!err && pfs_pub_has_news(p, &next))
        err = replace(p, &next, &replaced);
    if (!replaced)
        pfs_root_release(&next);
    if (!err)
        note_success(p);
    return err;
}

/* Publish production's part of c, once its data is uploaded. *is_done: nothing of it is left. */
static int put_partial_root(struct pfs_publisher *p, const struct pfs_catalog *c, bool *is_done)
{
    struct pfs_catalog partial;
    struct pfs_root next = {0};
    bool is_ready = false, replaced = false;
    int err = pfs_pub_partial_catalog(p, c, &partial);

    if (!err && partial.n_branches > 0)
        err = pfs_pub_draft_partial(p, &partial, &next, &is_ready);
    if (!err && is_ready)
        err = replace(p, &next, &replaced);
    if (replaced) {
        pfs_pub_note_names(p, &partial);
        note_success(p);
    } else {
        pfs_root_release(&next);
    }
    *is_done = replaced || partial.n_branches == 0;
    pfs_catalog_release(&partial);
    return err;
}

/* Another machine that wants to mount waits only a few seconds, unless the root says that we are
 * leaving. The first slice may take longer. */
static bool must_announce_leaving(struct pfs_publisher *p)
{
    struct pfs_publisher_stats stats;

    if (!p->leaving || p->hands_over || pfs_writer_is_leaving(&p->root))
        return false;
    pfs_publisher_stats(p, &stats);
    return stats.lag_bytes > QUICK_BYTES;
}

/* For a command that waits for this round. */
static void show_progress(struct pfs_publisher *p, uint64_t began_ns)
{
    struct pfs_publisher_stats stats;

    pfs_publisher_stats(p, &stats);
    pfs_pub_show_progress(began_ns, stats.lag_bytes);
}

static int send_journals(struct pfs_publisher *p, const struct pfs_catalog *c, uint32_t whole)
{
    const uint64_t began_ns = pfs_mono_ns();
    bool enough, production_is_done = false;
    int err = pfs_pub_plan_needs(p, c, whole);

    if (!err && must_announce_leaving(p))
        err = put_interim_root(p, c);
    while (!err && (err = pfs_pub_send_slice(p, c, &enough)) == 0 && !enough) {
        err = put_interim_root(p, c);
        if (!err && !production_is_done)
            err = put_partial_root(p, c, &production_is_done);
        if (err)
            break;
        if (pfs_pub_lacks_room(p)) /* writers may be waiting */
            pfs_pub_take_heat(p);
        show_progress(p, began_ns);
        if (pfs_pub_production_has_changed(p, c))
            return BEGIN_ANEW;
    }
    return err;
}

/* Copy the catalog for a clone that has no safekeepers. */
static int copy_alone(const struct pfs_catalog *c, bool rewinds, struct pfs_catalog *out)
{
    const int err = pfs_catalog_copy(c, out);

    if (!err)
        pfs_catalog_drop_safekeepers(out);
    if (!err && rewinds)
        pfs_catalog_rewind_all(out);
    return err;
}

/* Upload everything that the next root needs. */
static int send_parts(struct pfs_publisher *p, const struct pfs_catalog *current, uint32_t whole,
                      struct pfs_root *next, bool *old_names)
{
    struct pfs_catalog alone = {0};
    const struct pfs_catalog *c = p->config.alone ? &alone : current;
    int err = p->config.alone ? copy_alone(current, p->config.rewinds, &alone) : 0;

    p->keeps = current->keep_journal;
    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        if (!pfs_catalog_branch(current, b->id)) /* it was deleted, whether uploaded or not */
            pfs_pub_forget_damage(p, b);
    assert(!p->config.alone || c->safekeepers.n == 0 || err);
    if (!err)
        err = send_journals(p, c, whole);
    if (!err)
        err = pfs_pub_draft_root(p, c, next, old_names);
    pfs_catalog_release(&alone);
    return err;
}

bool pfs_pub_is_whole(const struct pfs_root *root, const struct pub_branch *b)
{
    const struct pfs_root_branch *ref = pfs_root_find(root, b->id);

    return ref && pfs_root_branch_end(ref) >= b->reach;
}

static bool all_whole(struct pfs_publisher *p, const struct pfs_root *next)
{
    for (const struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        if ((b->busy && !pfs_pub_is_whole(next, b)) || pfs_pub_is_damaged(p, b))
            return false;
    return !p->behind;
}

/* There is nothing new to publish: check that the root is still ours. */
static int check_ours(struct pfs_publisher *p)
{
    int err = pfs_pub_check_writer(p);

    return err == PFS_ECHANGED ? look_again(p) : err;
}

/* Use the manifests that were uploaded. */
static void plan_manifests(struct pfs_publisher *p)
{
    pthread_mutex_lock(&p->mu);
    for (struct pub_branch *b = p->branches; b; b = b->next) {
        strcpy(b->tag, b->sent.tag);
        b->flushed = b->sent.flushed;
        b->serial = b->sent.serial;
        b->busy = false;
    }
    pthread_mutex_unlock(&p->mu);
}

/* The result of a round. */
struct outcome {
    bool replaced;  /* a new root was stored, */
    bool old_names; /* which refers to older manifests */
};

static int make_round(struct pfs_publisher *p, uint32_t whole, bool leave, struct outcome *out)
{
    const struct pfs_catalog *c;
    struct pfs_root next = {0};
    int err;

    plan_manifests(p);
    c = pfs_volume_catalog(p->config.volume);
    err = send_parts(p, c, whole, &next, &out->old_names);
    leave = leave && !err && p->etag[0] /* the first root must have an owner: see is_ours() */ &&
            all_whole(p, &next);
    if (leave)
        next.writer_id = 0;
    if (!err && (leave || pfs_pub_has_news(p, &next)))
        err = replace(p, &next, &out->replaced);
    else if (!err && whole != PUB_NONE)
        err = check_ours(p);
    if (!err && !out->old_names)
        pfs_pub_note_names(p, c);
    else if (!err) /* the catalog waits for a copy's layers, or for a damaged copy */
        err = put_partial_root(p, c, &(bool){false});
    pfs_volume_catalog_put(p->config.volume, c);
    if (!out->replaced)
        pfs_root_release(&next);
    return err;
}

int pfs_pub_round(struct pfs_publisher *p, uint32_t whole, bool leave)
{
    struct pub_garbage *dropped;
    struct outcome outcome = {0};
    int err = check_root(p);

    dropped = pfs_pub_take_dropped(p);
    if (!err)
        do
            err = make_round(p, whole, leave, &outcome);
        while (err == BEGIN_ANEW);
    pfs_pub_put_dropped(p, dropped, outcome.replaced && !outcome.old_names);
    if (!err) {
        note_success(p);
        p->settled = true;
    }
    return err;
}
