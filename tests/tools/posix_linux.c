/* What Linux adds to POSIX: files without a name, the time of birth, who sees which attributes,
 * sizes at the limit, access times. */
#include "tests/tools/posix.h"

#include <linux/fs.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <time.h>

#define FILE_MAX (INT64_C(1) << 44) /* of pagefs; ext4 ends a block earlier */

/* Give the open file a name. */
static int name_it(int fd, const char *name)
{
    char path[64];

    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return linkat(AT_FDCWD, path, AT_FDCWD, name, AT_SYMLINK_FOLLOW);
}

static struct stat must_fstat(int fd)
{
    struct stat st;

    MUST(fstat(fd, &st) == 0);
    return st;
}

static void nameless(void)
{
    struct stat before = must_lstat("."), st;
    int fd = open(".", O_TMPFILE | O_RDWR, 0640), other;

    MUST(fd >= 0);
    st = must_fstat(fd);
    MUST(st.st_nlink == 0 && st.st_mode == (S_IFREG | 0640) && st.st_size == 0);
    MUST(same_time(must_lstat(".").st_mtim, before.st_mtim) &&
         must_lstat(".").st_nlink == before.st_nlink);
    MUST(write(fd, "nameless", 8) == 8 && fsync(fd) == 0);
    MUST(name_it(fd, "named") == 0 && holds("named", "nameless"));
    MUST(must_fstat(fd).st_nlink == 1 && must_lstat("named").st_ino == st.st_ino);
    MUST(link("named", "again") == 0 && unlink("named") == 0 && must_fstat(fd).st_nlink == 1);
    put("taken", "x");
    other = open(".", O_TMPFILE | O_WRONLY, 0600);
    MUST(other >= 0 && must_fstat(other).st_ino != st.st_ino);
    FAILS(EEXIST, name_it(other, "taken"));
    MUST(close(other) == 0);
    /* O_EXCL: it is never to have a name. */
    other = open(".", O_TMPFILE | O_EXCL | O_RDWR, 0600);
    MUST(other >= 0);
    FAILS(ENOENT, name_it(other, "never"));
    MUST(missing("never"));
    FAILS(EINVAL, open(".", O_TMPFILE | O_RDONLY, 0600));
    FAILS(ENOTDIR, open("taken", O_TMPFILE | O_RDWR, 0600));
    FAILS(ENOENT, open("none", O_TMPFILE | O_RDWR, 0600));
    /* Once its last name is gone, it can't come back. */
    MUST(unlink("again") == 0 && must_fstat(fd).st_nlink == 0);
    FAILS(ENOENT, name_it(fd, "again"));
    MUST(mkdir("d", 0700) == 0 && chmod("d", 02755) == 0 && chown("d", 0, OTHER) == 0);
    other = open("d", O_TMPFILE | O_RDWR, 0600);
    MUST(other >= 0 && must_fstat(other).st_gid == OTHER && rmdir("d") == 0);
    FAILS(ENOENT, name_it(other, "d/x"));
}

static void nameless_as_user(void)
{
    FAILS(EACCES, open("closed", O_TMPFILE | O_RDWR, 0600));
    MUST(must_fstat(open("open", O_TMPFILE | O_RDWR, 0600)).st_uid == USER);
}

static void nameless_permissions(void)
{
    MUST(chmod(".", 0777) == 0 && mkdir("closed", 0755) == 0 && mkdir("open", 0777) == 0);
    MUST(chmod("open", 0777) == 0);
    as(USER, USER, nameless_as_user);
}

static struct statx birth_of(const char *path)
{
    struct statx sx;

    MUST(statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_BASIC_STATS | STATX_BTIME, &sx) == 0);
    MUST(sx.stx_mask & STATX_BTIME);
    return sx;
}

static bool same_birth(struct statx a, struct statx b)
{
    return a.stx_btime.tv_sec == b.stx_btime.tv_sec && a.stx_btime.tv_nsec == b.stx_btime.tv_nsec;
}

