/* Archives branches: removes them from the local disk and its cache once object storage has them,
 * and records that in the catalog.
 *
 *     who opens an archived branch               what happens
 *     a listing, or a quota                      nothing is opened: the catalog's record answers
 *     a user of its files, or `unarchive`        it is fetched, and is no longer archived
 *     anything else: a backup, gc, a child, a    a *visit*: it is fetched, but stays archived, and
 *     reader of its snapshots or history         leaves the disk again when it is unused
 *
 * A pageserver can't tell which state a mount will read, so there only a writer counts as a user.
 *
 * Its journal is flushed first, so a visit fetches only a manifest, and the blocks that it reads.
 * The record never decides where data is: a directory is removed only if object storage has all
 * that it holds, and fetched whenever it is missing (remote_branches.h). */
#include <stdio.h>
#include <stdlib.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "fs/store/manifest.h"
#include "fs/volume/branch/branch_change.h"
#include "fs/volume/mirror.h"

#define TRIES    3
#define VISIT_NS (2 * PFS_NS_PER_S) /* a visit is over after the branch was unused for this long */

/* --- leaving the disk ------------------------------------------------------------------------- */

struct removal {
    struct pfs_archive_record record;
    bool ends_visit;
    struct pfs_manifest manifest; /* of the directory that was removed */
    bool has_manifest;
};

/* Whether the closed branch is what the record describes, and object storage has all of it. After
 * it was sent, somebody may have written to it, or a merge may have ended. A visit moves the head,
 * too, but only by the empty record with which each writer begins. */
static bool is_sent(struct pfs_volume *vol, uint32_t id, const struct removal *x)
{
    struct pfs_remote_branches *remote_branches = vol->config.remote_branches;
    struct pfs_mirrored closed;

    if (!pfs_volume_copy_ref(vol, id).made)
        return true;
    pthread_mutex_lock(&vol->mu);
    closed = pfs_entry_find(vol, id)->closed;
    pthread_mutex_unlock(&vol->mu);
    return (x->ends_visit || closed.end == x->record.head) &&
           closed.layers == x->record.layers_version &&
           remote_branches->has_all(remote_branches, id, &closed);
}

/* The record is stored first, so that the next mount finishes a removal that was interrupted. A
 * standby or a served mount has only a copy. */
static int remove_sent(struct pfs_volume *vol, uint32_t id, void *ctx)
{
    struct removal *x = ctx;
    int err;

    if (x->ends_visit && !pfs_branch_is_archived(vol, id))
        return 0; /* a user has come in between */
    if (vol->role->manages && !is_sent(vol, id, x))
        return pfs_fail(PFS_EBUSY, "it is being written to");
    err = vol->role->manages ? pfs_archive_record_store(vol, id, &x->record) : 0;
    if (err)
        return err;
    x->has_manifest = pfs_manifest_read(vol->io, pfs_path("branches/%u", id).s, &x->manifest) == 0;
    err = pfs_volume_remove_dir(vol, id);
    pthread_mutex_lock(&vol->mu);
    pfs_entry_find(vol, id)->has_dir = err != 0;
    pthread_mutex_unlock(&vol->mu);
    return err;
}

static void uncache_layers(struct pfs_remote_branches *remote_branches,
                           const struct pfs_manifest *m)
{
    char name[256];

    for (unsigned r = 0; r < m->n_runs; r++)
        for (unsigned i = 0; i < m->runs[r].n_layers; i++) {
            pfs_manifest_object_name(name, m->branch_id, &m->runs[r].layers[i]);
            remote_branches->uncache(remote_branches, name, m->runs[r].layers[i].info.size_bytes);
        }
}

static int remove_here(struct pfs_volume *vol, uint32_t id, const struct pfs_archive_record *r,
                       bool ends_visit)
{
    struct removal x = {.record = *r, .ends_visit = ends_visit};
    const int err = pfs_entry_run_exclusive(vol, id, remove_sent, &x);

    if (x.has_manifest && vol->config.remote_branches)
        uncache_layers(vol->config.remote_branches, &x.manifest);
    if (x.has_manifest)
        pfs_manifest_release(&x.manifest);
    return err;
}

