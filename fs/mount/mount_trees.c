#include "fs/mount/mount_trees.h"

#include <string.h>

#include "base/daemon.h"
#include "base/log.h"
#include "fs/mount/caller.h"
#include "fs/mount/resume.h"
#include "fs/postgres/pgfiles.h"
#include "fs/tree/scratch.h"

#define RENEWED_MAX ((size_t)64 << 20)

/* The kernel may have cached names of a branch that was used before; for example, that there is no
 * recovery.signal. Note which names it must be told about. */
static void note_renewed(void *ctx, uint32_t branch, uint64_t dir, const char *name, uint64_t ino)
{
    const struct pfs_renewed_name head = {.branch = branch, .dir = dir, .ino = ino};
    struct pfs_mount_trees *t = ctx;
    struct pfs_buf *all = &t->renewed;

    pthread_mutex_lock(&t->mu);
    if (pfs_buf_reserve(all, sizeof(head) + strlen(name) + 1) ||
        pfs_buf_add(all, &head, sizeof(head)) || pfs_buf_add(all, name, strlen(name) + 1))
        pfs_log_warn("mount", "can't tell the kernel about changes to %s: %s", name,
                     pfs_err_message());
    pthread_mutex_unlock(&t->mu);
}

void pfs_mount_trees_take_renewed(struct pfs_mount_trees *t, struct pfs_buf *out)
{
    pthread_mutex_lock(&t->mu);
    *out = t->renewed;
    pfs_buf_init(&t->renewed, RENEWED_MAX);
    pthread_mutex_unlock(&t->mu);
}

static void tell_slot(void *ctx, uint32_t branch, const char *slot)
{
    (void)ctx;
    pfs_log_warn("mount", "branch %u went back in time: invalidated the logical slot %s", branch,
                 slot);
    pfs_daemon_tell("invalidated the logical replication slot %s, since its subscriber would miss "
                    "rows: see TIMELINES in pagefs(7)",
                    slot);
}

static void tell_timeline(void *ctx, const struct pfs_branch_ref *branch)
{
    (void)ctx;
    pfs_log_info("mount", "branch %u went back in time: Postgres begins a new timeline",
                 branch->id);
    pfs_daemon_unrecovered(branch->name);
    pfs_daemon_tell("Postgres begins a new timeline here; its standbys need pg_rewind or a new "
                    "base backup: see TIMELINES in pagefs(7)");
}

void pfs_mount_trees_init(struct pfs_mount_trees *t, const struct pfs_mount_options *opt)
{
    t->config = (struct pfs_trees_config){
        .atime = opt->atime,
        .in_group = pfs_caller_is_in,
        .was_open = pfs_handles_was_open,
        .view_known = pfs_resume_keep_view,
        .observer = &pfs_pg_observer,
        .scratch = pfs_scratch_create(),
        .idle_s = opt->idle_s,
        .renewed = note_renewed,
        .invalidated = tell_slot,
        .must_recover = tell_timeline,
        .ctx = t,
    };
    pthread_mutex_init(&t->mu, NULL);
    pfs_buf_init(&t->renewed, RENEWED_MAX);
}

void pfs_mount_trees_release(struct pfs_mount_trees *t)
{
    pfs_scratch_destroy(t->config.scratch);
    pfs_buf_release(&t->renewed);
    pthread_mutex_destroy(&t->mu);
}
