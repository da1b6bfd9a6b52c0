/* Copies a cluster's scratch databases into its branch while a branch or snapshot of it is made,
 * or for good. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/process/server.h"
#include "pg/process/server_pause.h"
#include "pg/scratch/scratch_databases.h"

#define SPARE_BYTES (UINT64_C(64) << 20)

struct capture {
    struct pfs_pg_cluster cluster;
    struct pfs_server_pause pause;
    struct pfs_path stamp;
    int lock; /* from pfs_pg_server_lock(); -1: nothing is captured */
};

struct pfs_path pfs_pg_scratch_home(const char *volume)
{
    struct pfs_path real;

    return pfs_path("%s.scratch", realpath(volume, real.s) ? real.s : volume);
}

/* A database's directory is named after its OID. */
static int is_database(const struct dirent *entry)
{
    return entry->d_name[strspn(entry->d_name, "0123456789")] == '\0';
}

/* Clear the names of the databases that are in the volume, and add up the others' sizes. */
static int choose_outside(const struct pfs_pg_cluster *c, struct dirent **entries, int n,
                          uint64_t *bytes)
{
    struct stat data, database;

    for (int i = 0; i < n; i++) {
        const struct pfs_path dir = pfs_path("%s/base/%s", c->data, entries[i]->d_name);

        if (stat(c->data, &data) != 0 || stat(dir.s, &database) != 0)
            return pfs_fail_errno(errno, "%s", dir.s);
        if (database.st_dev == data.st_dev)
            entries[i]->d_name[0] = '\0';
        else
            *bytes += pfs_pg_scratch_bytes(dir.s);
    }
    return 0;
}

/* A full disk would end the run's server, which needs some space for its WAL. */
static int check_space(const struct pfs_pg_cluster *c, uint64_t bytes)
{
    struct statvfs fs;

    if (statvfs(c->data, &fs) != 0)
        return pfs_fail_errno(errno, "%s", c->data);
    const uint64_t free_bytes = fs.f_bavail * (uint64_t)fs.f_frsize;

    if (bytes == 0 || bytes + SPARE_BYTES <= free_bytes)
        return 0;
    return pfs_fail(PFS_ENOSPC,
                    "they need %s, but the volume has only %s free: drop some of them, or run "
                    "`pagefs dev prune --history`",
                    pfs_bytes(bytes + SPARE_BYTES).s, pfs_bytes(free_bytes).s);
}

/* An entry may be a link to an earlier scratch directory, which `cp -H` follows. */
static int copy_database(const struct pfs_pg_cluster *c, const char *name)
{
    const struct pfs_path from = pfs_path("%s/base/%s", c->data, name);
    const struct pfs_path to = pfs_path("%s/" PFS_PG_CAPTURE_DIR "/%s", c->data, name);

    return pfs_pg_run_tool(c, PFS_ARGS("cp", "-RHp", from.s, to.s));
}

