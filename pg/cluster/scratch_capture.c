/* Copies a cluster's scratch databases into its branch while a branch or snapshot of it is made. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/cluster/scratch_databases.h"
#include "pg/cluster/server.h"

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

/* An entry may be a link to an earlier scratch directory, which `cp -H` follows. */
static int copy_if_outside(const struct pfs_pg_cluster *c, const char *name)
{
    const struct pfs_path from = pfs_path("%s/base/%s", c->data, name);
    const struct pfs_path to = pfs_path("%s/" PFS_PG_CAPTURE_DIR "/%s", c->data, name);
    struct stat data, database;

    if (stat(c->data, &data) != 0 || stat(from.s, &database) != 0)
        return pfs_fail_errno(errno, "%s", from.s);
    if (database.st_dev == data.st_dev)
        return 0;
    return pfs_pg_run_tool(c, PFS_ARGS("cp", "-RHp", from.s, to.s));
}

static int copy_databases(const struct pfs_pg_cluster *c)
{
    struct dirent **entries;
    const int n = scandir(pfs_path("%s/base", c->data).s, &entries, is_database, NULL);
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s/base", c->data);
    for (int i = 0; i < n; i++) {
        if (!err)
            err = copy_if_outside(c, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    return err;
}

static int make_dir(const struct pfs_pg_cluster *c, const char *name)
{
    int err = 0;

    pfs_pg_owner_begin(c);
    if (mkdir(pfs_path("%s/%s", c->data, name).s, 0700) != 0)
        err = pfs_fail_errno(errno, "%s/%s", c->data, name);
    pfs_pg_owner_end();
    return err;
}

/* The stamp is chosen first: it then doesn't fit if the server has run while we were copying. */
static int capture(const struct pfs_pg_cluster *c)
{
    struct pfs_path stamp;
    int err = pfs_pg_scratch_stamp(c, &stamp);

    if (!err)
        err = make_dir(c, PFS_PG_CAPTURE_DIR);
    if (!err)
        err = copy_databases(c);
    return err ? err : make_dir(c, stamp.s);
}

int pfs_pg_capture_begin(const char *volume, const char *point, struct pfs_pg_capture *out)
{
    struct pfs_pg_cluster *c = &out->cluster;
    struct pfs_pg_server server = {0};
    struct pfs_path data;
    int err;

    *out = (struct pfs_pg_capture){.lock = -1};
    if (!*point || strchr(point, '/') ||
        !realpath(pfs_path("%s/%s/" PFS_PG_SCRATCH_DATA, pfs_pg_scratch_home(volume).s, point).s,
                  data.s) ||
        !pfs_pg_scratch_is_linked(data.s))
        return 0;
    err = pfs_pg_cluster_find(data.s, NULL, c);
    if (!err)
        err = pfs_pg_server_lock(c, &out->lock);
    if (!err) /* what a killed command has left */
        err = pfs_pg_scratch_drop_capture(c);
    if (!err)
        err = pfs_pg_server_inspect(c->data, &server);
    if (!err && server.pid)
        err = pfs_server_pause_and_wait(&out->pause, server.pid);
    if (!err)
        err = capture(c);
    return err ? pfs_context(err, "copying the databases that the run has created") : 0;
}

int pfs_pg_capture_end(struct pfs_pg_capture *capture, int err)
{
    if (capture->lock < 0)
        return err;
    if (!err && pfs_server_pause_has_lapsed(&capture->pause))
        err = pfs_fail(PFS_EAGAIN, "this command was suspended, so the new copy may lack databases "
                                   "that the run has created: make it again");
    const struct pfs_error why = pfs_err_save();

    pfs_server_resume(&capture->pause, 0);
    (void)!pfs_pg_scratch_drop_capture(&capture->cluster); /* it only takes space */
    close(capture->lock);
    capture->lock = -1;
    return err ? pfs_err_restore(err, &why) : 0;
}

/* The point that a request copies, or "". */
static const char *source_of(const json_t *request)
{
    static const struct {
        const char *op, *field;
    } sources[] = {{"branch.create", "from"},
                   {"branch.reset", "to"},
                   {"branch.restore", "to"},
                   {"snapshot.create", "of"}};

    for (size_t i = 0; i < sizeof(sources) / sizeof(*sources); i++)
        if (strcmp(pfs_json_string(request, "op"), sources[i].op) == 0)
            return pfs_json_string(request, sources[i].field);
    return "";
}

int pfs_pg_capture_and_ask(const char *volume, const json_t *request, json_t **reply)
{
    struct pfs_pg_capture capture;
    int err = pfs_pg_capture_begin(volume, source_of(request), &capture);

    if (!err)
        err = pfs_client_ask(volume, request, reply);
    return pfs_pg_capture_end(&capture, err);
}
