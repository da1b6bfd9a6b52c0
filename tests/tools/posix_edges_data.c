/* The corners of POSIX, of data and locks: what its text says where programs seldom go. */
#include "tests/tools/posix.h"

#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/statvfs.h>
#include <sys/uio.h>

static volatile sig_atomic_t bus;

static void on_bus(int sig)
{
    (void)sig;
    _exit(bus ? 0 : 3);
}

static char *mapped;

static void touch_past_the_end(void)
{
    signal(SIGBUS, on_bus);
    bus = 1;
    mapped[8192] = 1;
    _exit(4);
}

static void mappings_and_sizes(void)
{
    int fd = open("f", O_CREAT | O_RDWR, 0600);
    char buf[16];

    MUST(fd >= 0 && ftruncate(fd, 16384) == 0);
    mapped = mmap(NULL, 16384, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    MUST(mapped != MAP_FAILED);
    memcpy(mapped + 4090, "across pages", 12);
    MUST(pread(fd, buf, 12, 4090) == 12 && memcmp(buf, "across pages", 12) == 0);
    MUST(pwrite(fd, "written", 7, 9000) == 7 && memcmp(mapped + 9000, "written", 7) == 0);
    MUST(msync(mapped, 16384, MS_SYNC) == 0);
    /* Cut: what was there is gone, and reads as zeros when the file grows again. */
    MUST(ftruncate(fd, 4100) == 0);
    as(0, 0, touch_past_the_end);
    MUST(ftruncate(fd, 16384) == 0 && mapped[4100] == 0 && mapped[9000] == 0);
    MUST(mapped[4099] == 'g');
    /* What is written behind the end, in its page, isn't in the file. */
    MUST(ftruncate(fd, 100) == 0);
    mapped[200] = 'x';
    MUST(msync(mapped, 4096, MS_SYNC) == 0 && must_lstat("f").st_size == 100);
    MUST(ftruncate(fd, 4096) == 0 && pread(fd, buf, 1, 200) == 1 && buf[0] == 0);
    MUST(unlink("f") == 0);
    mapped[5] = 'y';
    MUST(pread(fd, buf, 1, 5) == 1 && buf[0] == 'y' && munmap(mapped, 16384) == 0);
    put("g", "x");
    MUST(mmap(NULL, 1, PROT_WRITE, MAP_SHARED, open("g", O_RDONLY), 0) == MAP_FAILED);
    MUST(mmap(NULL, 1, PROT_READ, MAP_SHARED, open("g", O_WRONLY), 0) == MAP_FAILED);
}

static void append_lines(int who)
{
    int fd = open("log", O_WRONLY | O_APPEND);
    char line[101];

    for (int i = 0; i < 100; i++) {
        memset(line, 'a' + who, sizeof(line));
        snprintf(line, sizeof(line), "%d %03d", who, i);
        line[5] = ' ';
        line[100] = '\n';
        MUST(write(fd, line, sizeof(line)) == sizeof(line));
    }
}

static void appends(void)
{
    char buf[101], want[8];
    int next[4] = {0}, fd = open("log", O_CREAT | O_RDWR | O_APPEND, 0600), status;

    for (int i = 0; i < 4; i++)
        if (fork() == 0) {
            append_lines(i);
            _exit(0);
        }
    for (int i = 0; i < 4; i++)
        MUST(wait(&status) > 0 && status == 0);
    MUST(must_lstat("log").st_size == 4 * 100 * 101);
    for (int i = 0; i < 400; i++) {
        int who;

        MUST(pread(fd, buf, sizeof(buf), i * 101) == 101 && buf[100] == '\n');
        who = buf[0] - '0';
        MUST(who >= 0 && who < 4);
        snprintf(want, sizeof(want), "%d %03d ", who, next[who]++);
        MUST(memcmp(buf, want, 6) == 0 && buf[99] == 'a' + who);
    }
    /* Linux: O_APPEND is stronger than an offset. */
    MUST(pwrite(fd, "end", 3, 0) == 3 && must_lstat("log").st_size == 4 * 100 * 101 + 3);
}

static void cutting(void)
{
    int fd;

    put("f", "0123456789");
    MUST(mkdir("d", 0700) == 0 && mkfifo("p", 0600) == 0);
    FAILS(EINVAL, ftruncate(open("f", O_RDONLY), 0));
    FAILS(EISDIR, truncate("d", 0));
    FAILS(EINVAL, truncate("p", 0));
    FAILS(EINVAL, truncate("f", -1));
    FAILS(ENOENT, truncate("none", 0));
    FAILS(ENOTDIR, truncate("f/x", 0));
    fd = open("f", O_RDWR);
    FAILS(EBADF, fallocate(open("f", O_RDONLY), 0, 0, 10));
    FAILS(EINVAL, fallocate(fd, 0, -1, 10));
    FAILS(EINVAL, fallocate(fd, 0, 0, 0));
    FAILS(EOPNOTSUPP, fallocate(fd, FALLOC_FL_PUNCH_HOLE, 0, 10));
    FAILS(ESPIPE, fallocate(open("p", O_RDWR), 0, 0, 10));
    /* Not at all, or, on ext4, by whole blocks. */
    for (int mode = FALLOC_FL_COLLAPSE_RANGE; mode;
         mode = mode == FALLOC_FL_COLLAPSE_RANGE ? FALLOC_FL_INSERT_RANGE : 0) {
        int error = fallocate(fd, mode, 1, 2) == 0 ? 0 : errno;

        MUST(error == EOPNOTSUPP || error == EINVAL);
    }
    MUST(holds("f", "0123456789"));
    MUST(posix_fallocate(fd, 5, 20) == 0 && must_lstat("f").st_size == 25);
    FAILS(ENXIO, (int)lseek(fd, 25, SEEK_DATA));
    FAILS(ENXIO, (int)lseek(fd, 25, SEEK_HOLE));
    FAILS(ENXIO, (int)lseek(fd, -1, SEEK_DATA));
    MUST(lseek(fd, 24, SEEK_HOLE) <= 25 && lseek(fd, 0, SEEK_DATA) == 0);
    FAILS(EINVAL, (int)lseek(fd, 0, 99));
}

static void copying(void)
{
    int in, out, pipes[2];
    loff_t from = 0, to = 5;
    char buf[32];

    put("in", "0123456789");
    put("out", "");
    in = open("in", O_RDWR);
    out = open("out", O_RDWR);
    FAILS(EINVAL, (int)copy_file_range(in, &from, in, &to, 8, 0)); /* overlap */
    MUST(copy_file_range(in, &from, in, &to, 5, 0) == 5 && holds("in", "0123401234"));
    from = 10;
    to = 0;
    MUST(copy_file_range(in, &from, out, &to, 5, 0) == 0);
    FAILS(EINVAL, (int)copy_file_range(in, NULL, out, NULL, 1, 1));
    FAILS(EBADF, (int)copy_file_range(in, NULL, open("out", O_RDONLY), NULL, 1, 0));
    FAILS(EBADF, (int)copy_file_range(in, NULL, open("out", O_WRONLY | O_APPEND), NULL, 1, 0));
    FAILS(EISDIR, (int)copy_file_range(open(".", O_RDONLY), NULL, out, NULL, 1, 0));
    MUST(pipe(pipes) == 0);
    from = 2;
    MUST(splice(in, &from, pipes[1], NULL, 100, 0) == 8 && from == 10);
    to = 3;
    MUST(splice(pipes[0], NULL, out, &to, 4, 0) == 4 && to == 7 && must_lstat("out").st_size == 7);
    MUST(read(pipes[0], buf, sizeof(buf)) == 4 && memcmp(buf, "1234", 4) == 0);
    MUST(pread(out, buf, 7, 0) == 7 && memcmp(buf, "\0\0\0002340", 7) == 0);
    from = 8;
    MUST(sendfile(out, in, &from, 10) == 2 && from == 10);
}

static void vectors(void)
{
    char a[4] = "abc", b[4] = "def", c[8] = "";
    struct iovec two[2] = {{a, 3}, {b, 3}}, one = {c, 8};
    int fd = open("f", O_CREAT | O_RDWR, 0600);

    MUST(writev(fd, two, 2) == 6 && preadv(fd, &one, 1, 1) == 5 && strcmp(c, "bcdef") == 0);
    MUST(pwritev2(fd, two, 1, 0, RWF_APPEND) == 3 && must_lstat("f").st_size == 9);
    MUST(pwritev2(fd, two, 1, 0, RWF_DSYNC) == 3 && preadv(fd, &one, 1, 9) == 0);
    FAILS(EINVAL, (int)pwrite(fd, a, 1, -1));
    MUST(write(fd, a, 0) == 0 && read(fd, a, 0) == 0);
}

static void over_the_limit(void)
{
    struct rlimit limit = {1000, 1000};
    static char buf[2000];
    int fd = open("f", O_CREAT | O_RDWR, 0600);

    signal(SIGXFSZ, SIG_IGN);
    MUST(setrlimit(RLIMIT_FSIZE, &limit) == 0);
    MUST(write(fd, buf, 2000) == 1000);
    FAILS(EFBIG, (int)write(fd, buf, 1));
    FAILS(EFBIG, ftruncate(fd, 1001));
    FAILS(EFBIG, fallocate(fd, 0, 0, 1001));
    MUST(ftruncate(fd, 1000) == 0 && must_lstat("f").st_size == 1000);
}

static void size_limits(void)
{
    as(0, 0, over_the_limit);
}

/* --- locks ------------------------------------------------------------------------------------ */

static int lock(int fd, int command, short type, off_t start, off_t len, struct flock *out)
{
    struct flock l = {.l_type = type, .l_whence = SEEK_SET, .l_start = start, .l_len = len};
    int code = fcntl(fd, command, &l);

    if (out)
        *out = l;
    return code;
}

static int shared_fd;

static void in_the_child(void)
{
    struct flock l;

    /* A record lock is the parent's alone, and told as its; flock() came along. */
    FAILS(EAGAIN, lock(shared_fd, F_SETLK, F_WRLCK, 0, 10, NULL));
    MUST(lock(shared_fd, F_GETLK, F_WRLCK, 5, 1, &l) == 0 && l.l_type == F_WRLCK);
    MUST(l.l_pid == getppid() && l.l_start == 0 && l.l_len == 10);
    MUST(lock(shared_fd, F_GETLK, F_WRLCK, 20, 1, &l) == 0 && l.l_type == F_UNLCK);
    MUST(flock(shared_fd, LOCK_EX | LOCK_NB) == 0);
    FAILS(EWOULDBLOCK, flock(open("f", O_RDWR), LOCK_SH | LOCK_NB));
}

static void locks_and_forks(void)
{
    int fd;

    put("f", "x");
    shared_fd = open("f", O_RDWR);
    MUST(lock(shared_fd, F_SETLK, F_WRLCK, 0, 10, NULL) == 0 && flock(shared_fd, LOCK_EX) == 0);
    as(0, 0, in_the_child);
    /* The child's end took neither. */
    fd = open("f", O_RDWR);
    FAILS(EWOULDBLOCK, flock(fd, LOCK_SH | LOCK_NB));
    FAILS(EAGAIN, lock(fd, F_OFD_SETLK, F_RDLCK, 0, 1, NULL));
    FAILS(EBADF, lock(open("f", O_RDONLY), F_SETLK, F_WRLCK, 20, 1, NULL));
    FAILS(EINVAL, lock(fd, F_SETLK, F_WRLCK, -1, 1, NULL));
    MUST(lock(fd, F_SETLK, F_WRLCK, 30, -10, NULL) == 0); /* [20, 30) */
    MUST(close(fd) == 0 && lock(open("f", O_RDWR), F_OFD_SETLK, F_WRLCK, 0, 0, NULL) == 0);
}

static void told_of_the_filesystem(void)
{
    struct statvfs sv, at;

    MUST(statvfs(".", &sv) == 0 && fstatvfs(open(".", O_RDONLY), &at) == 0);
    MUST(sv.f_bsize >= 512 && sv.f_frsize >= 512 && (sv.f_frsize & (sv.f_frsize - 1)) == 0);
    MUST(sv.f_namemax == 255 && at.f_frsize == sv.f_frsize && at.f_blocks == sv.f_blocks);
    MUST(!(sv.f_flag & ST_RDONLY) && sv.f_bavail <= sv.f_bfree && sv.f_bfree <= sv.f_blocks);
    MUST(pathconf(".", _PC_NAME_MAX) == 255 && pathconf(".", _PC_PATH_MAX) == 4096);
    MUST(pathconf(".", _PC_NO_TRUNC) == 1 && pathconf(".", _PC_CHOWN_RESTRICTED) == 1);
    MUST(pathconf(".", _PC_2_SYMLINKS) != 0 && pathconf(".", _PC_PIPE_BUF) == 4096);
    MUST(pathconf(".", _PC_LINK_MAX) >= 8);
}

int main(int argc, char **argv)
{
    static const struct posix_case cases[] = {
        {"mappings-and-sizes", mappings_and_sizes},
        {"appends", appends},
        {"cutting", cutting},
        {"copying", copying},
        {"vectors", vectors},
        {"size-limits", size_limits},
        {"locks-and-forks", locks_and_forks},
        {"told-of-the-filesystem", told_of_the_filesystem},
    };

    return posix_main(argc, argv, cases, sizeof(cases) / sizeof(cases[0]));
}
