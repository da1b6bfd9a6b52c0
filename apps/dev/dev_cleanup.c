#include "apps/dev/dev_cleanup.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "apps/dev/address/client_worktree.h"
#include "apps/dev/dev_database.h"
#include "apps/dev/dev_scratch.h"
#include "apps/dev/dev_upgrade.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/notice.h"
#include "base/remove_tree.h"

/* --- who uses a branch ------------------------------------------------------------------------ */

/* A path that isn't UTF-8 is stored with escapes such as \xe9, so it can't be looked up. */
static bool is_known_removed(const char *git_dir)
{
    bool exists;

    if (strstr(git_dir, "\\x"))
        return false;
    return pfs_check_exists(git_dir, "HEAD", &exists) == 0 && !exists;
}

static enum pfs_dev_worktree worktree_of(const struct dev_project *p, const char *git_dir)
{
    if (!*git_dir)
        return PFS_DEV_NOT_DETACHED;
    if (strcmp(git_dir, p->git.dir.s) == 0)
        return PFS_DEV_THIS_WORKTREE;
    return is_known_removed(git_dir) ? PFS_DEV_REMOVED_WORKTREE : PFS_DEV_OTHER_WORKTREE;
}

struct pfs_dev_usage dev_usage_of(const struct dev_project *p, const struct dev_target *current,
                                  const struct pfs_dev_branch *branch)
{
    const struct pfs_dev_record *record = dev_record_of(p, branch);
    struct pfs_dev_usage u = {.branch = *branch};
    struct pfs_pg_server server;

    if (record) {
        u.tie = record->tie;
        u.is_run = record->run;
        u.detached_in = worktree_of(p, record->git_dir);
    }
    u.is_current = current->exists && strcmp(current->branch.s, branch->name) == 0;
    u.is_retired = pfs_dev_is_retired(branch, pfs_wall_ns());
    dev_server_status(p, branch->name, &server);
    u.has_server = server.pid != 0;
    u.is_pinned = dev_server_is_pinned(p, branch->name);
    return u;
}

/* --- history ---------------------------------------------------------------------------------- */

static int restore_retention(struct dev_project *p)
{
    int err;

    if (!p->state.history_is_off)
        return 0;
    err = dev_volume_set_retention(p, p->state.retention);
    if (!err)
        p->state.history_is_off = false;
    return err;
}

/* The retention is stored first, so that the next command restores it if this one is killed. */
static int turn_history_off(struct dev_project *p)
{
    struct pfs_dev_retention before;
    const int err = dev_volume_retention(p, &before);

    if (err)
        return err;
    p->state.retention = before;
    p->state.history_is_off = true;
    if (dev_project_save(p)) /* the disk may be too full for that */
        pfs_notice("warning: if this is killed, history stays off: %s", pfs_err_message());
    pfs_cancel_on_signals();
    return dev_volume_set_retention(p, (struct pfs_dev_retention){0});
}

/* A load that has filled the disk has left its files in the import's branch. */
static int drop_failed_load(const struct dev_project *p)
{
    const struct pfs_path work = pfs_path("%s/" PFS_PG_IMPORT_DIR, dev_root(p, PFS_DEV_IMPORTED).s);

    if (dev_is_loading(p))
        return 0;
    return pfs_remove_tree(work.s);
}

int dev_drop_history(struct dev_project *p)
{
    int err = drop_failed_load(p);

    if (!err)
        err = turn_history_off(p);
    if (!err)
        err = dev_volume_collect(p);
    const struct pfs_error why = pfs_err_save();
    const int restore_err = restore_retention(p);

    return err ? pfs_err_restore(err, &why) : restore_err;
}

/* --- leftovers -------------------------------------------------------------------------------- */

struct pfs_path dev_run_lock(uint64_t line_id)
{
    return pfs_path(PFS_DEV_RUN_LOCK "%" PRIu64, line_id);
}

/* The user has protected the run's copy, so it becomes an ordinary database. If that fails, later
 * commands try again, but don't stop a server that the user has started since. */
static void keep_run(const struct dev_project *p, const char *branch, bool has_just_ended)
{
    struct pfs_pg_server server;
    int err = has_just_ended ? dev_server_stop(p, branch) : 0;

    dev_server_status(p, branch, &server);
    if (!err && server.pid)
        return;
    if (!err && dev_scratch_is_used(p, branch))
        err = dev_scratch_move_in(p, branch);
    if (!err)
        dev_record_named(p, branch)->run = false;
    else
        pfs_notice("warning: the databases that %s has created are still outside the volume, and "
                   "a reboot may lose them: %s",
                   pfs_dev_name_of(branch).s, pfs_err_message());
}

static int remove_ended_runs(struct dev_project *p)
{
    struct pfs_dev_catalog all;
    int err = pfs_dev_catalog_copy(&p->catalog, &all);

    for (size_t i = all.n_branches; !err && i-- > 0;) { /* children before their parents */
        const struct pfs_dev_branch *branch = &all.branches[i];
        const struct pfs_dev_record *record = dev_record_of(p, branch);
        const struct pfs_path lock = dev_run_lock(branch->line_id);

        if (!record || !record->run)
            continue;
        if (dev_lock_holder(p->dir.s, lock.s)) /* its command is still running */
            continue;
        const bool has_just_ended = unlink(pfs_path("%s/%s.lock", p->dir.s, lock.s).s) == 0;

        if (branch->is_protected)
            keep_run(p, branch->name, has_just_ended);
        else
            err = dev_branch_remove(p, branch->name);
    }
    pfs_dev_catalog_release(&all);
    return err;
}

void dev_remove_ended_runs(struct dev_project *p)
{
    if (remove_ended_runs(p))
        pfs_notice("warning: the database of a `pagefs dev run` stays: %s", pfs_err_message());
    if (dev_scratch_remove_ended(p))
        pfs_notice("warning: the scratch databases of a `pagefs dev run` stay: %s",
                   pfs_err_message());
}

static bool has_line(const struct pfs_dev_catalog *c, uint64_t line_id)
{
    for (size_t i = 0; i < c->n_branches; i++)
        if (c->branches[i].line_id == line_id)
            return true;
    return false;
}

/* A record outlasts its database while earlier states are kept, since it tells when they ended. */
static void forget_deleted_databases(struct dev_project *p)
{
    struct pfs_dev_record *next;

    for (struct pfs_dev_record *record = p->state.records; record; record = next) {
        next = record->next;
        if (!has_line(&p->catalog, record->line_id))
            pfs_dev_record_remove(&p->state, record);
    }
}

/* The first worktree always keeps its address: outside git, it has no HEAD. */
static void forget_removed_worktrees(struct dev_project *p)
{
    for (size_t i = p->state.n_addresses; i-- > 0;) {
        const struct pfs_dev_address *address = &p->state.addresses[i];

        if (strcmp(address->worktree, PFS_DEV_FIRST_WORKTREE) == 0)
            continue;
        if (is_known_removed(address->git_dir))
            pfs_dev_address_remove(&p->state, i);
    }
}

void dev_clean_up(struct dev_project *p)
{
    if (restore_retention(p))
        pfs_notice("warning: the volume keeps no history: %s", pfs_err_message());
    dev_remove_ended_runs(p);
    if (dev_upgrade_remove_work(p)) /* a running upgrade would have the project's lock */
        pfs_notice("warning: the copy of a killed `pagefs dev upgrade` stays: %s",
                   pfs_err_message());
    forget_deleted_databases(p);
    forget_removed_worktrees(p);
}
