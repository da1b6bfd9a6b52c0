/* Completes the copy of a switch-over with what Postgres doesn't send to a standby: replication
 * slots, the WAL that they and the archiver still need, the rows of unlogged tables, and
 * statistics. All that is taken from the files of the original, after it has shut down.
 *
 * Invariant: the copy has replayed the checkpoint of that shutdown, and written all its buffers.
 * Its other files then say the same as the original's, so it can take the original's control file
 * as well, and starts like a cluster that was shut down: without a recovery, which would empty the
 * unlogged tables, and on the same timeline. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/postgres/wal/pg_segments.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/cluster/unlogged.h"
#include "pg/import/import.h"

#define LIST        "files" /* in the private directory */
#define PLACE_BEGIN 8       /* of a segment's name, after its timeline */
#define PLACE_BYTES 16

/* Call `list`, and copy the files that it has printed, each with a '\0'. */
static int copy_listed(const struct pfs_pg_import *im, const char *from, const char *to,
                       int (*list)(const char *from, const char *arg, FILE *out), const char *arg,
                       const char *which)
{
    FILE *out = NULL;
    bool is_empty;
    int fd = -1, err;

    pfs_pg_owner_begin(&im->from);
    err = pfs_pg_open_as_owner(im->private_dir, LIST, O_WRONLY | O_CREAT | O_TRUNC, &fd);
    if (!err && !(out = fdopen(fd, "w"))) {
        err = pfs_fail_errno(errno, "%s/" LIST, im->private_dir);
        close(fd);
    }
    if (!err)
        err = list(from, arg, out);
    is_empty = !err && ftell(out) == 0;
    if (out && fclose(out) != 0 && !err)
        err = pfs_fail_errno(errno, "%s/" LIST, im->private_dir);
    pfs_pg_owner_end();
    if (err || is_empty)
        return err;
    return pfs_pg_run_tool(&im->from,
                           PFS_ARGS("rsync", "-rLp", "--no-implied-dirs", "--whole-file", "--from0",
                                    which, pfs_path("--files-from=%s/" LIST, im->private_dir).s,
                                    pfs_path("%s/", from).s, pfs_path("%s/", to).s));
}

/* --- the WAL ---------------------------------------------------------------------------------- */

/* The original's WAL is gathered apart, since the standby would remove old segments. */
static struct pfs_path gathered(const struct pfs_pg_import *im)
{
    return pfs_path("%s/wal", im->transfer.work.s);
}

/* The segments before the one named `end`. Those behind it are only there to be used again. */
static int list_segments(const char *wal, const char *end, FILE *out)
{
    DIR *dir = opendir(wal);
    const struct dirent *entry;
    int err;

    if (!dir)
        return pfs_fail_errno(errno, "%s", wal);
    while ((errno = 0, entry = readdir(dir)))
        if (pfs_pg_is_segment_name(entry->d_name) &&
            strncmp(entry->d_name + PLACE_BEGIN, end + PLACE_BEGIN, PLACE_BYTES) < 0)
            fprintf(out, "%s%c", entry->d_name, '\0');
    err = errno ? pfs_fail_errno(errno, "%s", wal) : 0;
    closedir(dir);
    return err;
}

/* A complete segment never changes, and gets its name in the copy when it is complete there. */
static int gather_before(const struct pfs_pg_import *im, pfs_lsn lsn, uint32_t segment_bytes)
{
    return copy_listed(im, pfs_path("%s/pg_wal", im->from.data).s, gathered(im).s, list_segments,
                       pfs_pg_segment_name(0, lsn, segment_bytes).s, "--ignore-existing");
}

/* The segments that were gathered and have been removed since are removed again here. One of them
 * may have been reused while it was read. */
