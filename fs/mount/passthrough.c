#include "fs/mount/passthrough.h"

#include <errno.h>
#include <linux/capability.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/log.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/postgres/temp_files.h"
#include "fs/tree/scratch_file.h"

/* Part of the kernel's ABI, but in <linux/fuse.h> only since 6.9. */
struct backing_map {
    int32_t fd;
    uint32_t flags;
    uint64_t padding;
};
#define BACKING_OPEN  _IOW(229, 1, struct backing_map)
#define BACKING_CLOSE _IOW(229, 2, uint32_t)

#define NO_USER ((uid_t)-2)

static struct pfs_scratch_file *scratch_of(const struct pfs_open_handle *open)
{
    return open->tree ? pfs_file_scratch(open->handle) : NULL;
}

/* The kernel writes a lent file with the credentials of the thread that registered it. With root's,
 * the file could take the blocks that the disk reserves for root, and freeing the ballast
 * (fs/tree/scratch_watch.h) would only refill those. Returns the file's number, or -1 and errno. */
static int register_unprivileged(int connection, int fd)
{
    static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER; /* all threads share `dumpable` */
    struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct all[2] = {0}, fewer[2];
    int id = -1, death_signal = 0, dumpable, uid, why;

    if (syscall(SYS_capget, &head, all) != 0)
        return -1;
    memcpy(fewer, all, sizeof(all));
    fewer[0].effective &= ~CAP_TO_MASK(CAP_SYS_RESOURCE);
    pthread_mutex_lock(&mu);
    dumpable = prctl(PR_GET_DUMPABLE); /* setfsuid() resets these two */
    (void)prctl(PR_GET_PDEATHSIG, &death_signal);
    uid = setfsuid(NO_USER);
    if (syscall(SYS_capset, &head, fewer) == 0)
        id = ioctl(connection, BACKING_OPEN, &(struct backing_map){.fd = fd});
    why = errno;
    (void)setfsuid((uid_t)uid);
    (void)syscall(SYS_capset, &head, all);
    (void)prctl(PR_SET_DUMPABLE, (long)dumpable);
    (void)prctl(PR_SET_PDEATHSIG, (long)death_signal);
    pthread_mutex_unlock(&mu);
    errno = why;
    return id;
}

static int32_t lend(void *mount, int fd)
{
    static atomic_bool told;
    const struct pfs_mount *m = mount;
    const int id = register_unprivileged(m->handles.connection, fd);

    if (id < 0 && !atomic_exchange(&told, true))
        pfs_log_info("mount", "no passthrough for temporary files, which makes them slower: %m");
    return id > 0 ? id : 0;
}

static bool has_quota(const struct pfs_mount *m, uint32_t branch)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, branch);
    const bool has =
        !ref || ref->quota_bytes || ref->capacity_bytes || c->branch_quota_bytes || c->quota_bytes;

    pfs_volume_catalog_put(m->node->volume, c);
    return has;
}

static bool may_lend(fuse_req_t req, const struct pfs_open_handle *open)
{
    return pfs_wire_has_passthrough() &&
           !has_quota(pfs_mount_of(req), pfs_st_ino_branch(open->nodeid));
}

void pfs_passthrough_open(fuse_req_t req, struct pfs_open_handle *open, struct fuse_file_info *fi)
{
    const struct pfs_scratch_loan loan = {
        .reach_bytes = PFS_PG_TEMP_FILE_MAX, .lend = lend, .ctx = pfs_mount_of(req)};
    struct pfs_scratch_file *f = scratch_of(open);

    if (!f)
        return;
    open->backing_id = pfs_scratch_file_enter(f, may_lend(req, open) ? &loan : NULL);
    if (!open->backing_id)
        return;
    fi->direct_io = 0;
    fi->keep_cache = 0; /* what the kernel has from an earlier open without a loan gets outdated */
    pfs_wire_pass_through(open->backing_id);
}

void pfs_passthrough_resume(struct pfs_open_handle *open, int32_t backing_id)
{
    const struct pfs_scratch_loan loan = {.reach_bytes = PFS_PG_TEMP_FILE_MAX,
                                          .number = backing_id};
    struct pfs_scratch_file *f = scratch_of(open);

    if (f)
        open->backing_id = pfs_scratch_file_enter(f, backing_id ? &loan : NULL);
}

void pfs_passthrough_close(int connection, struct pfs_open_handle *open)
{
    struct pfs_scratch_file *f = scratch_of(open);
    const int32_t ended = f ? pfs_scratch_file_leave(f) : 0;

    if (ended && connection >= 0 && ioctl(connection, BACKING_CLOSE, &ended) != 0)
        pfs_log_debug("mount", "ending a passthrough: %m");
}
