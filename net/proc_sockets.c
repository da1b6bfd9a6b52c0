#include "net/proc_sockets.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/path.h"
#include "base/proc_files.h"

#define N_TABLES 2

static const char *const tables[N_TABLES] = {"/proc/net/tcp", "/proc/net/tcp6"};

static struct pfs_tcp_end end_of(const struct sockaddr_storage *at)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)at;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)(const void *)at;
    struct pfs_tcp_end end = {.ip = {0, 0, htonl(0xffff), 0}};

    if (at->ss_family == AF_INET)
        end.ip[3] = v4->sin_addr.s_addr;
    else
        memcpy(end.ip, &v6->sin6_addr, sizeof(end.ip));
    end.port = ntohs(at->ss_family == AF_INET ? v4->sin_port : v6->sin6_port);
    return end;
}

/* "0100007F:1538", or with four words, each in this machine's byte order. */
static bool parse_end(const char *text, struct pfs_tcp_end *end)
{
    uint32_t *ip = end->ip;

    *end = (struct pfs_tcp_end){.ip = {0, 0, htonl(0xffff), 0}};
    if (strcspn(text, ":") == 8)
        return sscanf(text, "%8x:%x", &ip[3], &end->port) == 2;
    return sscanf(text, "%8x%8x%8x%8x:%x", &ip[0], &ip[1], &ip[2], &ip[3], &end->port) == 5;
}

/* The columns: slot, local address, remote one, state, queues, timer, retries, uid, probes, inode.
 */
static bool next_row(struct pfs_proc_file *table, struct pfs_tcp_socket *s, unsigned *state)
{
    char local[48], remote[48];

    for (const char *line; (line = pfs_proc_next(table));)
        if (sscanf(line, "%*s %47s %47s %x %*s %*s %*s %u %*s %lu", local, remote, state, &s->uid,
                   &s->inode) == 5 &&
            parse_end(local, &s->local) && parse_end(remote, &s->remote))
            return true;
    return false;
}

/* Ask for this one socket, by sock_diag(7). The lists in /proc take milliseconds, and more with
 * each connection of the last minute. False: they must decide, as where netlink is forbidden. */
static bool look_up(struct pfs_tcp_socket *s)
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
    memcpy(id->idiag_src, s->local.ip, sizeof(s->local.ip));
    memcpy(id->idiag_dst, s->remote.ip, sizeof(s->remote.ip));
    id->idiag_sport = htons((uint16_t)s->local.port);
    id->idiag_dport = htons((uint16_t)s->remote.port);
    id->idiag_cookie[0] = id->idiag_cookie[1] = INET_DIAG_NOCOOKIE;
    answered = send(fd, &ask, sizeof(ask), 0) == (ssize_t)sizeof(ask) &&
               recv(fd, &answer, sizeof(answer), 0) == (ssize_t)sizeof(answer);
    close(fd);
    if (!answered || answer.head.nlmsg_type != SOCK_DIAG_BY_FAMILY)
        return false;
    /* Without such a connection, the kernel describes a listener on that port. */
    if (answer.body.id.idiag_dport != id->idiag_dport || answer.body.idiag_inode == 0)
        return false;
    s->uid = answer.body.idiag_uid;
    s->inode = answer.body.idiag_inode;
    return true;
}

static bool search_table(const char *path, struct pfs_tcp_socket *s)
{
    struct pfs_proc_file table = pfs_proc_open(path, '\n');
    struct pfs_tcp_socket row;
    bool found = false;

    for (unsigned state; !found && next_row(&table, &row, &state);)
        found = row.inode != 0 && memcmp(&row.local, &s->local, sizeof(row.local)) == 0 &&
                memcmp(&row.remote, &s->remote, sizeof(row.remote)) == 0;
    pfs_proc_close(&table);
    if (found)
        *s = row;
    return found;
}

bool pfs_tcp_find_peer(int fd, struct pfs_tcp_socket *out)
{
    struct sockaddr_storage theirs = {0}, ours = {0};

    if (getpeername(fd, (struct sockaddr *)&theirs, &(socklen_t){sizeof(theirs)}) != 0 ||
        getsockname(fd, (struct sockaddr *)&ours, &(socklen_t){sizeof(ours)}) != 0)
        return false;
    *out = (struct pfs_tcp_socket){.local = end_of(&theirs), .remote = end_of(&ours)};
    return look_up(out) || search_table(tables[0], out) || search_table(tables[1], out);
}

void pfs_tcp_each_listener(void (*cb)(void *ctx, const struct pfs_tcp_socket *socket), void *ctx)
{
    for (unsigned i = 0; i < N_TABLES; i++) {
        struct pfs_proc_file table = pfs_proc_open(tables[i], '\n');
        struct pfs_tcp_socket row;

        /* Listeners come first, and a busy server has many other rows. */
        for (unsigned state; next_row(&table, &row, &state) && state == TCP_LISTEN;)
            cb(ctx, &row);
        pfs_proc_close(&table);
    }
}

bool pfs_process_has_socket(pid_t pid, unsigned long inode)
{
    const struct pfs_path name = pfs_path("socket:[%lu]", inode);
    struct pfs_proc_list fds = pfs_proc_list_fds(pid);
    bool found = false;

    for (int fd; !found && pfs_proc_list_next(&fds, &fd);) {
        char target[64] = "";

        (void)!readlink(pfs_path("/proc/%d/fd/%d", (int)pid, fd).s, target, sizeof(target) - 1);
        found = strcmp(target, name.s) == 0;
    }
    pfs_proc_list_close(&fds);
    return found;
}
