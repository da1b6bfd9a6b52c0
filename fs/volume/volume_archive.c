/* Archives branches: removes them from the local disk once object storage has them. They are
 * fetched again on demand (remote_branches.h). */
#include <stdio.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/volume/branch/branch_change.h"

#define TRIES 3

static int find(struct pfs_volume *vol, const char *name, uint32_t *id, bool *made)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, name, &ref);

    if (!err) {
        *id = ref->id;
        *made = ref->made;
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* Close the branch's tree. Users may come back before the branch is removed; if they come later, it
 * is fetched again. */
static int close_tree(struct pfs_volume *vol, uint32_t id, const char *name)
{
    struct pfs_branch_change change;
    int err;

    pfs_branch_change_begin(vol, &change);
    err = pfs_branch_change_take(&change, id, name);
    if (!err)
        err = pfs_branch_change_shut(vol, &change, true);
    return pfs_branch_change_end(vol, &change, err);
}

/* Remove the branch's directory if everything in it was sent. Its store is closed, but after the
 * branch was sent, somebody may have written to it, or a merge may have ended. */
static int remove_sent(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_mirrored closed = {0};
    const struct pfs_branch_entry *e;

    pthread_mutex_lock(&vol->mu);
    e = pfs_entry_find(vol, id);
    if (e)
        closed = e->closed;
    pthread_mutex_unlock(&vol->mu);
    return closed.end &&
                   vol->config.remote_branches->has_all(vol->config.remote_branches, id, &closed)
               ? pfs_volume_remove_dir(vol, id)
               : pfs_fail(PFS_EBUSY, "it is being written to");
}

/* Send the branch to its home, then remove it here. This works even if stores of its children are
 * open, as long as nobody uses them. */
static int send_away(struct pfs_volume *vol, uint32_t id)
{
    int err = PFS_EBUSY;

    for (unsigned i = 0; i < TRIES && err == PFS_EBUSY; i++) {
        err = i ? pfs_entries_close_idle(vol, true) : 0;
        if (!err)
            err = vol->config.remote_branches->settle(vol->config.remote_branches, id);
        if (!err)
            err = pfs_canceled();
        if (!err)
            err = pfs_entry_run_exclusive(vol, id, remove_sent);
    }
    return err;
}

int pfs_branch_archive(struct pfs_volume *vol, const char *name)
{
    bool made;
    uint32_t id;
    int err = find(vol, name, &id, &made);

    if (err)
        return err;
    if (!vol->config.remote_branches)
        return pfs_fail(
            PFS_ENOTSUP,
            "the volume is kept on this disk only, so there is no store to move a branch to");
    if (!made) /* it has no files here */
        return 0;
    err = close_tree(vol, id, name);
    if (err)
        return err;
    err = send_away(vol, id);
    return err ? pfs_context(err, "branch %s", name) : 0;
}

int pfs_branch_unarchive(struct pfs_volume *vol, const char *name)
{
    struct pfs_store *store;
    bool made;
    uint32_t id;
    int err = find(vol, name, &id, &made);

    if (err || !made) /* it has no data of its own */
        return err;
    err = pfs_volume_branch(vol, id, &store);
    if (err)
        return pfs_context(err, "branch %s", name);
    pfs_volume_put(vol, store);
    return 0;
}

/* Sending the branch doesn't count as use: otherwise it would be sent again and again. */
static void forget_use(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *e;

    pthread_mutex_lock(&vol->mu);
    e = pfs_entry_find(vol, id);
    if (e && e->state == PFS_ENTRY_CLOSED)
        e->idle_ns = 0;
    pthread_mutex_unlock(&vol->mu);
}

static bool went(struct pfs_volume *vol, uint32_t id)
{
    if (send_away(vol, id))
        return false;
    pfs_log_info(
        "volume",
        "branch number %u was idle for a long time and was archived: it is now only in the store",
        id);
    forget_use(vol, id);
    return true;
}

void pfs_volume_archive_idle(struct pfs_volume *vol, uint64_t for_ns)
{
    const uint64_t now = pfs_mono_ns();
    uint32_t id;

    do {
        id = 0;
        pthread_mutex_lock(&vol->mu);
        for (struct pfs_branch_entry *e = NULL; !id && (e = pfs_entry_next(vol, e)) != NULL;)
            if (e->refs == 0 && e->idle_ns && now - e->idle_ns > for_ns && !e->deleting) {
                e->idle_ns = now; /* if archiving fails, try again after the same time */
                id = e->id;
            }
        pthread_mutex_unlock(&vol->mu);
        if (id)
            (void)went(vol, id);
    } while (id);
}

/* Whether nobody has used the branch since this volume was opened. */
static bool is_untouched(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *e;
    bool yes;

    pthread_mutex_lock(&vol->mu);
    e = pfs_entry_find(vol, id);
    yes = !e || (e->refs == 0 && e->state == PFS_ENTRY_CLOSED && e->idle_ns == 0);
    pthread_mutex_unlock(&vol->mu);
    return yes;
}

void pfs_volume_archive_old(struct pfs_volume *vol, uint64_t for_ns)
{
    const struct pfs_catalog *c;
    const uint64_t now = pfs_wall_ns();
    bool goes_on = vol->io->ops->written != NULL;

    c = pfs_volume_catalog(vol);
    for (unsigned i = 0; i < c->n_branches && goes_on; i++) {
        const uint32_t id = c->branches[i].id;
        char manifest[64];
        uint64_t used_ns; /* when its store was closed, which writes the manifest */

        snprintf(manifest, sizeof(manifest), "branches/%u/manifest", id);
        if (c->branches[i].made && is_untouched(vol, id) &&
            vol->io->ops->written(vol->io, manifest, &used_ns) == 0 && now > used_ns &&
            now - used_ns > for_ns)
            goes_on = went(vol, id); /* if object storage is unavailable, stop */
    }
    pfs_volume_catalog_put(vol, c);
}
