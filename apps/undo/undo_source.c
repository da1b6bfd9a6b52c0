/* Checks and preparations for running an undo on the source of a follower, or on another server
 * that --on names.
 *
 * A physical follower has the source's OIDs, XIDs and row positions, so the script is the same. A
 * logical follower shares only names and values with its source. In that case the rehearsal's
 * result is valid for each row whose writing transaction had ended before the follower caught up;
 * plan_follower.sql deals with newer rows. */
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/embed.h"
#include "base/json.h"

#define PG_DESCRIPTION_OID 2609

PFS_EMBED(source_gaps_sql, "apps/undo/source_gaps.sql");
PFS_EMBED(source_skipped_sql, "apps/undo/source_skipped.sql");
PFS_EMBED(source_limits_sql, "apps/undo/source_limits.sql");

/* What every undo needs. The script asks for more only where it has to; see plan_rights.sql. */
static int check_rights(const struct pfs_live_server *live)
{
    char grants[1024];
    const int err = pfs_pg_sql(
        live->sql,
        "select string_agg(format('GRANT %s TO %I;', what, current_user), ' ') from (values "
        "(format('TEMPORARY ON DATABASE %I', current_database()), "
        " has_database_privilege(current_database(), 'temp')), "
        "('EXECUTE ON FUNCTION pg_switch_wal', "
        " not $1 or has_function_privilege('pg_switch_wal()', 'execute'))"
        ") v(what, is_met) where not is_met",
        live->is_archive ? "t" : "f", grants, sizeof(grants));

    if (err || !*grants)
        return err;
    return pfs_fail(
        PFS_EACCES,
        "%s lacks a right that every undo needs. Run this as an administrator in database %s: %s",
        pfs_pg_sql_user(live->sql), pfs_pg_sql_database(live->sql), grants);
}

static int refuse_stranger(const struct pfs_undo_job *job)
{
    return pfs_fail(PFS_EINVAL,
                    "--on isn't the server that %s follows; `pagefs status` shows which one is",
                    job->live.branch.s);
}

int pfs_undo_source_begin(struct pfs_undo_job *job)
{
    struct pfs_live_server *live = &job->live;
    int err;

    if (live->is_logical && job->u->batch_rows)
        return pfs_fail(
            PFS_ENOTSUP,
            "--batch doesn't work through logical replication; divide the rows with --where");
    pfs_progress_show(job->u->progress, "waiting for production's latest commits");
    if ((err = pfs_live_server_hold(live)) || (err = check_rights(live)) ||
        (err = pfs_pg_sql(live->sql,
                          "select txid_snapshot_xmin(txid_current_snapshot()) % 4294967296", NULL,
                          job->horizon, sizeof(job->horizon))) ||
        (err = pfs_live_server_release(live)) || (err = pfs_live_server_flush(live)))
        return err;
    return live->is_logical ? 0 : pfs_live_server_check_probe(live);
}

/* Each change of the follower's schema changes its ledger (pg/logical/ledger.sql). */
int pfs_undo_source_refuse_ddl(const struct pfs_undo_job *job)
{
    const json_t *file;

    for (size_t i = 0; (file = json_array_get(json_object_get(job->transaction, "files"), i)); i++)
        if (pfs_json_uint(file, "number") == PG_DESCRIPTION_OID)
            return pfs_fail(PFS_ENOTSUP,
                            "DDL can't be taken back through logical replication; `pagefs pg "
                            "recover %s --table NAME --on URL` brings a table back",
                            pfs_shell_word(pfs_json_string(job->transaction, "before")).s);
    return 0;
}

int pfs_undo_source_check_whole(struct pfs_undo_job *job)
{
    const json_t *skipped = json_object_get(job->transaction, "skipped");
    struct pfs_pg_session *after = job->sides[PFS_UNDO_AFTER].sql;

    if (!json_is_array(skipped))
        return 0;
    char *names = json_dumps(skipped, JSON_COMPACT);
    const int err = names ? pfs_pg_sql_run(after, source_skipped_sql, 2,
                                           PFS_ARGS(names, pfs_undo_typed(job, "tables")))
                          : pfs_fail(PFS_ENOMEM, "out of memory");

    free(names);
    return err ? err : pfs_undo_take_steps(job, after);
}