static int copy_databases(const struct pfs_pg_cluster *c)
{
    struct dirent **entries;
    const int n = scandir(pfs_path("%s/base", c->data).s, &entries, is_database, NULL);
    uint64_t bytes = 0;
    int err;

    if (n < 0)
        return pfs_fail_errno(errno, "%s/base", c->data);
    err = choose_outside(c, entries, n, &bytes);
    if (!err)
        err = check_space(c, bytes);
    for (int i = 0; i < n; i++) {
        if (!err && *entries[i]->d_name)
            err = copy_database(c, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    return err;
}

/* stamp: NULL to make the capture's directory, or else its stamp. */
static int make_as_owner(const struct pfs_pg_cluster *c, const char *stamp)
{
    const struct pfs_path path =
        pfs_path("%s/%s", c->data, stamp ? PFS_PG_STAMP : PFS_PG_CAPTURE_DIR);
    int err = 0;

    pfs_pg_owner_begin(c);
    if ((stamp ? symlink(stamp, path.s) : mkdir(path.s, 0700)) != 0)
        err = pfs_fail_errno(errno, "%s", path.s);
    pfs_pg_owner_end();
    return err;
}

/* The stamp is chosen first: it then doesn't fit if the server has run while we were copying. */
static int copy_and_stamp(const struct pfs_pg_cluster *c, struct pfs_path *stamp)
{
    int err = pfs_pg_scratch_stamp(c, stamp);

    if (!err)
        err = make_as_owner(c, NULL);
    if (!err)
        err = copy_databases(c);
    return err ? err : make_as_owner(c, stamp->s);
}

/* The pause lapses if this process is suspended, as by Ctrl-Z. Then the capture is made again. */
static int pause_and_copy(struct capture *capture)
{
    const struct pfs_pg_cluster *c = &capture->cluster;
    int err;

    do {
        struct pfs_pg_server server = {0};

        pfs_server_resume(&capture->pause, 0);
        /* Remove the capture of the previous attempt, or one that a killed command has left. */
        err = pfs_pg_scratch_drop_capture(c);
        if (!err)
            err = pfs_pg_server_inspect(c->data, &server);
        if (!err && server.pid)
            err = pfs_server_pause_and_wait(&capture->pause, server.pid);
        if (!err)
            err = copy_and_stamp(c, &capture->stamp);
    } while (pfs_server_pause_has_lapsed(&capture->pause) && !pfs_is_canceled());
    return err ? err : pfs_canceled();
}

/* Does nothing unless `point` is the name of a branch that uses a scratch directory. */
static int begin_capture(const char *volume, const char *point, struct capture *out)
{
    struct pfs_pg_cluster *c = &out->cluster;
    struct pfs_path data;
    bool is_own = false;
    int err;

    if (!*point || strchr(point, '/') ||
        !realpath(pfs_path("%s/%s/" PFS_PG_SCRATCH_DATA, pfs_pg_scratch_home(volume).s, point).s,
                  data.s) ||
        !pfs_pg_scratch_is_linked(data.s))
        return 0;
    err = pfs_pg_cluster_find(data.s, NULL, c);
    if (!err)
        err = pfs_pg_scratch_is_own(c, &is_own);
    if (err || !is_own) /* the run's branch was reset, and may have a capture of that time */
        return err;
    err = pfs_pg_server_lock(c, &out->lock);
    if (!err)
        err = pause_and_copy(out);
    return err ? pfs_context(err, "copying the databases that the run has created") : 0;
}

/* The end of the WAL only advances. So if the stamp still fits, it has fitted all along. */
static bool still_fits(const struct capture *capture)
{
    struct pfs_path now;

    return pfs_pg_scratch_stamp(&capture->cluster, &now) == 0 &&
           strcmp(now.s, capture->stamp.s) == 0;
}

/* Returns err, the result so far, with its message. */
static int end_capture(struct capture *capture, int err)
{
    if (capture->lock < 0)
        return err;
    const struct pfs_error why = pfs_err_save();

    pfs_server_resume(&capture->pause, 0);
    (void)!pfs_pg_scratch_drop_capture(&capture->cluster); /* a leftover is harmless */
    close(capture->lock);
    return err ? pfs_err_restore(err, &why) : 0;
}

/* Once the mark names no branch, the cluster is like a new branch with a capture, and any later
 * start finishes the move. The volume's journal is ordered, so syncing the mark syncs the capture,
 * too. */
static int capture_and_disown(const struct pfs_pg_cluster *c)
{
    const bool is_lost = access(pfs_path("%s/base", c->data).s, F_OK) != 0 && errno == ENOENT;
    struct pfs_path stamp;
    int err = pfs_pg_scratch_drop_capture(c);

    if (!err && !is_lost) /* as after a reboot, if the directory was in memory */
        err = copy_and_stamp(c, &stamp);
    return err ? err : pfs_pg_replace_durably_as_owner(c, PFS_PG_SCRATCH_MARK, "0\n");
}

int pfs_pg_scratch_move_in(const struct pfs_pg_cluster *c)
{
    bool is_own = false;
    int lock, err = pfs_pg_server_lock(c, &lock);

    if (!err)
        err = pfs_pg_scratch_is_own(c, &is_own);
    if (!err && is_own)
        err = capture_and_disown(c);
    if (!err)
        err = pfs_pg_scratch_take_in(c);
    pfs_close_quietly(lock);
    return err;
}

/* --- requests --------------------------------------------------------------------------------- */

/* Returns "" if the branch isn't found; the request itself then says why. */
static struct pfs_path parent_of(const char *volume, const char *branch)
{
    struct pfs_path parent = {""};
    json_t *reply = NULL, *each;
    size_t i;

    (void)!pfs_client_ask_new(volume, json_pack("{s:s}", "op", "branch.list"), &reply);
    json_array_foreach(json_object_get(reply, "branches"), i, each) {
        if (strcmp(pfs_json_string(each, "name"), branch) == 0)
            parent = pfs_path("%s", pfs_json_string(each, "parent"));
    }
    json_decref(reply);
    return parent;
}

/* The point that a request copies, or "". */
static struct pfs_path source_of(const char *volume, const json_t *request)
{
    const char *op = pfs_json_string(request, "op");

    if (strcmp(op, "branch.create") == 0)
        return pfs_path("%s", pfs_json_string(request, "from"));
    if (strcmp(op, "snapshot.create") == 0)
        return pfs_path("%s", pfs_json_string(request, "of"));
    if (strcmp(op, "branch.reset") != 0 && strcmp(op, "branch.restore") != 0)
        return (struct pfs_path){""};
    if (json_object_get(request, "to") || !pfs_exists(pfs_pg_scratch_home(volume).s, "."))
        return pfs_path("%s", pfs_json_string(request, "to"));
    return parent_of(volume, pfs_json_string(request, "name"));
}

/* The pause has lapsed before the request was answered, so its result may lack the scratch
 * databases. Delete a new branch or snapshot. A reset can't be taken back. Returns the error. */
static int withdraw(const char *volume, const json_t *request, const json_t *reply)
{
    const char *op = pfs_json_string(request, "op"), *name = pfs_json_string(reply, "name");
    const char *removal = strcmp(op, "branch.create") == 0     ? "branch.delete"
                          : strcmp(op, "snapshot.create") == 0 ? "snapshot.delete"
                                                               : NULL;
    const bool is_removed =
        removal &&
        pfs_client_ask_new(volume, json_pack("{s:s, s:s}", "op", removal, "name", name), NULL) == 0;

    return pfs_fail(PFS_EAGAIN,
                    "the run's server went on while it was copied, so '%s' %s the databases that "
                    "the run has created: %s",
                    name, is_removed ? "would lack" : "may lack",
                    removal && !is_removed ? "delete it, and run this again" : "run this again");
}

int pfs_pg_capture_and_ask(const char *volume, const json_t *request, json_t **reply)
{
    struct capture capture = {.lock = -1};
    int err = begin_capture(volume, source_of(volume, request).s, &capture);

    if (!err)
        err = pfs_client_ask(volume, request, reply);
    if (!err && capture.lock >= 0 && !still_fits(&capture)) {
        err = withdraw(volume, request, *reply);
        json_decref(*reply);
        *reply = NULL;
    }
    return end_capture(&capture, err);
}

int pfs_pg_capture_and_ask_new(const char *volume, json_t *request, json_t **reply)
{
    json_t *answer = NULL;
    int err;

    if (!request) /* for its error */
        return pfs_client_ask_new(volume, NULL, reply);
    err = pfs_pg_capture_and_ask(volume, request, &answer);
    json_decref(request);
    if (reply)
        *reply = answer;
    else
        json_decref(answer);
    return err;
}
