/* The owner's side of grants of room (fs/store/space/room.h).
 *
 * What is promised is kept in the file VOLUME/granted, a sealed document (fs/store/sealed.h) with
 * the magic "pagefs-granted" and version 1:
 *
 *   { "branches": [ { "id", "applied", "until" } ] }
 *
 * Volumes that share a reserve (fs/store/space/reserve.h) share the room, too:
 * 1. Each counts what all others have promised, whether they are open or not. Before it refuses a
 *    record, and whenever room is scarce, it takes off what they have applied meanwhile.
 * 2. Each leaves 1/16 of its own size free. So the largest one is full first, and the others go on.
 * 3. Each stops all running merges before it refuses a record. Once it has refused one, it leaves
 *    merges alone until it has had room again, so that those of the others can end.
 *
 * A volume in object storage needs no grants: uploads empty its disk, and until then the journal
 * waits on the safekeepers. Threads: any. */
#ifndef PFS_FS_VOLUME_SPACE_ROOM_GRANTS_H
#define PFS_FS_VOLUME_SPACE_ROOM_GRANTS_H

#include "fs/store/space/room.h"
#include "fs/volume/volume.h"

struct pfs_room_grants;

/* Count the promises of all volumes in reserve->parent, before any of them is opened. Errors:
 * PFS_ENOMEM; those of listing. */
int pfs_room_grants_count_all(struct pfs_reserve *reserve) PFS_MUST_USE;

/* Borrows the volume. Errors: PFS_ENOMEM. */
int pfs_room_grants_create(struct pfs_volume *vol, struct pfs_room_grants **out) PFS_MUST_USE;
void pfs_room_grants_destroy(struct pfs_room_grants *g); /* g may be NULL */

/* Answer a request for a branch. If the record that waits doesn't fit, the branch is flushed first.
 * Errors: PFS_ENOENT there is no such branch; PFS_EINVAL, PFS_ENOMEM. */
int pfs_room_grants_ask(struct pfs_room_grants *g, uint32_t branch,
                        const struct pfs_room_request *request, struct pfs_room *out) PFS_MUST_USE;

#endif
