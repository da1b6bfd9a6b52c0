#include "fs/volume/volume.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/volume/volume_impl.h"
#include "migrate/fs/volume/old_catalog.h"

#define CACHE_BYTES ((size_t)32 << 20)
#define INDEX_BYTES ((size_t)96 << 20)

/* --- the current catalog ---------------------------------------------------------------------- */

int pfs_volume_unless_deleted(struct pfs_volume *vol, uint32_t id, int err)
{
    bool there;

    if (err != PFS_ENOENT)
        return err;
    pthread_mutex_lock(&vol->mu);
    there = pfs_catalog_branch(&vol->shown->catalog, id) != NULL;
    pthread_mutex_unlock(&vol->mu);
    return there ? err : 0;
}

uint64_t pfs_volume_generation(const struct pfs_volume *vol)
{
    return vol->generation;
}

int pfs_volume_set_safekeepers(struct pfs_volume *vol, const struct pfs_members *members,
                               const struct pfs_members *next)
{
    struct pfs_catalog draft;
    int err = pfs_volume_edit(vol, &draft);

    if (err)
        return err;
    draft.safekeepers = *members;
    draft.next_safekeepers = next ? *next : (struct pfs_members){0};
    return pfs_volume_finish(vol, &draft, 0);
}

struct pfs_problems *pfs_volume_problems(struct pfs_volume *vol)
{
    return vol->io->problems;
}

struct pfs_workers *pfs_volume_workers(struct pfs_volume *vol)
{
    return vol->config.workers;
}

struct pfs_volume_dir *pfs_volume_get_dir(struct pfs_volume *vol)
{
    return vol->config.volume_dir;
}

struct pfs_remote_branches *pfs_volume_remote_branches(struct pfs_volume *vol)
{
    return vol->config.remote_branches;
}

void pfs_volume_set_hooks(struct pfs_volume *vol, const struct pfs_volume_hooks *hooks)
{
    pthread_mutex_lock(&vol->mu);
    vol->hooks = hooks ? *hooks : (struct pfs_volume_hooks){0};
    pthread_mutex_unlock(&vol->mu);
}

/* --- changing the catalog --------------------------------------------------------------------- */

int pfs_volume_edit(struct pfs_volume *vol, struct pfs_catalog *draft)
{
    int err = pfs_role_check_manages(vol);

    if (err)
        return err;
    if (vol->fenced)
        return pfs_fail(PFS_EFENCED, "another mount writes to the volume now");
    pthread_mutex_lock(&vol->edit_mu);
    if (vol->broken)
        err = pfs_fail(PFS_EIO,
                       "%s/refs could not be written, and its state on disk is unknown; unmount "
                       "the volume and mount it again",
                       pfs_volume_dir_path(vol->config.volume_dir));
    else
        err = pfs_volume_draft(vol, draft);
    if (err) {
        pthread_mutex_unlock(&vol->edit_mu);
        return err;
    }
    pfs_volume_clock_stamp(vol, draft);
    draft->generation++;
    return 0;
}

int pfs_volume_abort(struct pfs_volume *vol, struct pfs_catalog *draft, int err)
{
    pfs_volume_draft_drop(vol, draft);
    pthread_mutex_unlock(&vol->edit_mu);
    return err;
}

/* After a failed write, find out which catalog is on disk. If it is the old one, nothing has
 * happened. Otherwise write the old one again, so that what is on disk is what this process uses.
 * For a replicated volume, branch 0 decides: if it may have the new catalog, that can't be undone,
 * and no more changes are possible. */
static void check_stored_catalog(struct pfs_volume *vol, bool unknown)
{
    struct pfs_catalog found;
    char why[512];

    if (vol->log && !unknown)
        return;
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    vol->broken = unknown || pfs_catalog_read(vol->io, &found) != 0;
    if (!vol->broken) {
        vol->broken = found.generation != vol->shown->catalog.generation &&
                      pfs_catalog_write(vol->io, &vol->shown->catalog) != 0;
        pfs_catalog_release(&found);
    }
    if (vol->broken)
        pfs_log_error("volume",
                      "%s/refs: %s; branches and snapshots can't be changed until the volume is "
                      "mounted again",
                      pfs_volume_dir_path(vol->config.volume_dir), why);
    pfs_fail(PFS_EIO, "%s%s", unknown ? "it is unknown whether the change was made: " : "", why);
}

int pfs_volume_commit(struct pfs_volume *vol, struct pfs_catalog *draft)
{
    bool unknown;
    int err = pfs_volume_write(vol, draft, &unknown);

    if (err) {
        check_stored_catalog(vol, unknown);
        return pfs_volume_abort(vol, draft, err);
    }
    err = pfs_volume_show(vol, draft);
    if (err) /* it is on disk, but not in use */
        vol->broken = true;
    pthread_mutex_unlock(&vol->edit_mu);
    return err;
}

struct pfs_volume_hooks pfs_volume_hooks(struct pfs_volume *vol)
{
    struct pfs_volume_hooks hooks;

    pthread_mutex_lock(&vol->mu);
    hooks = vol->hooks;
    pthread_mutex_unlock(&vol->mu);
    return hooks;
}

void pfs_volume_changed(struct pfs_volume *vol)
{
    const struct pfs_volume_hooks hooks = pfs_volume_hooks(vol);

    if (hooks.changed)
        hooks.changed(hooks.ctx);
}

