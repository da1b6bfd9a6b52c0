/* Zones: groups of machines that may fail together. A server is told its zone; one without has "".
 * These functions decide from plain values. Threads: any. */
#ifndef PFS_NET_ZONES_H
#define PFS_NET_ZONES_H

#include <stdbool.h>

#include "base/err.h"
#include "base/path.h"

#define PFS_ZONE_MAX      64 /* with its final NUL */
#define PFS_ZONE_VARIABLE "PAGEFS_ZONE"
#define PFS_ZONED_MAX     32 /* servers of one kind */

/* Check a zone's name, which may be whatever Kubernetes allows in a label. Errors: PFS_EINVAL. */
int pfs_zone_check(const char *name) PFS_MUST_USE;
/* The zone that the environment names; NULL: none. It isn't checked. */
const char *pfs_zone_from_environment(void);

/* Rearrange `order`, which has n indexes into `zones`, so that zones take turns: the first of each
 * zone, then the second of each, and so on. Otherwise the order stays. Returns the number of zones
 * among them, without "". */
unsigned pfs_zones_alternate(const char *const *zones, unsigned *order, unsigned n);

/* --- the loss of a zone ----------------------------------------------------------------------- */

enum pfs_zoned_state {
    PFS_ZONED_THERE,
    PFS_ZONED_SILENT, /* it may or may not work */
    PFS_ZONED_GONE,   /* it is known not to count, like a safekeeper that has lost its disk */
};

/* The safekeepers of a volume, or its pageservers. The strings are borrowed. */
struct pfs_zoned_servers {
    unsigned n;
    struct pfs_zoned_server {
        const char *address, *zone;
        enum pfs_zoned_state state;
        const char *why; /* it is silent, such as "has a full disk"; NULL: it is unavailable */
    } at[PFS_ZONED_MAX];
};

enum pfs_zone_outcome {
    PFS_ZONE_SURVIVES, /* whichever zone is lost, and wherever the servers without one are */
    PFS_ZONE_UNKNOWN,
    PFS_ZONE_STOPS, /* with the loss of a certain zone, even if all silent servers work */
};

/* It borrows from the servers. */
struct pfs_zone_verdict {
    const char *what; /* "commits" or "reads" */
    enum pfs_zone_outcome outcome;
    unsigned n_fatal; /* PFS_ZONE_STOPS: the zones whose loss does that */
    const char *fatal[2 * PFS_ZONED_MAX];
    const struct pfs_zoned_server *doubt; /* PFS_ZONE_UNKNOWN: one that is silent, or has no zone */
};

/* Whether any of them has a zone. */
bool pfs_zones_are_used(const struct pfs_zoned_servers *servers);

/* Commits need a majority of the safekeepers. */
struct pfs_zone_verdict pfs_zones_judge_commits(const struct pfs_zoned_servers *safekeepers);
/* Reads need a pageserver. If the lost zone has one, that may be the owner, and electing another
 * needs a majority of the safekeepers, too. */
struct pfs_zone_verdict pfs_zones_judge_reads(const struct pfs_zoned_servers *safekeepers,
                                              const struct pfs_zoned_servers *pageservers);
/* Put a verdict into words, without a capital or a full stop. */
struct pfs_path pfs_zone_verdict_text(const struct pfs_zone_verdict *v);

#endif
