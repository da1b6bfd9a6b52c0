#include "pg/history/undo.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/json.h"
#include "fs/client/client.h"
#include "pg/cluster/pg_place.h"
#include "pg/history/undo_impl.h"

static int find_transaction(struct pfs_undo_job *job)
{
    const struct pfs_pg_undo *u = job->u;
    json_t *request = json_pack("{s:s,s:I}", "op", "pg.transaction", "xid", (json_int_t)u->xid);
    int err;

    if (u->branch)
        pfs_json_set_text(request, "branch", u->branch);
    if (u->pg.pgdata)
        pfs_json_set_text(request, "cluster", pfs_path("/%s", u->pg.pgdata).s);
    if ((err = pfs_client_ask_new(u->volume, request, &job->transaction)))
        return err;
    if (strcmp(pfs_json_string(job->transaction, "wal_level"), "minimal") == 0)
        return pfs_fail(PFS_ENOTSUP, "with wal_level=minimal, the WAL doesn't have all changes");
    pfs_json_set_uint(job->result, "xid", pfs_json_uint(job->transaction, "xid"));
    return 0;
}

/* --- the branch's server ---------------------------------------------------------------------- */

/* The database may have been renamed since. */
static int enter_database(struct pfs_undo_job *job, const struct pfs_pg_cluster *c,
                          const struct pfs_pg_server *server)
{
    const unsigned long long oid = pfs_json_uint(job->transaction, "database_oid");
    struct pfs_path conninfo =
        pfs_path("%s hostaddr='' target_session_attrs=any", pfs_pg_conninfo_local(server).s);
    char name[64];
    int err = pfs_pg_sql(job->live, "select datname from pg_database where oid = $1",
                         pfs_path("%llu", oid).s, name, sizeof(name));

    if (err || !oid || strcmp(name, pfs_pg_sql_database(job->live)) == 0)
        return err;
    if (!*name)
        return pfs_fail(PFS_ENOTSUP, "its database has been dropped since");
    pfs_pg_sql_close(&job->live);
    pfs_pg_conninfo_add(&conninfo, "dbname", name);
    return pfs_pg_sql_open(c, conninfo.s, &job->live);
}

static void renew_sides(void *ctx)
{
    struct pfs_undo_job *job = ctx;

    pfs_pg_side_renew(&job->sides[0]);
    pfs_pg_side_renew(&job->sides[1]);
}

static int connect_live(struct pfs_undo_job *job, struct pfs_path *branch)
{
    struct pfs_pg_place place = {0};
    struct pfs_pg_cluster c;
    struct pfs_pg_server server;
    struct pfs_path root;
    char standby[4];
    int err = pfs_pg_place_open(job->u->volume, &place);

    if (!err) {
        *branch = pfs_path("%s", job->u->branch ? job->u->branch : pfs_pg_place_default(&place));
        err = pfs_pg_place_cluster(&place, branch->s, &job->u->pg, &root, &c);
    }
    pfs_pg_place_close(&place);
    if (err)
        return err;
    pfs_pg_server_look(c.data, &server);
    if (!server.pid)
        return pfs_fail(PFS_ENOENT,
                        "no server runs on %s on this machine; start one, or leave --apply out "
                        "and give the SQL to psql",
                        branch->s);
    if ((err = pfs_pg_sql_open_local(&c, &server, &job->live)) ||
        (err = enter_database(job, &c, &server)) ||
        (err = pfs_pg_sql(job->live, "select pg_is_in_recovery()", NULL, standby, sizeof(standby))))
        return pfs_context(err, "the server on %s", branch->s);
    if (*standby == 't')
        return pfs_fail(PFS_EROFS, "the server on %s is a standby", branch->s);
    if (!pfs_pg_sql_is_superuser(job->live))
        return pfs_fail(PFS_EACCES, "%s is no superuser; PGUSER chooses another role",
                        pfs_pg_sql_user(job->live));
    pfs_pg_sql_on_wait(job->live, renew_sides, job);
    return 0;
}

/* --- applying --------------------------------------------------------------------------------- */

