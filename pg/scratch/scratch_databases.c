/* Links a cluster's `base` to a scratch directory, and gives a branch of it its own again. */
#include "pg/scratch/scratch_databases.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/notice.h"
#include "base/remove_tree.h"
#include "fs/client/compute_mount.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/roles.h"
#include "pg/config/config_values.h"
#include "pg/process/server.h"
#include "pg/process/server_pause.h"
#include "pg/sql/sql.h"

#define TOLERANCE       "ignore_invalid_pages"
#define TOLERANCE_SINCE 13 /* the first version of Postgres with that setting */

/* A base backup skips `base` if that is a link, and succeeds. But it fails at a path of more than
 * 99 bytes, which a tar header can't hold, and its error shows that path. */
#define BACKUP_REFUSAL                                                                             \
    PFS_PG_OWN_BASE "/. A base backup would lack all databases: give `pagefs dev run` the option " \
                    "--no-scratch, or use `pagefs export`"
_Static_assert(sizeof(BACKUP_REFUSAL) > 100, "a base backup must fail at this path");

static struct pfs_path path_of(const struct pfs_pg_cluster *c, const char *name)
{
    return pfs_path("%s/%s", c->data, name);
}

static bool is_link(const char *dir, const char *name)
{
    struct stat st;

    return lstat(pfs_path("%s/%s", dir, name).s, &st) == 0 && S_ISLNK(st.st_mode);
}

bool pfs_pg_scratch_is_linked(const char *data)
{
    return pfs_exists(data, PFS_PG_SCRATCH_MARK) && is_link(data, "base");
}

uint64_t pfs_pg_scratch_bytes(const char *dir)
{
    struct pfs_path top = pfs_path("%s", dir);
    FTS *all = fts_open((char *[]){top.s, NULL}, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    uint64_t bytes = 0;

    for (const FTSENT *f; all && (f = fts_read(all));)
        if (f->fts_info == FTS_F)
            bytes += (uint64_t)f->fts_statp->st_size;
    if (all)
        fts_close(all);
    return bytes;
}

/* In one step, so that every state has a `base`. */
static int exchange_bases(const struct pfs_pg_cluster *c)
{
    if (renameat2(AT_FDCWD, path_of(c, "base").s, AT_FDCWD, path_of(c, PFS_PG_OWN_BASE).s,
                  RENAME_EXCHANGE) != 0)
        return pfs_fail_errno(errno, "replacing %s/base", c->data);
    return 0;
}

static int is_own_mark(const struct pfs_pg_cluster *c, bool *out)
{
    const uint32_t ours = pfs_client_branch_id(c->data);
    uint32_t id;
    FILE *f;
    const int err = pfs_pg_read_as_owner(c->data, PFS_PG_SCRATCH_MARK, &f);

    if (err)
        return err;
    *out = fscanf(f, "%" SCNu32, &id) == 1 && id == ours;
    fclose(f);
    return ours ? 0 : pfs_fail(PFS_ESTALE, "%s was taken over, or its mount has ended", c->data);
}

int pfs_pg_scratch_is_own(const struct pfs_pg_cluster *c, bool *out)
{
    *out = false;
    return pfs_pg_scratch_is_linked(c->data) ? is_own_mark(c, out) : 0;
}

/* Call fn(FROM/NAME, TO/NAME) for each entry of `from`, except for hidden ones. */
static int each_entry(const char *from, const char *to, int (*fn)(const char *, const char *))
{
    struct dirent **entries;
    const int n = scandir(from, &entries, NULL, NULL);
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s", from);
    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;

        if (!err && *name != '.')
            err = fn(pfs_path("%s/%s", from, name).s, pfs_path("%s/%s", to, name).s);
        free(entries[i]);
    }
    free(entries);
    return err;
}

/* --- using a directory ------------------------------------------------------------------------ */

static int link_unless_there(const char *target, const char *path)
{
    return symlink(target, path) == 0 || errno == EEXIST ? 0 : pfs_fail_errno(errno, "%s", path);
}

/* In a cluster that has no scratch directory yet. The mark comes first, so that no state has the
 * link without it. */
static int link_first(const struct pfs_pg_cluster *c, const char *dir)
{
    const struct pfs_path own = path_of(c, PFS_PG_OWN_BASE);
    const struct pfs_path id = pfs_path("%" PRIu32 "\n", pfs_client_branch_id(c->data));
    int err = pfs_pg_replace_as_owner(c, PFS_PG_SCRATCH_MARK, id.s);

    if (!err)
        err = link_unless_there(dir, own.s);
    if (!err)
        err = exchange_bases(c);
    if (err)
        return err;
    err = each_entry(own.s, dir, link_unless_there);
    if (!err)
        err = pfs_pg_append_as_owner(c, BACKUP_REFUSAL, "");
    return err && exchange_bases(c) ? PFS_EIO : err;
}

