#include "base/disk_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"

#define PROBE_NS (5 * PFS_NS_PER_S)

/* Filesystems report damage to their own structures as EUCLEAN or EBADMSG. */
static bool means_failed_disk(int errnum)
{
    return errnum == EIO || errnum == EROFS || errnum == EUCLEAN || errnum == EBADMSG;
}

/* Returns an errno, or 0. Only the directory's owner may set its time; others can still sync it. */
static int touch_and_sync(int fd)
{
    const struct timespec access_only[2] = {{.tv_nsec = UTIME_NOW}, {.tv_nsec = UTIME_OMIT}};

    if (futimens(fd, access_only) != 0 && means_failed_disk(errno))
        return errno;
    return fsync(fd) == 0 ? 0 : errno;
}

int pfs_disk_probe(const char *dir)
{
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int errnum = fd < 0 ? errno : touch_and_sync(fd);

    if (fd >= 0)
        close(fd);
    if (!means_failed_disk(errnum))
        return 0;
    return pfs_fail(PFS_EIO, "the disk under %s has failed: %s", dir, strerror(errnum));
}

static uint64_t run(void *arg)
{
    struct pfs_disk_watch *w = arg;

    if (!w->err && (w->err = pfs_disk_probe(w->dir))) {
        w->why = pfs_err_save();
        pfs_log_error("disk", "%s", w->why.message);
        if (w->on_failure)
            w->on_failure(w->ctx);
    }
    if (w->err) /* each time, because a node empties its list when it takes another role */
        pfs_problem_set(w->problems, PFS_PROBLEM_JOURNAL, w, 0, "%s", w->why.message);
    return pfs_mono_ns() + PROBE_NS;
}

int pfs_disk_watch_start(struct pfs_disk_watch *w)
{
    const struct pfs_task_config config = {.lane = PFS_LANE_VOLUME, .run = run, .arg = w};

    return pfs_task_start(&w->task, &config, pfs_mono_ns() + PROBE_NS);
}

int pfs_disk_watch_stop(struct pfs_disk_watch *w, int err)
{
    pfs_task_stop(&w->task);
    return w->err ? pfs_err_restore(w->err, &w->why) : err;
}
