/* Decides whether a generation (an earlier state of a backup, generations.h) has expired. Does no
 * I/O. Threads: any. */
#ifndef PFS_BACKUP_EXPIRY_RULE_H
#define PFS_BACKUP_EXPIRY_RULE_H

#include "fs/layout/generations.h"

/* Beyond this many newest generations, only one generation a day is kept. */
#define PFS_GENERATIONS_DENSE 48

/* Why a generation is kept or removed. The first verdict that applies is used. */
enum pfs_verdict {
    PFS_KEPT_HELD,
    PFS_KEPT_UNDATED,
    PFS_KEPT_YOUNG,
    /* The generation is due to expire, but is kept: */
    PFS_KEPT_SUSPENDED,
    PFS_KEPT_LATEST, /* its number is at least `keeps_from` */
    PFS_KEPT_NEEDED,
    PFS_KEPT_READ,
    /* The generation is removed: */
    PFS_EXPIRED_AGED,
    PFS_EXPIRED_THINNED,
    PFS_EXPIRED_BY_HAND, /* never a result of pfs_expiry_decide() */
};

struct pfs_expiry_facts {
    uint64_t keep_ns, now_ns;
    uint64_t keeps_from; /* this generation and all later ones stay */
    bool is_suspended;   /* nothing may expire */
};

/* Decide whether generation all->at[i] expires. Its age counts from when it was replaced. The
 * longest pause between runs of the backup counts only as much as the second longest, since it may
 * be a jump of the clock. */
enum pfs_verdict pfs_expiry_decide(const struct pfs_generations *all, size_t i,
                                   const struct pfs_expiry_facts *facts);

/* A verdict as one word for JSON, and as a phrase for people. */
const char *pfs_verdict_name(enum pfs_verdict verdict);
const char *pfs_verdict_text(enum pfs_verdict verdict);

#endif
