/* Runs one *round* of the publisher: uploads the journal of all branches in use, the catalog if it
 * has changed, and the root object (root.h).
 *
 * A round chooses the manifests before it reads the catalog, and reads the journal afterwards. So
 * everything in the catalog is covered: it was written already, and no merge has dropped it yet.
 *
 * If the journal that the round needs takes more than one slice (publish_slice.c), an interim root
 * is stored after each slice. That root has the new journal, but keeps the previous catalog, except
 * for production's changes (publish_production.c). If production changes again meanwhile, the round
 * begins anew. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/layout/writer.h"
#include "fs/publish/publish_impl.h"

/* Writers are slowed down if more journal than this isn't uploaded, by at most
 * COMMIT_DELAY_NS_MAX. */
#define LAG_BYTES           (UINT64_C(1) << 30)
#define COMMIT_DELAY_NS_MAX (UINT64_C(50) * 1000000)
#define QUICK_BYTES         (UINT64_C(256) << 10) /* take only a moment on any link */

#define BEGIN_ANEW 1 /* the result of a round that was given up for a newer catalog */

/* --- after a round ---------------------------------------------------------------------------- */

/* Tell the branch's store what was uploaded. */
static void update_store(struct pfs_publisher *p, struct pub_branch *b)
{
    const uint64_t over = b->lag > LAG_BYTES ? b->lag - LAG_BYTES : 0;
    const struct pfs_root_branch *shown = pfs_root_find(&p->root, b->id);
    struct pfs_store *store;

    if (p->config.hold != PFS_HOLD_HOME || /* a clone leaves no trace */
        pfs_mirror_borrow(p->config.volume, b->id, NULL, &store) || !store)
        return;
    if (shown)
        pfs_store_note_published(store, shown->flushed);
    pfs_store_note_uploaded(store, b->end);
    pfs_store_set_commit_delay(
        store, pfs_min64(COMMIT_DELAY_NS_MAX, over / (LAG_BYTES / COMMIT_DELAY_NS_MAX)));
    pfs_mirror_borrow_end(p->config.volume, store);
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

/* Store the next root. The caller releases *next, which may be empty afterwards. */
static int replace(struct pfs_publisher *p, struct pfs_root *next)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root stored;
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
        err = pfs_pub_read_root(p);
        return err ? err : pfs_fail(PFS_EBUSY, "%s: the root was replaced", p->config.store->url);
    }
    if (!err)
        err = PFS_FAILPOINT("published");
    p->unsure = err != 0;
    if (err)
        return err;
    p->stored_ns = pfs_mono_ns();
    p->root_ns = p->stored_ns - began_ns;
    stored = *next;
    *next = (struct pfs_root){0};
    return pfs_pub_confirm_root(p, &stored, etag);
}

/* Find out what has become of an attempt whose outcome is unknown, or of a store that has gone
 * back: another machine may have mounted its older state. */
static int check_root(struct pfs_publisher *p)
{
    if (p->stats.fenced)
        return pfs_fail(PFS_EFENCED, "another mount writes to the volume now");
    return p->unsure || p->resends ? pfs_pub_read_root(p) : 0;
}

static int put_interim_root(struct pfs_publisher *p, const struct pfs_catalog *c)
{
    struct pfs_root next = {0};
    int err = pfs_pub_draft_interim(p, c, &next);

    if (!err && pfs_pub_has_news(p, &next))
        err = replace(p, &next);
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
    bool is_ready = false;
    int err = pfs_pub_partial_catalog(p, c, &partial);

    if (!err && partial.n_branches > 0)
        err = pfs_pub_draft_partial(p, &partial, &next, &is_ready);
    if (!err && is_ready)
        err = replace(p, &next);
    if (!err && is_ready) {
        pfs_pub_note_names(p, &partial);
        note_success(p);
    }
    *is_done = is_ready || partial.n_branches == 0;
    pfs_root_release(&next);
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

    if (!err && !p->resends && must_announce_leaving(p))
        err = put_interim_root(p, c);
    while (!err && (err = pfs_pub_send_slice(p, c, &enough)) == 0 && !enough) {
        show_progress(p, began_ns);
        if (p->resends) /* an interim root would name objects that are missing */
            continue;
        err = put_interim_root(p, c);
        if (!err && !production_is_done)
            err = put_partial_root(p, c, &production_is_done);
        if (err)
            break;
        if (pfs_pub_lacks_space(p)) /* writers may be waiting */
            pfs_pub_take_heat(p);
        if (pfs_pub_production_has_changed(p, c))
            return BEGIN_ANEW;
    }
    return err;
}