static int take_wal(const struct pfs_pg_import *im, pfs_lsn end)
{
    const struct pfs_path from = pfs_path("%s/pg_wal/", im->from.data), wal = gathered(im);
    const struct pfs_path to = pfs_path("%s/pg_wal", im->transfer.to.data);
    int err;

    if ((err = gather_before(im, end + im->segment_bytes, im->segment_bytes)) ||
        (err =
             pfs_pg_run_tool(&im->from, PFS_ARGS("rsync", "-rL", "--existing", "--ignore-existing",
                                                 "--delete", from.s, wal.s))) ||
        (err =
             pfs_pg_run_tool(&im->from, PFS_ARGS("rsync", "-rLp", "--include=/archive_status/***",
                                                 "--include=/summaries/***", "--include=/*.history",
                                                 "--include=/*.backup", "--include=/*.partial",
                                                 "--exclude=*", from.s, wal.s))) ||
        (err = pfs_pg_remove_tree_as_owner(&im->from, to.s)))
        return err;
    return pfs_pg_run_tool(&im->from, PFS_ARGS("mv", "-T", wal.s, to.s));
}

void pfs_pg_import_gather_wal(const struct pfs_pg_import *im)
{
    struct pfs_pg_control control;

    /* A segment may vanish meanwhile. What fails here is done after the stop. */
    if (pfs_pg_cluster_control(&im->from, PFS_PG_CONTROL_HEAD, &control) == 0)
        (void)!gather_before(im, control.redo, im->segment_bytes);
}

int pfs_pg_import_drop_gathered(const struct pfs_pg_import *im)
{
    return im->transfer.resumes ? pfs_pg_remove_tree_as_owner(&im->from, gathered(im).s) : 0;
}

/* --- unlogged tables -------------------------------------------------------------------------- */

static int list_file(void *out, const char *dir, const char *name)
{
    (void)dir;
    fprintf(out, "%s%c", name, '\0');
    return 0;
}

static int list_unlogged(const char *dir, const char *unused, FILE *out)
{
    (void)unused;
    return pfs_pg_unlogged_each(dir, list_file, out);
}

static int take_unlogged_in(void *import, const char *data, const char *name)
{
    const struct pfs_pg_import *im = import;

    return copy_listed(im, pfs_path("%s/%s", data, name).s,
                       pfs_path("%s/%s", im->transfer.to.data, name).s, list_unlogged, NULL, "-I");
}

/* --- all of it -------------------------------------------------------------------------------- */

static int take_dir(const struct pfs_pg_import *im, const char *name)
{
    return pfs_pg_run_tool(&im->from,
                           PFS_ARGS("rsync", "-rLpI", "--whole-file", "--delete",
                                    "--delete-excluded", ("--exclude=/" PFS_PG_IMPORT_SLOT),
                                    pfs_path("%s/%s/", im->from.data, name).s,
                                    pfs_path("%s/%s/", im->transfer.to.data, name).s));
}

int pfs_pg_import_rest(const struct pfs_pg_import *im, const struct pfs_pg_record *shutdown)
{
    const struct pfs_pg_cluster *from = &im->from, *to = &im->transfer.to;
    /* The record may end in the next segment. */
    const pfs_lsn end = shutdown->lsn + shutdown->len_bytes - 1;
    struct pfs_pg_control theirs, ours;
    int err;

    if ((err = pfs_pg_cluster_control(from, PFS_PG_CONTROL_HEAD, &theirs)) ||
        (err = pfs_pg_cluster_control(to, PFS_PG_CONTROL_HEAD, &ours)))
        return err;
    if (theirs.state != PFS_PG_SHUT_DOWN || theirs.checkpoint != shutdown->lsn)
        return pfs_fail(PFS_ECHANGED, "the original was started again in the meantime");
    if (ours.state != PFS_PG_SHUT_DOWN_IN_RECOVERY || ours.checkpoint != shutdown->lsn)
        return pfs_fail(PFS_EIO, "the copy hasn't replayed all WAL: see %s/" PFS_PG_SERVER_LOG,
                        to->data);
    /* From here on it is no standby that another attempt could go on with. */
    if ((err = pfs_pg_remove_as_owner(to, "standby.signal")) || (err = take_wal(im, end)) ||
        (err = take_dir(im, "pg_replslot")) || (err = take_dir(im, "pg_logical")) ||
        (err = take_dir(im, "pg_stat")) ||
        (err = pfs_pg_unlogged_each_dir(from, take_unlogged_in, (void *)im)))
        return err;
    return pfs_pg_run_tool(from,
                           PFS_ARGS("cp", "-T", pfs_path("%s/global/pg_control", from->data).s,
                                    pfs_path("%s/global/pg_control", to->data).s));
}
