/* Tracks how much disk space the owner of a volume has promised to the writers of its branches, and
 * how much more it can promise (fs/store/space/disk_space.h). Only arithmetic: no disk, no
 * clock, no threads. */
#ifndef PFS_FS_VOLUME_SPACE_SPACE_LEDGER_H
#define PFS_FS_VOLUME_SPACE_SPACE_LEDGER_H

#include <stddef.h>

#include "base/err.h"
#include "fs/store/space/disk_accounts.h"
#include "fs/store/space/disk_space.h"

struct pfs_promise {
    uint32_t branch;
    pfs_lsn applied;   /* the journal is on the owner's disk at least up to here */
    pfs_lsn committed; /* the journal is committed, and will be applied, at least up to here */
    pfs_lsn until;     /* no writer has a grant beyond this LSN */
    pfs_lsn saved;     /* `until` as the owner would find it after a restart */
    pfs_lsn since;     /* with `number`: identifies the newest request (struct pfs_space_request) */
    uint64_t number;
    uint64_t reclaim_ticket; /* while its writer waits for space to be freed (reclaim.h); or 0 */
};

/* All zeros at first. The caller frees `at`. */
struct pfs_space_ledger {
    struct pfs_promise *at;
    size_t n;
    struct pfs_disk_balance elsewhere; /* what the other volumes on the disk have promised */
};

/* Find the promise to a branch, or add an empty one at this LSN. *out is valid until the next one
 * is added or removed. Errors: PFS_ENOMEM. */
int pfs_space_ledger_get(struct pfs_space_ledger *l, uint32_t branch, pfs_lsn lsn,
                         struct pfs_promise **out) PFS_MUST_USE;
/* Remove the promises whose journal is all applied. */
void pfs_space_ledger_tidy(struct pfs_space_ledger *l);

/* The bytes of journal that are promised to this volume's branches but not yet applied, and the
 * number of these branches. */
struct pfs_disk_balance pfs_space_ledger_balance(const struct pfs_space_ledger *l);

/* Find another branch whose committed journal isn't all applied. NULL: there is none. */
struct pfs_promise *pfs_space_ledger_lagging(const struct pfs_space_ledger *l, uint32_t branch);

/* How much of available_bytes, the disk's free space for ordinary writes, isn't promised to other
 * branches. */
uint64_t pfs_space_ledger_left(const struct pfs_space_ledger *l, uint32_t branch,
                               uint64_t available_bytes);

/* Decide on a request; sets out->until and out->full. `available_bytes` must have been measured
 * after the `applied` of every promise was read. */
void pfs_space_ledger_offer(const struct pfs_space_ledger *l, const struct pfs_promise *p,
                            const struct pfs_space_request *request, uint64_t available_bytes,
                            struct pfs_space *out);
/* Record a request in the promise, with `until`, the LSN that was granted in reply. */
void pfs_space_ledger_note(struct pfs_promise *p, const struct pfs_space_request *request,
                           pfs_lsn until);

#endif
