/* Opens a branch's store on top of its parent's. If necessary, its directory is created or fetched
 * first. */
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/volume/unsent/unsent.h"
#include "fs/volume/volume_impl.h"

/* Record in the catalog that the branch's directory exists: if it is missing later, that is damage.
 * Also record that the safekeepers have the branch's journal: from now on, theirs is the valid
 * one. */
static int note_opened(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_catalog draft;
    struct pfs_branch_ref *ref;
    int err = pfs_volume_edit(vol, &draft);

    if (err)
        return err;
    ref = pfs_catalog_edit_branch(&draft, id);
    if (!ref)
        return pfs_volume_abort(vol, &draft, pfs_fail(PFS_ENOENT, "the branch was deleted"));
    ref->made = true;
    ref->replicated = vol->log != NULL;
    return pfs_volume_commit(vol, &draft);
}

/* Fetch the branch again if the store doesn't contain what was sent to object storage. All of that
 * was on this disk once. If it no longer is, the directory was restored from an old copy, or the
 * disk has lost writes, and what counts is the copy in object storage. A replicated volume gets
 * what is missing from its safekeepers instead. */
static int catch_up(struct pfs_volume *vol, const struct pfs_store_config *config,
                    struct pfs_store **store)
{
    struct pfs_remote_branches *remote_branches = vol->config.remote_branches;
    struct pfs_unsent_name aside;
    bool goes_on;
    int err;

    if (!remote_branches || vol->log || !vol->role->writes)
        return 0;
    err = remote_branches->goes_on(remote_branches, config->branch_id, *store, &goes_on);
    if (err)
        pfs_store_abandon(*store);
    if (err || goes_on)
        return err;
    pfs_log_warn("volume",
                 "%s ends at LSN %s and differs from what was sent from here up to %s: fetching it "
                 "again. Was it restored from a copy, or did the disk lose writes?",
                 config->dir, pfs_lsn_print(pfs_store_head(*store)).s,
                 pfs_lsn_print(remote_branches->has(remote_branches, config->branch_id)).s);
    pfs_store_abandon(*store);
    if (remote_branches->had_unsent) /* an offline mount may have written to it */
        err = pfs_unsent_set_aside(vol->io, config->branch_id, &aside);
    else
        err = pfs_volume_remove_dir(vol, config->branch_id);
    if (!err)
        err = remote_branches->fetch(remote_branches, config);
    return err ? err : pfs_store_open(config, store);
}

/* Only a writer can begin the branch's journal on the safekeepers. Now that it has done so, open
 * the store again as a follower, because others write to the branch from now on. */
static int follow_from_now(const struct pfs_store_config *begun, struct pfs_store **store)
{
    struct pfs_store_config config = *begun;
    int err = pfs_store_close(*store);

    config.role = PFS_STORE_FOLLOWER;
    config.fresh = false;
    return err ? err : pfs_store_open(&config, store);
}

/* Open the branch's own store, on top of its parent's, which config names. */
static int open_own(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                    const struct pfs_store_config *config, struct pfs_store **out)
{
    int err = 0;

    if (!ref->made)
        err = pfs_volume_make_dir(vol, config);
    else if (vol->log || vol->config.remote_branches || ref->replicated)
        err = pfs_volume_missing_dir(vol, ref, config);
    if (!err)
        err = pfs_store_open(config, out);
    if (!err)
        err = catch_up(vol, config, out);
    if (!err)
        pfs_rule_note_if_new(vol, ref, *out);
    if (!err && (!ref->made || (vol->log && !ref->replicated))) {
        err = note_opened(vol, ref->id);
        if (err)
            pfs_store_abandon(*out);
        else if (vol->role->follows)
            err = follow_from_now(config, out);
    }
    return err;
}

int pfs_entry_open_served(struct pfs_volume *vol, const struct pfs_catalog *c,
                          struct pfs_branch_entry *entry, struct pfs_store_config *config,
                          struct pfs_store **out)
{
    int err = 0, attempts = 4;

    (void)c;
    pthread_mutex_lock(&vol->mu);
    config->precedes_writer = vol->role->writes && entry->held;
    pthread_mutex_unlock(&vol->mu);
    config->server = vol->config.server;
    config->replication = vol->config.replication;
    config->replicated = true;
    config->fresh = false;
    if (config->role == PFS_STORE_WRITER)
        err = pfs_volume_make_dir(vol, config);
    if (err)
        return err;
    /* A writer begins at the pageserver's state. While it waits for its election, the journal that
     * follows may be published and dropped; then the pageserver has a later state. */
    do
        err = pfs_store_open(config, out);
    while (err == PFS_ENOENT && config->role == PFS_STORE_WRITER && --attempts > 0);
    return err;
}

