#include "pg/history/live_server.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/daemon.h"
#include "base/embed.h"
#include "base/json.h"
#include "fs/api/follower_report.h"
#include "fs/client/client.h"
#include "fs/client/compute_mount.h"
#include "fs/serve/served_volume.h"
#include "pg/cluster/owner.h"
#include "pg/history/mask_guard.h"
#include "pg/history/side.h"
#include "pg/policy/import_source.h"
#include "pg/process/pg_place.h"

#define ARRIVAL_MS 30000
#define LSN_AND_TIME                                                                               \
    "pg_current_wal_insert_lsn() - '0/0', (extract(epoch from clock_timestamp()) * 1e6)::int8"

PFS_EMBED(settings_save_sql, "pg/history/settings_save.sql");
PFS_EMBED(settings_restore_sql, "pg/history/settings_restore.sql");

const char *const pfs_live_settings_save = settings_save_sql;
const char *const pfs_live_settings_restore = settings_restore_sql;

int pfs_live_begin(struct pfs_pg_session *sql)
{
    return pfs_pg_sql_run(sql, pfs_path(PFS_LIVE_BEGIN "%s", settings_save_sql).s, 0, NULL);
}

int pfs_live_commit(struct pfs_pg_session *sql)
{
    return pfs_pg_sql_run(sql, pfs_path("%sCOMMIT", settings_restore_sql).s, 0, NULL);
}

int pfs_live_server_hold(struct pfs_live_server *live)
{
    live->is_held = true;
    return pfs_live_begin(live->sql);
}

int pfs_live_server_release(struct pfs_live_server *live)
{
    live->is_held = false;
    return pfs_pg_sql_run(live->sql, "rollback", 0, NULL);
}

static int inspect(struct pfs_live_server *live)
{
    const int err = pfs_pg_sql_run(live->sql, "select pg_catalog.pg_is_in_recovery()", 0, NULL);

    if (err)
        return err;
    live->is_pooled = pfs_pg_sql_is_pooled(live->sql);
    if (*pfs_pg_sql_value(live->sql, 0, 0) == 't')
        return pfs_fail(PFS_EROFS, "the server on %s is a standby",
                        live->url ? pfs_pg_sql_host(live->sql) : live->branch.s);
    return 0;
}

struct pfs_path pfs_live_server_words(const struct pfs_live_server *live)
{
    const struct pfs_path branch = pfs_shell_word(live->branch.s);

    return live->pgdata ? pfs_path("%s -D %s", branch.s, pfs_shell_word(live->pgdata).s) : branch;
}

static int open_local(struct pfs_live_server *live)
{
    const char *name = live->branch.s;
    int err;

    pfs_pg_server_inspect(live->cluster.data, &live->server);
    if (!live->server.pid)
        return pfs_fail(
            PFS_ENOENT,
            "no server runs on %s on this machine; start one with `pagefs pg start %s`, "
            "or give its URL with --on",
            name, pfs_live_server_words(live).s);
    if ((err = pfs_pg_sql_open_local(&live->cluster, &live->server, &live->sql)))
        return pfs_context(err, "the server on %s", name);
    if (!pfs_pg_sql_is_superuser(live->sql))
        return pfs_fail(PFS_EACCES, "%s isn't a superuser; PGUSER chooses another role",
                        pfs_pg_sql_user(live->sql));
    return 0;
}

static int open_source(struct pfs_live_server *live, const char *volume)
{
    const struct pfs_follow_report report = pfs_follow_report_read(volume);

    live->is_archive = live->follows && strcmp(report.kind, "archive") == 0;
    return pfs_live_server_enter(live, NULL, &live->sql);
}

/* Learn from the branch's files who owns the cluster, and whether it is a follower. */
static int read_branch(const char *volume, const char *branch, const struct pfs_pg_options *o,
                       struct pfs_live_server *out)
{
    struct pfs_pg_place place = {0};
    struct pfs_follow_mark mark;
    struct pfs_path root;
    int err = pfs_pg_place_open(volume, &place);

    if (!err) {
        out->branch = pfs_path("%s", branch ? branch : pfs_pg_place_default(&place));
        err = pfs_pg_place_cluster(&place, out->branch.s, o, &root, &out->cluster);
    }
    if (!err) {
        const char *purpose =
            pfs_json_string(pfs_pg_place_branch(&place, out->branch.s), "purpose");

        out->is_masked = pfs_purpose_named(purpose) == PFS_FOR_MASKED;
        out->masking = out->is_masked ? pfs_masking_read(out->cluster.data) : 0;
    }
    pfs_pg_place_close(&place);
    if (err || (err = pfs_pg_source_mark(out->cluster.data, PFS_PG_FOLLOWER_MARK, &mark)))
        return err;
    out->follows = mark.branch && mark.branch == pfs_client_branch_id(out->cluster.data);
    out->is_logical = out->follows && mark.is_logical;
    return 0;
}

