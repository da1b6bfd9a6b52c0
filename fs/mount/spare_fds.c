#include "fs/mount/spare_fds.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/beneath.h"
#include "base/detached_mount.h"
#include "base/log.h"

#define CONNECTIONS "/sys/fs/fuse/connections"
#define ANSWER_MS   1000

union fd_message {
    struct cmsghdr head;
    char bytes[CMSG_SPACE(PFS_SPARE_MAX * sizeof(int))];
};

/* --- the connection --------------------------------------------------------------------------- */

/* Never wait in poll() for this: every request would wake the caller. */
bool pfs_connection_has_ended(int fuse_fd)
{
    return poll(&(struct pollfd){.fd = fuse_fd}, 1, 0) == 1;
}

/* Where fusectl isn't mounted, root can have a mount of it that is attached nowhere. */
static int open_in_own_fusectl(const char *name)
{
    const int top = pfs_detached_mount_create("fusectl");
    const int fd = top < 0 ? -1 : openat(top, name, O_WRONLY | O_CLOEXEC);

    pfs_close_quietly(top);
    return fd;
}

int pfs_connection_open(const char *device, const char *name)
{
    char path[sizeof(CONNECTIONS) + 64];
    unsigned minor;
    int fd;

    if (sscanf(device, "0:%u", &minor) != 1)
        return -1;
    snprintf(path, sizeof(path), CONNECTIONS "/%u/%s", minor, name);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    return fd >= 0 ? fd : open_in_own_fusectl(path + sizeof(CONNECTIONS));
}

/* A connection that lives after the file was opened still had its number then. */
void pfs_connection_abort(const char *device, int fuse_fd)
{
    const int fd = pfs_connection_open(device, "abort");

    if (!pfs_connection_has_ended(fuse_fd) && write(fd, "1", 1) != 1)
        pfs_log_warn("mount", "the connection of device %s can't be aborted", device);
    pfs_close_quietly(fd);
}

/* --- holders ---------------------------------------------------------------------------------- */

/* A socket's name is limited to 107 bytes, so use the directory's descriptor and not its path. */
static struct sockaddr_un address(int dir, const char *name)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};

    snprintf(a.sun_path, sizeof(a.sun_path), "/proc/self/fd/%d/%.80s", dir, name);
    return a;
}

/* It gets its name only when it listens, so one that refuses is dead. */
int pfs_spare_listen(const char *dir, const char *who, int *listener)
{
    const struct pfs_path name = pfs_path(".held.%s.%016llx", who, (long long)pfs_random_id());
    const int at = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int fd = at < 0 ? -1 : socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    const struct sockaddr_un a = address(at, name.s);
    int err = 0;

    if (fd < 0 || fchmod(fd, 0600) != 0 || bind(fd, (const struct sockaddr *)&a, sizeof(a)) != 0 ||
        listen(fd, SOMAXCONN) != 0 || renameat(at, name.s, at, name.s + 1) != 0) {
        err = pfs_fail_errno(errno, "a socket in %s", dir);
        (void)unlinkat(at, name.s, 0);
        pfs_close_quietly(fd);
    }
    pfs_close_quietly(at);
    *listener = err ? -1 : fd;
    return err;
}

/* The socket's address still has the name that it was bound to, with the dot. */
bool pfs_spare_is_removed(const char *dir, int listener)
{
    struct sockaddr_un a = {0};
    const char *name;

    if (getsockname(listener, (struct sockaddr *)&a, &(socklen_t){sizeof(a) - 1}) != 0)
        return false;
    name = strstr(a.sun_path, "/.held.");
    return name && access(pfs_path("%s/%s", dir, name + 2).s, F_OK) != 0 && errno == ENOENT;
}

