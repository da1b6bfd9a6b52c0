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
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "pg/files/pg_segments.h"
#include "pg/server/import.h"
#include "pg/server/owner.h"
#include "pg/server/run_tool.h"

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

static int remove_tree(const struct pfs_pg_import *im, const char *path)
{
    return pfs_pg_run_tool(&im->from, PFS_ARGS("rm", "-rf", "--", path));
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
        (err = remove_tree(im, to.s)))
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
    return im->transfer.resumes ? remove_tree(im, gathered(im).s) : 0;
}

/* --- unlogged tables -------------------------------------------------------------------------- */

static struct pfs_path as_pattern(const char *path)
{
    struct pfs_path pattern;
    size_t len = 0;

    for (; *path && len < sizeof(pattern.s) - 2; path++) {
        if (strchr("\\*?[", *path))
            pattern.s[len++] = '\\';
        pattern.s[len++] = *path;
    }
    pattern.s[len] = '\0';
    return pattern;
}

/* A relation with a fork `_init` is unlogged. Its other forks are in files of 1 GB each. */
static int list_forks(const char *data, const char *init, FILE *out)
{
    static const char *const forks[] = {"", "_fsm", "_vm"};
    const int len = (int)(strlen(init) - strlen("_init"));
    bool found;
    int err = 0;

    for (unsigned i = 0; i < 3; i++)
        for (unsigned n = 0; !err; n++) {
            const struct pfs_path name = n ? pfs_path("%.*s%s.%u", len, init, forks[i], n)
                                           : pfs_path("%.*s%s", len, init, forks[i]);

            if ((err = pfs_look_for(data, name.s, &found)) || !found)
                break;
            fprintf(out, "%s%c", name.s, '\0');
        }
    return err;
}

static int stop_at_error(const char *path, int errnum)
{
    (void)path;
    return errnum != ENOENT && errnum != ENOTDIR;
}

/* Find what matches a pattern below a directory. Free *found in any case. */
static int find_all(const char *dir, const char *pattern, glob_t *found)
{
    const int result =
        glob(pfs_path("%s/%s", as_pattern(dir).s, pattern).s, GLOB_NOSORT, stop_at_error, found);

    return result == 0 || result == GLOB_NOMATCH
               ? 0
               : pfs_fail(PFS_EIO, "can't look for unlogged tables in %s", dir);
}

/* In a tablespace, or in `base`. */
static int list_unlogged(const char *dir, const char *unused, FILE *out)
{
    glob_t found = {0};
    int err = find_all(dir, "[0-9]*/[0-9]*_init", &found);

    (void)unused;
    for (size_t i = 0; i < found.gl_pathc && !err; i++)
        err = list_forks(dir, found.gl_pathv[i] + strlen(dir) + 1, out);
    globfree(&found);
    return err;
}

static int take_unlogged_in(const struct pfs_pg_import *im, const char *name)
{
    return copy_listed(im, pfs_path("%s/%s", im->from.data, name).s,
                       pfs_path("%s/%s", im->transfer.to.data, name).s, list_unlogged, NULL, "-I");
}

/* Clusters of other versions may share a tablespace's directory. */
static int take_unlogged(const struct pfs_pg_import *im)
{
    glob_t found = {0};
    int err;

    pfs_pg_owner_begin(&im->from);
    err = find_all(im->from.data, pfs_path("pg_tblspc/[0-9]*/PG_%s_*", im->from.version).s, &found);
    pfs_pg_owner_end();
    for (size_t i = 0; i < found.gl_pathc && !err; i++)
        err = take_unlogged_in(im, found.gl_pathv[i] + strlen(im->from.data) + 1);
    globfree(&found);
    return err ? err : take_unlogged_in(im, "base");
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
        return pfs_fail(PFS_ECHANGED, "the original was started again meanwhile");
    if (ours.state != PFS_PG_SHUT_DOWN_IN_RECOVERY || ours.checkpoint != shutdown->lsn)
        return pfs_fail(PFS_EIO, "the copy hasn't replayed all WAL: see %s/" PFS_PG_SERVER_LOG,
                        to->data);
    /* From here on it is no standby that another attempt could go on with. */
    if ((err = pfs_pg_remove_as_owner(to, "standby.signal")) || (err = take_wal(im, end)) ||
        (err = take_dir(im, "pg_replslot")) || (err = take_dir(im, "pg_logical")) ||
        (err = take_dir(im, "pg_stat")) || (err = take_unlogged(im)))
        return err;
    return pfs_pg_run_tool(from,
                           PFS_ARGS("cp", "-T", pfs_path("%s/global/pg_control", from->data).s,
                                    pfs_path("%s/global/pg_control", to->data).s));
}