/* Copy the catalog for a clone that has no safekeepers. */
static int copy_alone(const struct pfs_catalog *c, const struct pfs_publisher_config *config,
                      struct pfs_catalog *out)
{
    const int err = pfs_catalog_copy(c, out);

    if (err)
        return err;
    pfs_catalog_drop_safekeepers(out);
    if (config->rewinds) {
        pfs_catalog_rewind_all(out);
        pfs_catalog_make_copy(out);
    }
    if (config->is_original)
        pfs_catalog_make_original(out);
    return 0;
}

/* Upload everything that the next root needs. */
static int send_parts(struct pfs_publisher *p, const struct pfs_catalog *current, uint32_t whole,
                      struct pfs_root *next, bool *old_names)
{
    struct pfs_catalog alone = {0};
    const struct pfs_catalog *c = p->config.alone ? &alone : current;
    int err = p->config.alone ? copy_alone(current, &p->config, &alone) : 0;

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

    return err == PFS_ECHANGED || err == PFS_ENOENT ? pfs_pub_read_root(p) : err;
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

/* After this, no tail is behind the planned manifest. */
static int take_tails(struct pfs_publisher *p, const struct pfs_catalog *c)
{
    int err = 0;

    for (struct pub_branch *b = pfs_pub_branches(p); b && !err; b = b->next)
        if (b->tail.id && !pfs_mirror_is_production(p->config.volume, c, b->id))
            err = pfs_pub_tail_end(p, b);
        else
            err = pfs_pub_tail_take(p, b);
    return err;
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
    err = take_tails(p, c);
    if (!err)
        err = send_parts(p, c, whole, &next, &out->old_names);
    /* An earlier mount may have acknowledged commits that the store has only now. */
    if (!err && p->config.commits_wait && !p->has_more && all_whole(p, &next))
        next.has_all_commits = true;
    leave =
        leave && !err && p->etag[0] /* the first root must have an owner */ && all_whole(p, &next);
    if (leave)
        next.writer_id = 0;
    if (!err && p->resends && !pfs_pub_shows_all_again(p, &next))
        err = pfs_fail(PFS_EBUSY, "it is written faster than it can be uploaded again");
    if (!err && (leave || pfs_pub_has_news(p, &next))) {
        err = replace(p, &next);
        out->replaced = !err;
    } else if (!err && whole != PUB_NONE) {
        err = check_ours(p);
    }
    if (!err && !out->old_names)
        pfs_pub_note_names(p, c);
    else if (!err && !p->resends) /* the catalog waits for a copy's layers, or for a damaged copy */
        err = put_partial_root(p, c, &(bool){false});
    pfs_volume_catalog_put(p->config.volume, c);
    pfs_root_release(&next);
    return err;
}

static int try_round(struct pfs_publisher *p, uint32_t whole, bool leave)
{
    struct outcome outcome = {0};
    uint64_t drops;
    int err = check_root(p);

    if (!err && p->resends) {
        whole = PUB_ALL;
        p->has_missed_drops = true; /* it forgets what it had uploaded */
        err = pfs_pub_resend_layers(p);
    }
    drops = pfs_pub_drops(p);
    if (!err)
        do
            err = make_round(p, whole, leave, &outcome);
        while (err == BEGIN_ANEW);
    /* A round without news counts, too: an idle volume stores no root after the one that has
     * dropped a deleted branch's objects. */
    if ((outcome.replaced || !err) && !outcome.old_names)
        pfs_pub_confirm_drops(p, drops);
    return err;
}

int pfs_pub_round(struct pfs_publisher *p, uint32_t whole, bool leave)
{
    int err = try_round(p, whole, leave);

    if (p->resends && (!err || err == PFS_EBUSY)) /* it has found that the store has gone back */
        err = try_round(p, whole, leave);
    assert(err || !p->resends);
    if (!err) {
        note_success(p);
        p->settled = true;
    }
    return err;
}
