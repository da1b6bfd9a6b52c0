/* Takes a volume that isn't in use off its safekeepers, for the mount option safekeepers=none and
 * for a move. The volume first gets all commits that only the safekeepers have. Its journals there
 * are sealed (consensus/client/salvage.h), so that no former writer can acknowledge another commit.
 * After an interruption, a repetition completes the change.
 * Threads: any. Waits end when the thread is canceled. */
#ifndef PFS_NODE_LEAVE_SAFEKEEPERS_H
#define PFS_NODE_LEAVE_SAFEKEEPERS_H

#include "fs/node/mount_options.h"
#include "fs/repair/recover.h"

/* For the volume in the directory opt->volume; does nothing if it has no safekeepers. Of the other
 * options, only those of TLS are used. Errors: PFS_EBUSY it is in use, or too few safekeepers
 * answer; PFS_ESTALE another machine has written to it; those of opening it. */
int pfs_leave_safekeepers_in_dir(const struct pfs_mount_options *opt) PFS_MUST_USE;

/* For a volume in a store that has safekeepers. The caller sets `tls` in `how`, and may set
 * `takeover`, `writer_id`, `store_options` and `mark`. Errors: PFS_EBUSY it is in use, or too few
 * safekeepers answer; PFS_ECORRUPT something would be lost; those of pfs_recover_store(). */
int pfs_leave_safekeepers_in_store(struct pfs_objstore *store, struct pfs_recover how) PFS_MUST_USE;

#endif
