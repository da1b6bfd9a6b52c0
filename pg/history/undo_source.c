/* What it takes to run an undo on the source of a follower.
 *
 * A physical follower has the source's OIDs, XIDs and row positions, so the script is the same.
 * A logical one shares only names and values. There the rehearsal vouches for each row whose writer
 * had ended before the follower caught up; undo_horizon() makes all other rows conflicts. */
#include <string.h>

#include "base/embed.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "pg/history/undo_impl.h"

PFS_EMBED(undo_rights_sql, "pg/history/undo_rights.sql");

static int check_rights(const struct pfs_live_server *live)
{
    const bool may_set =
        pfs_pg_sql_run(live->sql, "set session_replication_role = replica", 0, NULL) == 0;
    const int err = pfs_pg_sql_run(live->sql, undo_rights_sql, 2,
                                   PFS_ARGS(may_set ? "t" : "f", live->is_archive ? "t" : "f"));

    if (err || !*pfs_pg_sql_value(live->sql, 0, 0))
        return err;
    return pfs_fail(PFS_EACCES,
                    "undo turns off triggers and records that it ran. To allow that, run "
                    "this as an administrator in database %s: %s",
                    pfs_pg_sql_database(live->sql), pfs_pg_sql_value(live->sql, 0, 0));
}

static int refuse_stranger(const struct pfs_undo_job *job)
{
    return pfs_fail(PFS_EINVAL, "--on isn't the server that %s follows; `pagefs status` names that",
                    job->live.branch.s);
}

/* A copy of production has its system identifier, but its commits don't reach the follower. */
static int check_probe(const struct pfs_undo_job *job)
{
    json_t *request = pfs_undo_request(job, "pg.transaction", "branch"), *reply = NULL;
    const pfs_lsn *between = job->live.probe_between;
    pfs_lsn lsn = 0;
    int err;

    pfs_json_set_uint(request, "xid", job->live.probe_xid);
    if (!(err = pfs_client_ask_new(job->u->volume, request, &reply)))
        err = pfs_lsn_parse(pfs_json_string(reply, "pg_lsn"), &lsn);
    json_decref(reply);
    if (err)
        return pfs_context(err,
                           "--on isn't the server that %s follows, or its commit can't be read",
                           job->live.branch.s);
    return lsn >= between[0] && lsn < between[1] ? 0 : refuse_stranger(job);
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
    if ((err = check_rights(live)) ||
        (err = pfs_pg_sql(live->sql,
                          "select txid_snapshot_xmin(txid_current_snapshot()) % 4294967296", NULL,
                          job->horizon, sizeof(job->horizon))) ||
        (err = pfs_live_server_flush(live)))
        return err;
    return live->is_logical ? 0 : check_probe(job);
}

static int note_unfollowed(struct pfs_undo_job *job)
{
    char names[1024];
    const int err =
        pfs_pg_sql(job->sides[PFS_UNDO_NOW].sql,
                   "select left(string_agg(oid::regclass::text, ', '), 200) from pg_class "
                   "where relkind = 'r' and relpersistence = 'p' and oid >= 16384 and "
                   "oid not in (select srrelid from pg_subscription_rel)",
                   NULL, names, sizeof(names));

    if (!err && *names)
        pfs_undo_note(
            job, pfs_path("nothing is taken back in tables that aren't followed: %s", names).s);
    return err;
}

int pfs_undo_source_prepare(struct pfs_undo_job *job, struct pfs_pg_session *sql)
{
    const char *database = pfs_pg_sql_database(sql);
    char slots[1024];
    int err;

    if (strcmp(database, pfs_pg_sql_database(job->live.sql)) != 0)
        return pfs_fail(PFS_EINVAL, "the transaction ran in database %s; name that in --on",
                        database);
    if (!job->live.is_logical)
        return 0;
    if (json_array_size(json_object_get(job->result, "conflicts")))
        return pfs_fail(PFS_ENOTSUP, "conflicts can't be skipped through logical replication; "
                                     "leave these rows out with --where");
    if ((err = pfs_pg_sql(job->sides[PFS_UNDO_NOW].sql,
                          "select array(select subname from pg_subscription)", NULL, slots,
                          sizeof(slots))) ||
        (err = pfs_pg_sql_run(
             sql,
             "select set_config('pagefs.horizon', $2, false) from pg_replication_slots "
             "where slot_name = any ($1) and active and database = current_database()",
             2, PFS_ARGS(slots, job->horizon))))
        return err;
    return pfs_pg_sql_rows(sql) ? note_unfollowed(job) : refuse_stranger(job);
}