/* The same for a served volume that isn't mounted here. Only a follower needs its files later. */
static int read_served_branch(const char *volume, const char *branch,
                              const struct pfs_pg_options *o, struct pfs_live_server *out)
{
    struct pfs_temp_branch mount;
    int err = pfs_temp_branch_make(volume, NULL, pfs_daemon_tell, &mount);

    if (err)
        return err > 0 ? pfs_canceled() : err;
    err = read_branch(mount.volume, branch, o, out);
    if (!err && out->follows)
        err = pfs_fail(PFS_ENOENT, "%s follows a server; run this where `pagefs follow` runs",
                       out->branch.s);
    out->cluster.data[0] = '\0';

    const struct pfs_error why = pfs_err_save();
    const int end_err = pfs_temp_branch_end(&mount);

    return err ? pfs_err_restore(err, &why) : end_err;
}

int pfs_live_server_find(const char *volume, const char *branch, const char *url,
                         const struct pfs_pg_options *o, struct pfs_live_server *out)
{
    int err;

    *out = (struct pfs_live_server){.volume = volume, .pgdata = o->pgdata, .url = url};
    if (!pfs_served_is_url(volume))
        err = read_branch(volume, branch, o, out);
    else if (url)
        err = read_served_branch(volume, branch, o, out);
    else
        err = pfs_fail(PFS_ENOENT, "this machine hasn't mounted the volume; name its server with "
                                   "--on postgresql://OWNER@HOST/DATABASE");
    if (err)
        return err;
    if (out->follows && !url)
        return pfs_fail(PFS_EROFS,
                        "%s only follows production; change production itself with "
                        "--on postgresql://OWNER@HOST/DATABASE",
                        out->branch.s);
    err = url ? open_source(out, volume) : open_local(out);
    if (!err)
        err = inspect(out);
    if (!err && url && !out->follows) /* this proves that it is the branch's server */
        err = pfs_live_server_flush(out);
    return err;
}

int pfs_live_server_check_side(const struct pfs_live_server *live,
                               const struct pfs_pg_cluster *side)
{
    if (!live->is_masked || (live->masking && live->masking == pfs_masking_read(side->data)))
        return 0;
    return pfs_fail(
        PFS_EACCES,
        "%s is a masked database, and that state isn't known to have its mask. To go back "
        "to it: pagefs db reset %s --to POINT",
        live->branch.s, pfs_shell_word(live->branch.s).s);
}

int pfs_live_server_enter(const struct pfs_live_server *live, const char *database,
                          struct pfs_pg_session **out)
{
    const char *place = live->follows ? "production" : live->branch.s;
    struct pfs_path conninfo = {""};
    int err;

    if (!live->url)
        conninfo = pfs_path("%s hostaddr='' target_session_attrs=any",
                            pfs_pg_conninfo_local(&live->server).s);
    else if (!pfs_pg_conninfo_merge(&conninfo, live->url))
        return pfs_fail(PFS_EINVAL, "--on takes a URL such as postgresql://OWNER@HOST/DATABASE");
    /* A pooler may send each name to another server, and only the URL's was proved. */
    if (database && live->url && live->is_pooled && !live->follows &&
        strcmp(database, pfs_pg_sql_database(live->sql)) != 0)
        return pfs_fail(PFS_EINVAL,
                        "--on goes through a pooler, so its URL must name the database %s",
                        database);
    if (database)
        pfs_pg_conninfo_add(&conninfo, "dbname", database);
    if ((err = pfs_pg_sql_open_pooled(&live->cluster, conninfo.s, out)))
        return pfs_context(err, "the server on %s", place);
    if (database && strcmp(pfs_pg_sql_database(*out), database) != 0)
        return pfs_fail(PFS_ENOENT, "database %s doesn't exist on %s, or allows no connections",
                        database, place);
    pfs_pg_sql_on_wait(*out, pfs_pg_sides_renew, NULL);
    return 0;
}

static int await_arrival(const struct pfs_live_server *live, uint64_t time_ns)
{
    const uint64_t until_ms = pfs_mono_ms() + ARRIVAL_MS;
    struct pfs_follow_mark mark;
    int err;

    while (!(err = pfs_canceled()) &&
           !(err = pfs_pg_source_mark(live->cluster.data, PFS_PG_FOLLOWER_MARK, &mark)) &&
           mark.as_of_ns < time_ns) {
        if (pfs_mono_ms() > until_ms)
            return pfs_fail(PFS_EAGAIN,
                            "that server's latest commits don't reach %s, so conflicts "
                            "can't be found; `pagefs status` says what it follows, and its lag",
                            live->branch.s);
        (void)poll(NULL, 0, 20);
    }
    return err;
}

