#include "fs/mount/start_prepare.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/log.h"
#include "fs/node/mountpoint.h"
#include "fs/postgres/cluster_role.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/tree/named_files.h"

#define FORGET_NS  (10 * PFS_NS_PER_S)
#define LIST_BYTES ((size_t)64 << 20)

/* --- step 1: writing the role block ----------------------------------------------------------- */

/* A file that is missing gets the owner of its directory. */
static int overwrite(struct pfs_tree *tree, uint64_t data, const struct pfs_role_edit *edit,
                     uint64_t *ino)
{
    const struct pfs_attr shorter = {.size = edit->final_len};
    struct pfs_handle *file;
    struct pfs_attr attr;
    int err = pfs_tree_getattr(tree, data, &attr);

    if (!err)
        err = pfs_tree_create(tree, data, PFS_PG_AUTO_CONF, attr.mode & 0640, O_WRONLY,
                              &(struct pfs_cred){.uid = attr.uid, .gid = attr.gid}, &attr, &file);
    if (err)
        return err;
    *ino = attr.ino;
    err = pfs_file_write(tree, file, edit->text.data, edit->text.len, 0, 0);
    if (!err && edit->final_len < edit->text.len)
        err = pfs_tree_setattr(tree, *ino, PFS_SET_SIZE, &shorter, &attr);
    pfs_tree_release(tree, file);
    pfs_tree_forget(tree, *ino, 1);
    return err;
}

struct block_edit {
    const struct pfs_fuse_node *data;
    const struct pfs_start_facts *facts;
};

static int plan_block(void *block_edit, const char *old, struct pfs_role_edit *out)
{
    const struct pfs_fuse_node *data = ((struct block_edit *)block_edit)->data;
    const struct pfs_start_facts *f = ((struct block_edit *)block_edit)->facts;
    const struct pfs_role_block block = {
        f->is_copy || f->is_rewound ? PFS_BLOCK_PENDING : PFS_BLOCK_NONE, f->is_copy, f->branch};
    const struct pfs_path refusal = pfs_role_block_refusal(PFS_PG_NOT_PREPARED, true);
    const char *more[] = {PFS_PG_NO_SUBSCRIPTIONS, f->is_copy ? refusal.s : NULL, NULL};
    unsigned version;
    const int err = pfs_pg_data_dir_version(data->tree, data->ino, &version);

    /* A running server applies neither the limit on subscriptions nor the refusal before it is
     * restarted, so it only gets the setting that stops its jobs. */
    if (f->opener == PFS_OPENER_RUNNING) {
        more[0] = "cron.launch_active_jobs=off";
        more[1] = NULL;
    }
    return err ? err : pfs_role_block_replace(old, &block, version, more, out);
}

int pfs_start_edit_settings(struct pfs_mount *m, const struct pfs_fuse_node *data,
                            pfs_settings_plan *plan, void *ctx)
{
    static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER; /* backends reload at the same time */
    struct pfs_role_edit edit = {0};
    uint64_t ino = 0;
    char *old;
    int err;

    pfs_blocking();
    pthread_mutex_lock(&mu);
    err = pfs_cluster_read_text(data->tree, data->ino, PFS_PG_AUTO_CONF, &old);
    if (!err)
        err = plan(ctx, old, &edit);
    if (!err && edit.text.len > 0)
        err = overwrite(data->tree, data->ino, &edit, &ino);
    pthread_mutex_unlock(&mu);
    if (ino && !*old) /* the file may be new */
        pfs_notifier_forget_name(&m->notifier, data->branch, data->ino, PFS_PG_AUTO_CONF);
    if (ino)
        pfs_notifier_forget_range(&m->notifier, pfs_tree_st_ino(data->branch, ino), 0, PFS_FILE_MAX,
                                  *old ? FORGET_NS : 0);
    pfs_buf_release(&edit.text);
    free(old);
    return err;
}

int pfs_start_write_block(struct pfs_mount *m, const struct pfs_fuse_node *data,
                          const struct pfs_start_facts *f)
{
    return pfs_start_edit_settings(m, data, plan_block, &(struct block_edit){data, f});
}

/* --- step 2: running `pagefs pg prepare` ------------------------------------------------------ */

/* Put the name of the directory *dir in front of *path, and move *dir to its parent. */
static int step_up(struct pfs_tree *tree, uint64_t *dir, struct pfs_path *path)
{
    struct pfs_attr parent, child = {0};
    struct pfs_buf names;
    int err = pfs_named_find(tree, *dir, "..", &parent);

    pfs_buf_init(&names, LIST_BYTES);
    if (!err)
        err = pfs_named_list(tree, parent.ino, &names);
    for (size_t at = 0; !err && at < names.len && child.ino != *dir;) {
        const char *name = (char *)names.data + at;

        err = pfs_named_find(tree, parent.ino, name, &child);
        if (child.ino == *dir)
            *path = pfs_path("/%s%s", name, path->s);
        at += strlen(name) + 1;
    }
    pfs_buf_release(&names);
    if (!err && child.ino != *dir)
        err = pfs_fail(PFS_ENOENT, "its data directory was removed");
    *dir = parent.ino;
    return err;
}

static int find_path(struct pfs_mount *m, const struct pfs_fuse_node *data, struct pfs_path *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, data->branch);
    struct pfs_path root = pfs_path("%s", pfs_node_mountpoint(m->node)), below = {""};
    int err = 0;

    if (data->branch != m->root)
        root = pfs_path("%s%s/branches/%s", root.s, m->root ? "/" PFS_HIDDEN_NAME : "",
                        ref ? ref->name : "");
    pfs_volume_catalog_put(m->node->volume, c);
    for (uint64_t dir = data->ino; !err && dir != PFS_ROOT_INO;)
        err = step_up(data->tree, &dir, &below);
    *out = pfs_path("%s%s", root.s, below.s);
    return err;
}

static int run_command(const char *path, pid_t server)
{
    const struct pfs_path option = pfs_path("--server=%d", (int)server);
    char program[PATH_MAX];
    struct pfs_child child = {
        .args = PFS_ARGS("pagefs", "pg", "prepare", path, server ? option.s : NULL),
        .program = program,
        .dir = "/",
        .in = PFS_CHILD_NULL,
        .out = PFS_CHILD_NULL,
        .err = PFS_CHILD_CAPTURE,
        .death_signal = SIGKILL};
    char *rest, *line;
    int err;

    if (!pfs_program_find("pagefs", program, sizeof(program)))
        return pfs_fail_errno(ENOENT, "running pagefs");
    if ((err = pfs_child_run(&child)))
        return err;
    for (rest = child.err_text; (line = strtok_r(rest, "\n", &rest));)
        pfs_log_warn("mount", "%s: %s", path, line);
    pfs_child_release(&child);
    return 0;
}

/* The command's own requests need threads, so those that wait for it get at most half of them. */
void pfs_start_prepare(struct pfs_mount *m, const struct pfs_fuse_node *data, pid_t server)
{
    static atomic_uint n_waiting;
    struct pfs_path path;
    int err = find_path(m, data, &path);

    pfs_blocking();
    pfs_epoch_pause();
    if (++n_waiting > m->node->opt->threads / 2 && !err)
        err = pfs_fail(PFS_EBUSY, "too many servers are starting for the mount's option threads");
    if (!err)
        err = run_command(path.s, server);
    n_waiting--;
    pfs_epoch_resume();
    if (err)
        pfs_log_warn("mount", "can't prepare %s for its server: %s", path.s, pfs_err_message());
}
