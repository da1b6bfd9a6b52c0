#include "pg/instance/branch_servers.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/json.h"
#include "fs/client/locate.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/policy/keep_warm.h"
#include "pg/policy/outage.h"
#include "pg/policy/page_images.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/replica_health.h"
#include "pg/sql/sql.h"

struct walk {
    const char *root;
    pfs_pg_server_cb *cb;
    void *ctx;
};

static struct pfs_path data_path(const char *root, const char *relative)
{
    return pfs_path("%s%s%s", root, *relative ? "/" : "", relative);
}

static int visit(void *ctx, const char *relative)
{
    const struct walk *w = ctx;
    struct pfs_pg_server server;
    const int err = pfs_pg_server_inspect(data_path(w->root, relative).s, &server);

    return server.pid ? w->cb(w->ctx, w->root, relative, &server) : err;
}

int pfs_pg_servers_each(const char *root, const char *pgdata, pfs_pg_server_cb *cb, void *ctx)
{
    return pfs_pg_cluster_each(root, pgdata, visit, &(struct walk){root, cb, ctx});
}

/* --- stopping --------------------------------------------------------------------------------- */

/* A server that has lost its mount can't save anything, nor remove its lock file. */
static int stop_lost(const char *data, pid_t pid)
{
    struct pfs_pg_cluster c = {0};
    struct stat st;
    int err;

    snprintf(c.data, sizeof(c.data), "%s", data);
    if (stat(data, &st) != 0)
        return pfs_fail_errno(errno, "%s", data);
    if ((err = pfs_pg_owner_look_up(&st, &c)) || (err = pfs_pg_server_stop(pid, SIGQUIT, 300)))
        return err;
    return pfs_pg_remove_as_owner(&c, "postmaster.pid");
}

int pfs_pg_servers_stop(const char *root, const char *relative, const struct pfs_pg_server *server,
                        int signal)
{
    static const struct pfs_pg_settings none;
    struct pfs_pg_cluster c;

    if (server->lost)
        return stop_lost(data_path(root, relative).s, server->pid);
    if (pfs_pg_cluster_open(root, relative, NULL, &c) ||
        pfs_pg_cluster_find_config(&c, &none, false))
        c.config[0] = '\0';
    return pfs_pg_debian_stop(&c, server->pid, signal);
}

/* --- listing ---------------------------------------------------------------------------------- */

json_t *pfs_pg_servers_describe(const char *branch, const struct pfs_pg_cluster *c,
                                const struct pfs_pg_server *server)
{
    return json_pack("{s:s, s:o, s:s, s:i, s:i, s:o}", "branch", branch, "data",
                     pfs_json_text(server->data), "version", c->version, "pid", (int)server->pid,
                     "port", (int)server->port, "sockets", pfs_json_text(server->sockets));
}

struct listing {
    const char *branch;
    json_t *servers;
};

#define WAL_RECEIVER "walreceiver"

/* A server that pagefs has started tells its own role: a gateway runs a copy even as the replica of
 * an original. NULL: it can't be found out. */
static const char *role_word(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server)
{
    struct pfs_pg_outage running;
    enum pfs_pg_instance_role role = PFS_PG_NO_ROLE;

    if (pfs_pg_outage_note(server, &running) == 0)
        role = running.spec.role;
    pfs_pg_settings_release(&running.settings);
    return role || pfs_pg_data_role(c->data, &role) == 0 ? pfs_pg_role_word(role) : NULL;
}

static int add_server(void *ctx, const char *root, const char *relative,
                      const struct pfs_pg_server *server)
{
    const struct listing *l = ctx;
    struct pfs_pg_replica_health health;
    struct pfs_pg_cluster c;
    json_t *one;

    if (pfs_pg_cluster_find(root, relative, &c))
        return 0;
    one = pfs_pg_servers_describe(l->branch, &c, server);
    pfs_json_set_text(one, "role", role_word(&c, server));
    pfs_json_set_bool(one, "ready", server->ready);
    pfs_json_set_bool(one, "lost", server->lost);
    pfs_json_set_bool(one, "warm", pfs_pg_warm_backend(&c, server) != 0);
    if (pfs_exists(c.data, "standby.signal"))
        pfs_json_set_bool(one, "streaming", pfs_pg_may_have_process(server->pid, WAL_RECEIVER));
    if (pfs_pg_replica_check(c.data, &health) && health.state != PFS_REPLICA_UNCHECKED) {
        pfs_json_set_text(one, "problem", *health.why.s ? health.why.s : NULL);
        pfs_json_set_uint(one, "lag_ns", health.lag_ns);
    }
    json_array_append_new(l->servers, one);
    return 0;
}

static bool has_lost(const json_t *lost, const char *root)
{
    const size_t len = strlen(root);
    const json_t *data;
    size_t i;

    json_array_foreach(lost, i, data) {
        const char *text = json_string_value(data);

        if (strncmp(text, root, len) == 0 && (text[len] == '/' || !text[len]))
            return true;
    }
    return false;
}

/* A running server keeps its branch open, unless it has lost its mount, so other branches needn't
 * be checked. */
int pfs_pg_servers_list(const struct pfs_pg_place *p, json_t *servers)
{
    const json_t *all = json_object_get(p->list, "branches"), *branch;
    json_t *lost = pfs_pg_server_all_lost();
    int err = 0;

    for (size_t i = 0; !err && (branch = json_array_get(all, i)); i++) {
        struct listing l = {pfs_json_string(branch, "name"), servers};
        const struct pfs_path root = pfs_path("%s/branches/%s", p->mount, l.branch);

        if (*l.branch && (pfs_json_bool(branch, "open") || has_lost(lost, root.s)))
            err = pfs_pg_servers_each(root.s, NULL, add_server, &l);
    }
    json_decref(lost);
    return err;
}

/* --- checkpoints ------------------------------------------------------------------------------ */

static int checkpoint_one(void *ctx, const char *relative)
{
    struct pfs_pg_server server;
    struct pfs_pg_cluster c;
    struct pfs_pg_spec spec;
    int err = pfs_pg_cluster_find(ctx, relative, &c);

    if (err)
        return err;
    err = pfs_pg_server_inspect(c.data, &server);
    if (!server.pid || (err = pfs_pg_last_spec(c.data, &spec)))
        return err;
    err = pfs_pg_sql_once(&c, &server, "checkpoint", NULL, 0);
    if (err && !pfs_pg_spec_is_restarted(&spec))
        pfs_context(err, "only its %s can have this server make a checkpoint",
                    pfs_pg_spec_manager(&spec));
    return err;
}

int pfs_pg_servers_checkpoint(const char *volume, const char *branch)
{
    struct pfs_pg_place p = {0};
    struct pfs_path root;
    int err;

    if (pfs_client_is_delegated(volume, NULL))
        return pfs_fail(PFS_EACCES, "it is for root and the volume's owner; leave it out");
    err = pfs_pg_place_open(volume, &p);
    if (!err)
        err = pfs_pg_place_root(&p, *branch ? branch : pfs_pg_place_default(&p), &root);
    pfs_pg_place_close(&p);
    return err ? err : pfs_pg_cluster_each(root.s, NULL, checkpoint_one, root.s);
}
