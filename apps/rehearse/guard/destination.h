/* Decodes the destination of a connect() call, and compares it with addresses that the user names.
 * Names are resolved, but nothing is ever sent to the address itself. Threads: any. */
#ifndef PFS_APPS_REHEARSE_GUARD_DESTINATION_H
#define PFS_APPS_REHEARSE_GUARD_DESTINATION_H

#include <netinet/in.h>
#include <stdbool.h>

#include "base/path.h"

/* An IP or Unix socket address. For any other address family, such as netlink, neither `port` nor
 * `path` is set. */
struct pfs_destination {
    struct in6_addr ip; /* IPv4 is mapped; all spellings of localhost become 127.0.0.1 */
    unsigned port;
    char path[112]; /* of a Unix socket, as the caller spells it; an abstract one begins with @ */
    pid_t caller;   /* a relative path starts at this thread's working directory */
};

/* Decode an address whose unused bytes are zeros. */
struct pfs_destination pfs_destination_of(const struct sockaddr_storage *address, pid_t caller);
/* IP:PORT, or the absolute path. */
struct pfs_path pfs_destination_text(const struct pfs_destination *d);
/* Whether its IP address is one of this machine's. */
bool pfs_destination_is_local(const struct pfs_destination *d);
/* Whether `address`, which is HOST:PORT or a socket's path, leads to `d`. May wait for a name
 * server, if the ports agree. */
bool pfs_destination_matches(const struct pfs_destination *d, const char *address);

#endif
