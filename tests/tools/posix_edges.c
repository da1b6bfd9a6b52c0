/* The corners of POSIX, of names and permissions: what its text says where programs seldom go. */
#include "tests/tools/posix.h"

#include <dirent.h>

static int rename2(const char *from, const char *to, unsigned flags)
{
    return renameat2(AT_FDCWD, from, AT_FDCWD, to, flags);
}

/* --- names ------------------------------------------------------------------------------------ */

static void move_of_others(void)
{
    /* Another's directory can be renamed where one may write, but not given another parent. */
    MUST(rename("open/theirs", "open/same-parent") == 0);
    FAILS(EACCES, rename("open/same-parent", "mine/x"));
    FAILS(EPERM, rename("sticky/theirs", "sticky/new"));
    FAILS(EPERM, rename("mine/file", "sticky/file"));
    MUST(rename("sticky/mine", "open/mine") == 0);
}

static void renames(void)
{
    ino_t ino;

    put("a", "a");
    MUST(link("a", "b") == 0);
    ino = must_lstat("a").st_ino;
    /* Two names of one file: nothing happens. */
    MUST(rename("a", "b") == 0 && must_lstat("a").st_ino == ino && must_lstat("b").st_nlink == 2);
    MUST(rename2("a", "b", RENAME_EXCHANGE) == 0 && must_lstat("a").st_nlink == 2);
    MUST(rename("a", "a") == 0 && mkdir("d", 0700) == 0 && rename("d", "d") == 0);
    MUST(mkdir("d/e", 0700) == 0 && symlink("d", "s") == 0);
    FAILS(EINVAL, rename("d", "d/e/x"));
    FAILS(EINVAL, rename("d", "s/x"));
    FAILS(EBUSY, rename("a", "d/.."));
    FAILS(EBUSY, rename("d/e/..", "x"));
    FAILS(ENOENT, rename("", "x"));
    FAILS(ENOENT, rename("a", ""));
    FAILS(ENOENT, rename("a", "none/x"));
    FAILS(ENOTDIR, rename("a/x", "y"));
    FAILS(ENOTDIR, rename("a", "b/x"));
    FAILS(ENOTDIR, rename("a/", "y"));
    MUST(rename("d/", "f/") == 0 && rename("f", "d/") == 0 && must_lstat("d").st_nlink == 3);
    /* A symlink is renamed itself, and replaced itself. */
    MUST(rename("s", "t") == 0 && S_ISLNK(must_lstat("t").st_mode) && rename("a", "t") == 0);
    MUST(must_lstat("t").st_ino == ino);
    /* ".." follows. */
    MUST(mkdir("g", 0700) == 0 && rename("d/e", "g/e") == 0);
    MUST(must_lstat("g/e/..").st_ino == must_lstat("g").st_ino && must_lstat("d").st_nlink == 2);
}

static void renames_permitted(void)
{
    MUST(chmod(".", 0777) == 0 && mkdir("open", 0777) == 0 && chmod("open", 0777) == 0);
    MUST(mkdir("sticky", 0777) == 0 && chmod("sticky", 01777) == 0 && mkdir("mine", 0755) == 0);
    MUST(chown("mine", USER, USER) == 0 && mkdir("open/theirs", 0755) == 0);
    put("sticky/theirs", "x");
    put("sticky/file", "x");
    put("sticky/mine", "x");
    put("mine/file", "x");
    MUST(chown("sticky/mine", USER, USER) == 0 && chown("mine/file", USER, USER) == 0);
    as(USER, USER, move_of_others);
}

