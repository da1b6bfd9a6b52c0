#include "pg/history/side.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/daemon.h"
#include "pg/cluster/roles.h"
#include "pg/sandbox/isolation.h"

/* The sides that are in use. Whichever is waited for, all their branches are renewed. */
static struct pfs_pg_side *in_use[PFS_PG_SIDES_MAX];
static pid_t renewing_pid;

void pfs_pg_sides_renew(void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < PFS_PG_SIDES_MAX; i++)
        if (in_use[i])
            pfs_temp_branch_renew(&in_use[i]->branch);
}

/* All long work checks for cancellation regularly, so the branches are renewed from that check. It
 * never cancels. Forked children inherit the callback, but leave the renewal to their parent. */
static bool renew_at_check(void *unused)
{
    if (getpid() == renewing_pid)
        pfs_pg_sides_renew(unused);
    return false;
}

static void replace_in_use(const struct pfs_pg_side *old, struct pfs_pg_side *with)
{
    for (unsigned i = 0; i < PFS_PG_SIDES_MAX; i++) {
        if (in_use[i] == old) {
            in_use[i] = with;
            return;
        }
    }
}

/* --- starting --------------------------------------------------------------------------------- */

/* If the first side has mounted the volume, the others use that mount. */
int pfs_pg_sides_branch(const char *volume, const char *const *points, unsigned n,
                        struct pfs_pg_side *sides)
{
    int err = 0;

    memset(sides, 0, n * sizeof(*sides));
    renewing_pid = getpid();
    pfs_cancel_if(renew_at_check, NULL);
    for (unsigned i = 0; i < n && !err; i++) {
        err = pfs_temp_branch_make(i ? sides[0].branch.volume : volume, points[i], pfs_daemon_tell,
                                   &sides[i].branch);
        sides[i].has_branch = !err;
        if (!err)
            replace_in_use(NULL, &sides[i]);
    }
    return err > 0 ? pfs_canceled() : err;
}

static bool may_isolate(void)
{
    struct pfs_pg_settings wanted = {1, {(char *)PFS_PG_ISOLATED "=on"}};
    struct pfs_pg_cluster trial = {0};
    const bool may = pfs_pg_isolate(&trial, &wanted) == 0;

    pfs_pg_sandbox_release(&trial.sandbox);
    return may;
}

static int add_settings(struct pfs_pg_settings *s, const struct pfs_pg_settings *given)
{
    int err =
        pfs_pg_settings_add_list(s, PFS_ARGS("jit=off", "temp_file_limit=-1", "log_statement=none",
                                             "log_min_duration_statement=-1"));

    if (!err && may_isolate())
        err = pfs_pg_settings_add(s, PFS_PG_ISOLATED "=on");
    return err ? err : pfs_pg_settings_append(s, given);
}

int pfs_pg_sides_recover(struct pfs_pg_side *sides, unsigned n, const struct pfs_pg_options *o)
{
    struct pfs_pg_options ours = {
        .pgdata = o->pgdata, .bindir = o->bindir, .only_queried = o->only_queried};
    struct pfs_pg_server running;
    int err = add_settings(&ours.settings, &o->settings);

    for (struct pfs_pg_side *s = sides; s < sides + n && !err; s++)
        if ((err = pfs_pg_temp_spawn(&s->branch, &ours, &s->cluster, &s->server)))
            s->server.pid = 0;
    for (struct pfs_pg_side *s = sides; s < sides + n && s->server.pid; s++) {
        if (err)
            close(s->server.log_fd);
        else if ((err = pfs_pg_server_wait(&s->cluster, &s->server, &running)) < 0)
            s->server.pid = 0; /* it has exited */
    }
    pfs_pg_settings_release(&ours.settings);
    return err > 0 ? pfs_canceled() : err;
}

int pfs_pg_sides_start(const char *volume, const char *const *points, unsigned n,
                       const struct pfs_pg_options *o, struct pfs_pg_side *sides)
{
    const int err = pfs_pg_sides_branch(volume, points, n, sides);

    return err ? err : pfs_pg_sides_recover(sides, n, o);
}

/* --- sessions --------------------------------------------------------------------------------- */

/* The environment is meant for the original: it must neither lead elsewhere, nor choose a role. */
struct pfs_path pfs_pg_side_conninfo(const struct pfs_pg_side *side, const char *database)
{
    struct pfs_path conninfo = pfs_path("port=" PFS_PG_TEMP_PORT " hostaddr='' sslmode=disable "
                                        "gssencmode=disable target_session_attrs=any");

