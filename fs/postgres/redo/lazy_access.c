/* Intercepts the requests for a cluster's files while the cluster is being recovered lazily. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/proc_stat.h"
#include "fs/postgres/redo/lazy_impl.h"

/* Find out whether a caller is a child of the server. A pid of 0 is from another namespace. */
static int is_of_server(const struct pfs_lazy_recovery *z, pid_t caller, bool *out)
{
    struct pfs_proc_stat process;

    *out = false;
    if (!caller)
        return 0;
    if (!pfs_proc_stat_read(caller, &process))
        return pfs_fail(PFS_EIO, "process %d can't be identified", (int)caller);
    *out = process.parent == z->server;
    return 0;
}

/* --- the WAL ---------------------------------------------------------------------------------- */

/* The start of the segment with this inode, if it has records to replay. Otherwise 0. */
static pfs_lsn needed_segment(const struct pfs_lazy_recovery *z, uint64_t ino)
{
    const pfs_lsn start =
        pfs_lazy_is_active(z->state) ? pfs_crashed_segment_lsn(&z->cluster, ino) : 0;

    return start && start < z->index.last.end ? start : 0;
}

/* Only the server's startup process sees the skeleton, which is its first child to read WAL. */
int pfs_lazy_recovery_open(struct pfs_lazy_recovery *z, uint64_t ino, int flags, pid_t caller,
                           enum pfs_lazy_content *out)
{
    bool is_first = false;
    int err = 0;

    *out = PFS_LAZY_STORED;
    if (pfs_lazy_is_active(z->state) && ino == z->cluster.control_file.ino)
        *out = PFS_LAZY_CONTROL;
    if (z->state != PFS_LAZY_REPLAYING || (flags & O_ACCMODE) != O_RDONLY ||
        !needed_segment(z, ino))
        return 0;
    if (z->reader == 0)
        err = is_of_server(z, caller, &is_first);
    if (is_first)
        z->reader = caller;
    if (caller && caller == z->reader)
        *out = PFS_LAZY_SKELETON;
    return err;
}

/* At the end of the WAL, Postgres closes its file. It then opens it again, to continue the last
 * page or to copy the segment to a new timeline. So the skeleton ends with one pass through it. */
int pfs_lazy_recovery_read_skeleton(struct pfs_lazy_recovery *z, uint64_t ino, void *buf,
                                    size_t len, uint64_t off)
{
    const pfs_lsn segment = needed_segment(z, ino), lsn = segment + off;

    if (!segment || len != PFS_REDO_PAGE || off % PFS_REDO_PAGE != 0)
        return pfs_fail(PFS_EIO, "the WAL of a lazy recovery can't be read like this");
    if (lsn < z->skeleton.first_page || lsn > z->skeleton.last_page)
        return pfs_crashed_read_wal(&z->cluster, lsn, buf, len);
    if (lsn == z->skeleton.first_page)
        z->has_read_start = true;
    if (lsn == z->skeleton.last_page && z->has_read_start)
        z->reader = -1;
    pfs_skeleton_read(&z->skeleton, lsn, buf);
    return PFS_FAILPOINT("redo-skeleton");
}

/* Whatever the server has made of the skeleton, the real WAL stays as it is. */
static int check_wal_stays(struct pfs_lazy_recovery *z, pfs_lsn lsn, const unsigned char *bytes,
                           size_t len)
{
    unsigned char stored[PFS_REDO_PAGE];
    int err = 0;

    len = lsn < z->index.last.end ? pfs_min64(len, z->index.last.end - lsn) : 0;
    for (size_t at = 0; at < len && !err; at += sizeof(stored)) {
        const size_t n = pfs_min64(len - at, sizeof(stored));

        err = pfs_crashed_read_wal(&z->cluster, lsn + at, stored, n);
        if (!err && memcmp(stored, bytes + at, n) != 0)
            err = pfs_fail(PFS_EIO, "a lazy recovery needs the WAL at %s", pfs_lsn_print(lsn).s);
    }
    return err;
}

int pfs_lazy_recovery_rename(struct pfs_lazy_recovery *z, uint64_t ino)
{
    return needed_segment(z, ino) ? PFS_EBUSY : pfs_lazy_check(z);
}

/* --- pg_control ------------------------------------------------------------------------------- */

/* Store what a starting server writes, but with the old checkpoint. The caller has the turn. */
static int hold_back(struct pfs_lazy_recovery *z, const void *bytes, size_t len)
{
    struct pfs_control_image stored;
    struct pfs_pg_control control;
    int err = pfs_pg_control_decode(bytes, len, PFS_PG_CONTROL_ALL, &control);

    if (err)
        return err;
    if (control.state == PFS_PG_IN_PRODUCTION && control.redo < z->index.last.end)
        return pfs_fail(PFS_EIO, "a lazy recovery has ended before the end of the WAL");
    memcpy(&stored, bytes, sizeof(stored));
    z->written = stored;
    pfs_control_image_hold_back(&stored, &z->cluster.image);
    if ((err = pfs_lazy_store_control(z, &stored)))
        return err;
    if (control.state == PFS_PG_IN_PRODUCTION)
        z->state = PFS_LAZY_RUNNING;
    return PFS_FAILPOINT("redo-control");
}

/* Any other write ends the recovery first. It is a later checkpoint or a shutdown, which promise
 * that all pages are stored; or it comes from another server, which recovers plainly. */
static int write_control(struct pfs_lazy_recovery *z, const void *bytes, size_t len, pid_t caller)
{
    bool is_held = false;
    int err = 0;

    if (z->state == PFS_LAZY_RUNNING)
        return (err = pfs_lazy_redo_all(z)) ? err : pfs_lazy_end(z, true, false);
    pfs_mutex_lock(&z->turn);
    if (z->state == PFS_LAZY_REPLAYING)
        err = is_of_server(z, caller, &is_held);
    if (is_held)
        err = hold_back(z, bytes, len);
    pthread_mutex_unlock(&z->turn);
    if (err)
        return err;
    return is_held ? 1 : pfs_lazy_end(z, false, false);
}

/* --- pages ------------------------------------------------------------------------------------ */

int pfs_lazy_recovery_settle(struct pfs_lazy_recovery *z, uint64_t ino, uint64_t off, uint64_t len,
                             void *out)
{
    const struct pfs_lazy_file *f =
        pfs_lazy_is_active(z->state) ? pfs_lazy_files_find(&z->files, ino) : NULL;

    if (!f)
        return pfs_lazy_check(z);
    if (out)
        return pfs_lazy_read(z, f, out, len, off);
    return pfs_lazy_redo(z, f, off / PFS_REDO_PAGE,
                         (off + len + PFS_REDO_PAGE - 1) / PFS_REDO_PAGE);
}

int pfs_lazy_recovery_write(struct pfs_lazy_recovery *z, uint64_t ino, const void *bytes,
                            size_t len, uint64_t off, pid_t caller)
{
    const pfs_lsn segment = needed_segment(z, ino);

    if (segment)
        return check_wal_stays(z, segment + off, bytes, len);
    if (ino == z->cluster.control_file.ino)
        return write_control(z, bytes, off == 0 ? len : 0, caller);
    return pfs_lazy_recovery_settle(z, ino, off, len, NULL);
}
