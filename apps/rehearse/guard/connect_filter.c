#include "apps/rehearse/guard/connect_filter.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/path.h"
#include "base/proc_files.h"

#define WAIT_KILLABLE (1U << 5) /* SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, from Linux 5.19 on */
#define X32_CALLS     0x40000000
#define NO_CALL       (X32_CALLS - 1)

enum { I386_SOCKETCALL = 102, SOCKETCALL_CONNECT = 3 };

/* --- the filter ------------------------------------------------------------------------------- */

#define LOAD(field)      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define RETURN(action)   BPF_STMT(BPF_RET | BPF_K, action)
#define FAIL(errnum)     (SECCOMP_RET_ERRNO | (errnum))
#define IF(op, k, steps) BPF_JUMP(BPF_JMP | (op) | BPF_K, k, 0, steps) /* or skip the steps */

/* These take two steps and five. An argument's lower half comes first. */
#define ON_CALL(op, call, action) IF(op, call, 1), RETURN(action)
#define ON_ARGUMENT(call, i, op, k, action)                                                        \
    IF(BPF_JEQ, call, 4), LOAD(args[i]), IF(op, k, 1), RETURN(action), RETURN(SECCOMP_RET_ALLOW)

/* io_uring and TCP Fast Open connect without connect(). They fail as on a kernel that lacks them,
 * so programs fall back. io_uring_setup has the same number everywhere. */
/* clang-format off */
#define ABI(id, connect, socketcall, sendto, sendmsg, sendmmsg)                                    \
    IF(BPF_JEQ, id, 1 + 3 * 2 + 4 * 5 + 1),                                                        \
    LOAD(nr),                                                                                      \
    ON_CALL(BPF_JEQ, connect, SECCOMP_RET_USER_NOTIF),                                             \
    ON_CALL(BPF_JEQ, SYS_io_uring_setup, FAIL(ENOSYS)),                                            \
    ON_CALL(BPF_JGE, X32_CALLS, FAIL(ENOSYS)),                                                     \
    ON_ARGUMENT(socketcall, 0, BPF_JEQ, SOCKETCALL_CONNECT, SECCOMP_RET_USER_NOTIF),               \
    ON_ARGUMENT(sendto, 3, BPF_JSET, MSG_FASTOPEN, FAIL(EOPNOTSUPP)),                              \
    ON_ARGUMENT(sendmsg, 2, BPF_JSET, MSG_FASTOPEN, FAIL(EOPNOTSUPP)),                             \
    ON_ARGUMENT(sendmmsg, 3, BPF_JSET, MSG_FASTOPEN, FAIL(EOPNOTSUPP)),                            \
    RETURN(SECCOMP_RET_ALLOW)
/* clang-format on */

static struct sock_filter steps[] = {
    LOAD(arch),
#if defined(__x86_64__)
    ABI(AUDIT_ARCH_X86_64, SYS_connect, NO_CALL, SYS_sendto, SYS_sendmsg, SYS_sendmmsg),
    ABI(AUDIT_ARCH_I386, 362, I386_SOCKETCALL, 369, 370, 345),
#elif defined(__AARCH64EL__)
    ABI(AUDIT_ARCH_AARCH64, SYS_connect, NO_CALL, SYS_sendto, SYS_sendmsg, SYS_sendmmsg),
    ABI(AUDIT_ARCH_ARM, 283, NO_CALL, 290, 296, 374),
#endif
    RETURN(SECCOMP_RET_ALLOW), /* another processor, on which the check fails */
};

/* With WAIT_KILLABLE, a signal doesn't interrupt a call that we are deciding on. */
static int load_filter(void)
{
    const struct sock_fprog filter = {.len = sizeof(steps) / sizeof(*steps), .filter = steps};
    const unsigned flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    long fd = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags | WAIT_KILLABLE, &filter);

    if (fd < 0 && errno == EINVAL)
        fd = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
    return (int)fd;
}

/* --- passing the listener --------------------------------------------------------------------- */

