#include "apps/dev/dev_space.h"

#include <fts.h>
#include <sys/stat.h>

#include "apps/dev/dev_branch.h"
#include "base/bytes.h"

#define HISTORY_MIN_BYTES (UINT64_C(1) << 30)
#define HISTORY_IMPORTS   4

/* Files may come and go meanwhile. */
static uint64_t bytes_below(struct pfs_path dir)
{
    FTS *walk = fts_open((char *[]){dir.s, NULL}, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    uint64_t bytes = 0;

    if (!walk)
        return 0;
    for (const FTSENT *e; (e = fts_read(walk));)
        if (e->fts_info == FTS_F || e->fts_info == FTS_D)
            bytes += (uint64_t)e->fts_statp->st_blocks * S_BLKSIZE;
    fts_close(walk);
    return bytes;
}

uint64_t dev_disk_bytes(const struct dev_project *p)
{
    return bytes_below(p->volume);
}

int dev_history_bound(struct dev_project *p)
{
    const uint64_t import_bytes = bytes_below(dev_root(p, PFS_DEV_IMPORTED));
    struct pfs_dev_retention retention;
    int err = dev_volume_retention(p, &retention);

    /* Without a time, a size would turn on the history that the user has turned off. */
    if (err || retention.keep_bytes != p->state.history_bytes || retention.keep_ns == 0)
        return err;
    retention.keep_bytes = pfs_max64(HISTORY_MIN_BYTES, HISTORY_IMPORTS * import_bytes);
    err = dev_volume_set_retention(p, retention);
    if (!err)
        p->state.history_bytes = retention.keep_bytes;
    return err;
}

int dev_history_adapt(struct dev_project *p)
{
    return p->state.history_bytes ? dev_history_bound(p) : 0;
}
