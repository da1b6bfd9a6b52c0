/* Checks the root object (root.h) that the object store has, and decides how the publisher
 * continues:
 *
 *     the store has                              the publisher
 *     our new root, with all its objects         makes it the current root
 *     our new root, but an object is missing     uploads again (publish_resend.c)
 *     an earlier root                            uploads again
 *     another writer's root                      is fenced
 *
 * Journal and layers may be removed from this disk and the safekeepers only once the current root
 * covers them. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "fs/layout/new_objects.h"
#include "fs/layout/writer.h"
#include "fs/publish/publish_impl.h"

int pfs_pub_fenced(struct pfs_publisher *p, const struct pfs_root *now)
{
    const bool has_gone_back = pfs_root_compare(now, &p->root) != PFS_ROOT_CONTINUES;
    char writer[512];

    pthread_mutex_lock(&p->mu);
    p->stats.fenced = true;
    p->stats.diverged = has_gone_back || now->binding.incarnation != p->root.binding.incarnation;
    pthread_mutex_unlock(&p->mu);
    pfs_pub_end_resend(p);
    if (has_gone_back && p->config.hold == PFS_HOLD_HOME)
        pfs_log_error("remote",
                      "%s has gone back in time, and was then written elsewhere. What it has lost "
                      "stays on this machine; see ROLLBACKS in pagefs(7)",
                      p->config.store->url);
    if (p->config.hold == PFS_HOLD_HOME)
        return pfs_writer_report_fenced(p->hands_over ? NULL : p->config.volume, p->config.store,
                                        now);
    pfs_writer_say(now, writer, sizeof(writer));
    return pfs_fail(PFS_EFENCED,
                    "%s: this backup isn't valid, because another was made there meanwhile by %s",
                    p->config.store->url, writer);
}

/* A new root was stored: update everything that depends on it. Takes over *next. */
static void adopt(struct pfs_publisher *p, struct pfs_root *next)
{
    struct pfs_root old = p->root;

    assert(next->generation == old.generation && strcmp(next->uuid, old.uuid) == 0);
    p->root = *next;
    for (unsigned i = 0; i < next->n_branches; i++) {
        struct pub_branch *b = pfs_pub_branch(p, next->branches[i].id);

        b->end = pfs_root_branch_end(&next->branches[i]);
        pfs_pub_tail_adopt(p, b, &next->branches[i]);
        pfs_pub_drop_pieces(p, b, next->branches[i].flushed);
    }
    for (unsigned i = 0; i < old.n_branches; i++) {
        char prefix[64];

        snprintf(prefix, sizeof(prefix), "branches/%u/", (unsigned)old.branches[i].id);
        if (!pfs_root_find(next, old.branches[i].id)) /* the branch was deleted */
            pfs_pub_drop_all(p, prefix);
    }
    pfs_pub_drop_refs(p, &old);
    pfs_root_release(&old);
    if (p->config.replaced)
        p->config.replaced(p->config.replaced_ctx, &p->root);
}

int pfs_pub_confirm_root(struct pfs_publisher *p, struct pfs_root *next, const char *etag)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_root old = p->root;
    int err = 0;

    if (p->config.hold == PFS_HOLD_HOME) /* a clone checks all its objects in the end */
        err = pfs_new_objects_check(p->config.store, &call, next, p->resends ? &p->intact : &old);
    p->unsure = err && err != PFS_ENOENT;
    if (p->unsure) { /* the next round finds this root in the store, and checks it again */
        pfs_root_release(next);
        return err;
    }
    strcpy(p->etag, etag);
    if (!err) {
        if (p->resends)
            pfs_log_info("remote", "%s has everything again", p->config.store->url);
        pfs_pub_end_resend(p);
        adopt(p, next);
        return 0;
    }
    p->root = *next;
    if (p->resends)
        pfs_root_release(&old);
    else
        pfs_pub_begin_resend(p, &old);
    return pfs_fail(PFS_EBUSY, "%s keeps losing objects", p->config.store->url);
}

/* Whether we have stored this root. Each writer that takes over a root increments its generation.
 * But two writers may have the same one, if both began without a root, or if the store has gone
 * back. An older program that adds a name to the root's place drops the list of writers. */
static bool is_ours(const struct pfs_publisher *p, const struct pfs_root *now)
{
    const uint64_t writer_id = now->writers.last_id ? now->writers.last_id : now->writer_id;

    return now->generation == p->root.generation && writer_id == p->writer_id &&
           pfs_root_compare(now, &p->root) == PFS_ROOT_CONTINUES;
}

/* Takes over *now. Errors: PFS_ESTALE this is a clone, which has to be made again. */
static int went_back(struct pfs_publisher *p, struct pfs_root *now, const char *etag)
{
    if (p->config.hold == PFS_HOLD_CLONE) {
        pfs_root_release(now);
        return pfs_fail(PFS_ESTALE, "%s has gone back in time during the backup; back up again",
                        p->config.store->url);
    }
    p->unsure = false;
    strcpy(p->etag, etag);
    pfs_pub_begin_resend(p, now);
    return 0;
}

int pfs_pub_read_root(struct pfs_publisher *p)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root now;
    int err = pfs_root_get(p->config.store, &call, &now, etag);

    if (err == PFS_ENOENT && !p->etag[0]) { /* the first root: it wasn't stored after all */
        p->unsure = false;
        return 0;
    }
    if (err == PFS_ENOENT)
        return pfs_fail(err,
                        "the store has lost the volume's root. If it still has other objects, run "
                        "`pagefs recover`; otherwise see ROLLBACKS in pagefs(7)");
    if (err)
        return err;
    if (strcmp(etag, p->etag) == 0) {
        p->unsure = false;
        pfs_root_release(&now);
        return 0;
    }
    if (p->etag[0] && pfs_root_compare(&now, &p->root) == PFS_ROOT_BEHIND)
        return went_back(p, &now, etag);
    if (!is_ours(p, &now)) {
        err = pfs_pub_fenced(p, &now);
        pfs_root_release(&now);
        return err;
    }
    now.writers = p->root.writers;
    if (p->resends && strcmp(now.refs, p->root.refs) == 0) {
        /* The lost root is back. The upload goes on, since it has forgotten some objects. */
        p->unsure = false;
        strcpy(p->etag, etag);
        p->root.sequence = now.sequence;
        pfs_root_release(&now);
        return 0;
    }
    return pfs_pub_confirm_root(p, &now, etag);
}
