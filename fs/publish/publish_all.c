/* Runs the publisher until everything is uploaded to object storage: for a backup, for a branch
 * that is being archived, for a sync, and at unmount. */
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "fs/publish/publish_impl.h"

#define TRIES   10
#define POLL_NS (PFS_NS_PER_S / 20)

/* --- once ------------------------------------------------------------------------------------- */

static int send_busy(struct pfs_publisher *p)
{
    uint32_t *ids;
    unsigned n;
    int err = pfs_pub_busy(p, &ids, &n);

    if (err)
        return err;
    if (p->config.hold == PFS_HOLD_CLONE)
        err = pfs_pub_send_layers(p, ids, n);
    for (unsigned i = 0; i < n && !err && p->config.hold != PFS_HOLD_CLONE; i++)
        err = pfs_pub_send_one(p, ids[i]);
    free(ids);
    return err;
}

/* Report branches that are damaged locally, since they aren't uploaded. */
static int check_damage(struct pfs_publisher *p, uint32_t branch)
{
    int err = 0;

    for (const struct pub_branch *b = pfs_pub_branches(p); b && !err; b = b->next)
        if ((branch == 0 || b->id == branch) && pfs_pub_is_damaged(p, b))
            err = pfs_fail(PFS_ECORRUPT, "%s", b->damage);
    return err;
}

/* Whether the root shows everything uploaded of a branch (0: of all). The caller holds round_mu. */
static bool is_whole(struct pfs_publisher *p, uint32_t branch)
{
    if (!branch && p->behind)
        return false;
    for (const struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        if (b->busy && (!branch || b->id == branch) && !pfs_pub_is_whole(&p->root, b) &&
            !pfs_pub_is_damaged(p, b))
            return false;
    return true;
}

/* Whether another round may succeed. An unknown outcome is also how a store that hangs fails. */
static bool is_worth_repeating(struct pfs_publisher *p, int err)
{
    const uint64_t patience_ns = pfs_pub_call(p).patience_ns;

    if (err == PFS_EUNKNOWN && p->is_awaited && patience_ns)
        return pfs_mono_ns() - p->stored_ns < patience_ns / 2;
    return err == PFS_EBUSY || err == PFS_EUNKNOWN;
}

/* Run rounds until everything written to a branch is uploaded (0: to all). Journal that was dropped
 * before it was uploaded is in layers, which take their time. The caller holds round_mu. */
static int send_all(struct pfs_publisher *p, uint32_t branch, bool leave)
{
    int err = PFS_EBUSY;

    p->stored_ns = pfs_mono_ns();
    for (unsigned i = 0; i < TRIES && is_worth_repeating(p, err); i++) {
        err = pfs_pub_round(p, branch, leave);
        if (err)
            continue;
        if (is_whole(p, branch)) {
            err = check_damage(p, branch);
            /* A branch was counted that was deleted since. */
            if (!err && leave && p->root.writer_id)
                err = pfs_fail(PFS_EBUSY, "it is still being changed");
            continue;
        }
        err = send_busy(p);
        if (!err)
            err = pfs_fail(PFS_EBUSY, "it is written faster than it can be uploaded");
    }
    /* Branches that depend on it aren't uploaded either. */
    if (err == PFS_EBUSY && check_damage(p, branch))
        return PFS_ECORRUPT;
    return err;
}

int pfs_pub_send_rest(struct pfs_publisher *p, uint32_t branch, bool leave)
{
    int err;

    pthread_mutex_lock(&p->round_mu);
    err = send_all(p, branch, leave);
    pthread_mutex_unlock(&p->round_mu);
    return err;
}

/* Stop holding journal. */
static void let_go(struct pfs_publisher *p)
{
    struct pfs_store *store;

    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next) {
        if (pfs_mirror_borrow(p->config.volume, b->id, NULL, &store) || !store)
            continue;
        (void)pfs_store_hold_journal(store, p->config.hold, PFS_LSN_MAX);
        pfs_mirror_borrow_end(p->config.volume, store);
    }
}

static int publish_all(struct pfs_publisher *p, bool leave)
{
    int err = send_busy(p);

    return err ? err : pfs_pub_send_rest(p, 0, leave);
}

int pfs_publish_once(struct pfs_publisher *p, const struct pfs_root **root)
{
    int err = publish_all(p, true);

    let_go(p);
    *root = &p->root;
    return err;
}

/* --- on request ------------------------------------------------------------------------------- */

int pfs_publish_all(struct pfs_publisher *p)
{
    return publish_all(p, false);
}

/* Sync an open branch that the store knows by its current name, and return its head; or 0. */
static pfs_lsn sync_known_branch(struct pfs_publisher *p, const struct pub_branch *b)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, b->id);
    const bool is_known = ref && b->label == pfs_mirror_label(ref);
    struct pfs_store *store;
    pfs_lsn head;

    pfs_volume_catalog_put(p->config.volume, c);
    if (!is_known || pfs_mirror_borrow(p->config.volume, b->id, NULL, &store) || !store)
        return 0;
    head = pfs_store_head(store);
    if (pfs_store_sync(store, head))
        head = 0;
    pfs_mirror_borrow_end(p->config.volume, store);
    return head;
}

