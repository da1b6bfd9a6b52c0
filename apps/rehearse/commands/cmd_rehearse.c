/* pagefs rehearse: runs a migration on a temporary copy of a volume's cluster. */
#include <stdlib.h>

#include "apps/cli/moment.h"
#include "apps/cli/server_options.h"
#include "apps/cli/target.h"
#include "apps/rehearse/commands/rehearsal_command.h"
#include "apps/rehearse/production_settings.h"
#include "base/cancel.h"
#include "fs/api/follower_report.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "pg/history/side.h"
#include "pg/policy/foreign_servers.h"
#include "pg/sandbox/isolation.h"

static const char list_databases[] =
    "select min(datname), string_agg(datname, ', ' order by datname), count(*) from pg_database "
    "where datallowconn and not datistemplate and datname <> 'postgres'";

struct call {
    struct cmd_rehearsal rehearsal;
    struct pfs_pg_options pg;
    const char *from, *database, *role;
    struct pfs_pg_side side, baseline;
    struct pfs_copy_traits traits;
    json_t *traffic;
};

/* Without a name it is the only one that initdb hasn't made, or else postgres. */
static int open_database(struct call *c)
{
    struct pfs_pg_side *side = &c->side;
    int err = pfs_pg_side_connect(side, c->database, true);

    if (err || c->database || (err = pfs_pg_sql_run(side->sql, list_databases, 0, NULL)))
        return err;
    const struct pfs_path only = pfs_path("%s", pfs_pg_sql_value(side->sql, 0, 0));

    if (atoi(pfs_pg_sql_value(side->sql, 0, 2)) > 1)
        return pfs_fail(PFS_EINVAL,
                        "the cluster has several databases (%s): choose one with --database",
                        pfs_pg_sql_value(side->sql, 0, 1));
    return *only.s ? pfs_pg_side_connect(side, only.s, true) : 0;
}

struct copying {
    struct call *call;
    const char *volume, *point;
};

/* The baseline is made before the copy's server starts, since a branch of a running server would
 * lack the rows of unlogged tables. */
static int branch_copy_and_baseline(void *ctx)
{
    const struct copying *job = ctx;
    struct call *c = job->call;
    const char *copy = c->side.branch.branch;
    const int err = pfs_pg_sides_branch(job->volume, &job->point, 1, &c->side);

    return err ? err : pfs_pg_sides_branch(c->side.branch.volume, &copy, 1, &c->baseline);
}

/* Unlike other temporary servers, this one does all the work that production would. Its recovery
 * isn't lazy, and ends with a checkpoint. */
static int start_copy(struct call *c, const char *volume, const char *point)
{
    struct pfs_pg_options o = {.pgdata = c->pg.pgdata, .bindir = c->pg.bindir};
    struct pfs_pg_cluster files = {0};
    const struct cmd_projects *project = cmd_project_of(volume);
    struct copying job = {c, volume, point};
    int err = project ? project->with_unlogged(volume, point, branch_copy_and_baseline, &job)
                      : pfs_pg_sides_branch(volume, &point, 1, &c->side);

    if (!err)
        err = pfs_pg_temp_find(&c->side.branch, &c->pg, &files);
    if (!err)
        err = pfs_production_settings_add(&o.settings, &files, &c->traits);
    c->traits.is_logical |= project != NULL; /* its data comes from a dump */
    if (!err)
        err = pfs_pg_settings_append(&o.settings, &c->pg.settings);
    if (!err)
        err = pfs_pg_settings_add(&o.settings, "%s=on",
                                  c->rehearsal.allows_foreign_servers ? PFS_PG_FOREIGN_SERVERS
                                                                      : PFS_PG_NO_LIBPQ);
    if (!err)
        err = pfs_pg_sides_recover(&c->side, 1, &o);
    pfs_pg_settings_release(&o.settings);
    return err ? err : open_database(c);
}

/* Whether the server has a network namespace of its own. In doubt, it hasn't. */
static bool is_isolated(struct pfs_pg_session *sql)
{
    char value[8];

    return pfs_pg_sql(sql, "select current_setting($1, true)", PFS_PG_ISOLATED, value,
                      sizeof(value)) == 0 &&
           strcmp(value, "on") == 0;
}

/* A branch of the copy has exactly its state, and nothing left to recover. */
static int start_baseline(struct call *c)
{
    struct pfs_pg_options o = {.pgdata = c->pg.pgdata, .bindir = c->pg.bindir};
    const char *point = c->side.branch.branch;
    int err = pfs_pg_settings_append(&o.settings, &c->pg.settings);

    if (!err)
        err = pfs_pg_settings_add(&o.settings, "shared_buffers=64MB");
    if (!err && !c->rehearsal.allows_foreign_servers) /* trials fire its triggers, too */
        err = pfs_pg_settings_add(&o.settings, PFS_PG_NO_LIBPQ "=on");
    if (!err && !c->baseline.has_branch)
        err = pfs_pg_sides_branch(c->side.branch.volume, &point, 1, &c->baseline);
    if (!err)
        err = pfs_pg_sides_recover(&c->baseline, 1, &o);
    pfs_pg_settings_release(&o.settings);
    return err;
}

