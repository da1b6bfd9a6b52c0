#include "fs/mount/frontend.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/api/status.h"
#include "fs/mount/caller.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"
#include "fs/mount/mount.h"
#include "fs/mount/newest_state.h"
#include "fs/mount/redo_tokens.h"
#include "fs/mount/resume.h"
#include "fs/mount/server_maintenance.h"
#include "fs/mount/supervisor.h"
#include "fs/mount/uring.h"
#include "fs/postgres/fenced_servers.h"
#include "fs/postgres/redo/page_versions.h"
#include "fs/postgres/redo/summary_task.h"
#include "fs/store/space/reserve.h"
#include "fs/store/stats_json.h"
#include "fs/tree/scratch.h"
#include "fs/volume/branch/branch_names.h"

/* --- the root --------------------------------------------------------------------------------- */

/* The volume's owner may make and delete branches. The directories that list branches and snapshots
 * have the time at which the newest of these was made. */
static int stat_volume(struct pfs_mount *m)
{
    const struct pfs_volume_info *info = pfs_volume_dir_info(m->node->volume_dir);
    const struct pfs_catalog *c;
    uint64_t changed_ns = info->created_ns;
    struct stat st;

    if (fstat(pfs_volume_dir_fd(m->node->volume_dir), &st) != 0)
        return pfs_fail_errno(errno, "%s", m->node->opt->volume);
    m->owner_uid = st.st_uid;
    m->owner_gid = st.st_gid;
    c = pfs_volume_catalog(m->node->volume);
    for (unsigned i = 0; i < c->n_branches; i++)
        changed_ns = pfs_max64(changed_ns, c->branches[i].created_ns);
    for (unsigned i = 0; i < c->n_snapshots; i++)
        changed_ns = pfs_max64(changed_ns, c->snapshots[i].created_ns);
    pfs_volume_catalog_put(m->node->volume, c);
    m->changed_ns = changed_ns;
    return 0;
}

/* Find the ID of the mount's root or, if the whole volume is mounted, of its default branch. */
static int find_root(struct pfs_mount *m, uint32_t *id)
{
    struct pfs_volume *vol = m->node->volume;
    const struct pfs_branch_ref *ref;
    const struct pfs_catalog *c;
    struct pfs_point point;
    uint32_t generation;
    char *text;
    int err = pfs_mount_options_point(m->node->opt, &text);

    if (!err && text) {
        err = pfs_point_resolve(vol, text, &point);
        if (!err && point.lsn == PFS_LSN_MAX)
            err =
                pfs_fail(PFS_EINVAL, "'%s' is a branch, not a snapshot; use branch=%s", text, text);
        if (!err)
            err = pfs_branches_view(m->node->volume, &point,
                                    (struct pfs_view_name){.kind = PFS_VIEW_ROOT}, id, &generation);
        free(text);
    } else if (!err) {
        c = pfs_volume_catalog(vol);
        *id = c->default_branch;
        if (m->node->opt->branch) {
            err = pfs_catalog_get_branch(c, m->node->opt->branch, &ref);
            *id = err ? 0 : ref->id;
            pfs_branch_note_name(vol, *id, m->node->opt->branch);
        }
        pfs_volume_catalog_put(vol, c);
    }
    return err ? pfs_context(err, "%s", pfs_mount_options_source(m->node->opt)) : 0;
}

/* Open the root now, so that damage is found before its first use. */
static int open_root(struct pfs_mount *m)
{
    const struct pfs_mount_options *opt = m->node->opt;
    struct pfs_tree *tree;
    uint32_t id, branch;
    pfs_lsn lsn;
    int err = stat_volume(m);

    if (!err && opt->resumes)
        err = pfs_resume_numbers(m, &id);
    else if (!err)
        err = pfs_newest_state_is_shown(m) ? pfs_newest_state_find(m, &id) : find_root(m, &id);
    if (!err && m->node->writes_lost &&
        pfs_branches_rewound(m->node->volume, pfs_remote_took_all_commits(m->node->remote)))
        pfs_log_warn(
            "mount",
            "the last seconds of writes are lost, but Postgres can't begin a new timeline: %s",
            pfs_err_message());
    if (!err && m->node->served && pfs_branches_state(m->node->volume, id, &branch, &lsn) &&
        lsn != PFS_LSN_MAX)
        err = pfs_served_volume_keep(m->node->served, branch, lsn);
    if (err)
        return err;
    if (opt->branch || opt->snapshot || opt->lsn || opt->time)
        m->root = id;
    else if (m->node->served) /* it may have a writer on another machine */
        return 0;
    pfs_branches_hold(m->node->volume, id, m->root ? opt->mountpoint : NULL);
    if (m->node->served && !opt->readonly && !pfs_id_is_view(id))
        return pfs_branch_acquire(m->node->volume, id,
                                  opt->takeover ? PFS_ACQUIRE_TAKEOVER : PFS_ACQUIRE_IF_FREE);
    return pfs_branches_tree(m->node->volume, id, &tree);
}

/* --- the frontend ----------------------------------------------------------------------------- */

static uint64_t disk_available(void *volume_dir)
{
    return pfs_reserve_available(pfs_volume_dir_reserve(volume_dir), pfs_volume_dir_io(volume_dir));
}

/* A new mount can do without scratch space. One that continues can't: servers rely on its files.
 */
