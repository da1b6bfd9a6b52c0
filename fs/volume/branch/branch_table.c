/* The table of open branches and views, and how threads wait for its entries. */
#include <assert.h>
#include <stdlib.h>

#include "base/blocking.h"
#include "base/checksum.h"
#include "base/epoch.h"
#include "fs/volume/volume_impl.h"

static struct pfs_branch_entry **bucket_of_state(struct pfs_volume *vol, uint32_t branch,
                                                 pfs_lsn lsn)
{
    return &vol->by_state[pfs_hash(&lsn, sizeof(lsn), branch) % PFS_ENTRY_BUCKETS];
}

struct pfs_branch_entry *pfs_entry_find(const struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry = vol->by_id[id % PFS_ENTRY_BUCKETS];

    while (entry && entry->id != id)
        entry = entry->next_by_id;
    return entry;
}

struct pfs_branch_entry *pfs_entry_find_view(struct pfs_volume *vol, const struct pfs_point *point,
                                             struct pfs_view_name name)
{
    struct pfs_branch_entry *entry = *bucket_of_state(vol, point->branch, point->lsn);

    while (entry && (entry->branch != point->branch || entry->lsn != point->lsn ||
                     entry->cut.ino != point->cut.ino || entry->cut.offset != point->cut.offset ||
                     entry->name.kind != name.kind || entry->name.key != name.key))
        entry = entry->next_by_state;
    return entry;
}

struct pfs_branch_entry *pfs_entry_next(const struct pfs_volume *vol,
                                        const struct pfs_branch_entry *entry)
{
    unsigned i = entry ? entry->id % PFS_ENTRY_BUCKETS + 1 : 0;

    if (entry && entry->next_by_id)
        return entry->next_by_id;
    while (i < PFS_ENTRY_BUCKETS && !vol->by_id[i])
        i++;
    return i < PFS_ENTRY_BUCKETS ? vol->by_id[i] : NULL;
}

struct pfs_branch_entry *pfs_entry_add(struct pfs_volume *vol, uint32_t id, uint32_t branch,
                                       pfs_lsn lsn)
{
    struct pfs_branch_entry *entry = calloc(1, sizeof(*entry)), **at;

    if (!entry)
        return NULL;
    entry->id = id;
    entry->branch = branch;
    entry->lsn = lsn;
    at = &vol->by_id[id % PFS_ENTRY_BUCKETS];
    entry->next_by_id = *at;
    *at = entry;
    if (pfs_entry_is_view(entry)) {
        at = bucket_of_state(vol, branch, lsn);
        entry->next_by_state = *at;
        *at = entry;
    }
    return entry;
}

struct pfs_branch_entry *pfs_entry_find_or_add(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry = pfs_entry_find(vol, id);

    return entry ? entry : pfs_entry_add(vol, id, id, PFS_LSN_MAX);
}

void pfs_entry_remove(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    struct pfs_branch_entry **at = &vol->by_id[entry->id % PFS_ENTRY_BUCKETS];

    assert(entry->state == PFS_ENTRY_CLOSED && entry->tree_state == PFS_ENTRY_CLOSED);
    assert(entry->refs == 0 && entry->waiting == 0);
    for (; *at != entry; at = &(*at)->next_by_id)
        continue;
    *at = entry->next_by_id;
    if (pfs_entry_is_view(entry)) {
        at = bucket_of_state(vol, entry->branch, entry->lsn);
        for (; *at != entry; at = &(*at)->next_by_state)
            continue;
        *at = entry->next_by_state;
    }
    free(entry);
}

/* --- waiting ---------------------------------------------------------------------------------- */

/* Whether the calling thread must wait. Requests that began before the branch was shut don't. */
static bool is_shut(const struct pfs_branch_entry *entry)
{
    return entry->shut && !pfs_epoch_is_within(entry->shut_epoch);
}

int pfs_entry_in_doubt(const struct pfs_branch_entry *entry)
{
    return pfs_fail(PFS_EIO, "branch %u may have been %s; unmount the volume and mount it again",
                    entry->id, entry->deleting ? "deleted" : "renamed");
}

int pfs_entry_admit(struct pfs_volume *vol, uint32_t id, bool outside)
{
    const struct pfs_branch_entry *entry;

    while ((entry = pfs_entry_find(vol, id)) != NULL &&
           (entry->deleting || (outside && is_shut(entry)))) {
        if (entry->in_doubt)
            return pfs_entry_in_doubt(entry);
        pfs_blocking();
        pthread_cond_wait(&vol->settled, &vol->mu);
    }
    return 0;
}

struct pfs_branch_entry *pfs_entry_find_open(const struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry = pfs_entry_find(vol, id);

    return entry && entry->state == PFS_ENTRY_OPEN && !entry->deleting && !is_shut(entry) ? entry
                                                                                          : NULL;
}