/* Turn the journal into a layer: then safekeepers drop it, and a visit needn't replay it. If that
 * fails, the journal is uploaded instead. */
static int flush(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_store *store;
    const int err = pfs_mirror_borrow(vol, id, &(struct pfs_mirrored){0}, &store);

    if (err)
        return err;
    if (pfs_store_flush(store))
        pfs_log_info("volume", "branch number %u is archived with its journal: %s", id,
                     pfs_err_message());
    pfs_mirror_borrow_end(vol, store);
    return 0;
}

/* Send the branch to its home, then remove it here. This works even if stores of its children are
 * open, as long as nobody uses them. */
static int send_away(struct pfs_volume *vol, uint32_t id, bool ends_visit)
{
    int err = PFS_EBUSY;

    for (unsigned i = 0; i < TRIES && err == PFS_EBUSY; i++) {
        const struct pfs_branch_ref ref = pfs_volume_copy_ref(vol, id);
        struct pfs_archive_record record;

        err = i ? pfs_entries_close_idle(vol, true) : 0;
        if (!err && ref.made)
            err = flush(vol, id);
        if (!err && ref.made)
            err = vol->config.remote_branches->settle(vol->config.remote_branches, id);
        if (!err)
            err = pfs_canceled();
        if (!err)
            err = pfs_archive_record_make(vol, &ref, &record);
        if (!err)
            err = remove_here(vol, id, &record, ends_visit);
    }
    return err;
}

/* --- on request ------------------------------------------------------------------------------- */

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
    err = close_tree(vol, id, name);
    if (err)
        return err;
    err =
        pfs_branch_is_archived(vol, id) ? pfs_branch_end_visit(vol, id) : send_away(vol, id, false);
    return err ? pfs_context(err, "branch %s", name) : 0;
}

int pfs_branch_unarchive(struct pfs_volume *vol, const char *name)
{
    struct pfs_store *store = NULL;
    bool made;
    uint32_t id;
    int err = find(vol, name, &id, &made);

    if (err)
        return err;
    if (made) /* otherwise it has no data of its own */
        err = pfs_volume_branch(vol, id, &store);
    if (err)
        return pfs_context(err, "branch %s", name);
    if (pfs_branch_is_archived(vol, id))
        err = pfs_archive_record_store(vol, id, &(struct pfs_archive_record){0});
    if (store)
        pfs_volume_put(vol, store);
    return err;
}

/* --- visits ----------------------------------------------------------------------------------- */

/* The caller holds mu. */
static bool is_visited(const struct pfs_volume *vol, const struct pfs_branch_entry *e)
{
    return e && e->has_dir && !e->deleting && pfs_entry_is_archived(vol, e->id);
}

int pfs_branch_end_visit(struct pfs_volume *vol, uint32_t id)
{
    bool is_here;

    pthread_mutex_lock(&vol->mu);
    is_here = is_visited(vol, pfs_entry_find(vol, id));
    pthread_mutex_unlock(&vol->mu);
    return is_here && vol->role->manages ? send_away(vol, id, true) : 0;
}

/* The caller holds mu. */
static bool is_unused(const struct pfs_branch_entry *e, uint64_t for_ns)
{
    return e->refs == 0 && pfs_mono_ns() - e->idle_ns >= for_ns;
}

/* An unused store stays open for a while, and keeps its ancestors open. Close those that keep an
 * archived one. */
static void close_descendants(struct pfs_volume *vol, uint64_t for_ns)
{
    pthread_mutex_lock(&vol->mu);
    for (struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->state == PFS_ENTRY_OPEN && is_unused(e, for_ns))
            for (const struct pfs_branch_entry *a = e->parent; a && !e->lets_go; a = a->parent)
                e->lets_go = is_visited(vol, a);
    pthread_mutex_unlock(&vol->mu);
    pfs_entries_close_released(vol);
}

