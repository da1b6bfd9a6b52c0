/* Uploads again the objects that an object store has lost in a rollback.
 *
 * The publisher then knows two root objects (root.h). `root` is the last one that it has stored,
 * and some of its objects are missing. `intact` is an earlier one, whose objects all exist. Each
 * branch is compared with `intact`, and one that lacks an object is uploaded again from this
 * machine's disk.
 *
 * No root is stored, and nothing is removed from the store, until one root can show everything
 * that was published before. So if this fails or is interrupted, both states remain. The
 * store may have been restored on purpose, so its state also stays afterwards, as a held
 * generation (generations.h). */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/daemon.h"
#include "base/human_text.h"
#include "base/log.h"
#include "base/path.h"
#include "base/problems.h"
#include "fs/layout/clone_state.h"
#include "fs/layout/journal_tail.h"
#include "fs/layout/new_objects.h"
#include "fs/publish/publish_impl.h"

/* The version of a manifest that must be replaced. Real versions are 64-bit hashes. */
#define LOST_VERSION 2

void pfs_pub_begin_resend(struct pfs_publisher *p, struct pfs_root *intact)
{
    const struct pfs_path what =
        pfs_path("%s has lost what was uploaded after %.19sZ; uploading it again",
                 p->config.store->url, pfs_time(intact->written_ns).s);

    pfs_root_release(&p->intact);
    p->intact = *intact;
    p->resends = true;
    p->has_held_intact = false;
    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next) {
        const struct pfs_root_branch *shown = pfs_root_find(&p->intact, b->id);

        b->end = pfs_min64(b->end, shown ? pfs_root_branch_end(shown) : 0);
    }
    pthread_mutex_lock(&p->mu);
    p->stats.catalog = 0; /* the catalog counts as unsent, so the lag is never 0 */
    pthread_mutex_unlock(&p->mu);
    pfs_log_warn("remote", "%s", what.s);
    pfs_problem_set(pfs_volume_problems(p->config.volume), PFS_PROBLEM_STORE, &p->intact, 0, "%s",
                    what.s);
}

void pfs_pub_end_resend(struct pfs_publisher *p)
{
    if (!p->resends)
        return;
    p->resends = false;
    pfs_root_release(&p->intact);
    pfs_problem_clear(pfs_volume_problems(p->config.volume), PFS_PROBLEM_STORE, &p->intact);
}

/* Forget the branch's manifest, and its pieces from the first missing one on. The next upload lists
 * the layers that the store has, and sends the others. The caller holds layers_mu. */
static void forget_uploads(struct pfs_publisher *p, struct pub_branch *b, unsigned n_pieces)
{
    b->n_pieces = n_pieces;
    b->journal = n_pieces ? b->pieces[n_pieces - 1].to : 0;
    pthread_mutex_lock(&p->mu);
    b->sent.version = LOST_VERSION;
    b->sent.layers.n = 0;
    pthread_mutex_unlock(&p->mu);
}

/* Forget what was uploaded of the branch if the store lacks one of its objects. */
static int check_uploads(struct pfs_publisher *p, struct pub_branch *b)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_root_branch sent = {.id = b->id, .n_pieces = b->n_pieces, .pieces = b->pieces};
    unsigned n_pieces = 0;
    int err = 0;

    pthread_mutex_lock(&b->layers_mu);
    b->listed = false;
    strcpy(sent.manifest, b->sent.tag);
    sent.flushed = b->sent.flushed;
    if (*sent.manifest)
        err = pfs_new_objects_check_branch(p->config.store, &call, &sent, &p->intact, &n_pieces);
    if (err == PFS_ENOENT)
        forget_uploads(p, b, n_pieces);
    pthread_mutex_unlock(&b->layers_mu);
    return err == PFS_ENOENT ? 0 : err;
}

static bool is_lost(struct pfs_publisher *p, const struct pub_branch *b)
{
    bool yes;

    pthread_mutex_lock(&p->mu);
    yes = b->sent.version == LOST_VERSION;
    pthread_mutex_unlock(&p->mu);
    return yes;
}

/* Errors: PFS_ECORRUPT, PFS_ENOENT this machine lacks some of the branch's data, too. */
static int resend_branch(struct pfs_publisher *p, uint32_t id)
{
    struct pub_branch *b = pfs_pub_branch(p, id);
    int err = b ? pfs_pub_tail_end(p, b) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err)
        err = check_uploads(p, b);
    if (err || !is_lost(p, b))
        return err;
    err = pfs_pub_send_layers(p, &id, 1);
    if (!err && is_lost(p, b))
        err = PFS_ENOENT;
    return pfs_volume_unless_deleted(p->config.volume, id, err);
}

static void tell_held(const struct pfs_publisher *p, const struct pfs_root *root, uint64_t number)
{
    const struct pfs_path url = pfs_shell_word(p->config.store->url);
    const struct pfs_path text =
        pfs_path("%s has gone back to %.19sZ, and gets this machine's newer data again. Its own "
                 "state is held as generation %" PRIu64 ". To go back to that, see ROLLBACKS in "
                 "pagefs(7). To free its space: pagefs backup expire --generation %" PRIu64 " %s",
                 url.s, pfs_time(root->written_ns).s, number, number, url.s);

    pfs_log_info("remote", "%s", text.s);
    pfs_daemon_tell("%s", text.s);
}

/* There is nothing to hold if the store has our last root, and has only lost some objects. */
static int hold_older_state(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root stored;
    uint64_t number;
    int err = pfs_root_get(p->config.store, &call, &stored, etag);

    if (err)
        return err;
    if (pfs_root_compare(&stored, &p->root) == PFS_ROOT_BEHIND) {
        p->needs_nothing_older = false;
        err = pfs_tails_follow(p->config.store, &call, &stored);
        for (unsigned i = 0; i < stored.n_branches; i++) /* a held state must not grow */
            stored.branches[i].tail = 0;
        if (!err)
            err = pfs_clone_state_hold(p->config.store, &stored, &number);
        if (!err)
            tell_held(p, &stored, number);
    }
    pfs_root_release(&stored);
    p->has_held_intact = !err;
    return err;
}

int pfs_pub_resend_layers(struct pfs_publisher *p)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    int err = p->has_held_intact ? 0 : hold_older_state(p);

    p->base[0] = '\0'; /* the next root gets a whole catalog, and a copy of its own */
    p->copied = 0;
    p->behind = false;
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];

        err = ref->made ? resend_branch(p, ref->id) : 0;
        if (err == PFS_ECORRUPT || err == PFS_ENOENT)
            err = pfs_fail(PFS_ECORRUPT,
                           "the store has gone back in time, and has lost data of branch %s that "
                           "this machine doesn't have either; see ROLLBACKS in pagefs(7)",
                           *ref->name ? ref->name : pfs_path("number %u", ref->id).s);
    }
    pfs_volume_catalog_put(p->config.volume, c);
    return err;
}

bool pfs_pub_shows_all_again(const struct pfs_publisher *p, const struct pfs_root *next)
{
    for (unsigned i = 0; i < next->n_branches; i++) {
        const struct pfs_root_branch *before = pfs_root_find(&p->root, next->branches[i].id);

        if (before && pfs_root_branch_end(&next->branches[i]) < pfs_root_branch_end(before))
            return false;
    }
    return !p->behind;
}