/* The second pass finds what was created meanwhile, if the pause has lapsed. */
static int link_next(const struct pfs_pg_cluster *c, const char *dir)
{
    const struct pfs_path base = path_of(c, "base"), draft = path_of(c, PFS_PG_DRAFT);
    struct pfs_path earlier;
    bool is_own;
    int err = is_own_mark(c, &is_own);

    if (err || !is_own)
        return err ? err : pfs_fail(PFS_ESTALE, "%s was replaced", c->data);
    if (!realpath(base.s, earlier.s))
        return pfs_fail_errno(errno, "%s", base.s);
    if ((err = each_entry(earlier.s, dir, link_unless_there)))
        return err;
    if (symlink(dir, draft.s) != 0 || rename(draft.s, base.s) != 0)
        return pfs_fail_errno(errno, "replacing %s", base.s);
    return each_entry(earlier.s, dir, link_unless_there);
}

/* The server is paused, so that it never finds a database missing. */
int pfs_pg_scratch_use(const struct pfs_pg_cluster *c, const char *dir)
{
    struct pfs_server_pause pause = {0};
    struct pfs_pg_server server = {0};
    int lock, err = pfs_pg_server_lock(c, &lock);

    if (!err)
        err = pfs_pg_server_inspect(c->data, &server);
    if (!err && server.pid)
        err = pfs_server_pause_and_wait(&pause, server.pid);
    if (!err) {
        pfs_pg_owner_begin(c);
        err = is_link(c->data, "base") ? link_next(c, dir) : link_first(c, dir);
        pfs_pg_owner_end();
    }
    pfs_server_resume(&pause, 0);
    pfs_close_quietly(lock);
    return err;
}

/* The caller's environment may name the run's role and database. A session in template1 makes
 * CREATE DATABASE wait, so that is the second choice. */
static int open_superuser_session(const struct pfs_pg_cluster *c, struct pfs_pg_session **out)
{
    const struct pfs_pg_role role = pfs_pg_role_choose(c, true);
    struct pfs_pg_server server = {0};
    const int err = pfs_pg_server_inspect(c->data, &server);
    const struct pfs_path port = pfs_path("%u", server.port);

    if (err || !server.ready)
        return err ? err : pfs_fail(PFS_EBUSY, "no server is ready on %s", c->data);
    if (pfs_pg_sql_open_as(c, server.sockets, port.s, role.name, NULL, "postgres", out) == 0)
        return 0;
    return pfs_pg_sql_open_as(c, server.sockets, port.s, role.name, NULL, "template1", out);
}

/* CREATE DATABASE has its directory before others see its row, and locks pg_database meanwhile. So
 * that lock is looked for first. Errors: PFS_EBUSY there is one. */
static int list_databases(const struct pfs_pg_cluster *c, struct pfs_pg_session **s)
{
    int err = open_superuser_session(c, s);

    if (!err)
        err = pfs_pg_sql(*s,
                         "select from pg_locks where relation = 'pg_database'::regclass "
                         "and mode = 'RowExclusiveLock'",
                         NULL, NULL, 0);
    if (!err && pfs_pg_sql_rows(*s) > 0)
        return PFS_EBUSY;
    return err ? err : pfs_pg_sql(*s, "select oid from pg_database", NULL, NULL, 0);
}

static bool is_listed(const struct pfs_pg_session *list, const char *oid)
{
    for (int i = 0; i < pfs_pg_sql_rows(list); i++)
        if (strcmp(pfs_pg_sql_value(list, i, 0), oid) == 0)
            return true;
    return false;
}

static int is_own_database(const struct dirent *entry)
{
    return entry->d_type == DT_DIR && isdigit((unsigned char)*entry->d_name);
}

/* The link goes first, so that a capture never finds it dangling. */
static int remove_database(const struct pfs_pg_cluster *c, const char *dir, const char *oid)
{
    const int err = pfs_pg_remove_as_owner(c, pfs_path("base/%s", oid).s);

    return err ? err : pfs_pg_remove_tree_as_owner(c, pfs_path("%s/%s", dir, oid).s);
}