static void opens(void)
{
    char buf[8];
    int in, out;

    put("f", "text");
    MUST(symlink("none", "dangling") == 0 && symlink("f", "s") == 0 && mkdir("d", 0700) == 0);
    FAILS(EEXIST, open("dangling", O_CREAT | O_EXCL | O_WRONLY, 0600));
    FAILS(EEXIST, open("s", O_CREAT | O_EXCL | O_NOFOLLOW | O_WRONLY, 0600));
    FAILS(ENOENT, open("dangling", O_RDONLY));
    FAILS(ELOOP, open("s", O_RDONLY | O_NOFOLLOW));
    FAILS(ELOOP, open("dangling", O_CREAT | O_WRONLY | O_NOFOLLOW, 0600));
    MUST(close(open("dangling", O_CREAT | O_WRONLY, 0600)) == 0 && must_lstat("none").st_size == 0);
    FAILS(EISDIR, open("d", O_CREAT | O_WRONLY, 0600));
    FAILS(EISDIR, open("d", O_RDWR));
    FAILS(EISDIR, open("new/", O_CREAT | O_WRONLY, 0600));
    FAILS(ENOTDIR, open("f/", O_RDONLY));
    FAILS(ENOENT, open("", O_RDONLY));
    FAILS(ENOTDIR, open("f", O_RDONLY | O_DIRECTORY));
    in = open("s", O_PATH | O_NOFOLLOW);
    MUST(in >= 0 && readlinkat(in, "", buf, sizeof(buf)) == 1 && buf[0] == 'f');
    FAILS(EBADF, (int)read(in, buf, 1));
    /* What was opened stays open, whatever its mode becomes. */
    in = open("f", O_RDWR);
    MUST(fchmod(in, 0) == 0 && pread(in, buf, 4, 0) == 4 && pwrite(in, "T", 1, 0) == 1);
    MUST(mkfifo("p", 0600) == 0);
    FAILS(ENXIO, open("p", O_WRONLY | O_NONBLOCK));
    in = open("p", O_RDONLY | O_NONBLOCK);
    out = open("p", O_WRONLY | O_NONBLOCK);
    MUST(in >= 0 && out >= 0 && write(out, "fifo", 4) == 4 && read(in, buf, 8) == 4);
    MUST(must_lstat("p").st_size == 0);
    FAILS(ESPIPE, (int)lseek(in, 0, SEEK_SET));
}

static void links_to_symlinks(void)
{
    char buf[64];

    put("f", "text");
    MUST(symlink("f", "s") == 0 && link("s", "t") == 0 && must_lstat("s").st_nlink == 2);
    MUST(S_ISLNK(must_lstat("t").st_mode) && must_lstat("t").st_ino == must_lstat("s").st_ino);
    MUST(linkat(AT_FDCWD, "s", AT_FDCWD, "g", AT_SYMLINK_FOLLOW) == 0 &&
         must_lstat("f").st_nlink == 2);
    MUST(must_lstat("s").st_size == 1 && readlink("s", buf, sizeof(buf)) == 1);
    MUST(symlink("0123456789", "long") == 0 && readlink("long", buf, 4) == 4);
    MUST(memcmp(buf, "0123", 4) == 0 && must_lstat("long").st_size == 10);
    FAILS(EINVAL, (int)readlink("f", buf, sizeof(buf)));
    MUST(lchown("s", USER, OTHER) == 0 && must_lstat("s").st_uid == USER &&
         must_lstat("f").st_uid == 0);
    MUST(mkdir("d", 0700) == 0);
    FAILS(EPERM, link("d", "e"));
    FAILS(ENOENT, link("f", "none/x"));
    FAILS(ENOTDIR, link("f/", "x"));
    FAILS(EEXIST, link("f", "d"));
    FAILS(ENOENT, link("none", "d"));
}