void pfs_spare_give(int listener, const struct pfs_spare_fds *spare)
{
    const size_t len = spare->n * sizeof(int);
    union fd_message with = {.bytes = {0}};
    struct iovec iov = {(char[]){'H'}, 1};
    const struct msghdr msg = {
        .msg_iov = &iov, .msg_iovlen = 1, .msg_control = &with, .msg_controllen = CMSG_SPACE(len)};
    int fd;

    with.head = (struct cmsghdr){
        .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS, .cmsg_len = CMSG_LEN(len)};
    memcpy(with.bytes + CMSG_LEN(0), spare->fds, len);
    while ((fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK)) >= 0) {
        (void)!sendmsg(fd, &msg, MSG_NOSIGNAL);
        close(fd);
    }
}

void pfs_spare_close(struct pfs_spare_fds *spare)
{
    while (spare->n > 0)
        close(spare->fds[--spare->n]);
}

/* Errors: also PFS_ECHANGED the holder has hung up without an answer. */
static int receive(int fd, struct pfs_spare_fds *out)
{
    union fd_message with;
    struct iovec iov = {(char[]){0}, 1};
    struct msghdr msg = {
        .msg_iov = &iov, .msg_iovlen = 1, .msg_control = &with, .msg_controllen = sizeof(with)};
    ssize_t got;
    int err;

    (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, ANSWER_MS);
    got = recvmsg(fd, &msg, MSG_CMSG_CLOEXEC);
    if (got == 0 || (got < 0 && errno == ECONNRESET))
        return PFS_ECHANGED;
    if (got != 1 || !CMSG_FIRSTHDR(&msg))
        return PFS_EAGAIN;
    out->n = (unsigned)((with.head.cmsg_len - CMSG_LEN(0)) / sizeof(int));
    memcpy(out->fds, with.bytes + CMSG_LEN(0), out->n * sizeof(int));
    err = out->n == 0 || msg.msg_flags & MSG_CTRUNC ? PFS_EAGAIN
          : pfs_connection_has_ended(out->fds[0])   ? PFS_ENOENT
                                                    : 0;
    if (err)
        pfs_spare_close(out);
    return err;
}

static int ask(int dir, const char *name, struct pfs_spare_fds *out)
{
    const struct sockaddr_un a = address(dir, name);
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int err = PFS_EAGAIN;

    if (fd >= 0 && connect(fd, (const struct sockaddr *)&a, sizeof(a)) == 0) {
        err = receive(fd, out);
    } else if (errno == ECONNREFUSED || errno == ENOENT) {
        (void)unlinkat(dir, name, 0);
        err = PFS_ENOENT;
    }
    pfs_close_quietly(fd);
    return err;
}

/* A holder that ends may drop a connection that it has accepted, and then one that it hasn't. After
 * that it refuses. */
static int fetch_from(int dir, const char *name, struct pfs_spare_fds *out)
{
    int err = PFS_ECHANGED;

    for (int attempt = 0; attempt < 3 && err == PFS_ECHANGED; attempt++)
        err = ask(dir, name, out);
    return err == PFS_ECHANGED ? PFS_EAGAIN : err;
}

int pfs_spare_fetch(const char *dir, const char *who, struct pfs_spare_fds *out)
{
    const struct pfs_path prefix = pfs_path("held.%s%s", who ? who : "", who ? "." : "");
    DIR *list = opendir(dir);
    const struct dirent *entry;
    int err = list || errno == ENOENT ? PFS_ENOENT : PFS_EAGAIN;

    out->n = 0;
    while (list && err && (entry = readdir(list)) != NULL) {
        const int result = strncmp(entry->d_name, prefix.s, strlen(prefix.s)) == 0
                               ? fetch_from(dirfd(list), entry->d_name, out)
                               : PFS_ENOENT;

        err = result == PFS_ENOENT ? err : result;
    }
    if (list)
        closedir(list);
    if (err == PFS_EAGAIN)
        return pfs_fail(err, "a process that holds the mount's connection doesn't answer");
    return err ? pfs_fail(err, "no process holds the mount's connection") : 0;
}
