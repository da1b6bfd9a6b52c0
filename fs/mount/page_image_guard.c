#include "fs/mount/page_image_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/proc_stat.h"
#include "fs/mount/caller.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/start_prepare.h"
#include "fs/mount/whole_write.h"
#include "fs/postgres/cluster_role.h"
#include "fs/postgres/cluster_state.h"
#include "fs/postgres/page_image_setting.h"
#include "fs/postgres/pgfiles.h"

/* --- WAL that leaves the volume --------------------------------------------------------------- */

/* The caller's parent, if it belongs to the caller's user, who could therefore signal it; or 0. */
static pid_t parent_of_caller(void)
{
    const struct pfs_wire_request *request = pfs_wire_request();
    struct pfs_proc_stat caller;
    struct stat parent;

    if (!pfs_proc_stat_read((pid_t)request->pid, &caller) ||
        stat(pfs_path("/proc/%d", (int)caller.parent).s, &parent) != 0)
        return 0;
    return parent.st_uid == request->uid ? caller.parent : 0;
}

/* Whether `postmaster` runs the cluster, and the cluster belongs to the caller's user. */
static bool is_callers_cluster(const struct pfs_fuse_node *data, pid_t postmaster)
{
    struct pfs_attr dir;
    char *text = NULL;
    const bool is_own =
        postmaster && pfs_tree_getattr(data->tree, data->ino, &dir) == 0 &&
        dir.uid == pfs_wire_request()->uid &&
        pfs_cluster_read_text(data->tree, data->ino, "postmaster.pid", &text) == 0 &&
        strtol(text, NULL, 10) == postmaster;

    free(text);
    return is_own;
}

/* The file keeps its length, because a base backup has asked for the length before it opens the
 * file. So the backup gets the new value, too. */
static int edit_setting(void *has_changed, const char *old, struct pfs_role_edit *out)
{
    const struct pfs_image_setting value = pfs_image_setting_in_file(old);
    int err;

    if (!value.is_off)
        return 0;
    out->final_len = strlen(old);
    pfs_buf_init(&out->text, PFS_PG_AUTO_CONF_BYTES);
    err = pfs_buf_add(&out->text, old, out->final_len);
    if (!err)
        pfs_image_setting_turn_on((char *)out->text.data, &value);
    *(bool *)has_changed = !err;
    return err;
}

static void turn_images_on(struct pfs_mount *m, const struct pfs_fuse_node *data, const char *why)
{
    const pid_t postmaster = parent_of_caller();
    bool has_changed = false;
    int err;

    if (!is_callers_cluster(data, postmaster))
        return;
    err = pfs_start_edit_settings(m, data, edit_setting, &has_changed);
    if (!err && has_changed && kill(postmaster, SIGHUP) != 0)
        err = pfs_fail_errno(errno, "reloading the server");
    if (err)
        pfs_log_error("mount", "server %d %s, but full_page_writes may be off: %s", (int)postmaster,
                      why, pfs_err_message());
    else if (has_changed)
        pfs_log_warn("mount", "turned full_page_writes on, because server %d %s", (int)postmaster,
                     why);
}

void pfs_page_image_guard_archives(struct pfs_mount *m, const struct pfs_fuse_node *data)
{
    turn_images_on(m, data, "archives its WAL");
}

struct opening {
    struct pfs_mount *mount;
    const struct pfs_fuse_node *file;
};

static struct pfs_fuse_node directory(const struct opening *o, uint64_t ino)
{
    return (struct pfs_fuse_node){o->file->tree, o->file->branch, ino, NULL};
}

static int guard_sender(void *opening, uint64_t dir)
{
    const struct opening *o = opening;
    const struct pfs_fuse_node data = directory(o, dir);

    turn_images_on(o->mount, &data, "sends a base backup or WAL");
    return 0;
}

/* A title is "postgres: [CLUSTER NAME: ]walsender USER ...". */
static bool caller_is_wal_sender(void)
{
    const struct pfs_path title = pfs_caller_title();

    return strncmp(title.s, "postgres: ", strlen("postgres: ")) == 0 &&
           strstr(title.s, ": walsender ");
}

/* --- servers that the mount can't inspect ----------------------------------------------------- */

/* Later sources override earlier ones. A server with fsync off has nothing to lose in a crash. */
static bool starts_without_images(const struct pfs_fuse_node *data)
{
    static const char *const files[] = {"postgresql.conf", PFS_PG_AUTO_CONF, "postmaster.opts"};
    const size_t n_files = sizeof(files) / sizeof(*files);
    bool is_off = false;

    for (size_t i = 0; i < n_files; i++) {
        const bool is_command = i == n_files - 1;
        struct pfs_image_setting value = {0};
        char *text;

        if (pfs_cluster_read_text(data->tree, data->ino, files[i], &text) == 0) {
            value = (is_command ? pfs_image_setting_in_command : pfs_image_setting_in_file)(text);
            if (is_command && strstr(text, "\"fsync=off\""))
                value = (struct pfs_image_setting){.len = 1};
        }
        is_off = value.len ? value.is_off : is_off;
        free(text);
    }
    return is_off;
}

/* A postmaster writes "starting" into its pid file after it has stored its command line, and before
 * recovery opens pg_control. A server that has got further is never refused: it would crash. */
static int guard_start(void *opening, uint64_t dir)
{
    const struct opening *o = opening;
    const struct pfs_fuse_node data = directory(o, dir);
    char *pid_file = NULL;
    uint64_t control;
    const bool is_starting =
        pfs_pg_find_path(data.tree, dir, "global/pg_control", &control) == 0 &&
        control == o->file->ino &&
        pfs_cluster_read_text(data.tree, dir, "postmaster.pid", &pid_file) == 0 &&
        strstr(pid_file, "\nstarting");

    free(pid_file);
    if (!is_starting || !starts_without_images(&data))
        return 0;
    if (pfs_whole_write_admit(pfs_wire_request()->pid, true, o->mount->node->problems) == 0)
        return 0;
    pfs_log_error("mount",
                  "refused to start a server that the mount can't inspect, because a crash "
                  "could tear its pages: set full_page_writes = on");
    return PFS_EPERM;
}

int pfs_page_image_guard_open(struct pfs_mount *m, const struct pfs_fuse_node *file, int flags)
{
    const enum pfs_pgfile kind = pfs_pgfiles_kind(file->tree, file->ino);
    struct opening o = {m, file};

    if ((flags & O_ACCMODE) != O_RDONLY)
        return kind == PFS_PGFILE_CONTROL ? pfs_pgfiles_each_dir(file->tree, guard_start, &o) : 0;
    if (kind != PFS_PGFILE_OTHER && kind != PFS_PGFILE_CONTROL && caller_is_wal_sender())
        return pfs_pgfiles_each_dir(file->tree, guard_sender, &o);
    return 0;
}
