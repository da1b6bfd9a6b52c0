/* Makes an fsync on a production branch wait until object storage has its data.
 *
 * The calling thread appends the journal to the branch's tail (publish_tail.c). Threads that arrive
 * meanwhile wait, and then one of them appends for all (group commit). A commit waits for a root
 * object instead if the branch has no tail, or if the store doesn't know the branch by its current
 * name: after a takeover, the commit must be found under the name that its writer used. */
#include <stdio.h>

#include "base/blocking.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/layout/fetch.h"
#include "fs/publish/publish_impl.h"

#define NAP_NS   (PFS_NS_PER_S / 10) /* between checks for fencing, and for the end of the mount */
#define PAUSE_NS (PFS_NS_PER_S / 2)  /* after the store has refused a piece */

/* What a commit waits for. */
struct awaited_commit {
    struct pub_branch *b;
    pfs_lsn lsn;
    uint64_t label; /* pfs_mirror_label() of the branch; 0: its commits don't wait */
};

static uint64_t production_label(struct pfs_publisher *p, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    const bool waits = c->safekeepers.n == 0 && pfs_mirror_is_production(p->config.volume, c, id);
    const uint64_t label = waits ? pfs_mirror_label(pfs_catalog_branch(c, id)) : 0;

    pfs_volume_catalog_put(p->config.volume, c);
    return label;
}

/* A store that has gone back may have lost some of the tail. */
static bool is_stored(const struct pfs_publisher *p, const struct awaited_commit *c)
{
    return c->b->end >= c->lsn || (c->b->tail.end >= c->lsn && !p->resends);
}

static bool is_done(const struct pfs_publisher *p, const struct awaited_commit *c)
{
    return !c->label || (c->b->label == c->label && is_stored(p, c));
}

/* Log when commits begin to wait, and when they go on. */
static void note_result(struct pfs_publisher *p, struct pub_branch *b, int err)
{
    struct pub_tail *t = &b->tail;

    if (err && !*t->error)
        pfs_log_warn("remote", "commits of branch number %u wait for the store: %s",
                     (unsigned)b->id, pfs_err_message());
    if (!err && *t->error)
        pfs_log_info("remote", "%s takes commits again", p->config.store->url);
    snprintf(t->error, sizeof(t->error), "%s", err ? pfs_err_message() : "");
    t->retry_ns = err ? pfs_mono_ns() + PAUSE_NS : 0;
}

/* Append a piece, or wait for another thread to make progress. The caller holds the tail's mu. */
static void make_progress(struct pfs_publisher *p, const struct awaited_commit *c)
{
    struct pub_tail *t = &c->b->tail;
    const bool may_append =
        !is_stored(p, c) && pfs_pub_tail_has_room(t) && !t->is_ending && !p->resends;
    const bool needs_root =
        c->b->label != c->label || (t->state != PUB_TAIL_SENDING && !may_append);

    if (needs_root) {
        t->is_wanted = p->is_root_wanted = true;
        if (p->runs)
            pfs_task_wake(p->tasks[PUB_JOURNAL]);
    }
    if (may_append && pfs_mono_ns() >= t->retry_ns)
        note_result(p, c->b, pfs_pub_tail_append(p, c->b));
    else
        (void)pfs_cond_wait_until(&t->changed, &t->mu, pfs_mono_ns() + NAP_NS);
}

/* Whether to go on waiting. Asking for cancellation is too slow for every commit. */
static int check_wait(const struct pfs_publisher *p, uint64_t began_ns)
{
    const char *url = p->config.store->url;

    if (pfs_mirror_is_fenced(p->config.volume))
        return pfs_fail(PFS_EFENCED, "%s: another mount writes to the volume now", url);
    if (pfs_mirror_ends_waits(p->config.volume))
        return pfs_fail(PFS_ECANCELED, "the mount is ending, and %s doesn't have the commit", url);
    return pfs_mono_ns() - began_ns >= PAUSE_NS ? pfs_canceled() : 0;
}

/* The caller holds the tail's mu. */
static int await_commit(struct pfs_publisher *p, struct awaited_commit *c)
{
    struct pub_tail *t = &c->b->tail;
    const uint64_t began_ns = pfs_mono_ns();
    int err = 0;

    if (is_done(p, c))
        return 0;
    if (t->n_waiting++ == 0)
        t->waits_since_ns = began_ns;
    while (!is_done(p, c) && (err = check_wait(p, began_ns)) == 0) {
        pfs_blocking();
        make_progress(p, c);
        pthread_mutex_unlock(&t->mu);
        c->label = production_label(p, c->b->id);
        pthread_mutex_lock(&t->mu);
    }
    if (!err && *t->error && !t->unsure_end) /* a round has stored the piece */
        note_result(p, c->b, 0);
    if (--t->n_waiting == 0)
        t->waits_since_ns = 0;
    else if (!err)
        t->waits_since_ns = pfs_mono_ns();
    return err;
}

/* *stored receives the end of the branch's tail, if it is production. */
static int await_branch(struct pfs_publisher *p, uint32_t id, pfs_lsn lsn, pfs_lsn *stored)
{
    struct awaited_commit c = {.lsn = lsn, .label = production_label(p, id)};
    int err;

    if (!c.label)
        return 0;
    c.b = pfs_pub_branch(p, id);
    if (!c.b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_lock(&c.b->tail.mu);
    err = await_commit(p, &c);
    *stored = c.b->tail.end;
    pthread_mutex_unlock(&c.b->tail.mu);
    return err;
}

int pfs_publish_commit(struct pfs_publisher *p, struct pfs_store *store, pfs_lsn lsn)
{
    pfs_lsn stored = 0;
    const int err = await_branch(p, pfs_store_segments(store)->branch, lsn, &stored);

    pfs_store_note_uploaded(store, stored);
    return err;
}

uint64_t pfs_publisher_production(struct pfs_publisher *p)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    const unsigned n = c->safekeepers.n > 0 ? 0 : c->n_branches;
    uint64_t hash = 0;

    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + n; ref++)
        if (pfs_mirror_is_production(p->config.volume, c, ref->id))
            hash = pfs_hash(&ref->id, sizeof(ref->id), hash ^ pfs_mirror_label(ref));
    pfs_volume_catalog_put(p->config.volume, c);
    return hash;
}

int pfs_publish_production(struct pfs_publisher *p)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    int err = 0;

    for (unsigned i = 0; i < c->n_branches && !err; i++)
        err = await_branch(p, c->branches[i].id, 0, &(pfs_lsn){0});
    pfs_volume_catalog_put(p->config.volume, c);
    return err;
}

void pfs_pub_learn_names(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    struct pfs_catalog published;

    if (c->generation == p->root.catalog) {
        pfs_pub_note_names(p, c);
    } else if (pfs_fetch_catalog(p->config.store, &call, &p->root, &published) == 0) {
        pfs_pub_note_names(p, &published);
        pfs_catalog_release(&published);
    }
    pfs_volume_catalog_put(p->config.volume, c);
}
