/* Lets a pageserver (the role owner or standby) follow branches that other machines write: their
 * committed journal is streamed to this machine, and applied by pfs_store_receive(). */
#ifndef PFS_VOLUME_VOLUME_FOLLOW_H
#define PFS_VOLUME_VOLUME_FOLLOW_H

#include "fs/volume/volume.h"

/* How much of a branch this machine has. */
struct pfs_followed_lsns {
    pfs_lsn applied; /* everything below is applied; the end of a record */
    pfs_lsn flushed; /* everything below is in layers */
    uint64_t stores; /* number of stores that a read may search; 0: the branch isn't open */
};

/* Report how much of an existing branch this machine has, without opening the branch. If the branch
 * isn't open, there may be more than this says. Errors: PFS_ENOENT its directory isn't here, or it
 * can't be followed yet; PFS_ECORRUPT, PFS_EIO. */
int pfs_volume_followed(struct pfs_volume *vol, uint32_t id,
                        struct pfs_followed_lsns *out) PFS_MUST_USE;

/* Returns an LSN below which all of the branch's journal is applied; more may be applied. 0:
 * nothing is known. Unlike pfs_volume_followed(), this doesn't wait while the branch is busy, and
 * doesn't prevent its deletion. */
pfs_lsn pfs_volume_applied(struct pfs_volume *vol, uint32_t id);

/* Whether a branch is open, and has everything up to lsn, or will have in a moment. */
bool pfs_volume_has(struct pfs_volume *vol, uint32_t id, pfs_lsn lsn);

/* For a standby: take the catalog from the safekeepers, with every change that was acknowledged
 * before the call. The owner isn't needed. Errors: those of pfs_volume_log_fetch() and
 * pfs_volume_take_catalog(). Threads: one at a time. */
int pfs_volume_fetch_catalog(struct pfs_volume *vol) PFS_MUST_USE;

/* Wait until this volume has all that was acknowledged on a branch before the call, wherever it was
 * written. Pinning a branch's head does the same. Does nothing in a role that doesn't follow.
 * Errors: those of opening the branch, and of pfs_store_follow(). */
int pfs_branch_barrier(struct pfs_volume *vol, uint32_t id) PFS_MUST_USE;

/* Declare that from now on all committed journal is streamed to this volume. Callers that need
 * newer records then wait for the streams first. */
void pfs_volume_streams(struct pfs_volume *vol);

#endif