static uint64_t number_at(const struct pfs_live_server *live, int column)
{
    return strtoull(pfs_pg_sql_value(live->sql, 0, column), NULL, 10);
}

/* A copy of the server has its system identifier, and may use the same XID at the same LSN. But it
 * doesn't commit at the same time, too. */
int pfs_live_server_check_probe(const struct pfs_live_server *live)
{
    json_t *request = json_pack("{s:s}", "op", "pg.transaction"), *reply = NULL;
    pfs_lsn lsn = 0;
    uint64_t time_ns;
    int err;

    pfs_json_set_text(request, "branch", live->branch.s);
    pfs_json_set_uint(request, "xid", live->probe_xid);
    if (live->pgdata)
        pfs_json_set_text(request, "cluster", pfs_path("/%s", live->pgdata).s);
    if (!(err = pfs_client_ask_new(live->volume, request, &reply)))
        err = pfs_lsn_parse(pfs_json_string(reply, "pg_lsn"), &lsn);
    time_ns = pfs_json_uint(reply, "time_ns");
    json_decref(reply);
    if (!err && (lsn < live->probe_between[0] || lsn >= live->probe_between[1] ||
                 time_ns < live->probe_ns[0] || time_ns > live->probe_ns[1]))
        err = pfs_fail(PFS_EINVAL, "the branch has another transaction with that XID");
    if (err && live->follows)
        return pfs_context(err,
                           "--on isn't the server that %s follows, or its commit can't be read",
                           live->branch.s);
    if (err)
        return pfs_context(err,
                           "--on isn't the server that runs on %s (--branch names another branch), "
                           "or its commit can't be read",
                           live->branch.s);
    return 0;
}

/* Postgres leaves an empty commit to its WAL writer. That may not flush the unfinished work of
 * others behind it for a long time, so look for the commit whenever the WAL has grown. */
static int await_probe(const struct pfs_live_server *live)
{
    const uint64_t until_ms = pfs_mono_ms() + ARRIVAL_MS;
    pfs_lsn searched = live->probe_between[0];
    int err;

    while (
        !(err = pfs_canceled()) &&
        !(err = pfs_pg_sql_run(live->sql, "select pg_current_wal_flush_lsn() - '0/0'", 0, NULL))) {
        const pfs_lsn flushed = number_at(live, 0);

        if (flushed >= live->probe_between[1] || pfs_mono_ms() > until_ms)
            return pfs_live_server_check_probe(live);
        if (flushed > searched) {
            if (pfs_live_server_check_probe(live) == 0)
                return 0;
            searched = flushed;
        }
        (void)poll(NULL, 0, 20);
    }
    return err;
}

/* An empty commit needs no rights. Once the branch has it, it has all earlier ones. */
static int flush_source(struct pfs_live_server *live)
{
    int err = live->is_held ? 0 : pfs_live_begin(live->sql);

    if (!err)
        err = pfs_pg_sql_run(live->sql, "select txid_current(), " LSN_AND_TIME, 0, NULL);
    if (err)
        return err;
    live->probe_xid = number_at(live, 0);
    live->probe_between[0] = number_at(live, 1);
    live->probe_ns[0] = number_at(live, 2) * 1000;
    err = pfs_pg_sql_run(live->sql,
                         pfs_path("commit and chain; %s select " LSN_AND_TIME, settings_save_sql).s,
                         0, NULL);
    if (err)
        return err;
    live->probe_between[1] = number_at(live, 0);
    live->probe_ns[1] = number_at(live, 1) * 1000;
    if (!live->follows)
        err = await_probe(live);
    else if (live->is_archive)
        err = pfs_pg_sql_run(live->sql, "select pg_switch_wal()", 0, NULL);
    if (!err && !live->is_held)
        err = pfs_live_server_release(live);
    return err || !live->follows ? err : await_arrival(live, live->probe_ns[0]);
}

/* Only a commit that has written WAL flushes it. A row lock does, and changes nothing. */
int pfs_live_server_flush(struct pfs_live_server *live)
{
    char lsn[32], is_flushed[2];
    int err;

    if (live->url)
        return flush_source(live);
    err = pfs_pg_sql(live->sql, "select pg_current_wal_insert_lsn()", NULL, lsn, sizeof(lsn));
    if (!err)
        err = pfs_pg_sql_run(live->sql,
                             "begin read write; set local synchronous_commit = local; "
                             "select from pg_am limit 1 for key share; commit",
                             0, NULL);
    if (!err)
        err = pfs_pg_sql(live->sql, "select pg_current_wal_flush_lsn() >= $1", lsn, is_flushed,
                         sizeof(is_flushed));
    if (!err && *is_flushed != 't')
        return pfs_fail(PFS_ENOTSUP,
                        "a commit hasn't flushed the WAL of the server on %s, so its latest "
                        "writes can't be read; give its URL with --on",
                        live->branch.s);
    return err;
}
