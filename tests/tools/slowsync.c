/* Shows a file through FUSE, and lets each of its syncs take a fixed time. A loop device on it is a
 * disk whose flushes are as slow as those of a disk in a cloud.
 *
 *     slowsync FILE MOUNTPOINT MICROSECONDS
 *
 * The mount point is a regular file. The program ends when that is unmounted. It doesn't really
 * sync FILE, whose own latency would be added. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "fs/mount/fuse_api.h"

#include <fuse.h>

#define ALIGNMENT 4096 /* of buffers for direct I/O, with which nothing is cached twice */

static int file;
static struct timespec sync_time;

static int get_attributes(const char *path, struct stat *st, struct fuse_file_info *info)
{
    (void)path, (void)info;
    return fstat(file, st) ? -errno : 0;
}

static int open_file(const char *path, struct fuse_file_info *info)
{
    (void)path;
    info->direct_io = 1;
    return 0;
}

static int read_file(const char *path, char *buf, size_t len, off_t offset,
                     struct fuse_file_info *info)
{
    void *aligned = aligned_alloc(ALIGNMENT, len + ALIGNMENT - len % ALIGNMENT);
    const ssize_t n = aligned ? pread(file, aligned, len, offset) : -1;
    const int result = n < 0 ? -errno : (int)n;

    (void)path, (void)info;
    if (n > 0)
        memcpy(buf, aligned, (size_t)n);
    free(aligned);
    return result;
}

static int write_file(const char *path, const char *buf, size_t len, off_t offset,
                      struct fuse_file_info *info)
{
    void *aligned = aligned_alloc(ALIGNMENT, len + ALIGNMENT - len % ALIGNMENT);
    const ssize_t n = aligned ? pwrite(file, memcpy(aligned, buf, len), len, offset) : -1;
    const int result = n < 0 ? -errno : (int)n;

    (void)path, (void)info;
    free(aligned);
    return result;
}

static int sync_file(const char *path, int only_data, struct fuse_file_info *info)
{
    (void)path, (void)only_data, (void)info;
    return nanosleep(&sync_time, NULL) ? -errno : 0;
}

int main(int argc, char **argv)
{
    static const struct fuse_operations operations = {.getattr = get_attributes,
                                                      .open = open_file,
                                                      .read = read_file,
                                                      .write = write_file,
                                                      .fsync = sync_file};
    char foreground[] = "-f";

    if (argc != 4) {
        fputs("usage: slowsync FILE MOUNTPOINT MICROSECONDS\n", stderr);
        return 2;
    }
    file = open(argv[1], O_RDWR | O_DIRECT | O_CLOEXEC);
    if (file < 0) {
        perror(argv[1]);
        return 1;
    }
    sync_time = pfs_timespec_of_ns(strtoull(argv[3], NULL, 10) * 1000);
    (void)prctl(PR_SET_TIMERSLACK, 1);
    return fuse_main(3, ((char *[]){argv[0], foreground, argv[2], NULL}), &operations, NULL);
}
