#include "fs/mount/successor.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/failpoint.h"
#include "fs/mount/handover.h"
#include "fs/mount/handover_dir.h"
#include "fs/mount/store_trial.h"
#include "fs/mount/supervisor.h"
#include "fs/node/mountpoint.h"
#include "fs/serve/served_volume.h"

uint32_t pfs_pid_namespace(void)
{
    struct stat st;

    return stat("/proc/self/ns/pid", &st) == 0 ? (uint32_t)st.st_ino : 0;
}

/* The kernel goes on naming callers by their numbers in the namespace of the first worker. */
static int check_memory(const struct pfs_handover *h, size_t size, unsigned n_fds,
                        const struct pfs_mount_options *opt)
{
    if (h->format != PFS_HANDOVER_FORMAT || n_fds != PFS_HELD_LIMIT + 1)
        return pfs_fail(PFS_EVERSION, "it was made by a version that this one can't continue");
    if (size < sizeof(*h) + opt->threads * sizeof(h->requests[0]))
        return pfs_fail(PFS_EINVAL, "it was made with fewer threads");
    if (h->unfit)
        return pfs_fail(PFS_ESTALE, "its disk has failed");
    if (pfs_served_dir_is_deleted(h->volume))
        return pfs_fail(PFS_ESTALE, "its volume was deleted");
    if (h->pid_namespace != pfs_pid_namespace())
        return pfs_fail(PFS_EINVAL, "it was made in another PID namespace (pods need hostPID)");
    return 0;
}

/* Don't stop a worker for one that would only wait. */
static int check_environment(const struct pfs_handover *h, const struct pfs_mount_options *opt)
{
    const struct pfs_served_volume_config config = {
        .url = h->source, .ca_file = opt->ca, .cert_file = opt->cert, .key_file = opt->key};
    struct pfs_served_volume *served = NULL;
    char device[32];
    int err;

    if (!pfs_mountpoint_device(h->mountpoint, device, sizeof(device)) ||
        strcmp(device, h->device) != 0)
        return pfs_fail(PFS_EINVAL, "in this mount namespace, it isn't on %s", h->mountpoint);
    if (access(h->volume, W_OK) != 0)
        return pfs_fail_errno(errno, "%s", h->volume);
    err = pfs_served_is_url(h->source) ? pfs_served_volume_connect(&config, &served)
                                       : pfs_store_trial_here(h->volume, opt->home_options);
    pfs_served_volume_close(served);
    return err;
}

static int check(const char *dir, const struct pfs_mount_options *opt,
                 const struct pfs_spare_fds *spare)
{
    const int memory = spare->n > PFS_HELD_LIMIT ? spare->fds[PFS_HELD_LIMIT] : -1;
    const size_t size = (size_t)lseek(memory, 0, SEEK_END);
    struct pfs_handover *h = mmap(NULL, size, PROT_READ, MAP_SHARED, memory, 0);
    int err;

    if (h == MAP_FAILED)
        return pfs_fail_errno(errno, "the memory of its supervisor");
    err = check_memory(h, size, spare->n, opt);
    if (!err && pfs_handover_locker(dir, "supervisor"))
        err = check_environment(h, opt);
    munmap(h, size);
    return err;
}

int pfs_successor_take(const char *dir, const struct pfs_mount_options *opt,
                       struct pfs_spare_fds *out)
{
    int successor = -1, supervisor, err = pfs_spare_fetch(dir, NULL, out);

    if (!err)
        err = check(dir, opt, out);
    if (!err)
        err = pfs_handover_lock(dir, "successor", false, &successor);
    if (!err)
        err = PFS_FAILPOINT("successor-checked");
    if (!err)
        err = pfs_handover_stop_supervisor(dir);
    if (!err)
        err = PFS_FAILPOINT("successor-relieved");
    if (!err)
        err = pfs_handover_lock(dir, "supervisor", false, &supervisor);
    if (!err && pfs_connection_has_ended(out->fds[PFS_HELD_FUSE]))
        err = pfs_fail(PFS_ENOENT, "it has just ended");
    pfs_close_quietly(successor);
    if (err)
        pfs_spare_close(out);
    return err;
}
