#include "net/local_user.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* An address as in /proc/net/tcp6: words in this machine's byte order. */
struct end {
    uint32_t ip[4];
    unsigned port;
};

static struct end end_of(const struct sockaddr_storage *at)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)at;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)(const void *)at;
    struct end end = {.ip = {0, 0, htonl(0xffff), 0}};

    if (at->ss_family == AF_INET)
        end.ip[3] = v4->sin_addr.s_addr;
    else
        memcpy(end.ip, &v6->sin6_addr, sizeof(end.ip));
    end.port = ntohs(at->ss_family == AF_INET ? v4->sin_port : v6->sin6_port);
    return end;
}

/* "0100007F:1538", or with four words. */
static bool is_end(const char *text, const struct end *end)
{
    char wanted[48];
    const bool v4 = strcspn(text, ":") == 8;

    if (v4 && (end->ip[0] || end->ip[1] || end->ip[2] != htonl(0xffff)))
        return false;
    if (v4)
        snprintf(wanted, sizeof(wanted), "%08X:%04X", end->ip[3], end->port);
    else
        snprintf(wanted, sizeof(wanted), "%08X%08X%08X%08X:%04X", end->ip[0], end->ip[1],
                 end->ip[2], end->ip[3], end->port);
    return strcmp(text, wanted) == 0;
}

static int search_table(const char *path, const struct end *theirs, const struct end *ours,
                        uid_t *out)
{
    char line[512], local[48], remote[48];
    unsigned long inode;
    unsigned uid;
    int err = PFS_ENOENT;
    FILE *f = fopen(path, "re");

    if (!f)
        return pfs_fail_errno(errno, "%s", path);
    while (err && fgets(line, sizeof(line), f))
        /* A connection that no process has open any more has no inode, and seems to be root's. */
        if (sscanf(line, " %*[^:]: %47s %47s %*s %*s %*s %*s %u %*s %lu", local, remote, &uid,
                   &inode) == 4 &&
            inode != 0 && is_end(local, theirs) && is_end(remote, ours)) {
            *out = uid;
            err = 0;
        }
    fclose(f);
    return err;
}

/* Ask for this one socket, by sock_diag(7). The lists in /proc take milliseconds, and more with
 * each connection of the last minute. False: they must decide, as where netlink is forbidden. */
static bool look_up(const struct end *theirs, const struct end *ours, uid_t *out)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } ask = {
        {.nlmsg_len = sizeof(ask), .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
        {.sdiag_family = AF_INET6, .sdiag_protocol = IPPROTO_TCP}};
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body;
    } answer;
    struct inet_diag_sockid *id = &ask.body.id;
    const int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
    bool answered;

    if (fd < 0)
        return false;
    memcpy(id->idiag_src, theirs->ip, sizeof(theirs->ip));
    memcpy(id->idiag_dst, ours->ip, sizeof(ours->ip));
    id->idiag_sport = htons((uint16_t)theirs->port);
    id->idiag_dport = htons((uint16_t)ours->port);
    id->idiag_cookie[0] = id->idiag_cookie[1] = INET_DIAG_NOCOOKIE;
    answered = send(fd, &ask, sizeof(ask), 0) == (ssize_t)sizeof(ask) &&
               recv(fd, &answer, sizeof(answer), 0) == (ssize_t)sizeof(answer);
    close(fd);
    if (!answered || answer.head.nlmsg_type != SOCK_DIAG_BY_FAMILY)
        return false;
    /* Without such a connection, the kernel describes a listener on that port. */
    if (answer.body.id.idiag_dport != id->idiag_dport || answer.body.idiag_inode == 0)
        return false;
    *out = answer.body.idiag_uid;
    return true;
}

int pfs_local_user(int fd, uid_t *out)
{
    struct sockaddr_storage at[2] = {0};
    socklen_t len[2] = {sizeof(at[0]), sizeof(at[1])};
    struct end theirs, ours;
    int err;

    if (access("/proc/net/tcp", R_OK) != 0)
        return pfs_fail(PFS_EIO, "/proc/net/tcp can't be read");
    if (getpeername(fd, (struct sockaddr *)&at[0], &len[0]) != 0 ||
        getsockname(fd, (struct sockaddr *)&at[1], &len[1]) != 0)
        return pfs_fail(PFS_ENOENT, "the connection is closed");
    theirs = end_of(&at[0]);
    ours = end_of(&at[1]);
    if (look_up(&theirs, &ours, out))
        return 0;
    err = search_table("/proc/net/tcp", &theirs, &ours, out);
    if (err == PFS_ENOENT) /* no IPv6, no file */
        err = search_table("/proc/net/tcp6", &theirs, &ours, out);
    return err;
}