int pfs_pg_scratch_free_dropped(const struct pfs_pg_cluster *c, const char *dir)
{
    struct pfs_pg_session *list = NULL;
    struct dirent **entries;
    const int n = scandir(dir, &entries, is_own_database, NULL);
    bool is_own = false;
    int lock = -1, err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s", dir);
    if (n > 0 && !(err = pfs_pg_server_lock(c, &lock)))
        err = pfs_pg_scratch_is_own(c, &is_own);
    if (!err && is_own)
        err = list_databases(c, &list);
    for (int i = 0; i < n; i++) {
        if (!err && is_own && !is_listed(list, entries[i]->d_name))
            err = remove_database(c, dir, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    pfs_pg_sql_close(&list);
    pfs_close_quietly(lock);
    return err;
}

/* --- a branch of the cluster ------------------------------------------------------------------ */

int pfs_pg_scratch_stamp(const struct pfs_pg_cluster *c, struct pfs_path *out)
{
    struct pfs_pg_control control;
    pfs_lsn end;
    const int err = pfs_pg_cluster_wal_end(c, &control, &end);

    if (!err)
        *out = pfs_path("%" PRIX64 "-%" PRIX64, control.checkpoint, end);
    return err;
}

int pfs_pg_scratch_drop_capture(const struct pfs_pg_cluster *c)
{
    int err = 0;

    pfs_pg_owner_begin(c);
    if (unlink(path_of(c, PFS_PG_STAMP).s) != 0 && errno != ENOENT)
        err = pfs_fail_errno(errno, "%s/" PFS_PG_STAMP, c->data);
    if (!err)
        err = pfs_remove_tree(path_of(c, PFS_PG_CAPTURE_DIR).s);
    pfs_pg_owner_end();
    return err;
}

/* A dropped database may have left an empty directory of that name, which is replaced. */
static int move_in(const char *from, const char *to)
{
    return rename(from, to) == 0 ? 0 : pfs_fail_errno(errno, "moving %s", from);
}

/* A recovery that ends in a new timeline, or as a standby, would stop for good at the WAL records
 * of the missing databases. The mark has the checkpoint from which that recovery begins. */
static int tolerate_missing(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    pfs_notice("warning: this state of a `pagefs dev run` may lack databases that the run has "
               "created; they refuse connections. To keep those, copy the run by its name alone, "
               "or give it --no-scratch");
    if (err || atoi(c->version) < TOLERANCE_SINCE)
        return err;
    err = pfs_pg_replace_as_owner(c, PFS_PG_PARTIAL_MARK,
                                  pfs_path("%" PRIX64 "\n", control.checkpoint).s);
    return err ? err : pfs_pg_values_change(c, TOLERANCE, NULL, "on");
}

/* Take the setting back once that recovery is over. */
static int end_tolerance(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    pfs_lsn checkpoint = 0;
    FILE *f;
    int err = pfs_pg_read_as_owner(c->data, PFS_PG_PARTIAL_MARK, &f);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    (void)!fscanf(f, "%" SCNx64, &checkpoint);
    fclose(f);
    err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);
    if (err || control.checkpoint == checkpoint)
        return err;
    err = pfs_pg_values_change(c, TOLERANCE, "on", NULL);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_PARTIAL_MARK);
}

static int restore_base(const struct pfs_pg_cluster *c)
{
    struct pfs_path wanted, stamp = {""};
    int err = pfs_pg_scratch_stamp(c, &wanted);

    if (!err && readlink(path_of(c, PFS_PG_STAMP).s, stamp.s, sizeof(stamp.s) - 1) < 0 &&
        errno != ENOENT)
        err = pfs_fail_errno(errno, "%s/" PFS_PG_STAMP, c->data);
    if (!err && strcmp(stamp.s, wanted.s) == 0)
        err = each_entry(path_of(c, PFS_PG_CAPTURE_DIR).s, path_of(c, PFS_PG_OWN_BASE).s, move_in);
    else if (!err)
        err = tolerate_missing(c);
    if (!err)
        err = pfs_pg_remove_as_owner(c, BACKUP_REFUSAL);
    return err ? err : exchange_bases(c);
}

/* The mark goes last, so that an interrupted call is repeated. */
static int take_in(const struct pfs_pg_cluster *c)
{
    int err = is_link(c->data, "base") ? restore_base(c) : 0;

    if (!err)
        err = pfs_pg_scratch_drop_capture(c);
    if (!err) /* after the exchange, this name is the link to the scratch directory */
        err = pfs_pg_remove_as_owner(c, PFS_PG_OWN_BASE);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_SCRATCH_MARK);
}

int pfs_pg_scratch_take_in(const struct pfs_pg_cluster *c)
{
    bool is_own = false;
    int err;

    pfs_pg_owner_begin(c);
    err = is_own_mark(c, &is_own);
    if (err == PFS_ENOENT) /* as in nearly every cluster */
        err = end_tolerance(c);
    else if (!err && !is_own)
        err = take_in(c);
    pfs_pg_owner_end();
    return err;
}