/* The unused, visited branch with the highest id below `below`, so that children come before their
 * parents; or 0. *is_changed: its record is out of date. */
static uint32_t next_unused(struct pfs_volume *vol, uint32_t below, uint64_t for_ns,
                            bool *is_changed)
{
    const struct pfs_branch_entry *found = NULL;
    uint32_t id = 0;

    pthread_mutex_lock(&vol->mu);
    for (const struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->id < below && (!found || e->id > found->id) && e->state != PFS_ENTRY_BUSY &&
            is_visited(vol, e) && is_unused(e, for_ns))
            found = e;
    if (found) {
        const struct pfs_archive_record *r =
            &pfs_catalog_branch(&vol->shown->catalog, found->id)->archived;
        const bool is_open = found->state == PFS_ENTRY_OPEN;

        id = found->id;
        *is_changed = r->layers_version !=
                      (is_open ? pfs_store_layers_version(found->store) : found->closed.layers);
    }
    pthread_mutex_unlock(&vol->mu);
    return id;
}

static bool any_is_visited(struct pfs_volume *vol)
{
    bool any = false;

    pthread_mutex_lock(&vol->mu);
    for (const struct pfs_branch_entry *e = NULL; !any && (e = pfs_entry_next(vol, e)) != NULL;)
        any = is_visited(vol, e);
    pthread_mutex_unlock(&vol->mu);
    return any;
}

/* This waits for no upload. The publisher sends what a visit has changed anyway, and the next call
 * then finds that it has. */
uint64_t pfs_volume_end_visits(struct pfs_volume *vol, bool is_closing)
{
    const uint64_t for_ns = is_closing ? 0 : VISIT_NS;
    bool is_changed;

    if (vol->config.role == PFS_AS_READER || !any_is_visited(vol))
        return PFS_NEVER;
    close_descendants(vol, for_ns);
    for (uint32_t id = UINT32_MAX; (id = next_unused(vol, id, for_ns, &is_changed)) != 0;) {
        struct pfs_branch_ref ref = pfs_volume_copy_ref(vol, id);
        int err = 0;

        if (is_changed && vol->role->manages)
            err = is_closing ? PFS_EBUSY : pfs_archive_record_make(vol, &ref, &ref.archived);
        if (!err)
            err = remove_here(vol, id, &ref.archived, true);
        if (err && err != PFS_EBUSY)
            pfs_log_debug("volume", "archived branch %u stays here for now: %s", id,
                          pfs_err_message());
    }
    return any_is_visited(vol) ? pfs_mono_ns() + VISIT_NS : PFS_NEVER;
}

static int resume_visit(void *ctx, const char *name)
{
    const uint32_t id = (uint32_t)strtoul(name, NULL, 10);
    struct pfs_store *store;

    if (pfs_branch_is_archived(ctx, id) &&
        pfs_mirror_borrow(ctx, id, &(struct pfs_mirrored){0}, &store) == 0)
        pfs_mirror_borrow_end(ctx, store);
    return 0;
}

void pfs_volume_resume_visits(struct pfs_volume *vol)
{
    if (vol->config.remote_branches)
        (void)!vol->io->ops->list(vol->io, "branches", resume_visit, vol);
}

/* --- unused branches -------------------------------------------------------------------------- */

static bool went(struct pfs_volume *vol, uint32_t id)
{
    if (send_away(vol, id, false))
        return false;
    pfs_log_info(
        "volume",
        "branch number %u was idle for a long time and was archived: it is now only in the store",
        id);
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
            if (e->refs == 0 && e->idle_ns && now - e->idle_ns > for_ns && e->has_dir &&
                !e->deleting && !pfs_entry_is_archived(vol, e->id)) {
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
        if (c->branches[i].made && !c->branches[i].archived.layers_version &&
            is_untouched(vol, id) && vol->io->ops->written(vol->io, manifest, &used_ns) == 0 &&
            now > used_ns && now - used_ns > for_ns)
            goes_on = went(vol, id); /* if object storage is unavailable, stop */
    }
    pfs_volume_catalog_put(vol, c);
}
