/* Builds the configuration with which the follower runs once it is production. A follower's own
 * server runs with settings from outside the branch, so the cluster's postgresql.conf is still
 * initdb's. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/follow/cutover/cutover_impl.h"
#include "apps/follow/follow_server.h"
#include "base/cpu_limit.h"
#include "base/durable.h"
#include "base/embed.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_values.h"
#include "pg/config/prerequisites.h"
#include "pg/policy/listening.h"

#define DRAFT      "production.conf"
#define LIBRARIES  "shared_preload_libraries"
#define TEXT_BYTES 65536

PFS_EMBED(cutover_settings_sql, "apps/follow/cutover/carried_settings.sql");
PFS_EMBED(cutover_locked_out_sql, "apps/follow/cutover/locked_out.sql");

static int add_text(const struct pfs_cutover *c, const char *text)
{
    return pfs_pg_append_in(c->f->server_dir.s, DRAFT, text);
}

static int add_setting(const struct pfs_cutover *c, const char *name, const char *value)
{
    return add_text(c, pfs_path("%s = '%s'\n", name, pfs_escaped(value, '\'').s).s);
}

/* Our own sessions override settings such as statement_timeout, so psql has to ask. */
static int add_from_source(struct pfs_cutover *c, struct pfs_pg_session *local)
{
    static const char query[] =
        "select pg_catalog.jsonb_agg(s) from (select name, pg_catalog.current_setting(name) as "
        "value, source from pg_catalog.pg_settings where source <> 'default' "
        "or name ~ '^(TimeZone|DateStyle|lc_|default_text_search_config)') s";
    const struct pfs_path conninfo =
        pfs_path("%s options='-c default_transaction_read_only=off'", c->f->settings.source);
    char settings[TEXT_BYTES];
    int err = pfs_pg_cluster_ask(&c->cluster, settings, sizeof(settings), "psql", "-XAtwc", query,
                                 "-d", conninfo.s, NULL);

    if (!err)
        err = pfs_pg_sql_run(local, cutover_settings_sql, 1, PFS_ARGS(settings));
    if (err)
        return pfs_context(err, "reading the source's settings");
    if (*pfs_pg_sql_value(local, 0, 1))
        pfs_notice("warning: these settings of the source aren't taken over; give those that you "
                   "need with --set: %s",
                   pfs_pg_sql_value(local, 0, 1));
    return add_text(c, pfs_pg_sql_value(local, 0, 0));
}

/* Settings such as app.region aren't in pg_settings. Only the source's files list them. */
static int add_custom(const struct pfs_cutover *c)
{
    int err = pfs_pg_sql_runf(
        c->source, "select has_function_privilege('pg_show_all_file_settings()', 'execute')");

    if (err || !pfs_pg_sql_is_true(c->source, 0))
        return err;
    err = pfs_pg_sql_runf(c->source, "select name, setting from pg_show_all_file_settings() "
                                     "where applied and strpos(name, '.') > 0 and lower(name) "
                                     "not in (select lower(name) from pg_settings) order by seqno");
    for (int i = 0; !err && i < pfs_pg_sql_rows(c->source); i++)
        err = add_setting(c, pfs_pg_sql_value(c->source, i, 0), pfs_pg_sql_value(c->source, i, 1));
    return err;
}

/* The cluster's configuration has the libraries without which an extension can't be created.
 * pg_stat_statements can, but its views then fail. */
static int add_libraries(const struct pfs_cutover *c, struct pfs_pg_session *local)
{
    const char *given = pfs_pg_settings_find(&c->f->settings.set, LIBRARIES);
    json_t *values = NULL;
    struct pfs_pg_cluster cluster = c->cluster;

    PFS_SET_TEXT(cluster.config, pfs_path("%s/postgresql.conf", cluster.data).s);
    int err = pfs_pg_values_read(&cluster, NULL, &values);

    if (!err)
        err = pfs_pg_sql_run(
            local,
            "select concat_ws(',', nullif($1, ''), min(extname::text)) from pg_extension "
            "where extname = 'pg_stat_statements' and strpos($1, extname) = 0",
            1, PFS_ARGS(given ? given : pfs_pg_value(values, LIBRARIES, "")));
    json_decref(values);
    return err ? err : add_setting(c, LIBRARIES, pfs_pg_sql_value(local, 0, 0));
}

/* A quarter of the memory is what Postgres' manual suggests for its buffers. */
static int add_own(const struct pfs_cutover *c)
{
    const uint64_t buffers_mb = pfs_memory_limit_bytes("") / 4 >> 20;
    const struct pfs_path port = c->order->port ? pfs_path("%" PRIu64, c->order->port)
                                                : pfs_path("%s", pfs_pg_sql_port(c->source));
    int err = add_setting(c, "port", port.s);

    if (!err)
        err = add_setting(c, "shared_buffers", pfs_path("%" PRIu64 "MB", buffers_mb).s);
    for (unsigned i = 0; !err && i < c->order->settings.n; i++) {
        struct pfs_path setting = pfs_path("%s", c->order->settings.all[i]);
        char *value = setting.s;
        const char *name = strsep(&value, "=");

        err = add_setting(c, name, value ? value : "");
    }
    return err;
}