struct handover {
    pid_t child;
    struct iovec data;
    struct msghdr message;
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static struct cmsghdr *init_handover(struct handover *h)
{
    *h = (struct handover){.child = getpid(), .data = {&h->child, sizeof(h->child)}};
    h->message = (struct msghdr){.msg_iov = &h->data,
                                 .msg_iovlen = 1,
                                 .msg_control = h->control,
                                 .msg_controllen = sizeof(h->control)};
    return (struct cmsghdr *)h->control;
}

bool pfs_connect_filter_install(int channel)
{
    struct handover h;
    struct cmsghdr *header = init_handover(&h);
    int listener = load_filter();
    bool is_sent;

    if (listener < 0 && errno == EACCES && prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0)
        listener = load_filter();
    if (listener < 0)
        return false;
    header->cmsg_len = CMSG_LEN(sizeof(listener));
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    memcpy(CMSG_DATA(header), &listener, sizeof(listener));
    is_sent = sendmsg(channel, &h.message, MSG_NOSIGNAL) > 0;
    pfs_close_quietly(listener);
    return is_sent;
}

int pfs_connect_filter_accept(int channel, pid_t *child)
{
    struct handover h;
    const struct cmsghdr *header = init_handover(&h);
    int listener = -1;

    if (TEMP_FAILURE_RETRY(recvmsg(channel, &h.message, MSG_CMSG_CLOEXEC)) > 0 &&
        header->cmsg_type == SCM_RIGHTS) {
        memcpy(&listener, CMSG_DATA(header), sizeof(listener));
        *child = h.child;
    }
    return listener;
}

/* --- calls ------------------------------------------------------------------------------------ */

static bool read_memory(pid_t thread, uint64_t from, void *to, size_t len)
{
    const struct iovec ours = {to, len}, theirs = {(void *)(uintptr_t)from, len};

    return process_vm_readv(thread, &ours, 1, &theirs, 1, 0) == (ssize_t)len;
}

static bool is_udp(pid_t thread, int fd)
{
    char protocol[32] = "";

    (void)getxattr(pfs_path("/proc/%d/fd/%d", (int)thread, fd).s, "system.sockprotoname", protocol,
                   sizeof(protocol) - 1);
    return strncmp(protocol, "UDP", 3) == 0;
}

static void decode_call(struct seccomp_notif *n, struct pfs_connect_call *call)
{
    enum { FD, ADDRESS, LENGTH, ARGUMENTS };
    uint32_t packed[ARGUMENTS], len;

    *call = (struct pfs_connect_call){.id = n->id, .thread = (pid_t)n->pid};
    if (n->data.arch == AUDIT_ARCH_I386 && n->data.nr == I386_SOCKETCALL) {
        if (!read_memory(call->thread, n->data.args[1], packed, sizeof(packed)))
            return;
        for (unsigned i = 0; i < ARGUMENTS; i++)
            n->data.args[i] = packed[i];
    }
    len = (uint32_t)n->data.args[LENGTH];
    if (len <= sizeof(call->address))
        call->is_readable = read_memory(call->thread, n->data.args[ADDRESS], &call->address, len);
    call->fd = (int)n->data.args[FD];
    call->is_datagram = is_udp(call->thread, call->fd);
}

bool pfs_connect_filter_next(int listener, int channel, struct pfs_connect_call *call)
{
    for (;;) {
        struct pollfd fds[] = {{listener, POLLIN, 0}, {channel, POLLIN, 0}};
        struct seccomp_notif n = {0};

        if (TEMP_FAILURE_RETRY(poll(fds, 2, -1)) < 0 || fds[1].revents)
            return false;
        if (!(fds[0].revents & POLLIN) && (fds[0].revents & (POLLHUP | POLLNVAL)))
            return false;
        if (!(fds[0].revents & POLLIN))
            continue;
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &n) != 0) {
            if (errno != ENOENT && errno != EINTR) /* ENOENT: a signal has ended the call */
                return false;
            continue;
        }
        decode_call(&n, call);
        /* If the call has ended since, what we have read may be anything. */
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_ID_VALID, &n.id) == 0 || errno != ENOENT)
            return true;
    }
}

static bool send_answer(int listener, struct seccomp_notif_resp answer)
{
    return TEMP_FAILURE_RETRY(ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer)) == 0;
}

