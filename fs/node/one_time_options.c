#include "fs/node/one_time_options.h"

#include <unistd.h>

#include "fs/layout/home.h"
#include "fs/node/leave_safekeepers.h"
#include "fs/node/tls_files.h"

static int revive_dir(struct pfs_node *node)
{
    struct pfs_move_mark mark;
    struct pfs_io *io;
    int lock_fd, err = pfs_volume_dir_lock(node->opt->volume, &io, &lock_fd);

    if (err)
        return err;
    err = pfs_move_mark_read(io, &mark);
    node->was_revived = !err && mark.state == PFS_MOVE_RETIRED;
    if (!err && mark.state >= PFS_MOVE_LEAVING)
        err = pfs_move_mark_write(io, &(struct pfs_move_mark){PFS_MOVE_NONE});
    close(lock_fd);
    io->ops->destroy(io);
    return err;
}

int pfs_one_time_options_in_dir(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    int err = 0;

    if (opt->resumes)
        return 0;
    if (node->served && (opt->leaves_safekeepers || opt->ignores_move))
        return pfs_fail(PFS_EINVAL,
                        "options safekeepers=none and ignore=moved aren't for a served volume. To "
                        "take it out of its cluster, run: pagefs move %s DESTINATION",
                        pfs_shell_word(opt->served).s);
    if (opt->ignores_move && pfs_exists(opt->volume, PFS_MOVE_MARK_FILE))
        err = revive_dir(node);
    return err || !opt->leaves_safekeepers ? err : pfs_leave_safekeepers_in_dir(opt);
}

/* The lock shows that the local directory isn't mounted. So if the root names that directory as its
 * writer, that writer has crashed, and is no obstacle. */
static int leave_while_locked(struct pfs_node *node, struct pfs_recover how)
{
    struct pfs_volume_dir *dir;
    struct pfs_home home;
    int err = pfs_volume_dir_open(node->opt->volume, PFS_VOLUME_WRITE, 0, &dir);

    if (err)
        return err;
    err = pfs_home_read(pfs_volume_dir_io(dir), &home);
    if (!err) {
        how.writer_id = home.writer_id;
        pfs_home_release(&home);
        err = pfs_leave_safekeepers_in_store(pfs_remote_store(node->remote), how);
    }
    pfs_volume_dir_close(dir);
    return err;
}

int pfs_one_time_options_in_store(struct pfs_node *node, bool *has_changed)
{
    const struct pfs_mount_options *opt = node->opt;
    struct pfs_recover how = {.takeover = opt->takeover, .store_options = opt->home_options};
    struct pfs_tls_files files;
    struct pfs_members members;
    uint8_t journals[16];
    int err;

    *has_changed = false;
    if (!opt->leaves_safekeepers || opt->resumes)
        return 0;
    err = pfs_remote_members(node->remote, journals, &members);
    *has_changed = !err && (members.n > 0 || pfs_remote_former_members(node->remote).n > 0);
    if (err || members.n == 0)
        return err;
    err = pfs_tls_files_find(opt, opt->volume, &files);
    if (!err)
        err = pfs_tls_files_load(&files, &members, &how.tls);
    pfs_tls_files_release(&files);
    if (!err)
        err = leave_while_locked(node, how);
    pfs_tls_free(how.tls);
    return err;
}
