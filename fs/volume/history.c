#include "fs/volume/history.h"

#include "base/blocking.h"
#include "base/cancel.h"
#include "fs/volume/volume_impl.h"

void pfs_volume_set_cut(struct pfs_volume *vol, const struct pfs_point *point,
                        struct pfs_tree_config *config)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, point->branch);

    config->cut = point->cut;
    config->cut_lsn = point->lsn;
    for (pfs_lsn lsn = point->lsn; ref && !config->cut.ino;
         ref = pfs_catalog_branch(c, ref->parent)) {
        if (lsn >= ref->fork) {
            config->cut = ref->cut;
            config->cut_lsn = lsn = ref->fork;
        }
    }
    pfs_volume_catalog_put(vol, c);
}

int pfs_history_open(const struct pfs_history *h, pfs_lsn lsn, struct pfs_tree **out)
{
    struct pfs_volume *vol = h->volume;
    struct pfs_tree_config config = {.branch_id = h->branch,
                                     .name_seed =
                                         pfs_volume_dir_info(vol->config.volume_dir)->name_seed,
                                     .atime = PFS_ATIME_NOATIME,
                                     .recent = vol->trees.recent};
    int err = pfs_canceled();

    *out = NULL;
    pfs_blocking();
    if (!err)
        err = pfs_volume_at(vol, h->branch, lsn, &config.store);
    if (err)
        return err;
    pfs_volume_set_cut(vol, &(struct pfs_point){.branch = h->branch, .lsn = lsn}, &config);
    err = pfs_tree_open(&config, out);
    if (err)
        pfs_volume_put(vol, config.store);
    return err;
}

void pfs_history_close(const struct pfs_history *h, struct pfs_tree *tree)
{
    pfs_branches_close_preview(h->volume, tree);
}

int pfs_history_bisect(pfs_lsn low, pfs_lsn *high, pfs_history_test *test, void *ctx)
{
    while (low + 1 < *high) {
        const pfs_lsn middle = low + (*high - low) / 2;
        bool passes;
        const int err = test(ctx, middle, &passes);

        if (err)
            return err;
        if (passes)
            *high = middle;
        else
            low = middle;
    }
    return 0;
}
