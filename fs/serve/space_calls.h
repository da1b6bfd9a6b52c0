/* The call SPACE (calls.h), by which mounts are granted space on the owner's disk
 * (fs/store/space/disk_space.h).
 *
 *   field of the call   of struct pfs_space_request
 *   lsn_from, to.a      since, number
 *   lsn, from.a         head, holds
 *   count, from.b       needs_bytes, wants_bytes
 *   to.b, to.type       committed, leaves
 *
 * The answer is one version whose LSN is `until`. Its data are four u64: total_bytes, free_bytes,
 * available_bytes, and 1 if `full`. */
#ifndef PFS_SERVE_SPACE_CALLS_H
#define PFS_SERVE_SPACE_CALLS_H

#include "base/workers.h"
#include "fs/serve/calls.h"
#include "fs/volume/space/space_grants.h"

/* Answer the call. Errors: those of pfs_space_grants_ask(). */
int pfs_space_answer(struct pfs_space_grants *grants, uint32_t branch, const struct pfs_call *call,
                     struct pfs_buf *answer) PFS_MUST_USE;

/* Create the client through which a mount requests space. Borrows its arguments. Errors:
 * PFS_ENOMEM. */
int pfs_space_client_create(struct pfs_caller *caller, struct pfs_workers *workers,
                            struct pfs_space_source **out) PFS_MUST_USE;
/* Wait for what is being sent in the background, a second at most. source may be NULL. */
void pfs_space_client_drain(struct pfs_space_source *source);
/* The caller must cancel all calls first. source may be NULL. */
void pfs_space_client_destroy(struct pfs_space_source *source);

#endif
