#include "fs/mount/invalidator.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/detach.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/mount/handover.h"
#include "fs/mount/spare_fds.h"
#include "fs/mount/supervisor.h"

#define PROCESS_NAME "pagefs-inval"

/* As the kernel takes it. */
struct notification {
    struct fuse_out_header head;
    union {
        struct fuse_notify_inval_inode_out inode;
        struct {
            struct fuse_notify_inval_entry_out entry;
            char name[NAME_MAX + 1];
        };
    };
};

/* What is sent with each one. */
struct descriptors {
    int fuse;
    int abort; /* the connection's file in fusectl; -1: none */
};

union fd_message {
    struct cmsghdr head;
    char bytes[CMSG_SPACE(sizeof(struct descriptors))];
};

static int write_to_kernel(int fuse_fd, const struct notification *n)
{
    return write(fuse_fd, n, n->head.len) >= 0 || errno == ENOENT ? 0 : -errno;
}

static void close_both(struct descriptors *fds)
{
    if (fds->fuse >= 0)
        close(fds->fuse);
    if (fds->abort >= 0)
        close(fds->abort);
    *fds = (struct descriptors){-1, -1};
}

/* --- the child -------------------------------------------------------------------------------- */

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static struct descriptors in_use = {-1, -1}; /* during a notification; changed under mu */

/* Answer as the kernel does for a dead mount, until the connection or this process ends. */
static void fail_requests(int fuse_fd)
{
    static union {
        struct fuse_in_header head;
        char bytes[PFS_REQUEST_BYTES];
    } request;

    while (read(fuse_fd, &request, sizeof(request)) >= 0 || errno == EINTR || errno == ENOENT) {
        const struct fuse_out_header answer = {
            .len = sizeof(answer), .error = -ENOTCONN, .unique = request.head.unique};

        (void)!write(fuse_fd, &answer, sizeof(answer));
    }
}

/* The lifeline's lock is free when no process is left that could answer a request. */
static void *await_death(void *arg)
{
    const int *lifeline = arg;
    int fuse_fd;

    while (flock(*lifeline, LOCK_SH) != 0)
        if (errno != EINTR)
            return NULL;
    pthread_mutex_lock(&mu);
    if (in_use.fuse < 0)
        _exit(0);
    if (in_use.abort >= 0)
        (void)!write(in_use.abort, "1", 1);
    fuse_fd = dup(in_use.fuse);
    pthread_mutex_unlock(&mu);
    fail_requests(fuse_fd);
    _exit(0);
}

static void notify_next(int channel)
{
    struct notification n;
    union fd_message with;
    struct iovec iov = {&n, sizeof(n)};
    struct msghdr msg = {
        .msg_iov = &iov, .msg_iovlen = 1, .msg_control = &with, .msg_controllen = sizeof(with)};
    int result;

    if (recvmsg(channel, &msg, 0) <= 0 || !CMSG_FIRSTHDR(&msg))
        _exit(0);
    pthread_mutex_lock(&mu);
    memcpy(&in_use, with.bytes + CMSG_LEN(0), with.head.cmsg_len - CMSG_LEN(0));
    pthread_mutex_unlock(&mu);
    result = write_to_kernel(in_use.fuse, &n);
    pthread_mutex_lock(&mu);
    close_both(&in_use);
    pthread_mutex_unlock(&mu);
    (void)!send(channel, &result, sizeof(result), MSG_NOSIGNAL);
}

/* Whoever looks for the mount by its name or its arguments, or kills it so, must not find this. */
static void take_own_name(void)
{
    const int fd = open("/proc/self/cmdline", O_RDONLY);
    char part[4096];
    size_t len = 0;
    ssize_t n;

    while ((n = read(fd, part, sizeof(part))) > 0)
        len += (size_t)n;
    close(fd);
    memset(program_invocation_name, 0, len);
    snprintf(program_invocation_name, len, PROCESS_NAME);
    prctl(PR_SET_NAME, PROCESS_NAME);
}

/* It keeps nothing of the mount's: no lock, socket, terminal or directory. */
static _Noreturn void run_child(int channel, int lifeline)
{
    sigset_t all;

    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    if (pfs_handover) /* the mapping would hold the lifeline's lock */
        munmap(pfs_handover, (size_t)lseek(lifeline, 0, SEEK_END));
    take_own_name();
    if (pfs_thread_start(NULL, "lifeline", await_death, &lifeline) != 0)
        _exit(1);
    for (;;)
        notify_next(channel);
}

/* --- the mount's side ------------------------------------------------------------------------- */

static pid_t child;
static int to_child = -1;
static int own_lifeline = -1; /* if there is no supervisor */
static struct descriptors connection = {-1, -1};

