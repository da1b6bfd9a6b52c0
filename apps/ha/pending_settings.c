#include "apps/ha/pending_settings.h"

#include <string.h>

#include "apps/ha/standby_hosts.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/config/cluster_config.h"
#include "pg/config/config_values.h"
#include "pg/instance/branch_servers.h"
#include "pg/policy/outage.h"
#include "pg/replica/pg_replica.h"

struct search {
    struct pfs_pg_place place;
    const char *branch;
    const char *only_node; /* or NULL */
    json_t *pending;

    struct pfs_pg_cluster cluster; /* of this host */
    const char *pgdata;
    struct pfs_pg_session *session; /* its last result names the settings that need a restart */
};

/* Read the configuration from a recent state of a branch, which another host may write. */
static int read_values(const struct search *s, const char *branch, json_t **out)
{
    const struct pfs_pg_primary where = {s->place.volume, s->place.mount, branch, s->pgdata, NULL};
    const size_t data_len = strlen(s->cluster.data);
    struct pfs_pg_cluster c = s->cluster;
    struct pfs_pg_primary_state state;
    const int err = pfs_pg_primary_inspect(&where, &state);

    *out = NULL;
    if (err)
        return err;
    PFS_SET_TEXT(c.data, pfs_path("%s/%s", state.root.s, s->pgdata).s);
    if (strncmp(s->cluster.config, s->cluster.data, data_len) == 0)
        PFS_SET_TEXT(c.config, pfs_path("%s%s", c.data, s->cluster.config + data_len).s);
    return pfs_pg_values_read(&c, NULL, out);
}

static int compare(const struct search *s, const json_t *wanted,
                   const struct pfs_ha_standby *standby)
{
    struct pfs_path names = {""};
    json_t *own;
    const int err = read_values(s, standby->branch, &own);

    for (int i = 0; !err && i < pfs_pg_sql_rows(s->session); i++) {
        const char *name = pfs_pg_sql_value(s->session, i, 0);

        if (strcmp(pfs_pg_value(wanted, name, ""), pfs_pg_value(own, name, "")) != 0)
            names = pfs_path("%s%s%s", names.s, *names.s ? ", " : "", name);
    }
    if (*names.s)
        pfs_json_set_text(s->pending, standby->node, names.s);
    json_decref(own);
    return err;
}

/* A delayed standby never takes over. */
static int compare_all(const struct search *s)
{
    struct pfs_ha_standbys standbys;
    json_t *wanted = NULL;
    int err = pfs_ha_standbys_find(&s->place, s->branch, s->pgdata, &standbys);

    if (!err)
        err = s->only_node ? read_values(s, s->branch, &wanted)
                           : pfs_pg_values_read(&s->cluster, NULL, &wanted);
    for (unsigned i = 0; !err && i < standbys.n; i++)
        if (!standbys.all[i].is_delayed &&
            (!s->only_node || strcmp(standbys.all[i].node, s->only_node) == 0))
            err = compare(s, wanted, &standbys.all[i]);
    json_decref(wanted);
    return err;
}

/* No file changes what the agents give on the command line. */
static int ask_server(void *ctx, const char *root, const char *relative,
                      const struct pfs_pg_server *server)
{
    static const char names_sql[] = "select name from pg_settings where context = 'postmaster' "
                                    "and source <> 'command line' order by name";
    struct search *s = ctx;
    struct pfs_pg_outage running;
    int err = pfs_pg_outage_note(server, &running);

    s->pgdata = relative;
    if (!err)
        err = pfs_pg_cluster_open(root, relative, *running.bindir.s ? running.bindir.s : NULL,
                                  &s->cluster);
    if (!err)
        err = pfs_pg_cluster_find_config(&s->cluster, &running.settings, false);
    if (!err)
        err = pfs_pg_sql_open_local(&s->cluster, server, &s->session);
    if (!err)
        err = pfs_pg_sql(s->session, names_sql, NULL, NULL, 0);
    if (!err)
        err = compare_all(s);
    pfs_pg_sql_close(&s->session);
    pfs_pg_settings_release(&running.settings);
    return err;
}

json_t *pfs_ha_pending_find(const struct pfs_ha *ha, const json_t *status, bool here)
{
    struct search s = {.branch = pfs_json_string(status, "branch"),
                       .only_node = here ? pfs_json_string(status, "node") : NULL,
                       .pending = json_object()};
    int err = 0;

    /* A host without a standby starts a server, with the present files. */
    if (!pfs_ha_has_role(status, "spare") && !(err = pfs_pg_place_open(ha->dir.s, &s.place)))
        err = pfs_pg_servers_each(ha->dir.s, NULL, ask_server, &s);
    pfs_pg_place_close(&s.place);
    if (!err)
        return s.pending;
    pfs_notice(
        "warning: can't find out whether changed settings will still need `pagefs ha restart`: %s",
        pfs_err_message());
    json_decref(s.pending);
    return NULL;
}

void pfs_ha_pending_report(json_t *pending)
{
    const char *node;
    json_t *names;

    json_object_foreach(pending, node, names)
        pfs_notice("warning: the server on %s still runs with its old %s.", node,
                   json_string_value(names));
    if (json_object_size(pending) > 0)
        pfs_notice("A switch-over restarts no standby. To apply the new values, run `pagefs ha "
                   "restart` on the new primary's host.");
}