static void births(void)
{
    const struct timespec old[2] = {{1, 1}, {2, 2}};
    struct timespec now;
    struct statx first, sx;
    struct stat st;

    MUST(clock_gettime(CLOCK_REALTIME, &now) == 0);
    put("f", "x");
    MUST(mkdir("d", 0750) == 0 && symlink("f", "s") == 0 && mkfifo("p", 0600) == 0);
    MUST(mknod("dev", S_IFCHR | 0600, makedev(300, 70000)) == 0);
    first = birth_of("f");
    MUST(first.stx_btime.tv_sec >= now.tv_sec - 1 && first.stx_btime.tv_sec <= now.tv_sec + 60);
    tick();
    put("f", "more");
    MUST(chmod("f", 0600) == 0 && rename("f", "g") == 0 && link("g", "h") == 0);
    MUST(utimensat(AT_FDCWD, "g", old, 0) == 0);
    sx = birth_of("h");
    MUST(same_birth(sx, first) && sx.stx_mtime.tv_sec == 2 && sx.stx_atime.tv_nsec == 1);
    MUST(sx.stx_size == 4 && sx.stx_nlink == 2 && sx.stx_mode == (S_IFREG | 0600));
    /* Both tell the same. */
    for (const char *const *p = (const char *const[]){"g", "d", "s", "p", "dev", NULL}; *p; p++) {
        sx = birth_of(*p);
        st = must_lstat(*p);
        MUST(sx.stx_ino == st.st_ino && sx.stx_mode == st.st_mode && sx.stx_nlink == st.st_nlink);
        MUST(sx.stx_uid == st.st_uid && sx.stx_gid == st.st_gid);
        MUST(sx.stx_size == (uint64_t)st.st_size && sx.stx_blocks == (uint64_t)st.st_blocks);
        MUST(sx.stx_blksize == (uint64_t)st.st_blksize);
        MUST(makedev(sx.stx_rdev_major, sx.stx_rdev_minor) == st.st_rdev);
        MUST(makedev(sx.stx_dev_major, sx.stx_dev_minor) == st.st_dev);
        MUST(sx.stx_mtime.tv_sec == st.st_mtim.tv_sec);
        MUST(sx.stx_ctime.tv_nsec == (uint32_t)st.st_ctim.tv_nsec);
    }
    MUST(birth_of("dev").stx_rdev_major == 300 && birth_of("dev").stx_rdev_minor == 70000);
    /* Another file, another birth. */
    MUST(unlink("g") == 0);
    tick();
    put("g", "new");
    MUST(!same_birth(birth_of("g"), first));
    FAILS(ENOENT, statx(AT_FDCWD, "none", 0, STATX_BTIME, &sx));
}

/* Is it in the list of the attributes of f? */
static bool listed(const char *name)
{
    char list[256];
    ssize_t n = listxattr("f", list, sizeof(list));

    MUST(n >= 0 && n == listxattr("f", NULL, 0));
    for (ssize_t at = 0; at < n; at += (ssize_t)strlen(list + at) + 1)
        if (strcmp(list + at, name) == 0)
            return true;
    return false;
}

static void lists_as_user(void)
{
    char list[64];

    MUST(listed("user.u") && listed("security.s") && !listed("trusted.t"));
    MUST(listxattr("f", list, 18) == 18);
    FAILS(ERANGE, (int)listxattr("f", list, 17));
    FAILS(ENODATA, (int)getxattr("f", "trusted.t", list, sizeof(list)));
    FAILS(EPERM, setxattr("f", "trusted.t", "x", 1, 0));
    FAILS(EPERM, removexattr("f", "trusted.t"));
    MUST(getxattr("f", "security.s", list, sizeof(list)) == 1);
    FAILS(EPERM, setxattr("f", "security.s", "x", 1, 0));
    FAILS(EPERM, removexattr("f", "security.s"));
}

static void lists_nothing(void)
{
    char list[64];

    MUST(listxattr("f", NULL, 0) == 0 && listxattr("f", list, sizeof(list)) == 0);
}

static void attribute_spaces(void)
{
    char list[64];

    touch("f", 0666);
    MUST(chmod(".", 0777) == 0 && setxattr("f", "user.u", "1", 1, 0) == 0);
    MUST(setxattr("f", "trusted.t", "1", 1, 0) == 0 && setxattr("f", "security.s", "1", 1, 0) == 0);
    MUST(listed("user.u") && listed("security.s") && listed("trusted.t"));
    MUST(listxattr("f", list, sizeof(list)) == 28);
    as(USER, USER, lists_as_user);
    MUST(removexattr("f", "user.u") == 0 && removexattr("f", "security.s") == 0);
    as(USER, USER, lists_nothing);
}

static void at_the_limit(void)
{
    static char buf[65536], got[65536];
    struct statfs fs;
    int64_t max = FILE_MAX;
    int fd = open("f", O_CREAT | O_RDWR, 0600);

    MUST(fd >= 0 && fstatfs(fd, &fs) == 0);
    if (fs.f_type == 0xef53)
        max -= 4096;
    memset(buf, 'b', sizeof(buf));
    FAILS(EFBIG, (int)pwrite(fd, buf, 1, max));
    FAILS(EFBIG, (int)pwrite(fd, buf, sizeof(buf), max + 1));
    MUST(must_fstat(fd).st_size == 0);
    MUST(pwrite(fd, buf, 1, max - 1) == 1 && must_fstat(fd).st_size == max);
    MUST(pwrite(fd, buf, 2, max - 1) == 1);
    MUST(pwrite(fd, buf, sizeof(buf), max - 10000) == 10000 && must_fstat(fd).st_size == max);
    MUST(pread(fd, got, sizeof(got), max - 10000) == 10000 && memcmp(buf, got, 10000) == 0);
    MUST(pread(fd, got, 1, max) == 0);
    MUST(lseek(fd, max - 5, SEEK_SET) == max - 5 && write(fd, buf, 100) == 5);
    FAILS(EFBIG, (int)write(fd, buf, 100));
    FAILS(EFBIG, ftruncate(fd, max + 1));
    MUST(ftruncate(fd, max) == 0 && ftruncate(fd, 0) == 0);
    FAILS(EFBIG, fallocate(fd, FALLOC_FL_KEEP_SIZE, max, 1));
}

