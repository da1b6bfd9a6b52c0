#include "apps/mistakes/recover_object.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/embed.h"
#include "base/json.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/history/live_server.h"
#include "pg/history/side.h"

PFS_EMBED(recover_object_sql, "apps/mistakes/recover_object.sql");

#define IN_UTF8 "set client_encoding = 'UTF8'"

static const char table_query[] =
    "select c.oid from pg_class c join pg_namespace n on n.oid = relnamespace "
    "where relkind in ('r', 'p', 'm') and c.oid >= 16384 and relpersistence <> 't' and $1 in "
    "(relname::text, nspname || '.' || relname, quote_ident(relname), c.oid::regclass::text)";
static const char schema_query[] = "select oid from pg_namespace where nspname = $1";
static const char types_query[] =
    "select array(select concat(t.oid::regtype, ' ', enumlabel) from pg_type t join pg_type e on "
    "e.oid = coalesce(nullif(t.typelem, 0), t.oid) left join pg_enum on enumtypid = e.oid "
    "where t.oid >= 16384 and e.typtype in ('b', 'e'))";

struct recovery_job {
    const struct pfs_object_recovery *r;
    json_t *result;
    struct pfs_pg_side side;
    struct pfs_live_server live;
    struct pfs_pg_session *target; /* with today's database, for a table or a schema */
    struct pfs_path database;      /* the one to dump */
    struct pfs_path selection;     /* an option of pg_dump */
};

/* --- a table or a schema ---------------------------------------------------------------------- */

/* The session's result then has a row for each object of that name. */
static int search_database(struct recovery_job *j, const char *database)
{
    const struct pfs_object_recovery *r = j->r;
    int err;

    if ((err = pfs_pg_side_connect(&j->side, database, true)) ||
        (err = pfs_pg_sql_run(j->side.sql, IN_UTF8, 0, NULL)))
        return err;
    return pfs_pg_sql_run(j->side.sql, r->table ? table_query : schema_query, 1,
                          PFS_ARGS(r->table ? r->table : r->schema));
}

static int find_database(struct recovery_job *j)
{
    char name[64] = "";
    int err = pfs_pg_side_connect(&j->side, NULL, true);

    while (!err && !(err = pfs_pg_sql_run(j->side.sql, "reset client_encoding", 0, NULL)) &&
           !(err = pfs_pg_sql(
                 j->side.sql,
                 "select min(datname::text) from pg_database where "
                 "datallowconn and not datistemplate and datconnlimit <> -2 and datname > $1",
                 pfs_path("%s", name).s, name, sizeof(name))) &&
           *name) {
        if ((err = search_database(j, name)) || pfs_pg_sql_rows(j->side.sql) == 0)
            continue;
        if (*j->database.s)
            return pfs_fail(PFS_EINVAL, "both %s and %s have it; choose one with --database",
                            j->database.s, name);
        j->database = pfs_path("%s", name);
    }
    return err;
}

static int find_object(struct recovery_job *j, struct pfs_path *oid)
{
    const struct pfs_object_recovery *r = j->r;
    int err = r->database ? 0 : find_database(j);

    if (err || (*j->database.s && (err = search_database(j, j->database.s))))
        return err;
    if (!*j->database.s || pfs_pg_sql_rows(j->side.sql) == 0)
        return pfs_fail(
            PFS_ENOENT,
            "there is no %s %s at %s; `pagefs pg log %s --kind drop` lists what was dropped",
            r->table ? "table" : "schema", r->table ? r->table : r->schema, r->point,
            pfs_live_server_words(&j->live).s);
    if (pfs_pg_sql_rows(j->side.sql) > 1)
        return pfs_fail(PFS_EINVAL, "several schemas have such a table; write SCHEMA.TABLE");
    *oid = pfs_path("%s", pfs_pg_sql_value(j->side.sql, 0, 0));
    return 0;
}

static int take_name(struct recovery_job *j, struct pfs_pg_session *sql, const char *query,
                     const char *name)
{
    char found[8];
    const int err = pfs_pg_sql(sql, query, name, found, sizeof(found));

    pfs_json_set_text(j->result, "name", name);
    return err || !*found
               ? err
               : pfs_fail(PFS_EEXIST, "%s exists already; choose another name with --as", name);
}