static json_t *find_traffic(const struct call *c, const char *volume)
{
    json_t *request, *reply;

    if (cmd_project_of(volume))
        return cmd_traffic_unknown("`pagefs dev` has none of its history");
    request = json_pack("{s:s, s:b}", "op", "pg.traffic", "fresh", true);
    if (c->pg.pgdata)
        pfs_json_set_text(request, "cluster", c->pg.pgdata);
    if (pfs_client_ask_new(volume, request, &reply))
        return cmd_traffic_unknown(pfs_err_message());
    return reply;
}

static struct pfs_path conninfo_of(const struct call *c, const struct pfs_pg_side *side)
{
    struct pfs_path conninfo = pfs_pg_side_conninfo(side, c->side.database);

    pfs_pg_conninfo_add(&conninfo, "options", "");
    pfs_pg_conninfo_add(&conninfo, "user", c->role ? c->role : pfs_pg_sql_user(c->side.sql));
    return conninfo;
}

static int rehearse(struct call *c, char **argv)
{
    const struct pfs_path conninfo = conninfo_of(c, &c->side);
    const struct pfs_path superuser = pfs_path("%s", pfs_pg_sql_user(c->side.sql));
    struct cmd_rehearsal_copy copy = {.name = c->side.branch.branch,
                                      .conninfo = conninfo.s,
                                      .traffic = c->traffic,
                                      .tick = pfs_pg_sides_renew,
                                      .traits = c->traits};

    copy.traits.superuser = superuser.s;
    copy.traits.is_isolated = is_isolated(c->side.sql);
    if (start_baseline(c))
        cmd_rehearsal_lacks_baseline(&copy);
    else
        copy.baseline = conninfo_of(c, &c->baseline);
    pfs_pg_sql_close(&c->side.sql);
    cmd_run_catch_signals();
    if (pfs_canceled())
        return cmd_fail(argv, CMD_RUN_FAILED);
    return cmd_rehearse_on(&c->rehearsal, &copy, argv);
}

static int find_point(const char *volume, const char *given, struct pfs_path *point)
{
    json_t *reply;
    int err;

    if (given)
        return cmd_point_to_read(volume, given, point);
    err = pfs_client_ask_new(volume, json_pack("{s:s, s:s}", "op", "branch.lineage", "name", ""),
                             &reply);
    if (err)
        return err;
    *point = pfs_path("%s", pfs_json_string(reply, "default"));
    json_decref(reply);
    return pfs_follow_check_head(volume, point->s);
}

static int with_copy(struct call *c, const char *volume, char **argv)
{
    const char *address = NULL;
    const struct cmd_target target = {&c->from, &c->database, &c->role, .bindir = &c->pg.bindir,
                                      .address = &address};
    struct pfs_path point;
    int code;

    if (cmd_target_complete(volume, target))
        return cmd_fail(argv, CMD_RUN_FAILED);
    c->rehearsal.guard.redirected = pfs_path("%s", address ? address : "");
    code = cmd_rehearsal_prepare(&c->rehearsal, argv);
    if (code >= 0)
        return code;
    pfs_cancel_on_signals();
    c->traffic = find_traffic(c, volume); /* first, so that the copy has the rows that it names */
    if (find_point(volume, c->from, &point) || start_copy(c, volume, point.s))
        code = cmd_fail(argv, CMD_RUN_FAILED);
    else
        code = rehearse(c, argv);
    cmd_rehearsal_release(&c->rehearsal);
    pfs_cancel_forget_signal();
    json_decref(c->traffic);
    if (pfs_pg_sides_end(&c->side, 1, pfs_pg_sides_end(&c->baseline, 1, 0)))
        cmd_fail(argv, code);
    return cmd_run_exit_code(code);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct call c = {.rehearsal = CMD_REHEARSAL_DEFAULTS};
    const char *given = NULL;
    const struct pfs_option options[] = {
        CMD_VOLUME(&given),
        {"from", 'f', "POINT", "the state to copy (default: the default branch, now)",
         .text = &c.from},
        {"database", 'd', "NAME", "the Postgres database, if the cluster has several",
         .text = &c.database},
        {"role", 'U', "NAME", "the role that migrates (default: a superuser)", .text = &c.role},
        CMD_REHEARSAL_OPTIONS(&c.rehearsal),
        CMD_PGDATA(&c.pg.pgdata),
        CMD_PG_BINDIR(&c.pg.bindir),
        CMD_PG_SET(&c.pg.settings),
        {0}};
    int code =
        cmd_options_and_operands(cmd, argc, argv, options, 1, argc, "the command is missing");
    char *volume;
    const int err = code < 0 ? pfs_find_volume(given, &volume) : 0;

    if (err) {
        code = cmd_no_volume(cmd, argv, err);
    } else if (code < 0) {
        code = with_copy(&c, volume, argv);
        free(volume);
    }
    pfs_pg_settings_release(&c.pg.settings);
    return code;
}

const struct cmd cmd_rehearse = {
    .name = "rehearse",
    .summary = "try a migration on a copy, and report what it would lock",
    .usage = "[OPTION...] -- COMMAND [ARGUMENT...]",
    .help = CMD_REHEARSAL_HELP "\n"
                               "    pagefs rehearse --strict -- bin/rails db:migrate\n",
    .exit_codes = CMD_REHEARSAL_EXIT_CODES,
    .usage_code = CMD_RUN_FAILED,
    .failed_code = CMD_RUN_FAILED,
    .options_first = true,
    .takes_url = true,
    .run = run,
};
