/* Reads the kernel's tables of TCP sockets in /proc/net, and finds the sockets of a process. */
#ifndef PFS_NET_PROC_SOCKETS_H
#define PFS_NET_PROC_SOCKETS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* One end of a connection. An IPv4 address is mapped to IPv6. */
struct pfs_tcp_end {
    uint32_t ip[4]; /* as in struct in6_addr */
    unsigned port;
};

struct pfs_tcp_socket {
    struct pfs_tcp_end local, remote;
    unsigned uid;
    unsigned long inode; /* 0: no process has it open any more, and it seems to be root's */
};

/* Find the socket at the other end of the connection `fd`. Returns false if the connection is
 * closed, or comes from another machine. */
bool pfs_tcp_find_peer(int fd, struct pfs_tcp_socket *out);

/* Call `cb` for each socket that listens. */
void pfs_tcp_each_listener(void (*cb)(void *ctx, const struct pfs_tcp_socket *socket), void *ctx);

/* Whether a process has the socket with this inode open. */
bool pfs_process_has_socket(pid_t pid, unsigned long inode);

#endif