static int check_gaps(struct pfs_undo_job *job, const struct pfs_pg_side *side, const char *tables)
{
    const int err = pfs_pg_sql_run(side->sql, source_gaps_sql, 1, &tables);
    const char *needed = pfs_pg_sql_value(side->sql, 0, 0),
               *all = pfs_pg_sql_value(side->sql, 0, 1);

    if (!err && *needed)
        return pfs_fail(PFS_ENOTSUP,
                        side == &job->sides[PFS_UNDO_NOW]
                            ? "the follower doesn't have all rows of %s yet; see `pagefs status`"
                            : "the follower didn't have all rows of %s at that time",
                        needed);
    if (!err && *all && side == &job->sides[PFS_UNDO_AFTER])
        pfs_undo_note(
            job,
            pfs_path("nothing is taken back in tables that aren't followed at that point: %s", all)
                .s);
    return err;
}

static int check_complete(struct pfs_undo_job *job)
{
    char *tables = json_dumps(json_object_get(job->result, "tables"), 0);
    int err = tables ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (unsigned i = PFS_UNDO_BEFORE; !err && i <= PFS_UNDO_NOW; i++)
        err = check_gaps(job, &job->sides[i], tables);
    free(tables);
    return err;
}

/* The source of a logical follower is the database to which its agent is connected. */
static int check_agent(struct pfs_undo_job *job)
{
    char names[1024], found[4] = "";
    int err = pfs_pg_sql(job->sides[PFS_UNDO_NOW].sql,
                         "select array(select subname::text from pg_subscription union select "
                         "roname from pg_replication_origin)",
                         NULL, names, sizeof(names));

    if (err || (err = pfs_live_server_hold(&job->live)))
        return err;
    err = pfs_pg_sql(job->live.sql,
                     "select 1 from pg_stat_activity where application_name = any ($1) and datname "
                     "= current_database()",
                     names, found, sizeof(found));
    if (err || (err = pfs_live_server_release(&job->live)))
        return err;
    return *found ? 0 : refuse_stranger(job);
}

int pfs_undo_source_prepare(struct pfs_undo_job *job, struct pfs_pg_session *sql)
{
    const char *database = pfs_pg_sql_database(sql);
    int err;

    if (strcmp(database, pfs_pg_sql_database(job->live.sql)) != 0)
        return pfs_fail(PFS_EINVAL, "the transaction ran in database %s; name that in --on",
                        database);
    if (!job->live.is_logical)
        return pfs_live_server_hold(&job->live);
    if (json_array_size(json_object_get(job->result, "conflicts")))
        return pfs_fail(PFS_ENOTSUP, "conflicts can't be skipped through logical replication; "
                                     "leave these rows out with --where");
    err = check_agent(job);
    if (!err)
        err = check_complete(job);
    return err ? err : pfs_live_server_hold(&job->live);
}

static int list_limits(struct pfs_live_server *live, json_t *limits)
{
    const char *const steps[] = {pfs_undo_settings_sql, pfs_undo_rights_sql, source_limits_sql};
    int err = pfs_live_server_hold(live);

    for (size_t i = 0; i < sizeof(steps) / sizeof(*steps) && !err; i++)
        err = pfs_pg_sql_run(live->sql, steps[i], 0, NULL);
    for (int i = 0; !err && i < pfs_pg_sql_rows(live->sql); i++)
        json_array_append_new(limits,
                              json_pack("{s:o,s:o}", "repair",
                                        pfs_json_text(pfs_pg_sql_value(live->sql, i, 0)), "grant",
                                        pfs_json_text(pfs_pg_sql_value(live->sql, i, 1))));
    return err ? err : pfs_live_server_release(live);
}

int pfs_pg_undo_rehearse(const char *volume, const char *branch, const char *on,
                         const struct pfs_pg_options *o, json_t *limits)
{
    struct pfs_progress silent = {0};
    const struct pfs_pg_undo u = {
        .volume = volume, .branch = branch, .on = on, .pg = *o, .progress = &silent};
    struct pfs_undo_job job = {.u = &u};
    struct pfs_pg_side *now = &job.sides[PFS_UNDO_NOW];
    int err = pfs_live_server_find(volume, branch, on, o, &job.live);

    if (!err)
        err = pfs_undo_source_begin(&job);
    if (!err)
        err = pfs_pg_sides_start(volume, PFS_ARGS(job.live.branch.s), 1, o, now);
    if (!err)
        err = pfs_pg_side_connect(now, NULL, true);
    if (!err && job.live.is_logical)
        err = check_agent(&job);
    if (!err)
        err = list_limits(&job.live, limits);
    pfs_pg_sql_close(&job.live.sql);
    return pfs_pg_sides_end(now, 1, err);
}
