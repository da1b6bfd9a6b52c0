#include "fs/api/rewind_effects.h"

#include <string.h>

#include "base/json.h"
#include "base/log.h"
#include "fs/postgres/logical_slots.h"
#include "fs/postgres/timeline.h"

/* Look at the clusters in a state. Returns whether all could be read: a restore has to go on
 * anyway, since it may be the way out of the damage. */
static bool inspect_clusters(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn,
                             struct pfs_timelines *found, struct pfs_buf *slots)
{
    struct pfs_tree_config config = {.branch_id = branch,
                                     .name_seed =
                                         pfs_volume_dir_info(pfs_volume_get_dir(vol))->name_seed,
                                     .atime = PFS_ATIME_NOATIME};
    struct pfs_tree *tree;
    int err = pfs_volume_at(vol, branch, lsn, &config.store);

    if (err)
        return false;
    err = pfs_tree_open(&config, &tree);
    if (!err) {
        err = pfs_timelines_scan(tree, found);
        if (!err)
            err = pfs_logical_slots_list(tree, slots);
        pfs_tree_close(tree);
    }
    if (err)
        pfs_log_warn("mount", "can't read the Postgres clusters of branch %u: %s", branch,
                     pfs_err_message());
    pfs_volume_put(vol, config.store);
    return !err;
}

uint32_t pfs_rewind_effects(struct pfs_volume *vol, const char *name, const struct pfs_point *state,
                            json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    const uint32_t id = ref ? ref->id : 0;
    struct pfs_timelines next = {0}, replaced = {0};
    json_t *lost = json_array();
    struct pfs_buf slots;
    bool must_tell;

    pfs_volume_catalog_put(vol, c);
    pfs_buf_init(&slots, PFS_SLOT_NAMES_BYTES);
    /* A state that can't be read now may have clusters nevertheless. */
    must_tell = id && (!inspect_clusters(vol, state->branch, state->lsn, &next, &slots) ||
                       next.n_primaries || slots.len);
    if (must_tell)
        (void)inspect_clusters(vol, id, PFS_LSN_MAX, &replaced, &slots);
    for (size_t at = 0; at < slots.len; at += strlen((char *)slots.data + at) + 1)
        json_array_append_new(lost, json_string((char *)slots.data + at));
    pfs_buf_release(&slots);
    pfs_json_set_bool(answer, "new_timeline", next.n > 0);
    json_object_set_new(answer, "lost_slots", lost);
    if (!must_tell)
        return 0;
    return replaced.latest ? replaced.latest : 1;
}
