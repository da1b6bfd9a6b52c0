#include "pg/cluster/mount_facts.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/json.h"
#include "base/proc_files.h"
#include "base/proc_stat.h"
#include "fs/api/control_client.h"
#include "fs/api/production_state.h"
#include "fs/client/locate.h"
#include "fs/node/mountpoint.h"
#include "fs/tree/st_ino.h"
#include "pg/cluster/owner.h"

#define STATUS_S 30

static int not_mounted(const char *volume)
{
    return pfs_fail(PFS_ENOENT, "%s isn't mounted on this machine: give -V MOUNTPOINT", volume);
}

int pfs_mount_facts_ask(const char *given, json_t **status)
{
    char *volume;
    int dir, fd, err = pfs_find_volume(given, &volume);

    *status = NULL;
    if (err)
        return err;
    dir = open(volume, O_PATH | O_DIRECTORY | O_CLOEXEC);
    err = dir < 0 ? PFS_ENOENT : pfs_control_ask(dir, "status", STATUS_S, &fd);
    if (!err)
        err = pfs_control_answer(fd, status);
    if (err == PFS_ENOENT)
        err = not_mounted(volume);
    pfs_close_quietly(dir);
    free(volume);
    return err;
}

int pfs_mount_facts_read(const json_t *status, struct pfs_mount_facts *out)
{
    const char *volume = pfs_json_string(status, "volume");
    const char *mountpoint = pfs_json_string(status, "mountpoint");
    unsigned dev_major, dev_minor;
    char device[32];

    if (!pfs_mountpoint_device(mountpoint, device, sizeof(device)) ||
        sscanf(device, "%u:%u", &dev_major, &dev_minor) != 2)
        return not_mounted(volume);
    *out = (struct pfs_mount_facts){.mountpoint = pfs_path("%s", mountpoint),
                                    .device = makedev(dev_major, dev_minor),
                                    .root_id = pfs_json_uint(status, "root_id"),
                                    .default_id = pfs_json_uint(status, "default_id"),
                                    .is_served = json_object_get(status, "pageservers") != NULL,
                                    .is_follower = json_object_get(status, "follower") != NULL};
    out->default_root =
        pfs_mount_facts_root(out, out->default_id, pfs_json_string(status, "default_name"));
    out->production_file =
        pfs_production_file(volume, out->is_served, pfs_json_string(status, "uuid"), mountpoint);
    return 0;
}

struct pfs_path pfs_mount_facts_root(const struct pfs_mount_facts *m, uint64_t id, const char *name)
{
    if (id == m->root_id)
        return m->mountpoint;
    return pfs_path("%s%s/branches/%s", m->mountpoint.s, m->root_id ? "/" PFS_HIDDEN_NAME : "",
                    name);
}

static bool is_postgres(pid_t pid)
{
    struct pfs_proc_stat process;

    return pid > 0 && pfs_proc_stat_read(pid, &process) &&
           (strcmp(process.name, "postgres") == 0 || strcmp(process.name, "postmaster") == 0);
}

/* Returns the id of the branch on `device` in which the process works, and sets *dir; or 0. */
static uint64_t working_branch(pid_t pid, dev_t device, struct pfs_path *dir)
{
    const int cwd = pfs_pg_open_cwd(pid);
    struct statx st;
    const bool is_known =
        cwd >= 0 && statx(cwd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) == 0;
    const ssize_t len = readlink(pfs_path("/proc/self/fd/%d", cwd).s, dir->s, sizeof(dir->s) - 1);

    dir->s[len > 0 ? len : 0] = '\0';
    pfs_close_quietly(cwd);
    if (!is_known || makedev(st.stx_dev_major, st.stx_dev_minor) != device)
        return 0;
    return pfs_st_ino_branch(st.stx_ino);
}

bool pfs_mount_facts_each_postgres(const struct pfs_mount_facts *m, pfs_mount_postgres_cb *cb,
                                   void *ctx)
{
    struct pfs_proc_list all = pfs_proc_list_processes();
    bool is_done = false;

    for (pid_t pid; !is_done && pfs_proc_list_next(&all, &pid);) {
        struct pfs_path dir;
        const uint64_t id = is_postgres(pid) ? working_branch(pid, m->device, &dir) : 0;

        is_done = id && cb(ctx, pid, id, dir.s);
    }
    pfs_proc_list_close(&all);
    return is_done;
}

static bool is_in_branch(void *wanted, pid_t pid, uint64_t branch, const char *dir)
{
    (void)pid;
    (void)dir;
    return branch == *(const uint64_t *)wanted;
}

bool pfs_mount_facts_has_postgres(const struct pfs_mount_facts *m, uint64_t id)
{
    return pfs_mount_facts_each_postgres(m, is_in_branch, &id);
}
