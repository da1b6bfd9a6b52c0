/* Collects all of a volume's garbage on request: one round with the greatest effort
 * (reclaim_round.h). */
#include "fs/store/space/reserve.h"
#include "fs/volume/space/reclaim_round.h"
#include "fs/volume/volume_impl.h"

/* Let the archived branches leave the disk, children first. One that is in use leaves later. */
static int end_visits(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    int err = 0;

    for (unsigned i = c->n_branches; i-- > 0 && (!err || err == PFS_EBUSY);)
        err = pfs_volume_unless_deleted(vol, c->branches[i].id,
                                        pfs_branch_end_visit(vol, c->branches[i].id));
    pfs_volume_catalog_put(vol, c);
    return err == PFS_EBUSY ? 0 : err;
}

static int gc(struct pfs_round round)
{
    struct pfs_volume *vol = round.vol;
    struct pfs_error why;
    int err;

    if (!vol->role->writes && round.mode != PFS_ROUND_DRY_RUN)
        return pfs_fail(PFS_EROFS, "%s is open read-only",
                        pfs_volume_dir_path(vol->config.volume_dir));
    round.effort = PFS_EFFORT_ALL;
    round.opens = round.flushes = true;
    if (round.mode == PFS_ROUND_FREES)
        pfs_volume_expire(vol, false, NULL, NULL);
    pfs_idle_views_close(vol, false);
    err = pfs_round_run(&round);
    if (!err && round.mode == PFS_ROUND_FREES)
        err = end_visits(vol);
    why = pfs_err_save();
    if (round.mode == PFS_ROUND_FREES) /* it may have been used up, and may soon be needed again */
        pfs_reserve_make(pfs_volume_dir_reserve(vol->config.volume_dir), vol->io);
    return err ? pfs_err_restore(err, &why) : 0;
}

int pfs_volume_gc(struct pfs_volume *vol, bool dry_run, pfs_gc_cb *cb, void *ctx)
{
    const enum pfs_round_mode mode = dry_run ? PFS_ROUND_DRY_RUN : PFS_ROUND_FREES;

    return gc((struct pfs_round){.vol = vol, .mode = mode, .cb = cb, .ctx = ctx});
}

int pfs_volume_gc_with_loss(struct pfs_volume *vol, pfs_gc_cb *cb, void *ctx)
{
    return gc((struct pfs_round){.vol = vol, .accepts_loss = true, .cb = cb, .ctx = ctx});
}

int pfs_volume_gc_survey(struct pfs_volume *vol, pfs_gc_cb *cb, void *ctx)
{
    return gc((struct pfs_round){.vol = vol, .mode = PFS_ROUND_SURVEY, .cb = cb, .ctx = ctx});
}
