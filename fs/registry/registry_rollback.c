/* Repairs the stored list of volumes after the store was rolled back, using the copy of the list
 * that this process has in memory.
 *
 * An older list lacks the volumes that were created since, so their pageservers would close them.
 * And it may list a volume as deleted that has since been undeleted, so that volume would be
 * purged. So each volume that is live in the copy becomes live again. Deletions aren't repeated,
 * because the copy may be out of date, too, and a volume that stays loses no data. */
#include "fs/registry/registry_impl.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"

/* Let a volume have its name and its place again. A volume that had the name before is marked as
 * deleted, never to be purged. Returns false if a newer volume has taken either. */
static bool free_name(struct pfs_volume_list *draft, const struct pfs_registry_entry *entry)
{
    struct pfs_registry_entry *holder = pfs_volume_list_by_name(draft, entry->name);
    const struct pfs_registry_entry *at_place =
        entry->is_later ? NULL : pfs_volume_list_at(draft, entry->name);

    if (at_place && memcmp(at_place->uuid, entry->uuid, 16) != 0)
        return false;
    if (!holder || holder->state > PFS_REGISTRY_LIVE || memcmp(holder->uuid, entry->uuid, 16) == 0)
        return true;
    if (holder->created_ns > entry->created_ns)
        return false;
    holder->state = PFS_REGISTRY_DELETED;
    holder->deleted_ns = pfs_wall_ns();
    holder->purge_ns = PFS_REGISTRY_NEVER;
    return true;
}

int pfs_registry_revive(const struct pfs_volume_list *copy, struct pfs_volume_list *stored,
                        bool *is_changed)
{
    struct pfs_registry_entry *entries =
        reallocarray(stored->entries, stored->n + copy->n + 1, sizeof(*entries));

    if (!entries)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    stored->entries = entries;
    *is_changed = false;
    for (const struct pfs_registry_entry *e = copy->entries; e < copy->entries + copy->n; e++) {
        struct pfs_registry_entry *there = pfs_volume_list_by_uuid(stored, e->uuid);

        /* A purge may have removed objects already. */
        if (e->state != PFS_REGISTRY_LIVE ||
            (there && (there->state == PFS_REGISTRY_LIVE || there->state == PFS_REGISTRY_PURGING)))
            continue;
        if ((!there && stored->n >= PFS_REGISTRY_MAX) || !free_name(stored, e)) {
            pfs_log_error("registry",
                          "volume %s is missing from the list, and can't be added again", e->name);
            continue;
        }
        if (there)
            *there = *e;
        else
            pfs_volume_list_insert(stored, e);
        pfs_log_warn("registry", "the list had lost volume %s, which is live again", e->name);
        *is_changed = true;
    }
    return 0;
}
