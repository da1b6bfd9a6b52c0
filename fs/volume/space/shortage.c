#include "fs/volume/space/shortage.h"

#include "base/bytes.h"
#include "fs/store/merge/store_reclaim.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/space/space_grants.h"
#include "fs/volume/volume_impl.h"

#define MARK_PART  10
#define LEAST_MARK (UINT64_C(4) << 20) /* on a disk: more than the longest record */

uint64_t pfs_shortage_bytes(uint64_t room_bytes, uint64_t used_bytes)
{
    const uint64_t mark = room_bytes / MARK_PART;

    return used_bytes + mark > room_bytes ? used_bytes + 2 * mark - room_bytes : 0;
}

/* The sizes of the open branches. A closed branch isn't opened only to be measured. */
static void measure_open(struct pfs_volume *vol, uint64_t *all_bytes, uint64_t *copy_bytes)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);

    *all_bytes = *copy_bytes = 0;
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        struct pfs_branch_entry *entry;
        uint64_t bytes;

        if (!ref->made || pfs_entry_borrow(vol, ref->id, NULL, &entry) || !entry)
            continue;
        bytes = pfs_store_size(entry->store);
        pfs_entry_borrow_end(vol, entry);
        *all_bytes += bytes;
        if (*ref->name && pfs_limits_class(c, ref) == PFS_CLASS_COPY)
            *copy_bytes += bytes;
    }
    pfs_volume_catalog_put(vol, c);
}

static uint64_t shortage_on_disk(uint64_t used_bytes, uint64_t free_bytes)
{
    const uint64_t bytes = pfs_shortage_bytes(used_bytes + free_bytes, used_bytes);

    return free_bytes < LEAST_MARK ? pfs_max64(bytes, 2 * LEAST_MARK) : bytes;
}

struct pfs_shortage pfs_disk_shortage(struct pfs_volume *vol, uint32_t branch)
{
    const uint64_t headroom = branch ? pfs_branch_headroom(vol, branch) : 0;
    uint64_t used_bytes, copy_bytes, free_bytes, writers_bytes;
    struct pfs_shortage shortage;

    measure_open(vol, &used_bytes, &copy_bytes);
    free_bytes = pfs_space_grants_unpromised(vol, used_bytes);
    writers_bytes = free_bytes - pfs_min64(free_bytes, headroom);
    shortage = (struct pfs_shortage){.room_bytes = used_bytes + free_bytes,
                                     .bytes = shortage_on_disk(used_bytes, writers_bytes),
                                     .is_full = writers_bytes < LEAST_MARK};
    /* Copies can't take the headroom. So what they take, up to that much, may count as free. */
    copy_bytes = pfs_min64(copy_bytes, pfs_reserve_headroom_bytes(vol->io));
    if (free_bytes < LEAST_MARK)
        copy_bytes = 0;
    shortage.production_bytes = shortage_on_disk(used_bytes - copy_bytes, free_bytes + copy_bytes);
    return shortage;
}

bool pfs_disk_is_filling(struct pfs_volume *vol)
{
    struct pfs_reserve *reserve = pfs_volume_dir_reserve(vol->config.volume_dir);
    uint64_t free_bytes, total_bytes;

    if (vol->config.remote_branches || vol->io->ops->space(vol->io, &free_bytes, &total_bytes) ||
        pfs_reserve_available(reserve, vol->io) > total_bytes / MARK_PART)
        return false;
    return reserve->scarce || pfs_disk_shortage(vol, 0).bytes > 0;
}