/* IF NOT EXISTS would need the right to create schemas even if it does exist. */
static int provide_schema(struct recovery_job *j, const char *name)
{
    char found[8];
    const int err = pfs_pg_sql(j->target, "select to_regnamespace($1)", name, found, sizeof(found));

    return err || *found ? err
                         : pfs_pg_sql_run(j->target, pfs_path("create schema %s", name).s, 0, NULL);
}

static int take_row(struct recovery_job *j, const char *kind, const char *words)
{
    if (strcmp(kind, "name") == 0)
        return take_name(j, j->target,
                         j->r->table ? "select 1 where to_regclass($1) is not null"
                                     : "select 1 where to_regnamespace($1) is not null",
                         words);
    if (strcmp(kind, "schema") == 0)
        return provide_schema(j, words);
    if (strcmp(kind, "pattern") == 0)
        j->selection = pfs_path("--%s=%s", j->r->table ? "table" : "schema", words);
    else
        json_array_append_new(json_object_get(j->result, "notes"), pfs_json_text(words));
    return 0;
}

static int prepare_part(struct recovery_job *j)
{
    struct pfs_path oid;
    int err;

    if ((err = find_object(j, &oid)) ||
        (err = pfs_live_server_enter(&j->live, j->database.s, &j->target)) ||
        (err = pfs_live_begin(j->target)) || (err = pfs_pg_sql_run(j->target, IN_UTF8, 0, NULL)) ||
        (err = pfs_pg_sql_run(j->target, types_query, 0, NULL)) ||
        (err = pfs_pg_sql_run(j->side.sql, recover_object_sql, 0, NULL)))
        return err;
    err = pfs_pg_sql_run(j->side.sql,
                         j->r->table ? "select * from pg_temp.recover_table($1, $2, $3)"
                                     : "select * from pg_temp.recover_schema($1, $2, $3)",
                         3, PFS_ARGS(oid.s, j->r->name, pfs_pg_sql_value(j->target, 0, 0)));
    for (int i = 0; !err && i < pfs_pg_sql_rows(j->side.sql); i++)
        err = take_row(j, pfs_pg_sql_value(j->side.sql, i, 0), pfs_pg_sql_value(j->side.sql, i, 1));
    return err ? err : pfs_live_commit(j->target);
}

/* --- a database ------------------------------------------------------------------------------- */

/* ALTER DATABASE can't rename the session's own. DROP DATABASE marks a database as invalid before
 * it commits, while its files are still there. */
static int prepare_database(struct recovery_job *j)
{
    const char *name = j->r->name ? j->r->name : j->r->database;
    int err;

    if (j->live.is_pooled)
        return pfs_fail(PFS_ENOTSUP, "restoring a database would leave its settings in the "
                                     "pooler's sessions; give --on the server's own address");
    err = take_name(j, j->live.sql, "select 1 from pg_database where datname = $1", name);
    if (err || (err = pfs_pg_side_connect(&j->side, NULL, true)) ||
        (err = pfs_pg_sql_run(
             j->side.sql,
             "update pg_database set datname = $2, datallowconn = true, "
             "datconnlimit = greatest(datconnlimit, -1) where datname = $1 returning 1",
             2, PFS_ARGS(j->r->database, name))))
        return err;
    if (pfs_pg_sql_rows(j->side.sql) == 0)
        return pfs_fail(PFS_ENOENT,
                        "there is no database %s at %s; `pagefs pg log %s --kind drop` lists "
                        "what was dropped",
                        j->r->database, j->r->point, pfs_live_server_words(&j->live).s);
    j->database = pfs_path("%s", name);
    j->selection = pfs_path("--create");
    return pfs_pg_side_connect(&j->side, name, true);
}

/* --- copying ---------------------------------------------------------------------------------- */