static int start_scratch(struct pfs_mount *m)
{
    const struct pfs_mount_options *opt = m->node->opt;
    const struct pfs_scratch_config config = {
        .io = pfs_volume_dir_io(m->node->volume_dir),
        .off = opt->no_scratch,
        .resumes = pfs_handover && pfs_handover->has_scratch,
        .max_bytes = opt->scratch_bytes,
        .available = disk_available,
        .ctx = m->node->volume_dir,
        .reserve = pfs_volume_dir_reserve(m->node->volume_dir),
        .is_server = pfs_caller_is_postgres,
        .in_use = pfs_handover ? &pfs_handover->has_scratch : NULL};
    int err;

    if (opt->readonly)
        return 0;
    err = m->trees.config.scratch ? pfs_scratch_start(m->trees.config.scratch, &config)
                                  : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err && config.resumes)
        return pfs_context(err, "temporary files are lost");
    if (err)
        pfs_log_warn("mount", "temporary files go to the journal: %s", pfs_err_message());
    return 0;
}

static int start_redo(const struct pfs_mount *m)
{
    const struct pfs_summary_task_config config = {.volume = m->node->volume,
                                                   .is_served = m->node->served != NULL,
                                                   .redoes_ahead = !m->node->opt->no_redo_ahead};

    pfs_page_versions_set_budget(m->node->opt->redo_cache_bytes);
    return pfs_summary_task_start(&config);
}

static int attach(void *ctx)
{
    struct pfs_mount *m = ctx;
    int err;

    pfs_handles_init(&m->handles, m->node->volume);
    err = start_scratch(m);
    if (!err)
        err = open_root(m);
    if (!err && !m->node->opt->readonly)
        err = start_redo(m);
    if (!err && m->node->opt->resumes) {
        pfs_resume_handles(m);
        pfs_scratch_loans_resumed(m->trees.config.scratch);
    }
    return err;
}

static void detach(void *ctx)
{
    struct pfs_mount *m = ctx;
    const unsigned left = m->handles.volume ? pfs_handles_release(&m->handles) : 0;

    pfs_summary_task_stop();
    pfs_scratch_stop(m->trees.config.scratch);
    if (left)
        pfs_log_debug("mount", "%u files were still open", left);
}

static void lost(void *ctx, uint32_t branch)
{
    const struct pfs_mount *m = ctx;

    pfs_resume_keep_lost(branch);
    pfs_fenced_servers_stop(branch);
    pfs_scratch_sweep(m->trees.config.scratch, branch, NULL, NULL);
}

static void settle(void *ctx)
{
    struct pfs_mount *m = ctx;

    pfs_notifier_wait(&m->notifier);
}

static uint32_t root(void *ctx)
{
    const struct pfs_mount *m = ctx;

    return m->root;
}

static void add_count(void *ctx, const char *name, uint64_t count)
{
    pfs_json_set_uint(ctx, name, count);
}

static void status(void *ctx, json_t *j)
{
    const struct pfs_mount *m = ctx;
    json_t *requests = json_object();
    struct pfs_scratch_stats scratch;

    if (pfs_scratch_stats(m->trees.config.scratch, &scratch)) {
        json_object_set_new(j, "scratch", json_object());
        pfs_json_set_metrics(json_object_get(j, "scratch"), pfs_scratch_metrics, &scratch);
    }
    if (pfs_handover)
        json_object_set_new(j, "supervisor",
                            json_pack("{s:i, s:i, s:i}", "pid", pfs_handover->supervisor,
                                      "restarts", pfs_handover->restarts, "crashes",
                                      pfs_handover->crashes));
    pfs_redo_status(m, j);
    pfs_server_maintenance_status(j);
    pfs_json_set_uint(j, "root_id", m->root);
    json_object_set_new(j, "uring", json_boolean(pfs_wire_has_uring()));
    json_object_set_new(j, "uring_built", json_boolean(pfs_uring_is_built));
    pfs_wire_counts(add_count, requests);
    json_object_set_new(j, "requests", requests);
    json_object_set_new(j, "latency", pfs_wire_latency());
}

static void check_health(void *ctx)
{
    const struct pfs_mount *m = ctx;

    pfs_supervisor_poll(m->node->problems);
}

/* The next process wouldn't know what the kernel has yet to be told, nor which pages are
 * pending, so both are finished first. */
static int restart(void *ctx)
{
    struct pfs_mount *m = ctx;
    int err = pfs_supervisor_check(m->node->opt, m->node->problems);

    if (err || (err = pfs_redo_finish_all()))
        return err;
    pfs_notifier_freeze(&m->notifier);
    pfs_supervisor_restart();
}

static bool takes_request(void *ctx, const char *line, int fd)
{
    struct pfs_mount *m = ctx;

    return pfs_unmount_result_promise(&m->outcome, line, fd);
}

static int inherited_control(void *ctx)
{
    (void)ctx;
    return pfs_supervisor_fd(PFS_HELD_CONTROL);
}

const struct pfs_frontend pfs_mount_frontend = {
    .attach = attach,
    .detach = detach,
    .lost = lost,
    .settle = settle,
    .root = root,
    .status = status,
    .check_health = check_health,
    .restart = restart,
    .takes_request = takes_request,
    .inherited_control = inherited_control,
};
