/* What a request costs if the filesystem does nothing, with the mount's own loops:
 *
 *     nullmount DIR dev|uring awake|noawake
 *
 * mounts on DIR, and prints the microseconds of a GETATTR, a WRITE of 8 KiB, an FSYNC, and of
 * making a file (LOOKUP, CREATE, RELEASE), as a single caller sees them. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/loop.h"
#include "fs/node/mount_options.h"

#define EACH_NS (PFS_NS_PER_S / 2)

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    perror(what);
    exit(1);
}

/* --- the filesystem --------------------------------------------------------------------------- */

static void on_lookup(fuse_req_t req, fuse_ino_t dir, const char *name)
{
    (void)dir, (void)name;
    fuse_reply_err(req, ENOENT);
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    (void)fi;
    fuse_reply_attr(
        req, &(struct stat){.st_ino = ino, .st_mode = ino == 1 ? S_IFDIR : S_IFREG, .st_nlink = 1},
        0);
}

static void on_create(fuse_req_t req, fuse_ino_t dir, const char *name, mode_t mode,
                      struct fuse_file_info *fi)
{
    (void)dir;
    fuse_reply_create(req,
                      &(struct fuse_entry_param){.ino = (fuse_ino_t)atol(name),
                                                 .attr = {.st_mode = mode, .st_nlink = 1}},
                      fi);
}

static void on_write(fuse_req_t req, fuse_ino_t ino, const char *data, size_t size, off_t off,
                     struct fuse_file_info *fi)
{
    (void)ino, (void)data, (void)off, (void)fi;
    fuse_reply_write(req, size);
}

static void on_fsync(fuse_req_t req, fuse_ino_t ino, int data_only, struct fuse_file_info *fi)
{
    (void)ino, (void)data_only, (void)fi;
    fuse_reply_err(req, 0);
}

/* --- the caller ------------------------------------------------------------------------------- */

static bool call(unsigned kind, int fd, unsigned n)
{
    static char page[8192];
    struct stat st;

    if (kind < 3)
        return (kind == 0   ? fstat(fd, &st)
                : kind == 1 ? pwrite(fd, page, sizeof(page), 0)
                            : fdatasync(fd)) >= 0;
    snprintf(page, sizeof(page), "%u", n + 3);
    return close(creat(page, 0600)) == 0;
}

static void measure(const char *dir)
{
    static const char *const names[] = {"getattr", "write", "fsync", "create"};
    const int fd = chdir(dir) == 0 ? creat("2", 0600) : -1;

    check(umount2(dir, MNT_DETACH) == 0 && fd >= 0, dir); /* it ends with this process */
    for (unsigned kind = 0; kind < 4; kind++) {
        const uint64_t began_ns = pfs_mono_ns();
        unsigned n = 0;

        while (pfs_mono_ns() - began_ns < EACH_NS)
            check(call(kind, fd, n++), names[kind]);
        printf("%s %.1f\n", names[kind], (double)(pfs_mono_ns() - began_ns) / 1e3 / n);
    }
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops ops = {.lookup = on_lookup,
                                                 .getattr = on_getattr,
                                                 .create = on_create,
                                                 .write = on_write,
                                                 .fsync = on_fsync};
    struct fuse_args args = FUSE_ARGS_INIT(1, argv);
    struct fuse_session *se = fuse_session_new(&args, &ops, sizeof(ops), NULL);
    const bool uring = argc == 4 && strcmp(argv[2], "uring") == 0;
    int status = 1;

    check(argc == 4, "nullmount DIR dev|uring awake|noawake");
    check(se && fuse_session_mount(se, argv[1]) == 0 && pfs_wire_attach(se, uring, false) == 0 &&
              pfs_wire_shake_hands(se) == 0,
          "mount");
    if (pfs_wire_has_uring() == uring) {
        if (fork() == 0) {
            close(fuse_session_fd(se));
            measure(argv[1]);
            return 0;
        }
        check(pfs_loop_run(se, PFS_MOUNT_THREADS_DEFAULT, PFS_MOUNT_SPIN_DEFAULT,
                           *argv[3] == 'a') == 0,
              "loop");
        wait(&status);
    }
    fuse_session_unmount(se);
    return status != 0;
}
