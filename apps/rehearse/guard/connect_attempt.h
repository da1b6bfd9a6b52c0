/* Finds out what is known about the destination of one connect() call, and words its refusal.
 * Threads: any; it reads only the guard's settings. */
#ifndef PFS_APPS_REHEARSE_GUARD_CONNECT_ATTEMPT_H
#define PFS_APPS_REHEARSE_GUARD_CONNECT_ATTEMPT_H

#include "apps/rehearse/guard/connect_filter.h"
#include "apps/rehearse/guard/connection_guard.h"
#include "apps/rehearse/guard/destination.h"
#include "apps/rehearse/guard/guard_rules.h"

struct pfs_connect_attempt {
    struct pfs_destination to;
    struct pfs_connect_facts facts;
    struct pfs_path program;
    const char *origin;       /* of the known server that fits best; or NULL */
    bool is_exact;            /* it is that server for certain */
    struct pfs_path settings; /* that have this address, with commas */
};

/* Fill in a zeroed attempt. This may wait for a name server. */
void pfs_attempt_examine(const struct pfs_guard *g, const struct pfs_connect_call *call,
                         struct pfs_connect_attempt *a);
/* Say why the attempt is refused, and what the user can do. */
struct pfs_guard_refusal pfs_attempt_refusal(const struct pfs_connect_attempt *a,
                                             enum pfs_connect_ruling ruling);

#endif