    pfs_pg_conninfo_add(&conninfo, "host", side->branch.own);
    pfs_pg_conninfo_add(&conninfo, "user",
                        side->sql ? pfs_pg_sql_user(side->sql)
                                  : pfs_pg_role_choose(&side->cluster, true).name);
    if (database)
        pfs_pg_conninfo_add(&conninfo, "dbname", database);
    if (atoi(side->cluster.version) >= 17) /* a login trigger could change rows */
        pfs_pg_conninfo_add(&conninfo, "options", "-c event_triggers=off");
    return conninfo;
}

static int roll_back_prepared(struct pfs_pg_session *s)
{
    char statement[1024];
    int err;

    do {
        err = pfs_pg_sql(s,
                         "select format('rollback prepared %L', gid) from pg_prepared_xacts "
                         "where database = current_database() limit 1",
                         NULL, statement, sizeof(statement));
        if (!err && *statement)
            err = pfs_pg_sql_run(s, statement, 0, NULL);
    } while (!err && *statement);
    return err;
}

/* The session has begun with an empty one, which hides what the role and the database have set. */
static int use_own_search_path(struct pfs_pg_session *s)
{
    return pfs_pg_sql_run(
        s,
        "select set_config('search_path', coalesce((select substr(c, 13) "
        "from pg_db_role_setting, unnest(setconfig) c where starts_with(c, 'search_path=') "
        "and setdatabase in (0, (select oid from pg_database where datname = current_database())) "
        "and setrole in (0, (select oid from pg_roles where rolname = session_user)) "
        "order by setrole desc, setdatabase desc limit 1), (select setting from pg_file_settings "
        "where name = 'search_path' order by seqno desc limit 1), '\"$user\", public'), false)",
        0, NULL);
}

int pfs_pg_side_connect(struct pfs_pg_side *side, const char *database, bool exact)
{
    const struct pfs_path conninfo = pfs_pg_side_conninfo(side, database);
    const struct pfs_path wanted = pfs_path("%s", database ? database : "");
    int err;

    pfs_pg_sql_close(&side->sql);
    if ((err = pfs_pg_sql_open(&side->cluster, conninfo.s, &side->sql)))
        return err;
    snprintf(side->database, sizeof(side->database), "%s", pfs_pg_sql_database(side->sql));
    if (database && strcmp(side->database, wanted.s) != 0) /* the session has gone elsewhere */
        return pfs_fail(PFS_ENOENT, "database %s doesn't exist there, or allows no connections",
                        wanted.s);
    if (!pfs_pg_sql_is_superuser(side->sql))
        return pfs_fail(PFS_EACCES, "no superuser was found that may log in");
    pfs_pg_sql_on_wait(side->sql, pfs_pg_sides_renew, NULL);
    if ((err = roll_back_prepared(side->sql)))
        return err;
    if (!exact)
        return use_own_search_path(side->sql);
    return pfs_pg_sql_run(side->sql,
                          PFS_PG_TEXT_SETTINGS "SET client_min_messages = error;"
                                               "SET work_mem = '32MB'; SET enable_tidscan = on;"
                                               "SET max_parallel_workers_per_gather = 0",
                          0, NULL);
}

/* --- ending ----------------------------------------------------------------------------------- */

/* The first side goes last, since the mount may be its own. */
int pfs_pg_sides_end(struct pfs_pg_side *sides, unsigned n, int err)
{
    struct pfs_path why = pfs_path("%s", err ? pfs_err_message() : "");
    bool replaced = false;

    for (unsigned step = 0; step < 2 * n; step++) {
        struct pfs_pg_side *s = &sides[n - 1 - step % n];
        int failed = 0;

        if (step < n) {
            pfs_pg_sql_close(&s->sql);
            failed = pfs_pg_temp_end(&s->server);
            s->server.pid = 0;
        } else if (s->has_branch) {
            replace_in_use(s, NULL);
            failed = pfs_temp_branch_end(&s->branch);
            s->has_branch = false;
        }
        if (failed && !err) {
            err = failed;
            why = pfs_path("%s", pfs_err_message());
        }
        replaced |= strcmp(why.s, pfs_err_message()) != 0;
    }
    return err && replaced ? pfs_fail(err, "%s", why.s) : err;
}