void pfs_volume_moved(struct pfs_volume *vol, uint32_t branch, const char *name)
{
    const struct pfs_volume_hooks hooks = pfs_volume_hooks(vol);

    if (hooks.moved)
        hooks.moved(hooks.ctx, branch, name);
}

int pfs_volume_finish(struct pfs_volume *vol, struct pfs_catalog *draft, int err)
{
    err = err ? pfs_volume_abort(vol, draft, err) : pfs_volume_commit(vol, draft);
    if (!err)
        pfs_volume_changed(vol);
    return err;
}

/* --- opening and closing ---------------------------------------------------------------------- */

static void destroy(struct pfs_volume *vol)
{
    pfs_volume_catalogs_release(vol);
    pfs_block_cache_destroy(vol->cache);
    pfs_volume_log_close(vol->log);
    free(vol->volume_text);
    if (vol->sizes)
        munmap(vol->sizes, PFS_SIZES_BYTES);
    pfs_trees_release(vol);
    pthread_mutex_destroy(&vol->change_mu);
    pthread_mutex_destroy(&vol->clock_mu);
    pthread_mutex_destroy(&vol->edit_mu);
    pthread_mutex_destroy(&vol->past.mu);
    pthread_mutex_destroy(&vol->retain_mu);
    pthread_mutex_destroy(&vol->pruning.mu);
    pthread_mutex_destroy(&vol->mu);
    pthread_cond_destroy(&vol->settled);
    free(vol);
}

static void init(struct pfs_volume *vol, const struct pfs_volume_config *config)
{
    vol->config = *config;
    vol->role = &pfs_role_ops[config->role];
    vol->io = pfs_volume_dir_io(config->volume_dir);
    vol->index.max = pfs_max64(INDEX_BYTES, 4 * config->memtable_bytes);
    pthread_mutex_init(&vol->change_mu, NULL);
    pthread_mutex_init(&vol->clock_mu, NULL);
    pthread_mutex_init(&vol->edit_mu, NULL);
    pthread_mutex_init(&vol->past.mu, NULL);
    pthread_mutex_init(&vol->retain_mu, NULL);
    pthread_mutex_init(&vol->pruning.mu, NULL);
    pthread_mutex_init(&vol->mu, NULL);
    pthread_cond_init(&vol->settled, NULL);
}

int pfs_volume_open(const struct pfs_volume_config *config, struct pfs_volume **out)
{
    struct pfs_volume *vol = calloc(1, sizeof(*vol));
    struct pfs_catalog catalog;
    int err;

    if (!vol)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    init(vol, config);
    err = config->cache
              ? pfs_block_cache_share(config->cache, &vol->cache)
              : pfs_block_cache_create_fitting(config->cache_bytes, CACHE_BYTES, &vol->cache);
    if (!err)
        err = pfs_volume_dir_catalog(config->volume_dir, &catalog);
    if (!err) {
        err = vol->role->manages ? pfs_volume_open_log(vol, &catalog) : 0;
        if (err) {
            pfs_catalog_release(&catalog);
        } else {
            pfs_volume_clock_start(vol, &catalog);
            err = pfs_volume_show(vol, &catalog);
        }
    }
    if (!err && vol->role->manages)
        err = pfs_volume_clean_dirs(vol);
    if (!err && vol->role->manages)
        err = pfs_old_catalog_migrate(vol);
    /* A full disk must not keep the volume closed. Nothing expires until a later try succeeds. */
    if (!err && vol->shown->catalog.clock.open_ns)
        (void)!pfs_volume_clock_record(vol);
    if (!err && vol->log)
        pfs_volume_tell_live(vol);
    if (!err && config->trees)
        err = pfs_trees_init(vol);
    if (!err && config->background && vol->role->manages)
        err = pfs_reclaim_start(vol);
    if (!err && config->background && vol->role->manages)
        err = pfs_volume_maintenance_start(vol);
    if (err) {
        pfs_reclaim_stop(vol);
        pfs_idle_trees_stop(vol);
        destroy(vol);
        return err;
    }
    *out = vol;
    return 0;
}

static void free_all(struct pfs_volume *vol)
{
    struct pfs_branch_entry *entry;

    assert(!vol->pins);
    while ((entry = pfs_entry_next(vol, NULL)) != NULL)
        pfs_entry_remove(vol, entry);
    destroy(vol);
}

void pfs_volume_stop(struct pfs_volume *vol)
{
    pfs_volume_maintenance_stop(vol);
    pfs_reclaim_stop(vol);
    pfs_idle_trees_stop(vol);
    pfs_volume_set_hooks(vol, NULL);
}

int pfs_volume_close(struct pfs_volume *vol)
{
    int err;

    pfs_volume_stop(vol);
    pfs_branches_close(vol);
    err = pfs_entries_close_idle(vol, true);
    if (vol->unsaved[0])
        err = pfs_fail(vol->unsaved_err, "%s", vol->unsaved);
    free_all(vol);
    return err;
}

void pfs_volume_abandon(struct pfs_volume *vol)
{
    pfs_volume_stop(vol);
    pfs_branches_close(vol);
    (void)!pfs_entries_close_idle(vol, false);
    free_all(vol);
}