static void removals(void)
{
    put("f", "x");
    MUST(mkdir("d", 0700) == 0 && mkdir("d/e", 0700) == 0 && symlink("d", "s") == 0);
    FAILS(EINVAL, rmdir("d/."));
    FAILS(ENOTEMPTY, rmdir("d/e/.."));
    FAILS(ENOTEMPTY, rmdir("d"));
    FAILS(ENOTDIR, rmdir("s"));
    FAILS(ENOTDIR, rmdir("f"));
    FAILS(EISDIR, unlink("d"));
    FAILS(EISDIR, unlink("d/."));
    FAILS(ENOTDIR, unlink("f/"));
    FAILS(ENOTDIR, unlink("f/x"));
    FAILS(ENOENT, unlink(""));
    FAILS(ENOENT, unlink("none/x"));
    MUST(chdir("d/e") == 0 && rmdir("../e") == 0);
    FAILS(ENOENT, mkdir("x", 0700));
    FAILS(ENOENT, open("x", O_CREAT | O_RDWR, 0600));
    MUST(must_lstat(".").st_nlink == 0 && chdir("..") == 0 && rmdir("../d") == 0);
}

static void nodes_as_user(void)
{
    FAILS(EPERM, mknod("char", S_IFCHR | 0600, 0x103));
    FAILS(EPERM, mknod("block", S_IFBLK | 0600, 0x103));
    MUST(mknod("fifo", S_IFIFO | 0600, 0) == 0 && mknod("file", S_IFREG | 0600, 0) == 0);
    MUST(mknod("socket", S_IFSOCK | 0600, 0) == 0 && mknod("plain", 0600, 0) == 0);
    MUST(S_ISREG(must_lstat("plain").st_mode) && S_ISSOCK(must_lstat("socket").st_mode));
}

static void nodes(void)
{
    MUST(chmod(".", 0777) == 0);
    as(USER, USER, nodes_as_user);
    FAILS(EEXIST, mknod("fifo", S_IFCHR | 0600, 0x103));
    FAILS(EPERM, mknod("d", S_IFDIR | 0700, 0));
}

/* --- directories read ------------------------------------------------------------------------- */

static void positions(void)
{
    enum { N = 300 };
    static struct {
        long before;
        char name[256];
    } seen[N + 2];
    struct dirent *e;
    char name[32];
    int n = 0;
    DIR *d;

    for (int i = 0; i < N; i++) {
        snprintf(name, sizeof(name), "entry%03d", i);
        put(name, "");
    }
    d = opendir(".");
    MUST(d != NULL);
    for (long at = telldir(d); (e = readdir(d)); at = telldir(d)) {
        MUST(n < N + 2 && e->d_ino == must_lstat(e->d_name).st_ino);
        MUST(e->d_type == (e->d_name[0] == '.' ? DT_DIR : DT_REG) || e->d_type == DT_UNKNOWN);
        seen[n].before = at;
        snprintf(seen[n++].name, sizeof(seen[0].name), "%s", e->d_name);
    }
    MUST(n == N + 2);
    /* Each position leads to its entry again, though others have gone. */
    for (int i = 0; i < n; i += 7) {
        seekdir(d, seen[i].before);
        e = readdir(d);
        MUST(e && strcmp(e->d_name, seen[i].name) == 0);
        if (i + 1 < n && seen[i + 1].name[0] == 'e')
            MUST(unlink(seen[i + 1].name) == 0);
    }
    put("later", "");
    rewinddir(d);
    for (n = 0; (e = readdir(d));)
        n += strcmp(e->d_name, "later") == 0;
    MUST(n == 1 && closedir(d) == 0);
}

/* --- permissions ------------------------------------------------------------------------------ */

static void change_own(void)
{
    MUST(chown("suid", USER, (gid_t)-1) == 0 && must_lstat("suid").st_mode == (S_IFREG | 0755));
    MUST(chown("sgid", (uid_t)-1, USER) == 0 && must_lstat("sgid").st_mode == (S_IFREG | 0755));
    /* Without execution by the group that bit is no set-group-id. */
    MUST(chown("locking", (uid_t)-1, USER) == 0);
    FAILS(EPERM, chown("suid", 0, (gid_t)-1));
    FAILS(EPERM, lchown("suid", (uid_t)-1, OTHER));
}