static int check_values(const struct pfs_cutover *c, const json_t *values)
{
    const unsigned port = (unsigned)atoi(pfs_pg_value(values, "port", ""));

    if (pfs_pg_port_is_bound(port))
        return pfs_fail(PFS_EBUSY, "port %u is in use on this machine: choose another with --port",
                        port);
    if (!pfs_pg_value(values, "listen_addresses", NULL))
        pfs_notice("warning: for clients on other machines, give --set listen_addresses=ADDRESS, "
                   "and add them to %s/pg_hba.conf",
                   c->cluster.data);
    return pfs_pg_check_libraries(&c->cluster, pfs_pg_value(values, LIBRARIES, ""));
}

/* The method scram-sha-256 rejects every password that is stored as an MD5 hash. */
static int find_locked_out(struct pfs_cutover *c, struct pfs_pg_session *local)
{
    int err = pfs_pg_sql_runf(c->source, "select has_table_privilege('pg_authid', 'select')");

    if (!err) /* pg_roles shows only asterisks */
        err = pfs_pg_sql_runf(c->source,
                              "select array(select rolname from %s where rolpassword ~ '^md5')",
                              pfs_pg_sql_is_true(c->source, 0) ? "pg_authid" : "pg_roles");
    if (!err)
        err = pfs_pg_sql_run(
            local, cutover_locked_out_sql, 3,
            PFS_ARGS(pfs_pg_sql_value(c->source, 0, 0), c->passwords, c->cluster.data));
    if (!err)
        pfs_cutover_report_findings(c, local);
    return err;
}

/* pg_hba_file_rules reads the server's file anew. So the follower's server can judge production's
 * lines without their taking effect. */
static int check_hba(struct pfs_cutover *c, struct pfs_pg_session *local)
{
    int err = pfs_pg_sql_runf(local, "select pg_read_file('pg_hba.conf')");

    if (!err)
        err = pfs_follow_server_write_hba(c->f, pfs_pg_sql_value(local, 0, 0));
    if (!err)
        err = find_locked_out(c, local);
    if (!err)
        err = pfs_pg_sql_runf(local, "select line_number - 1, error from pg_hba_file_rules "
                                     "where type is null");
    if (!err)
        err = pfs_follow_server_write_hba(c->f, "");
    if (err || pfs_pg_sql_rows(local) == 0)
        return err;
    return pfs_fail(PFS_EINVAL, "%s/pg_hba.conf:%s: %s", c->cluster.data,
                    pfs_pg_sql_value(local, 0, 0), pfs_pg_sql_value(local, 0, 1));
}

static int check_draft(const struct pfs_cutover *c, const char *path)
{
    struct pfs_pg_cluster drafted = c->cluster;
    json_t *values = NULL;

    PFS_SET_TEXT(drafted.config, path);
    int err = pfs_pg_outage_check_config(&drafted, &(struct pfs_pg_settings){0});

    if (!err)
        err = pfs_pg_values_read(&drafted, NULL, &values);
    if (!err)
        err = check_values(c, values);
    json_decref(values);
    return err;
}

int pfs_cutover_draft_config(struct pfs_cutover *c, struct pfs_pg_session *local)
{
    const struct pfs_path path = pfs_path("%s/" DRAFT, c->f->server_dir.s);

    (void)unlink(path.s);
    int err = add_text(c, "\n# Added by pagefs cutover.\n");

    if (!err)
        err = add_from_source(c, local);
    if (!err)
        err = add_custom(c);
    if (!err)
        err = add_libraries(c, local);
    if (!err)
        err = add_own(c);
    if (!err && pfs_sync_file(c->f->server_dir.s, DRAFT) != 0)
        err = pfs_fail_errno(errno, "syncing %s", path.s);
    if (!err)
        err = check_hba(c, local);
    return err ? err : check_draft(c, path.s);
}

int pfs_cutover_install_config(const struct pfs_follow *f, const struct pfs_pg_cluster *to)
{
    char text[TEXT_BYTES];
    FILE *draft;
    const int err = pfs_pg_read_as_owner(f->server_dir.s, DRAFT, &draft);

    if (err)
        return err;
    text[fread(text, 1, sizeof(text) - 1, draft)] = '\0';
    const bool is_whole = feof(draft);

    fclose(draft);
    if (!is_whole)
        return pfs_fail(PFS_EIO, "%s/" DRAFT " can't be read to its end", f->server_dir.s);
    return pfs_pg_append_as_owner(to, "postgresql.conf", text);
}
