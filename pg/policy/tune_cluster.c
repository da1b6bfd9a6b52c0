#include "pg/policy/tune_cluster.h"

#include <string.h>

#include "base/beneath.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "pg/config/cluster_config.h"
#include "pg/config/config_values.h"
#include "pg/policy/outage.h"
#include "pg/policy/tuning_rules.h"
#include "pg/sql/sql.h"

#define RELOAD_MS 30000

/* Programs are only needed to find a configuration where Debian keeps it. Those that the server's
 * command line names aren't used: its owner would choose what root's `status` runs. */
static int read_values(struct pfs_pg_tune *t, const struct pfs_pg_options *o, json_t **values)
{
    struct pfs_pg_cluster *c = &t->cluster;
    struct pfs_pg_outage running = {0};
    int err = t->server.pid ? pfs_pg_outage_note(&t->server, &running) : 0;
    json_t *line = pfs_pg_values_of_line(&running.settings);
    const char *file = o->settings.n ? NULL : pfs_pg_value(line, "config_file", NULL);

    if (!err && o->bindir)
        err = pfs_pg_cluster_programs(c, o->bindir);
    else if (!err)
        (void)!pfs_pg_cluster_programs(c, NULL);
    if (!err && file)
        snprintf(c->config, sizeof(c->config), "%s", file);
    else if (!err)
        err = pfs_pg_cluster_find_config(c, &o->settings, false);
    if (!err)
        err = pfs_pg_values_read(c, &running.settings, values);
    json_decref(line);
    pfs_pg_settings_release(&running.settings);
    return err;
}

/* A unit or a container may give the same command line at each start. */
static void check_last_start(const struct pfs_pg_cluster *c, struct pfs_pg_need *need)
{
    json_t *line = pfs_pg_values_of_last_start(c);

    pfs_pg_need_of_receivers(c, line, need);
    json_decref(line);
}

int pfs_pg_tune_inspect(const struct pfs_pg_place *p, const json_t *status, const char *branch,
                        const struct pfs_pg_options *o, const struct pfs_consent *consent,
                        struct pfs_pg_tune *out)
{
    const struct pfs_pg_cluster *c = &out->cluster;
    struct pfs_pg_need need = {0};
    struct pfs_path root;
    json_t *values = NULL;
    int err;

    out->volume = p->volume;
    out->values = out->settings = NULL;
    if ((err = pfs_pg_place_root(p, branch, &root)) ||
        (err = pfs_pg_cluster_find(root.s, o->pgdata, &out->cluster)))
        return err;
    pfs_pg_server_inspect(c->data, &out->server);
    if (out->server.lost)
        return pfs_fail(PFS_ESTALE,
                        "its server has lost its mount: stop it with `pagefs pg stop BRANCH`");
    if ((err = read_values(out, o, &values)))
        return err;
    pfs_pg_need_of_storage(c, status, &need);
    pfs_pg_need_of_receivers(c, values, &need);
    if (!out->server.pid)
        check_last_start(c, &need);
    pfs_pg_need_of_standbys(c, &out->server, values, p->mount, &need);
    if (!pfs_consent_has(consent, PFS_PG_TORN_PAGES) &&
        !pfs_pg_value_is_off(pfs_pg_value(values, "full_page_writes", "on")))
        pfs_pg_need_of_later_standbys(&need);
    out->settings = pfs_pg_tuning_advise(c, values, &need);
    out->values = values;
    return 0;
}

void pfs_pg_tune_release(struct pfs_pg_tune *t)
{
    json_decref(t->values);
    json_decref(t->settings);
}

unsigned pfs_pg_tune_count(const struct pfs_pg_tune *t, const char *state)
{
    const json_t *one;
    unsigned n = 0;
    size_t i;

    json_array_foreach(t->settings, i, one) {
        n += strcmp(pfs_json_string(one, "state"), state) == 0 && !pfs_json_bool(one, "applied");
    }
    return n;
}

/* --- applying --------------------------------------------------------------------------------- */

/* A server ignores the whole reload if one of its files has a syntax error. What is set for our own
 * role or database hides the server's value, and is left alone. */
static int await_reload(struct pfs_pg_session *s, const char *name, const char *value)
{
    static const char has_it[] = "select current_setting(name) = $2 or source in ('database', "
                                 "'user', 'database user', 'global', 'client') from pg_settings "
                                 "where name = $1";
    const uint64_t until_ms = pfs_mono_ms() + RELOAD_MS;
    int err;

    while ((err = pfs_pg_sql_run(s, has_it, 2, PFS_ARGS(name, value))) == 0 &&
           *pfs_pg_sql_value(s, 0, 0) != 't') {
        if (pfs_mono_ms() > until_ms)
            return pfs_fail(PFS_EIO, "it is in postgresql.auto.conf now, but the server hasn't "
                                     "applied it: see its log, and pg_file_settings");
        pfs_pg_pause();
    }
    return err;
}

/* Names and values are those of our table, so they need no quoting. */
static int alter_system(struct pfs_pg_session *s, const char *name, const char *value,
                        bool needs_restart)
{
    int err = pfs_pg_sql(s, pfs_path("alter system set %s = '%s'", name, value).s, NULL, NULL, 0);

    if (err || needs_restart)
        return err;
    err = pfs_pg_sql(s, "select pg_reload_conf()", NULL, NULL, 0);
    return err ? err : await_reload(s, name, value);
}

static int set_switch(const char *volume, const char *name, bool is_on)
{
    return pfs_client_ask_new(
        volume, json_pack("{s:s, s:s, s:b}", "op", "settings", "name", name, "value", is_on), NULL);
}

/* Other commands write files in the data directory by way of the same draft. */
static int lock_stopped(const struct pfs_pg_cluster *c, int *lock)
{
    struct pfs_pg_server server;
    int err = pfs_pg_server_lock(c, lock);

    if (err || (err = pfs_pg_server_inspect(c->data, &server)))
        return err;
    return server.pid ? pfs_fail(PFS_EAGAIN, "its server has just started: run this again") : 0;
}

int pfs_pg_tune_apply(struct pfs_pg_tune *t)
{
    struct pfs_pg_session *s = NULL;
    json_t *one;
    int lock = -1, err = t->server.pid ? 0 : lock_stopped(&t->cluster, &lock);

    for (size_t i = 0; !err && (one = json_array_get(t->settings, i)); i++) {
        const char *name = pfs_json_string(one, "name"), *value = pfs_json_string(one, "advised");

        if (!*value || *pfs_json_string(one, "obstacle"))
            continue;
        if (strcmp(pfs_json_string(one, "source"), PFS_PG_VOLUME_SOURCE) == 0)
            err = set_switch(t->volume, name, strcmp(value, "yes") == 0);
        else if (!t->server.pid)
            err = pfs_pg_values_change(&t->cluster, name, NULL, value);
        else if (s || (err = pfs_pg_sql_open_local(&t->cluster, &t->server, &s)) == 0)
            err = alter_system(s, name, value, pfs_json_bool(one, "needs_restart"));
        if (err)
            pfs_context(err, "setting %s to %s", name, value);
        pfs_json_set_bool(one, "applied", !err);
    }
    pfs_pg_sql_close(&s);
    pfs_close_quietly(lock);
    return err;
}