static void owners(void)
{
    const char *const names[] = {"suid", "sgid", "locking", "root"};
    const mode_t modes[] = {04755, 02755, 02745, 06755};

    MUST(chmod(".", 0777) == 0);
    for (int i = 0; i < 4; i++) {
        put(names[i], "x");
        MUST(chown(names[i], USER, USER) == 0 && chmod(names[i], modes[i]) == 0);
    }
    as(USER, USER, change_own);
    MUST(chown("root", 0, 0) == 0 && must_lstat("root").st_mode == (S_IFREG | 0755));
    MUST(mkdir("d", 0755) == 0 && chmod("d", 06755) == 0 && chown("d", USER, USER) == 0);
    MUST(must_lstat("d").st_mode == (S_IFDIR | 06755));
}

static void set_times_of_others(void)
{
    struct timespec both_now[2] = {{0, UTIME_NOW}, {0, UTIME_NOW}};
    struct timespec omit[2] = {{0, UTIME_OMIT}, {0, UTIME_OMIT}};
    struct timespec mixed[2] = {{0, UTIME_NOW}, {0, UTIME_OMIT}}, some[2] = {{1, 1}, {2, 2}};

    MUST(utimensat(AT_FDCWD, "writable", NULL, 0) == 0);
    MUST(utimensat(AT_FDCWD, "writable", both_now, 0) == 0);
    FAILS(EPERM, utimensat(AT_FDCWD, "writable", mixed, 0));
    FAILS(EPERM, utimensat(AT_FDCWD, "writable", some, 0));
    MUST(utimensat(AT_FDCWD, "closed", omit, 0) == 0);
    FAILS(EACCES, utimensat(AT_FDCWD, "closed", NULL, 0));
    FAILS(EACCES, utimensat(AT_FDCWD, "closed", both_now, 0));
    FAILS(EPERM, utimensat(AT_FDCWD, "closed", some, 0));
    MUST(futimens(open("mine", O_RDONLY), some) == 0 && must_lstat("mine").st_mtim.tv_nsec == 2);
}

static void times_permitted(void)
{
    touch("writable", 0666);
    touch("closed", 0600);
    touch("mine", 0400);
    MUST(chown("mine", USER, USER) == 0);
    as(USER, USER, set_times_of_others);
}

static void ask_access(void)
{
    MUST(access("f", R_OK) == 0);
    FAILS(EACCES, access("f", W_OK));
    FAILS(EACCES, access("closed/x", F_OK));
    FAILS(ENOENT, access("none", F_OK));
    FAILS(ENOTDIR, access("f/x", F_OK));
    FAILS(EINVAL, access("f", 64));
}

static void ask_with_two_ids(void)
{
    MUST(setresuid(0, USER, 0) == 0); /* real root, effective another */
    MUST(access("closed", W_OK) == 0);
    FAILS(EACCES, faccessat(AT_FDCWD, "closed", W_OK, AT_EACCESS));
}

static void accesses(void)
{
    touch("f", 0644);
    MUST(chmod(".", 0755) == 0 && mkdir("closed", 0700) == 0);
    touch("closed/x", 0666);
    as(USER, USER, ask_access);
    as(0, 0, ask_with_two_ids);
    /* Root may all, but not execute what nobody may. */
    MUST(access("f", R_OK | W_OK) == 0 && access("closed", X_OK) == 0);
    FAILS(EACCES, access("f", X_OK));
}

int main(int argc, char **argv)
{
    static const struct posix_case cases[] = {
        {"renames", renames},
        {"renames-permitted", renames_permitted},
        {"opens", opens},
        {"links-to-symlinks", links_to_symlinks},
        {"removals", removals},
        {"nodes", nodes},
        {"positions", positions},
        {"owners", owners},
        {"times-permitted", times_permitted},
        {"accesses", accesses},
    };

    return posix_main(argc, argv, cases, sizeof(cases) / sizeof(cases[0]));
}
