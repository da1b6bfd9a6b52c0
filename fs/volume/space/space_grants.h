/* Grants disk space to the writers of a served volume: the owning pageserver's side of
 * fs/store/space/disk_space.h. A grant is a *promise* that the pageserver's disk can take a
 * branch's journal up to an LSN.
 *
 * The promised space is recorded in the file VOLUME/granted, a sealed document (fs/store/sealed.h)
 * with the magic "pagefs-granted" and version 1:
 *
 *   { "branches": [ { "id", "applied", "until" } ] }
 *
 * Volumes that share a reserve (fs/store/space/reserve.h) also share the free space:
 *  1. Each volume counts what all others have promised, whether they are open or not. Before it
 *     refuses a record, and whenever space is low, it subtracts what they have applied meanwhile.
 *  2. Each volume leaves 1/16 of its own size free. So the largest volume is full first, and the
 *     others can continue.
 *  3. Each volume stops all running merges before it refuses a record. After a refusal it stops no
 *     more merges until it has had free space again, so that other volumes' merges can finish.
 *
 * A volume in object storage needs no grants: uploads empty its disk, and until then the journal
 * waits on the safekeepers. Threads: any. */
#ifndef PFS_FS_VOLUME_SPACE_SPACE_GRANTS_H
#define PFS_FS_VOLUME_SPACE_SPACE_GRANTS_H

#include "fs/store/space/disk_space.h"
#include "fs/volume/volume.h"

struct pfs_space_grants;

/* Add up the space promised by all volumes in reserve->parent, before any of them is opened.
 * Errors: PFS_ENOMEM; those of listing that directory. */
int pfs_space_grants_count_all(struct pfs_reserve *reserve) PFS_MUST_USE;

/* Borrows the volume. Errors: PFS_ENOMEM. */
int pfs_space_grants_create(struct pfs_volume *vol, struct pfs_space_grants **out) PFS_MUST_USE;
void pfs_space_grants_destroy(struct pfs_space_grants *g); /* g may be NULL */

/* Answer a writer's request for disk space. If the record that the writer is waiting to append
 * doesn't fit, the branch is flushed first, and then the writer waits while space is reclaimed.
 * Errors: PFS_ENOENT there is no such branch; PFS_EINVAL, PFS_ENOMEM. */
int pfs_space_grants_ask(struct pfs_space_grants *g, uint32_t branch,
                         const struct pfs_space_request *request,
                         struct pfs_space *out) PFS_MUST_USE;

/* The disk's free space that an open volume of this size could still give to writers. */
uint64_t pfs_space_grants_unpromised(struct pfs_volume *vol, uint64_t volume_bytes);

#endif