int pfs_entry_open_local(struct pfs_volume *vol, const struct pfs_catalog *c,
                         struct pfs_branch_entry *entry, struct pfs_store_config *config,
                         struct pfs_store **out)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, entry->id);
    int err = 0;

    if (ref->parent) {
        uint32_t origin = pfs_catalog_origin(c, ref->parent, &config->fork);

        err = pfs_entry_get(vol, origin, &entry->parent);
        /* A follower that was open before the branch was made may still be short of the fork. */
        if (!err)
            err = pfs_entry_reach(vol, entry->parent, config->fork);
        if (err)
            return err;
        config->parent = entry->parent->store;
    }
    if (!ref->made && !vol->role->writes)
        return pfs_store_view_open(config->parent, config->fork, out);
    return open_own(vol, ref, config, out);
}

static pfs_lsn backed_up(void *volume, uint32_t id)
{
    const struct pfs_volume *vol = volume;

    return vol->config.backed_up ? vol->config.backed_up(vol->config.ctx, id) : 0;
}

static void configure(struct pfs_volume *vol, const struct pfs_catalog *c,
                      const struct pfs_branch_ref *ref, struct pfs_store_config *config,
                      char dir[64])
{
    pfs_volume_dir_store_config(vol->config.volume_dir, ref, config, dir);
    config->role = vol->role->store_role(vol, ref);
    config->background = vol->config.background && vol->config.role != PFS_AS_READER;
    config->memtable_bytes = vol->config.memtable_bytes;
    config->flush_journal_bytes = vol->config.flush_journal_bytes;
    config->rest_ns = vol->config.trees ? vol->config.trees->idle_s * PFS_NS_PER_S : 0;
    config->segment_bytes = vol->config.segment_bytes;
    config->liveness = vol->config.liveness;
    config->replication = vol->log || vol->role->follows ? vol->config.replication : NULL;
    config->replicated = vol->log || ref->replicated;
    config->fresh = vol->log && !ref->replicated;
    config->layers_are_temporary = vol->config.role == PFS_AS_STANDBY;
    config->layer_style = &vol->layer_style;
    config->cache = vol->cache;
    config->index = vol->config.index ? vol->config.index : &vol->index;
    config->may_grow = pfs_limits_may_grow;
    config->headroom = pfs_limits_headroom;
    if (vol->reclaim.task.started && !vol->config.remote_branches)
        config->lacks_space = pfs_reclaim_for_store;
    config->backed_up = backed_up;
    config->changed = pfs_volume_nudge;
    config->ctx = vol;
    config->workers = vol->config.workers;
    config->reaches = pfs_catalog_reach(c, ref->id);
    if (vol->config.remote_branches) {
        config->await_upload = pfs_mirror_await_upload;
        config->remote_io = vol->config.remote_branches->io;
        config->prefetches_start = vol->config.remote_branches->prefetches_start;
        config->uploaded = vol->config.remote_branches->has(vol->config.remote_branches, ref->id);
        if (vol->role->writes) /* others upload the journal */
            config->hold = pfs_max64(
                1, vol->config.remote_branches->needs(vol->config.remote_branches, ref->id));
    }
}

int pfs_entry_open_writer(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                          enum pfs_acquire_mode mode, struct pfs_store **out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, entry->id);
    struct pfs_store_config config;
    char dir[64];
    int err = ref ? 0 : pfs_fail(PFS_ENOENT, "the branch was deleted");

    if (!err) {
        configure(vol, c, ref, &config, dir);
        config.role = PFS_STORE_WRITER;
        config.if_free = mode == PFS_ACQUIRE_IF_FREE;
        err = pfs_entry_open_served(vol, c, entry, &config, out);
        if (err)
            err = pfs_context(err, "branch %s", ref->name);
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

int pfs_entry_open(struct pfs_volume *vol, const struct pfs_catalog *c,
                   struct pfs_branch_entry *entry)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, entry->id);
    struct pfs_store_config config;
    struct pfs_store *store = NULL;
    char dir[64];
    int err;

    if (!ref)
        return pfs_fail(PFS_ENOENT, "the volume has no branch with number %u", entry->id);
    if (!ref->made)
        entry->first_label = pfs_mirror_label(ref);
    configure(vol, c, ref, &config, dir);
    err = vol->role->open_store(vol, c, entry, &config, &store);
    entry->store = store;
    if (!err) { /* until the first rule, it keeps everything */
        err = pfs_rule_apply(vol, entry, pfs_store_horizon(entry->store));
        if (err) {
            pfs_retain_release(&entry->rule);
            entry->rule = (struct pfs_retain){0};
            pfs_store_abandon(entry->store);
        }
    }
    if (err && entry->parent) {
        pfs_entry_put(vol, entry->parent);
        entry->parent = NULL;
    }
    return err ? pfs_context(err, "branch %s", *ref->name ? ref->name : dir) : 0;
}