/* Whether the store still has the last root that was published, or a later one of ours. */
static bool is_store_current(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_publisher_stats stats;
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    bool yes;

    pfs_publisher_stats(p, &stats);
    if (p->resends || pfs_root_get(p->config.store, &call, &root, etag))
        return false;
    yes = root.writer_id == p->writer_id && root.sequence >= stats.sequence;
    pfs_root_release(&root);
    return yes;
}

/* Have the background store a root that shows the branch up to `lsn`. Returns false if the caller
 * must run rounds itself. */
static bool await_root(struct pfs_publisher *p, const struct pub_branch *b, pfs_lsn lsn)
{
    const uint64_t began_ns = pfs_mono_ns();
    struct pfs_publisher_stats stats;

    if (b->end < lsn)
        pfs_task_wake(p->tasks[PUB_JOURNAL]);
    for (pfs_lsn end; (end = b->end) < lsn;) {
        pfs_pub_show_progress(began_ns, lsn - end);
        pfs_publisher_stats(p, &stats);
        if (*stats.error || stats.fenced || !stats.lag_bytes || pfs_cancel_sleep(POLL_NS))
            return false;
    }
    return true;
}

/* Only a root that lists a tail's pieces shows that the store still has them. */
static bool await_tails(struct pfs_publisher *p)
{
    bool are_listed = true;

    for (struct pub_branch *b = pfs_pub_branches(p); b && are_listed; b = b->next) {
        pfs_lsn end;

        pthread_mutex_lock(&b->tail.mu);
        end = b->tail.end;
        pthread_mutex_unlock(&b->tail.mu);
        are_listed = await_root(p, b, end);
    }
    return are_listed;
}

/* A round may wait long for a copy that its catalog needs, but its interim roots show this branch.
 * Returns false if the caller must run rounds itself, which also report any error. */
static bool await_background(struct pfs_publisher *p, uint32_t id)
{
    const struct pub_branch *b = pfs_pub_branch(p, id);
    const pfs_lsn head = b && p->runs ? sync_known_branch(p, b) : 0;
    const bool is_shown = head && b->end >= head;

    if (!head || !await_root(p, b, head) || !await_tails(p))
        return false;
    return !is_shown || is_store_current(p); /* no new root has shown whether it has gone back */
}

/* A branch that was never opened has only what it inherits, which the catalog needs anyway. */
int pfs_publish_sync(struct pfs_publisher *p, uint32_t branch)
{
    int err;

    if (branch && await_background(p, branch))
        return 0;
    if (pfs_canceled())
        return PFS_ECANCELED;
    pthread_mutex_lock(&p->round_mu);
    p->is_awaited = true;
    err = send_all(p, branch, false);
    if (!err && p->behind) /* the catalog waits for another branch's layers */
        err = send_all(p, PUB_ALL, false);
    p->is_awaited = false;
    pthread_mutex_unlock(&p->round_mu);
    return err;
}

int pfs_publish_branch(struct pfs_publisher *p, uint32_t branch)
{
    int err = pfs_pub_send_one(p, branch);

    return err ? err : pfs_pub_send_rest(p, branch, false);
}

bool pfs_publisher_sent(struct pfs_publisher *p, uint32_t branch, const char *manifest,
                        uint64_t layers)
{
    struct pub_branch *b = pfs_pub_branch(p, branch);
    bool yes;

    if (!b || pthread_mutex_trylock(&b->layers_mu) != 0)
        return false;
    yes = strcmp(b->sent.tag, manifest) == 0 && b->sent.version == layers;
    pthread_mutex_unlock(&b->layers_mu);
    return yes;
}

int pfs_publish_collect(struct pfs_publisher *p, bool now, uint64_t *removed)
{
    int err = publish_all(p, false); /* then the root's manifests are the newest */

    if (removed)
        *removed = 0;
    if (!err) /* what a round has dropped becomes garbage in the next one */
        err = pfs_pub_send_rest(p, PUB_ALL, false);
    if (!err)
        err = pfs_pub_sweep(p, true);
    if (err)
        return err;
    pthread_mutex_lock(&p->round_mu);
    err = pfs_pub_clean(p, now ? 0 : p->config.garbage_ns, !now, removed);
    pthread_mutex_unlock(&p->round_mu);
    return err;
}

int pfs_publish_catalog(struct pfs_publisher *p)
{
    const uint64_t generation = pfs_volume_generation(p->config.volume);
    bool shown;

    pthread_mutex_lock(&p->round_mu);
    shown = (p->root.catalog >= generation && !p->resends) ||
            (pfs_pub_round(p, PUB_ALL, false) == 0 && p->root.catalog >= generation);
    pthread_mutex_unlock(&p->round_mu);
    return shown ? 0 : pfs_publish_all(p); /* it refers to journal that is only in layers */
}
