#include "pg/policy/rest_checkpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/postgres/redo/redo_channel.h"
#include "pg/cluster/owner.h"

bool pfs_pg_rest_take_due(struct pfs_pg_rest *r, pfs_lsn redo, pfs_lsn end)
{
    const bool is_at_rest = r->end && end >= r->end && end - r->end < PFS_PG_REST_BYTES;

    r->end = end;
    if (end < r->asked) /* the branch has gone back in time */
        r->asked = 0;
    if (!is_at_rest || end < pfs_max64(redo, r->asked) + PFS_PG_REST_DUE_BYTES)
        return false;
    r->asked = end;
    return true;
}

/* A checkpoint would make the mount redo all pending pages at once, however busy the CPUs are. */
static bool recovers_lazily(const struct pfs_pg_cluster *c)
{
    bool is_busy;
    int fd;

    if (pfs_pg_open_as_owner(c->data, "PG_VERSION", O_RDONLY, &fd))
        return false;
    is_busy = ioctl(fd, PFS_IOCTL_REDO_IS_OVER) != 0 && errno == EBUSY;
    close(fd);
    return is_busy;
}

bool pfs_pg_rest_poll(struct pfs_pg_rest *r, const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    pfs_lsn end;

    if (r->polled_ms && pfs_mono_ms() < r->polled_ms + PFS_PG_REST_MS)
        return false;
    r->polled_ms = pfs_mono_ms();
    if (!recovers_lazily(c) && pfs_pg_cluster_wal_end(c, &control, &end) == 0)
        return pfs_pg_rest_take_due(r, control.redo, end);
    r->end = 0;
    return false;
}
