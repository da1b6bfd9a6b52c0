/* Decides whether a generation of a backup has expired, from plain values. Threads: any. */
#ifndef PFS_BACKUP_EXPIRY_RULE_H
#define PFS_BACKUP_EXPIRY_RULE_H

#include "fs/layout/generations.h"

#define PFS_GENERATIONS_DENSE 48 /* of those before the newest so many, one a day is kept */

/* The first that applies counts. */
enum pfs_verdict {
    PFS_KEPT_HELD,
    PFS_KEPT_UNDATED,
    PFS_KEPT_YOUNG,
    /* Its time has come, but: */
    PFS_KEPT_SUSPENDED,
    PFS_KEPT_LATEST, /* it is keeps_from, or later */
    PFS_KEPT_NEEDED,
    PFS_KEPT_READ,
    /* It goes: */
    PFS_EXPIRED_AGED,
    PFS_EXPIRED_THINNED,
    PFS_EXPIRED_BY_HAND, /* never a result of pfs_expiry_decide() */
};

struct pfs_expiry_facts {
    uint64_t keep_ns, now_ns;
    uint64_t keeps_from; /* this generation and all later ones stay */
    bool is_suspended;   /* nothing may expire */
};

/* Decide on the i-th. Its age counts from when it was replaced, without one jump of the clock. */
enum pfs_verdict pfs_expiry_decide(const struct pfs_generations *all, size_t i,
                                   const struct pfs_expiry_facts *facts);

/* One word for JSON, and a phrase for people. */
const char *pfs_verdict_name(enum pfs_verdict verdict);
const char *pfs_verdict_text(enum pfs_verdict verdict);

#endif