bool pfs_connect_filter_finish(int listener, const struct pfs_connect_call *call, int errnum)
{
    return send_answer(listener, (struct seccomp_notif_resp){.id = call->id, .error = -errnum});
}

bool pfs_connect_filter_answer(int listener, const struct pfs_connect_call *call, bool passes)
{
    const struct seccomp_notif_resp go_on = {.id = call->id,
                                             .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};

    return passes ? send_answer(listener, go_on)
                  : pfs_connect_filter_finish(listener, call, EACCES);
}

/* --- diverting -------------------------------------------------------------------------------- */

/* A descriptor of ours for the call's socket; or -1. pidfd_open() takes a process, not a thread. */
static int copy_descriptor(const struct pfs_connect_call *call)
{
    const int pidfd = (int)syscall(SYS_pidfd_open, pfs_proc_of_thread(call->thread), 0);
    const int fd = pidfd < 0 ? -1 : (int)syscall(SYS_pidfd_getfd, pidfd, call->fd, 0);

    pfs_close_quietly(pidfd);
    return fd;
}

int pfs_connect_filter_borrow(int listener, const struct pfs_connect_call *call)
{
    uint64_t id = call->id;
    const int fd = pfs_proc_shares_namespace(call->thread, "net") ? copy_descriptor(call) : -1;

    /* If the call has ended since, that may be another process's descriptor. */
    if (fd >= 0 && ioctl(listener, SECCOMP_IOCTL_NOTIF_ID_VALID, &id) == 0)
        return fd;
    pfs_close_quietly(fd);
    return -1;
}

int pfs_connect_filter_divert(int socket, unsigned port, unsigned *own_port)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } at = {0};
    socklen_t len = sizeof(at);
    const int off = 0;

    *own_port = 0;
    if (getsockname(socket, &at.any, &len) != 0)
        return errno;
    at.v4.sin_port = htons((uint16_t)port); /* at the same offset in both */
    if (at.any.sa_family == AF_INET6) {
        setsockopt(socket, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
        inet_pton(AF_INET6, "::ffff:127.0.0.1", &at.v6.sin6_addr);
    } else {
        at.v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    }
    const int errnum = connect(socket, &at.any, len) == 0 ? 0 : errno;

    if ((errnum == 0 || errnum == EINPROGRESS) && getsockname(socket, &at.any, &len) == 0)
        *own_port = ntohs(at.v4.sin_port);
    return errnum;
}

/* --- the check -------------------------------------------------------------------------------- */

static _Noreturn void trial_main(int channel)
{
    const struct sockaddr nowhere = {.sa_family = AF_UNSPEC};

    if (pfs_connect_filter_install(channel))
        (void)syscall(SYS_connect, -1, &nowhere, sizeof(nowhere));
    _exit(0);
}

/* Returns NULL, or what is wrong. */
static const char *supervise_trial(int listener, int channel)
{
    struct pfs_connect_call call;

    if (listener < 0)
        return "the kernel or the container refuses a seccomp filter with a listener";
    if (!pfs_connect_filter_next(listener, channel, &call))
        return "seccomp doesn't report connections on this machine";
    if (!call.is_readable)
        return "pagefs may not read its children's memory (see kernel.yama.ptrace_scope)";
    return pfs_connect_filter_answer(listener, &call, true) ? NULL : "that needs Linux 5.5";
}

int pfs_connect_filter_check(void)
{
    const char *problem;
    int ends[2], listener;
    pid_t child;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return pfs_fail(PFS_EIO, "creating a socket: %s", strerror(errno));
    child = fork();
    if (child == 0)
        trial_main(ends[1]);
    pfs_close_quietly(ends[1]);
    if (child < 0) {
        pfs_close_quietly(ends[0]);
        return pfs_fail(PFS_EIO, "starting a process: %s", strerror(errno));
    }
    listener = pfs_connect_filter_accept(ends[0], &child);
    problem = supervise_trial(listener, ends[0]);
    pfs_close_quietly(listener);
    close(ends[0]);
    (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    return problem ? pfs_fail(PFS_EPERM, "%s", problem) : 0;
}