/* Another open file description of the same file. */
static int open_again(int fd)
{
    char path[32];

    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return open(path, O_RDWR | O_CLOEXEC);
}

/* The lifeline is a locked file that all processes share which do or will answer requests. */
int pfs_invalidator_start(void)
{
    const char *what = "starting the process that notifies the kernel";
    int lifeline = pfs_supervisor_memory(), ends[2] = {-1, -1}, other, err = 0;

    if (lifeline < 0)
        lifeline = own_lifeline = memfd_create("pagefs-lifeline", MFD_CLOEXEC);
    other = lifeline < 0 || flock(lifeline, LOCK_EX) != 0 ? -1 : open_again(lifeline);
    if (other < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        err = pfs_fail_errno(errno, "%s", what);
    } else {
        child = pfs_detach(&(struct pfs_detach){.what = what,
                                                .inherit = PFS_INHERIT_SIGNALS,
                                                .keep_fds = (const int[]){ends[1], other},
                                                .n_keep_fds = 2});
        if (child == 0)
            run_child(ends[1], other);
        if (child < 0)
            err = child;
    }
    to_child = ends[0];
    close_both(&(struct descriptors){ends[1], other});
    if (err)
        pfs_invalidator_stop();
    return err;
}

static void end_child(void)
{
    if (to_child >= 0) {
        shutdown(to_child, SHUT_RDWR);
        close(to_child);
    }
    while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR)
        continue;
    to_child = -1;
    child = 0;
}

void pfs_invalidator_stop(void)
{
    end_child();
    close_both(&connection);
    if (own_lifeline >= 0)
        close(own_lifeline);
    own_lifeline = -1;
}

/* A mount that was handed its descriptor may be unable to open the device, and has no clone. */
void pfs_invalidator_attach(int fuse_fd)
{
    uint32_t original = (uint32_t)fuse_fd;

    connection.fuse = open_again(fuse_fd);
    if (connection.fuse >= 0 && ioctl(connection.fuse, FUSE_DEV_IOC_CLONE, &original) == 0)
        return;
    close_both(&connection);
    connection.fuse = fcntl(fuse_fd, F_DUPFD_CLOEXEC, 0);
}

bool pfs_invalidator_allow_uring(const char *device)
{
    connection.abort = pfs_connection_open(device, "abort");
    return connection.abort >= 0;
}

static bool ask_child(struct notification *n, int *result)
{
    const size_t fds_len = connection.abort < 0 ? sizeof(int) : sizeof(connection);
    union fd_message with = {.bytes = {0}};
    struct iovec iov = {n, n->head.len};
    const struct msghdr msg = {.msg_iov = &iov,
                               .msg_iovlen = 1,
                               .msg_control = &with,
                               .msg_controllen = CMSG_SPACE(fds_len)};

    with.head = (struct cmsghdr){
        .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS, .cmsg_len = CMSG_LEN(fds_len)};
    memcpy(with.bytes + CMSG_LEN(0), &connection, fds_len);
    return TEMP_FAILURE_RETRY(sendmsg(to_child, &msg, MSG_NOSIGNAL)) > 0 &&
           TEMP_FAILURE_RETRY(recv(to_child, result, sizeof(*result), 0)) == sizeof(*result);
}

/* Without the child, a stale cache would be worse than the risk of a hang. */
static int notify(struct notification *n, enum fuse_notify_code code, size_t body_len)
{
    int result;

    if (connection.fuse < 0)
        return 0;
    n->head = (struct fuse_out_header){.len = (uint32_t)(sizeof(n->head) + body_len),
                                       .error = (int32_t)code};
    if (to_child >= 0) {
        if (ask_child(n, &result))
            return result;
        pfs_log_warn("mount",
                     "process %d (" PROCESS_NAME ") is gone: if this mount is killed and hangs, "
                     "end it with `umount -f`",
                     (int)child);
        end_child();
    }
    return write_to_kernel(connection.fuse, n);
}

int pfs_invalidate_name(uint64_t dir, const char *name)
{
    const size_t len = strlen(name);
    struct notification n = {.entry = {.parent = dir, .namelen = (uint32_t)len}};

    if (len > NAME_MAX)
        return -ENAMETOOLONG;
    memcpy(n.name, name, len + 1);
    return notify(&n, FUSE_NOTIFY_INVAL_ENTRY, sizeof(n.entry) + len + 1);
}

int pfs_invalidate_inode(uint64_t node, uint64_t off, uint64_t len)
{
    struct notification n = {.inode = {.ino = node, .off = (int64_t)off, .len = (int64_t)len}};

    return notify(&n, FUSE_NOTIFY_INVAL_INODE, sizeof(n.inode));
}
