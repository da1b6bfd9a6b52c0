/* Decodes the destination of a connect() call, and compares it with servers that are known by name.
 * Names are resolved, but nothing is ever sent to the address itself. Threads: any. */
#ifndef PFS_APPS_REHEARSE_GUARD_DESTINATION_H
#define PFS_APPS_REHEARSE_GUARD_DESTINATION_H

#include <netinet/in.h>

#include "apps/rehearse/guard/server_names.h"

/* An IP or Unix socket address. For any other address family, such as netlink, neither `port` nor
 * `path` is set. */
struct pfs_destination {
    struct in6_addr ip; /* IPv4 is mapped; all spellings of localhost become 127.0.0.1 */
    unsigned port;
    char path[112]; /* of a Unix socket; an abstract one begins with @ */
};

/* Decode an address whose unused bytes are zeros. */
struct pfs_destination pfs_destination_of(const struct sockaddr_storage *address);
/* IP:PORT, or the path. */
struct pfs_path pfs_destination_text(const struct pfs_destination *d);
/* Whether its IP address is one of this machine's. */
bool pfs_destination_is_local(const struct pfs_destination *d);

enum pfs_destination_match {
    PFS_DESTINATION_DIFFERS,
    /* The port is the same, and the name can't be resolved, or both addresses are local. */
    PFS_DESTINATION_MAY_MATCH,
    PFS_DESTINATION_MATCHES,
};
/* Compare `d` with `address`, which is HOST:PORT or a socket's path. May wait for a name server, if
 * the ports agree. */
enum pfs_destination_match pfs_destination_compare(const struct pfs_destination *d,
                                                   const char *address);
/* Whether two addresses, each HOST:PORT or a socket's path, lead to the same destination. */
bool pfs_destination_is_same(const char *a, const char *b);

#endif
