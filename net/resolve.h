/* Resolves host names for event loops, which must not block while a name server is unavailable.
 *
 * Each name is resolved by a thread of its own, and the result is cached. Later requests get the
 * cached result at once, while the name is resolved again in the background. So requests
 * block only until the first answer for a name, and not for long, and old addresses keep working
 * without a name server. TLS verifies who answers at an address. */
#ifndef PFS_NET_RESOLVE_H
#define PFS_NET_RESOLVE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/err.h"

#define PFS_RESOLVE_MAX     8    /* addresses per name */
#define PFS_RESOLVE_WAIT_MS 2000 /* how long to wait for a name's first answer */
/* How long event loops wait, without blocking, for a refreshed answer. */
#define PFS_RESOLVE_AGAIN_MS 200

struct pfs_resolved {
    unsigned n;
    struct sockaddr_storage at[PFS_RESOLVE_MAX]; /* IPv6 and IPv4, with port 0 */
};

/* host: a name, or a numeric address. Threads: any. Errors: PFS_ENOENT there is no such name, or it
 * isn't resolved yet (try again); PFS_ENOMEM. */
int pfs_resolve(const char *host, struct pfs_resolved *out) PFS_MUST_USE;
/* Start resolving the name, unless that was done just now. Returns true if the caller should
 * postpone pfs_resolve(), which would block for the first answer, or return an answer that is being
 * refreshed. */
bool pfs_resolve_would_block(const char *host);

#endif