static struct timespec accessed(void)
{
    return must_lstat("f").st_atim;
}

/* relatime: the first read after a change counts, and then the next change's. */
static void access_times(void)
{
    const struct timespec old[2] = {{1000, 0}, {2000, 0}};
    struct timespec before;
    char buf[8];
    int fd;

    put("f", "content");
    for (int i = 0; i < 2; i++) {
        before = accessed();
        tick();
        MUST(holds("f", i ? "another" : "content") && later(accessed(), before));
        before = accessed();
        tick();
        MUST(holds("f", i ? "another" : "content") && same_time(accessed(), before));
        tick();
        put("f", "another");
    }
    /* Not by those who only write, and not with O_NOATIME. */
    MUST(utimensat(AT_FDCWD, "f", old, 0) == 0);
    fd = open("f", O_WRONLY);
    MUST(fd >= 0 && close(fd) == 0 && accessed().tv_sec == 1000);
    fd = open("f", O_RDONLY | O_NOATIME);
    MUST(fd >= 0 && read(fd, buf, sizeof(buf)) == 7 && close(fd) == 0);
    MUST(accessed().tv_sec == 1000);
    MUST(holds("f", "another") && accessed().tv_sec > 2000);
}

/* What overlayfs leaves where something was renamed: a device 0:0. */
static void whiteouts(void)
{
    struct stat st;

    MUST(mkdir("d", 0700) == 0 && mkdir("e", 0700) == 0);
    put("d/f", "one");
    put("e/f", "two");
    MUST(syscall(SYS_renameat2, AT_FDCWD, "d/f", AT_FDCWD, "e/f", RENAME_WHITEOUT) == 0);
    st = must_lstat("d/f");
    MUST(S_ISCHR(st.st_mode) && st.st_rdev == 0 && st.st_nlink == 1 && holds("e/f", "one"));
    MUST(syscall(SYS_renameat2, AT_FDCWD, "e", AT_FDCWD, "g", RENAME_WHITEOUT) == 0);
    MUST(S_ISCHR(must_lstat("e").st_mode) && holds("g/f", "one"));
    FAILS(EINVAL, (int)syscall(SYS_renameat2, AT_FDCWD, "d", AT_FDCWD, "g",
                               RENAME_WHITEOUT | RENAME_EXCHANGE));
    MUST(unlink("d/f") == 0 && rmdir("d") == 0 && unlink("e") == 0);
}

static void change_nothing(void)
{
    (void)!chown("other", (uid_t)-1, (gid_t)-1); /* what it says is the kernel's affair */
    MUST(chown("own", (uid_t)-1, (gid_t)-1) == 0);
}

/* chown takes set-id bits away, even if it changes no owner. */
static void same_owner(void)
{
    MUST(chmod(".", 0777) == 0);
    touch("own", 0755);
    touch("other", 0755);
    MUST(chown("own", USER, USER) == 0 && chmod("own", 06755) == 0 && chmod("other", 06755) == 0);
    as(USER, USER, change_nothing);
    MUST((must_lstat("own").st_mode & 07777) == 0755 &&
         (must_lstat("other").st_mode & 07777) == 06755);
    MUST(chown("other", (uid_t)-1, (gid_t)-1) == 0 &&
         (must_lstat("other").st_mode & 07777) == 0755);
}

static void lists_that_are_not_there(void)
{
    touch("f", 0600);
    MUST(removexattr("f", "system.posix_acl_access") == 0);
    MUST(setxattr("f", "user.a", "1", 1, 0) == 0);
    MUST(removexattr("f", "system.posix_acl_access") == 0);
}

int main(int argc, char **argv)
{
    static const struct posix_case cases[] = {
        {"nameless", nameless},
        {"nameless-permissions", nameless_permissions},
        {"births", births},
        {"attribute-spaces", attribute_spaces},
        {"at-the-limit", at_the_limit},
        {"access-times", access_times},
        {"whiteouts", whiteouts},
        {"same-owner", same_owner},
        {"lists-that-are-not-there", lists_that_are_not_there},
    };

    return posix_main(argc, argv, cases, sizeof(cases) / sizeof(cases[0]));
}
