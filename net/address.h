/* Addresses, "host:port" or "[::1]:port": listening on them, and connecting to them. */
#ifndef PFS_NET_ADDRESS_H
#define PFS_NET_ADDRESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/err.h"

#define PFS_HOST_MAX 112

/* Split an address; host is without brackets. Errors: PFS_EINVAL. */
int pfs_address_split(const char *address, char host[PFS_HOST_MAX], char port[8]) PFS_MUST_USE;

/* Whether the address is only reachable from this machine (127.0.0.0/8, ::1, localhost). */
bool pfs_address_is_loopback(const char *address);

/* Check an address at which a server is to listen without TLS: it must be on loopback, unless the
 * user has given --insecure. Errors: PFS_EPERM, with that option and an alternative. */
int pfs_address_check_plain(const char *address, bool insecure) PFS_MUST_USE;

/* Open a nonblocking listening socket (host "*": on all addresses, IPv6 and IPv4; port 0: any free
 * one). Errors: PFS_EINVAL, PFS_ENOENT, PFS_EBUSY the port is taken, PFS_EACCES, PFS_EIO. */
int pfs_address_listen(const char *address, int *fd_out) PFS_MUST_USE;

/* Format a socket's local address, or its peer's if `other` is set, as "127.0.0.1:5454". */
void pfs_address_print(int fd, bool other, char *text, size_t size);

/* Set options for all connections: no delay, and an error within a minute if the peer is gone. */
void pfs_address_tune(int fd);

/* --- connecting ------------------------------------------------------------------------------- */

#define PFS_DIAL_MAX     6    /* how many addresses of a name are tried */
#define PFS_DIAL_TRY_MS  2500 /* timeout per address, if another is left to try */
#define PFS_DIAL_POLL_MS 2    /* how often an event loop asks whether a name is resolved */

/* A connection attempt. All addresses of a name are tried in turn on the same socket, so that it
 * stays in its epoll set. */
struct pfs_dial {
    int fd; /* nonblocking, close-on-exec */
    unsigned n, at;
    uint64_t next_ms; /* when to try the next address; 0: not set yet */
    bool failed;      /* the current address failed immediately */
    int errnum;       /* why the last attempt failed */
    struct sockaddr_storage addresses[PFS_DIAL_MAX];
};

/* Resolve the name (resolve.h; blocks only for the first lookup of a name), and begin to connect.
 * Ownership: the caller closes dial->fd. Errors: PFS_EINVAL; PFS_ENOENT the name is unknown, or not
 * resolved yet; PFS_ENOMEM; PFS_EIO. */
int pfs_dial_begin(const char *address, struct pfs_dial *dial) PFS_MUST_USE;
/* For event loops: whether pfs_dial_begin() would block, or use addresses that may be out of date.
 * If so, the name is being resolved in the background. */
bool pfs_dial_would_block(const char *address);

/* Continue connecting. Returns 1 if connected, 0 if not yet (wait for EPOLLOUT), or PFS_EIO with
 * the last reason if no address answers. */
int pfs_dial_step(struct pfs_dial *dial, uint64_t now_ms) PFS_MUST_USE;

#endif
