#include "apps/dev/dev_scratch.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "apps/dev/dev_cleanup.h"
#include "apps/dev/dev_database.h"
#include "base/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/cpu_limit.h"
#include "base/notice.h"
#include "base/remove_tree.h"
#include "pg/policy/copy_settings.h"
#include "pg/scratch/scratch_databases.h"

#define MEMORY_DIR   "/dev/shm"
#define MEMORY_NAME  "pagefs-run-"
#define SPARE_BYTES  (UINT64_C(2) << 30)
#define SWEEP_NS     PFS_NS_PER_S
#define SPARE_COPIES 4 /* of the cluster's databases: parallel tests may each clone the largest */

/* --- memory ----------------------------------------------------------------------------------- */

/* Files in memory count against a cgroup's limit, of which they may have half. */
static uint64_t free_memory_bytes(void)
{
    const uint64_t share_bytes = pfs_memory_limit_bytes("") / 2;
    struct statvfs fs;

    if (statvfs(MEMORY_DIR, &fs) != 0 || access(MEMORY_DIR, W_OK) != 0)
        return 0;
    const uint64_t used_bytes = (fs.f_blocks - fs.f_bfree) * (uint64_t)fs.f_frsize;
    const uint64_t in_dir = fs.f_bavail * (uint64_t)fs.f_frsize;
    const uint64_t in_share = share_bytes - pfs_min64(used_bytes, share_bytes);

    return pfs_min64(pfs_min64(in_dir, in_share), pfs_pg_available_kb() * 1024);
}

/* --- directories ------------------------------------------------------------------------------ */

static struct pfs_path path_in(const struct dev_scratch *s, const char *name)
{
    return pfs_path("%s/%s", s->entry.s, name);
}

static int make_link(const char *target, const char *path)
{
    return symlink(target, path) == 0 ? 0 : pfs_fail_errno(errno, "%s", path);
}

/* The cluster's owner gets the directory only when it is ready. tmp: NULL, or the directory for
 * temporary files, which Postgres looks for in `base`. */
static int make_dir(const struct dev_scratch *s, const char *path, const char *tmp)
{
    int err;

    if (mkdir(path, 0700) != 0)
        return pfs_fail_errno(errno, "%s", path);
    err = tmp ? make_link(tmp, pfs_path("%s/pgsql_tmp", path).s) : 0;
    if (!err && geteuid() == 0 && lchown(path, s->cluster->uid, s->cluster->gid) != 0)
        err = pfs_fail_errno(errno, "%s", path);
    return err;
}

static int use_dir(const struct dev_scratch *s, const char *path)
{
    const int err = make_dir(s, path, path_in(s, "tmp").s);

    return err ? err : pfs_pg_scratch_use(s->cluster, path);
}

/* The link comes first, so that the directory is found if this process is killed. */
static int use_memory(const struct dev_scratch *s)
{
    const struct pfs_path dir = pfs_path(MEMORY_DIR "/" MEMORY_NAME "%016" PRIx64, pfs_random_id());
    const int err = make_link(dir.s, path_in(s, "memory").s);

    return err ? err : use_dir(s, dir.s);
}

/* Whatever the umask is, the cluster's owner must get through. */
static int make_parent(const char *path)
{
    if ((mkdir(path, 0711) != 0 && errno != EEXIST) || chmod(path, 0711) != 0)
        return pfs_fail_errno(errno, "%s", path);
    return 0;
}

int dev_scratch_begin(struct dev_scratch *s, const struct dev_project *p, const char *branch,
                      const struct pfs_pg_cluster *c)
{
    const struct pfs_path home = pfs_pg_scratch_home(p->volume.s);
    int err = make_parent(home.s);

    *s = (struct dev_scratch){.cluster = c, .entry = pfs_path("%s/%s", home.s, branch)};
    if (!err)
        err = make_parent(s->entry.s);
    if (!err)
        err = make_link(c->data, path_in(s, PFS_PG_SCRATCH_DATA).s);
    if (!err)
        err = make_dir(s, path_in(s, "tmp").s, NULL);
    if (err)
        return err;
    s->needed_bytes =
        SPARE_BYTES + SPARE_COPIES * pfs_pg_scratch_bytes(pfs_path("%s/base", c->data).s);
    if (free_memory_bytes() < s->needed_bytes)
        return use_dir(s, path_in(s, "disk").s);
    err = use_memory(s);
    s->uses_memory = !err;
    return err;
}

void dev_scratch_watch(void *scratch)
{
    struct dev_scratch *s = scratch;

    if (s->next_sweep_ns && pfs_mono_ns() >= s->next_sweep_ns) {
        /* After a failure, the next attempt will do. */
        (void)!pfs_pg_scratch_free_dropped(s->cluster, path_in(s, "memory").s);
        s->next_sweep_ns = pfs_mono_ns() + SWEEP_NS;
    }
    if (!s->uses_memory || free_memory_bytes() >= s->needed_bytes)
        return;
    s->uses_memory = false;
    if (use_dir(s, path_in(s, "disk").s)) {
        pfs_notice("warning: memory is short, but new databases still go there: %s",
                   pfs_err_message());
        return;
    }
    s->next_sweep_ns = pfs_mono_ns();
    pfs_notice("Memory is short, so further databases go to disk. If one that is in memory runs "
               "out of space, use `pagefs dev run --no-scratch`.");
}

/* --- keeping ---------------------------------------------------------------------------------- */

bool dev_scratch_is_used(const struct dev_project *p, const char *branch)
{
    return pfs_pg_scratch_is_linked(pfs_path("%s/data", dev_root(p, branch).s).s);
}

int dev_scratch_move_in(const struct dev_project *p, const char *branch)
{
    struct pfs_pg_cluster c;
    const int err = pfs_pg_cluster_find(dev_root(p, branch).s, "data", &c);

    return err ? err : pfs_pg_scratch_move_in(&c);
}

/* --- removing --------------------------------------------------------------------------------- */

static int remove_entry(const char *home, const char *name)
{
    struct pfs_path memory = {""};
    int err = 0;

    if (readlink(pfs_path("%s/%s/memory", home, name).s, memory.s, sizeof(memory.s) - 1) > 0 &&
        strncmp(basename(memory.s), MEMORY_NAME, strlen(MEMORY_NAME)) == 0)
        err = pfs_remove_tree(pfs_path(MEMORY_DIR "/%s", basename(memory.s)).s);
    return err ? err : pfs_remove_tree(pfs_path("%s/%s", home, name).s);
}

/* A protected run needs its entry until dev_scratch_move_in() has succeeded. */
static bool is_in_use(const struct dev_project *p, const char *branch)
{
    const struct pfs_dev_record *record = dev_record_named(p, branch);
    struct pfs_pg_server server;

    if (!record || !record->run)
        return false;
    if (pfs_dev_branch_named(&p->catalog, branch)->is_protected && dev_scratch_is_used(p, branch))
        return true;
    dev_server_status(p, branch, &server);
    return server.pid || dev_lock_holder(p->dir.s, dev_run_lock(record->line_id).s);
}

int dev_scratch_remove_ended(const struct dev_project *p)
{
    const struct pfs_path home = pfs_pg_scratch_home(p->volume.s);
    struct dirent **entries;
    const int n = scandir(home.s, &entries, NULL, NULL);
    int err = 0;

    if (n < 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", home.s);
    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;

        if (!err && *name != '.' && !is_in_use(p, name))
            err = remove_entry(home.s, name);
        free(entries[i]);
    }
    free(entries);
    return err;
}
