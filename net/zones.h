/* Spreads servers over zones, and predicts what the loss of a zone would do. A zone is a group of
 * machines that may fail together. A server's zone is configured; "" means none. The decisions are
 * pure functions of their arguments. Threads: any. */
#ifndef PFS_NET_ZONES_H
#define PFS_NET_ZONES_H

#include <stdbool.h>

#include "base/err.h"
#include "base/path.h"

#define PFS_ZONE_MAX      64 /* with its final NUL */
#define PFS_ZONE_VARIABLE "PAGEFS_ZONE"
#define PFS_ZONED_MAX     32 /* maximum number of servers of one kind */

/* Check a zone's name, which may be whatever Kubernetes allows in a label. Errors: PFS_EINVAL. */
int pfs_zone_check(const char *name) PFS_MUST_USE;
/* The zone that the environment names; NULL: none. It isn't checked. */
const char *pfs_zone_from_environment(void);

/* Reorder the servers in `order`, which holds `n` indexes into `zones`, round-robin by zone: the
 * first server of each zone, then the second of each, and so on. The order is otherwise preserved.
 * Returns the number of distinct zones, not counting "". */
unsigned pfs_zones_alternate(const char *const *zones, unsigned *order, unsigned n);

/* --- the loss of a zone ----------------------------------------------------------------------- */

enum pfs_zoned_state {
    PFS_ZONED_THERE,
    PFS_ZONED_SILENT, /* it is unknown whether the server works */
    PFS_ZONED_GONE,   /* known to be unusable, like a safekeeper that has lost its disk */
};

/* The safekeepers of a volume, or its pageservers. The strings are borrowed. */
struct pfs_zoned_servers {
    unsigned n;
    struct pfs_zoned_server {
        const char *address, *zone;
        enum pfs_zoned_state state;
        /* Why the server is silent, such as "has a full disk"; NULL: it is unavailable. */
        const char *why;
    } at[PFS_ZONED_MAX];
};

enum pfs_zone_outcome {
    /* Service survives the loss of any one zone, wherever the servers without a zone are. */
    PFS_ZONE_SURVIVES,
    PFS_ZONE_UNKNOWN,
    PFS_ZONE_STOPS, /* the loss of a certain zone stops service, even if all silent servers work */
};

/* The effect of losing a zone. The pointers are borrowed from the `pfs_zoned_servers`. */
struct pfs_zone_verdict {
    const char *what; /* "commits" or "reads" */
    enum pfs_zone_outcome outcome;
    unsigned n_fatal; /* PFS_ZONE_STOPS: number of zones whose loss stops service */
    const char *fatal[2 * PFS_ZONED_MAX];
    /* PFS_ZONE_UNKNOWN: a server that is silent, or has no zone. */
    const struct pfs_zoned_server *doubt;
};

/* Whether any of the servers has a zone. */
bool pfs_zones_are_used(const struct pfs_zoned_servers *servers);

/* Decide whether commits survive the loss of a zone. They need a majority of the safekeepers. */
struct pfs_zone_verdict pfs_zones_judge_commits(const struct pfs_zoned_servers *safekeepers);
/* Decide whether reads survive the loss of a zone. They need a pageserver. A pageserver in the lost
 * zone may be the owner, and electing another owner also needs a majority of the safekeepers. */
struct pfs_zone_verdict pfs_zones_judge_reads(const struct pfs_zoned_servers *safekeepers,
                                              const struct pfs_zoned_servers *pageservers);
/* Put a verdict into words, without a capital or a full stop. */
struct pfs_path pfs_zone_verdict_text(const struct pfs_zone_verdict *v);

#endif