static int take_snapshot(struct pfs_undo_job *job, const char *branch, struct pfs_path *name)
{
    const unsigned long long xid = pfs_json_uint(job->transaction, "xid");
    int err = PFS_EEXIST;

    for (unsigned n = 1; n < 1000 && err == PFS_EEXIST; n++) {
        *name =
            n == 1 ? pfs_path("before-undo-%llu", xid) : pfs_path("before-undo-%llu-%u", xid, n);
        err = pfs_client_ask_new(
            job->u->volume,
            json_pack("{s:s,s:s,s:s}", "op", "snapshot.create", "name", name->s, "of", branch),
            NULL);
    }
    return err ? pfs_context(err, "can't take a snapshot first") : 0;
}

/* A commit waits for ever for a synchronous standby that is away, so a Ctrl-C must end it. */
static int commit(struct pfs_undo_job *job)
{
    int err;

    pfs_progress_show(job->u->progress, "committing; that waits for any synchronous standbys");
    err = pfs_pg_sql_run(job->live, "commit", 0, NULL);
    json_object_set_new(job->result, "applied", err ? json_null() : json_true());
    return err ? pfs_context(PFS_EUNKNOWN, "it may or may not have been taken back; repeating this "
                                           "command is safe. The commit wasn't confirmed")
               : 0;
}

static int apply(struct pfs_undo_job *job, const char *branch)
{
    struct pfs_path snapshot, why;
    int err = take_snapshot(job, branch, &snapshot);

    if (err)
        return err;
    pfs_json_set_text(job->result, "snapshot", snapshot.s);
    if (!(err = pfs_undo_script(job)))
        return commit(job);
    why = pfs_path("%s", pfs_err_message());
    pfs_pg_sql_close(&job->live);
    json_array_clear(json_object_get(job->result, "tables"));
    if (!pfs_client_ask_new(job->u->volume,
                            json_pack("{s:s,s:s}", "op", "snapshot.delete", "name", snapshot.s),
                            NULL))
        pfs_json_set_text(job->result, "snapshot", NULL);
    return pfs_fail(err, "nothing was changed: %s",
                    strncmp(why.s, "ERROR:  ", 8) == 0 ? why.s + 8 : why.s);
}

static int work(struct pfs_undo_job *job, const char *branch)
{
    const char *const points[] = {pfs_json_string(job->transaction, "before"),
                                  pfs_json_string(job->transaction, "after")};
    int err;

    pfs_progress_show(job->u->progress, "starting servers before and after the transaction");
    err = pfs_pg_sides_start(job->u->volume, points, 2, &job->u->pg, job->sides);
    if (!err && !(err = pfs_undo_survey(job)))
        err = job->live ? apply(job, branch) : pfs_undo_script(job);
    pfs_pg_sql_close(&job->live);
    if (!pfs_json_bool(job->result, "applied"))
        return pfs_pg_sides_end(job->sides, 2, err);
    if (pfs_pg_sides_end(job->sides, 2, 0))
        json_array_append_new(json_object_get(job->result, "notes"),
                              pfs_json_text(pfs_err_message()));
    return 0;
}

int pfs_pg_undo(const struct pfs_pg_undo *u, json_t *result)
{
    struct pfs_undo_job job = {.u = u, .result = result};
    struct pfs_path branch = {""};
    int err;

    json_object_update_new(result,
                           json_pack("{s:I,s:n,s:b,s:n,s:[],s:[],s:[],s:[]}", "xid",
                                     (json_int_t)u->xid, "database", "applied", false, "snapshot",
                                     "tables", "conflicts", "refusals", "notes"));
    pfs_progress_show(u->progress, "reading the WAL");
    err = find_transaction(&job);
    if (!err && !u->script)
        err = connect_live(&job, &branch);
    if (!err)
        err = work(&job, branch.s);
    if (!err && u->script)
        json_array_append_new(json_object_get(result, "notes"),
                              json_string("conflicts with later work aren't known yet: the SQL "
                                          "finds and lists them when it runs"));
    pfs_progress_clear(u->progress);
    pfs_pg_sql_close(&job.live);
    for (size_t i = 0; i < job.n_steps; i++) {
        free(job.steps[i].kind);
        free(job.steps[i].words);
        free(job.steps[i].pages);
    }
    free(job.steps);
    free(job.definitions);
    json_decref(job.transaction);
    return err;
}
