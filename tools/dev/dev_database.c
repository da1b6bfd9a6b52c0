#include "tools/dev/dev_database.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "pg/instance/branch_servers.h"

#define SETTLE_S 120 /* for a server that is starting or stopping */

json_t *dev_choices_load(const struct dev_project *p, const char *branch)
{
    return json_load_file(pfs_path("%s/dev.json", dev_root(p, branch).s).s, 0, NULL);
}

int dev_choices_save(const struct dev_project *p, const char *branch, const json_t *choices)
{
    return dev_json_write(dev_root(p, branch).s, "dev.json", choices);
}

/* Root's own directory may be closed to the cluster's owner. */
const char *dev_socket_dir(void)
{
    const char *dir = geteuid() == 0 ? NULL : getenv("TMPDIR");

    return dir && *dir == '/' && strlen(dir) < 90 && !strpbrk(dir, ",\"") ? dir : "/tmp";
}

void dev_forget_environment(void)
{
    static const char *const names[] = {"PGHOST",     "PGHOSTADDR", "PGPORT",    "PGUSER",
                                        "PGDATABASE", "PGSERVICE",  "PGSSLMODE", "PGCHANNELBINDING",
                                        "PGOPTIONS",  NULL};

    for (const char *const *name = names; *name; name++)
        unsetenv(*name);
}

/* --- the server ------------------------------------------------------------------------------- */

void dev_server_status(const struct dev_project *p, const char *branch, struct pfs_pg_server *out)
{
    pfs_pg_server_look(pfs_path("%s/data", dev_root(p, branch).s).s, out);
}

int dev_server_stop(const struct dev_project *p, const char *branch)
{
    struct pfs_pg_server server;

    dev_server_status(p, branch, &server);
    return server.pid ? pfs_pg_servers_stop(dev_root(p, branch).s, "/data", &server, SIGINT) : 0;
}

/* An address doesn't wait for the server that it puts to sleep. */
static void wait_until_settled(const struct dev_project *p, const char *branch,
                               struct pfs_pg_server *out)
{
    const uint64_t deadline_ns = pfs_mono_ns() + SETTLE_S * PFS_NS_PER_S;

    dev_server_status(p, branch, out);
    while (out->pid && !out->ready && !out->lost && pfs_mono_ns() < deadline_ns) {
        pfs_pg_pause();
        dev_server_status(p, branch, out);
    }
}

/* A package manager may have removed the programs, or put newer ones in their place. */
int dev_cluster_find(const struct dev_project *p, const char *branch, const char *bindir,
                     struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_cluster_find(dev_root(p, branch).s, "data", c);

    if (err || (*bindir && pfs_pg_cluster_programs(c, bindir) == 0))
        return err;
    if (pfs_pg_cluster_programs(c, NULL) == 0)
        return 0;
    return pfs_fail(
        PFS_ENOENT,
        "the data is that of Postgres %s, whose programs aren't found. Install them again, "
        "or unpack them and run `pagefs dev upgrade --old-pg-bindir DIR`",
        c->version);
}

int dev_server_start(const struct dev_project *p, const char *branch, const char *bindir,
                     struct pfs_pg_started *out)
{
    struct pfs_pg_cluster found;
    struct pfs_pg_options o = {.pgdata = "data", .bindir = found.bindir, .copy = true};
    int err = dev_cluster_find(p, branch, bindir, &found);

    if (err)
        return err;
    out->cluster = found;
    wait_until_settled(p, branch, &out->server);
    if (out->server.pid && !out->server.lost)
        return 0;
    out->server.pid = 0;
    err = dev_server_stop(p, branch);
    if (!err)
        err = pfs_pg_settings_add_list(
            &o.settings, PFS_ARGS(("listen_addresses=" DEV_HOST),
                                  pfs_path("unix_socket_directories=%s", dev_socket_dir()).s,
                                  "unix_socket_permissions=0700"));
    if (!err)
        err = pfs_pg_branch_start(&p->place, branch, &o, out);
    if (!err)
        fputs(out->notices.s, stderr);
    pfs_pg_settings_release(&o.settings);
    return err;
}

bool dev_server_is_pinned(struct dev_project *p, const char *branch)
{
    const json_t *record = dev_record(p, pfs_pg_place_branch(&p->place, branch));
    struct pfs_pg_server server;

    dev_server_status(p, branch, &server);
    return server.ready &&
           pfs_json_uint(json_object_get(record, "sleeper"), "pid") != (uint64_t)server.pid;
}

/* --- the database ----------------------------------------------------------------------------- */

static void note_sleeper(struct dev_project *p, const struct dev_database *db, bool is_pinned)
{
    json_t *record = dev_record(p, pfs_pg_place_branch(&p->place, db->branch.s));

    if (is_pinned)
        json_object_del(record, "sleeper");
    else
        json_object_set_new(record, "sleeper",
                            json_pack("{s:s, s:s, s:i}", "worktree", p->worktree, "branch",
                                      db->branch.s, "pid", (int)db->at.server.pid));
}

int dev_database_start(struct dev_project *p, struct dev_database *db)
{
    const char *branch = db->branch.s;
    const bool is_pinned = db->pins || dev_server_is_pinned(p, branch);
    const char *first_name =
        pfs_json_string(dev_record(p, pfs_pg_place_branch(&p->place, branch)), "first_name");
    json_t *choices = dev_choices_load(p, branch);
    const size_t n_recorded = json_object_size(choices);
    int err = 0;

    db->first_name = pfs_path("%s", *first_name ? first_name : branch);
    dev_forget_environment();
    if (!*pfs_json_string(choices, "secret"))
        err = pfs_fail(PFS_EINVAL, "%s/dev.json can't be read: run `pagefs dev reset`",
                       dev_root(p, branch).s);
    if (!err)
        err = dev_server_start(p, branch, pfs_json_string(choices, "bindir"), &db->at);
    if (!err) {
        note_sleeper(p, db, is_pinned);
        err = dev_login(&db->at, choices, db);
    }
    if (!err && json_object_size(choices) > n_recorded)
        err = dev_choices_save(p, branch, choices);
    json_decref(choices);
    return err;
}
