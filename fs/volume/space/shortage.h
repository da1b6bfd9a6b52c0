/* Measures how short a disk or a quota is of space. The volume's *room* is the quota, or on a disk
 * what the volume takes plus what is free. So a large disk that is nearly full of other files may
 * still have plenty of room for a small volume.
 *
 * Space is *short* if less than a tenth of the room is free, and then twice that is freed. That
 * leaves time for a collection, room for merges, and copies some space above the headroom
 * (reserve.h).
 * Private to fs/volume. Threads: any; the caller holds no lock. */
#ifndef PFS_FS_VOLUME_SPACE_SHORTAGE_H
#define PFS_FS_VOLUME_SPACE_SHORTAGE_H

#include "fs/volume/volume.h"

struct pfs_shortage {
    uint64_t room_bytes;
    /* How much must be freed to have enough; 0: the space isn't short. A shortage that copies have
     * caused, or that only copies feel, doesn't count for production. */
    uint64_t bytes, production_bytes;
    bool is_full; /* the writer can't go on */
};

/* The bytes to free if `used_bytes` of this room are taken; 0: it isn't short. */
uint64_t pfs_shortage_bytes(uint64_t room_bytes, uint64_t used_bytes);

/* Whether the disk is so full that the volume's garbage shouldn't wait for the routine. Always
 * false if uploads free the disk. */
bool pfs_disk_is_filling(struct pfs_volume *vol);
/* The shortage on the disk, for the writer of a branch (0: there is none). */
struct pfs_shortage pfs_disk_shortage(struct pfs_volume *vol, uint32_t branch);
/* The shortage at a branch's own quota, or for 0 at the volume's (quotas.c). */
struct pfs_shortage pfs_quota_shortage(struct pfs_volume *vol, uint32_t branch);

#endif