static int run_program(const struct pfs_pg_cluster *c, const char *const *args, int in, int out)
{
    const struct pfs_path program = pfs_path("%s/%s", c->bindir, args[0]);
    struct pfs_child child = {.args = args,
                              .program = program.s,
                              .dir = "/",
                              .in = in,
                              .out = out,
                              .err = PFS_CHILD_CAPTURE,
                              .death_signal = SIGTERM,
                              .cancelable = true};
    int err = pfs_pg_owner_start(c, NULL, &child);

    if (err || (err = pfs_child_wait(&child)))
        return err;
    if (!(err = pfs_canceled()) && child.status != 0)
        err = pfs_fail_lines(PFS_EIO, pfs_path("%s has failed:", args[0]).s, child.err_text);
    pfs_pg_tool_release(args[0], &child);
    return err;
}

/* pg_restore changes settings outside its transaction, so it must not get a pooler's session. */
static int restore(struct recovery_job *j, int archive)
{
    struct pfs_path conninfo;
    int err =
        pfs_pg_conninfo_of(j->target ? j->target : j->live.sql, j->side.branch.own, &conninfo);

    if (!err && lseek(archive, 0, SEEK_SET) != 0)
        err = pfs_fail_errno(errno, "the dump");
    if (err)
        return err;
    memcpy(j->live.cluster.bindir, j->side.cluster.bindir, sizeof(j->live.cluster.bindir));
    if (j->live.is_pooled)
        err = run_program(&j->live.cluster,
                          PFS_ARGS("psql", "--no-psqlrc", "--no-password", "--set=ON_ERROR_STOP=1",
                                   "-c", PFS_LIVE_BEGIN, "-c", pfs_live_settings_save, "--file=-",
                                   "-c", pfs_live_settings_restore, "-c", "COMMIT", "--dbname",
                                   conninfo.s),
                          archive, PFS_CHILD_NULL);
    else
        err = run_program(&j->live.cluster,
                          PFS_ARGS("pg_restore", "--no-password", "--exit-on-error",
                                   j->target ? "--single-transaction" : "--create", "--dbname",
                                   conninfo.s),
                          archive, PFS_CHILD_NULL);
    if (err && j->target)
        return pfs_context(
            err,
            "nothing was recovered; --database alone brings back everything that it depends on");
    return err ? pfs_context(err, "database %s may be incomplete; drop it before you try again",
                             j->database.s)
               : 0;
}

/* The dump is complete before the branch's server sees any of it. It is a file of the temporary
 * branch, since it may be too large for /tmp. */
static int copy(struct recovery_job *j)
{
    const struct pfs_path conninfo = pfs_pg_side_conninfo(&j->side, j->database.s);
    int archive, err;

    pfs_pg_owner_begin(&j->side.cluster);
    err = pfs_pg_open_as_owner(j->side.cluster.data, PFS_PG_RECOVER_DUMP, O_RDWR | O_CREAT | O_EXCL,
                               &archive);
    pfs_pg_owner_end();
    if (err)
        return err;
    err = run_program(&j->side.cluster,
                      PFS_ARGS("pg_dump", j->live.is_pooled ? "--format=plain" : "--format=custom",
                               "--compress=0", "--no-password", "--no-subscriptions",
                               "--no-publications", j->selection.s, "--dbname", conninfo.s),
                      PFS_CHILD_NULL, archive);
    if (!err)
        err = restore(j, archive);
    close(archive);
    return err;
}

int pfs_recover_object(const struct pfs_object_recovery *r, json_t *result)
{
    struct recovery_job j = {
        .r = r, .result = result, .database = pfs_path("%s", r->database ? r->database : "")};
    int err = pfs_live_server_find(r->volume, r->branch, r->on, &r->pg, &j.live);

    pfs_json_set_text(result, "kind", r->table ? "table" : r->schema ? "schema" : "database");
    json_object_set_new(result, "notes", json_array());
    if (!err)
        err = pfs_pg_sides_start(r->volume, &r->point, 1, &r->pg, &j.side);
    if (!err)
        err = pfs_live_server_check_side(&j.live, &j.side.cluster);
    if (!err)
        err = r->table || r->schema ? prepare_part(&j) : prepare_database(&j);
    if (!err)
        err = copy(&j);
    pfs_json_set_text(result, "database", j.database.s);
    pfs_json_set_text(result, "branch", j.live.branch.s);
    pfs_pg_sql_close(&j.target);
    pfs_pg_sql_close(&j.live.sql);
    return pfs_pg_sides_end(&j.side, 1, err);
}
