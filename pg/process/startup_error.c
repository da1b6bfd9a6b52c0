#include "pg/process/startup_error.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/clock.h"
#include "pg/cluster/owner.h"

#define TAIL_BYTES 800
#define REDIRECTED "redirecting log output"

static void read_tail(int fd, off_t start, char text[TAIL_BYTES + 1])
{
    const off_t end = lseek(fd, 0, SEEK_END);
    const off_t from = start <= end ? start : 0; /* the log may have been trimmed since */
    ssize_t n = pread(fd, text, TAIL_BYTES, end - from > TAIL_BYTES ? end - TAIL_BYTES : from);

    while (n > 0 && text[n - 1] == '\n')
        n--;
    text[n > 0 ? n : 0] = '\0';
}

/* The collector outlives the server. It shares our open file as its output, so a lock on that file
 * lasts until it has ended, once log_fd is another open file. */
static void wait_for_collector(int log_fd, unsigned wait_ms)
{
    const uint64_t deadline_ms = pfs_mono_ms() + wait_ms;
    const int again = open(pfs_path("/proc/self/fd/%d", log_fd).s, O_RDONLY | O_CLOEXEC);

    if (again < 0)
        return;
    if (flock(log_fd, LOCK_SH | LOCK_NB) == 0 && dup3(again, log_fd, O_CLOEXEC) == log_fd)
        while (flock(log_fd, LOCK_EX | LOCK_NB) != 0 && pfs_mono_ms() < deadline_ms)
            pfs_pg_pause();
    close(again);
}

/* Open the collector's first file; -1 if there is none. The list has lines such as
 * "stderr log/postgresql.log". */
static int open_collected(const struct pfs_pg_cluster *c, struct pfs_path *path)
{
    char name[1024];
    FILE *list;
    int fd = -1;

    pfs_pg_owner_begin(c);
    if (pfs_pg_read_as_owner(c->data, "current_logfiles", &list) == 0) {
        if (fscanf(list, "%*s %1023[^\n]", name) == 1 &&
            pfs_pg_open_as_owner(c->data, name, O_RDONLY, &fd) == 0)
            *path = *name == '/' ? pfs_path("%s", name) : pfs_path("%s/%s", c->data, name);
        fclose(list);
    }
    pfs_pg_owner_end();
    return fd;
}

int pfs_pg_startup_error(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                         unsigned wait_ms, const char *title)
{
    char text[TAIL_BYTES + 1];
    struct pfs_path path;
    int fd = -1;

    read_tail(child->log_fd, child->log_start, text);
    if (strstr(text, REDIRECTED)) {
        wait_for_collector(child->log_fd, wait_ms);
        fd = open_collected(c, &path);
    }
    if (fd < 0)
        return pfs_fail_lines(PFS_EIO, title, *text ? text : "(nothing)");
    read_tail(fd, 0, text);
    close(fd);
    return pfs_fail_lines(PFS_EIO, title, pfs_path("%s\n(from %s)", text, path.s).s);
}
