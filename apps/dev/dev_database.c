#include "apps/dev/dev_database.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/dev/address/dev_evict.h"
#include "apps/dev/config/dev_postgresql_conf.h"
#include "apps/dev/dev_rest_watch.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/branch_servers.h"
#include "pg/instance/timeline_recovery.h"
#include "pg/policy/default_tls.h"
#include "pg/policy/listening.h"

#define SETTLE_S 120 /* for a server that is starting or stopping */

int dev_metadata_require(const struct dev_project *p, const char *branch,
                         struct pfs_dev_metadata *out)
{
    const struct pfs_path root = dev_root(p, branch);
    const int err = pfs_dev_metadata_read(root.s, out);

    if (err || *out->secret)
        return err;
    return pfs_fail(PFS_EINVAL, "%s/%s can't be read: run `pagefs dev reset`", root.s,
                    PFS_DEV_METADATA_FILE);
}

/* Root's own directory may be closed to the cluster's owner. A socket's path is limited to 107
 * bytes, and Postgres parses the setting as a list. */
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
    pfs_pg_server_inspect(pfs_path("%s/data", dev_root(p, branch).s).s, out);
}

int dev_server_stop(const struct dev_project *p, const char *branch)
{
    struct pfs_pg_server server;

    dev_server_status(p, branch, &server);
    dev_evict(p, server.pid);
    return server.pid ? pfs_pg_servers_stop(dev_root(p, branch).s, "/data", &server, SIGINT) : 0;
}

/* An address doesn't wait for an idle server to stop, so that may still be shutting down. */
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

    if (err)
        return err;
    if (*bindir && pfs_pg_cluster_programs(c, bindir) == 0)
        return 0;
    if (pfs_pg_cluster_programs(c, NULL) == 0)
        return 0;
    return pfs_fail(
        PFS_ENOENT,
        "the data is that of Postgres %s, whose programs aren't found. Install them again, "
        "or unpack them and run `pagefs dev upgrade --old-pg-bindir DIR`",
        c->version);
}

/* Its clients may verify the certificate that the user has configured. */
static bool has_own_tls(struct pfs_pg_cluster *c, const struct pfs_pg_settings *given)
{
    char ssl[8];

    if (pfs_pg_cluster_find_config(c, given, true))
        return false;
    return pfs_pg_cluster_setting(c, "ssl", ssl, sizeof(ssl)) == 0 && strcmp(ssl, "on") == 0;
}

/* Whether it has a server that works. Otherwise out->pid is 0. */
static bool is_running(const struct dev_project *p, const char *branch, struct pfs_pg_server *out)
{
    wait_until_settled(p, branch, out);
    if (out->lost)
        out->pid = 0;
    return out->pid != 0;
}

static bool is_run(const struct dev_project *p, const char *branch)
{
    const struct pfs_dev_record *record = dev_record_named(p, branch);

    return record && record->run;
}

int dev_server_start_with(const struct dev_project *p, const char *branch,
                          const struct pfs_pg_cluster *c, const struct dev_start *how,
                          struct pfs_pg_started *out)
{
    struct pfs_pg_cluster found = *c;
    struct pfs_pg_options o = {
        .pgdata = "data", .bindir = found.bindir, .copy = true, .keeps = how->keeps};
    int err;

    out->cluster = found;
    if (is_running(p, branch, &out->server))
        return 0;
    err = dev_server_stop(p, branch); /* one that has lost its mount */
    if (!err)
        pfs_pg_timeline_keep_unlogged(&found);
    if (!err)
        err = pfs_pg_settings_add_list(
            &o.settings, PFS_ARGS(("listen_addresses=" DEV_HOST),
                                  pfs_path("unix_socket_directories=%s", dev_socket_dir()).s,
                                  "unix_socket_permissions=0700"));
    if (!err && how->settings)
        err = pfs_pg_settings_add_list(&o.settings, how->settings);
    /* A job of pg_cron would otherwise connect to the port of the server on which it was created,
     * and so change another branch's data. */
    if (!err)
        err = pfs_pg_settings_add(&o.settings, "cron.use_background_workers=on");
    /* A clone can't lead from the volume to the filesystem of a run's scratch databases. */
    if (!err && is_run(p, branch) && atoi(found.version) >= 18)
        err = pfs_pg_settings_add(&o.settings, "file_copy_method=copy");
    if (!err && how->may_run_jobs)
        err = pfs_dev_pgconf_add_arming_settings(&found, &o.settings);
    if (!err && !has_own_tls(&found, &o.settings)) /* some drivers insist on TLS */
        err = pfs_pg_default_tls(&found, &o.settings);
    if (!err)
        err = pfs_pg_branch_start(&p->place, branch, &o, out);
    pfs_pg_release_port(); /* a restart must get the same one */
    if (!err)
        fputs(out->notices.s, stderr);
    if (!err && how->is_copied && dev_rest_watch_start(p, out))
        pfs_notice("warning: copies of this database may start slowly: %s", pfs_err_message());
    pfs_pg_settings_release(&o.settings);
    return err;
}

int dev_server_start(const struct dev_project *p, const char *branch, const char *bindir,
                     struct pfs_pg_started *out)
{
    struct pfs_pg_cluster found;
    const int err = dev_cluster_find(p, branch, bindir, &found);

    return err ? err : dev_server_start_with(p, branch, &found, &(struct dev_start){0}, out);
}

bool dev_server_is_pinned(const struct dev_project *p, const char *branch)
{
    const struct pfs_dev_record *record = dev_record_named(p, branch);
    struct pfs_pg_server server;

    dev_server_status(p, branch, &server);
    if (!server.ready)
        return false;
    return !record || record->on_demand.pid != (uint64_t)server.pid;
}

/* --- the database ----------------------------------------------------------------------------- */

/* Note whether this worktree's address may stop the server when it is idle. */
static void record_server(const struct dev_project *p, const struct dev_database *db,
                          bool is_pinned, struct pfs_dev_on_demand *out)
{
    *out = (struct pfs_dev_on_demand){0};
    if (is_pinned)
        return;
    PFS_SET_TEXT(out->worktree, p->worktree);
    PFS_SET_TEXT(out->branch, db->branch.s);
    out->pid = (uint64_t)db->at.server.pid;
}

/* A name that had to be guessed is stored, so that the URL stays the same. */
static int log_in(const struct dev_project *p, struct dev_database *db,
                  const struct pfs_dev_spec *d, struct pfs_dev_metadata *metadata)
{
    if (!*db->database.s)
        db->database = pfs_path("%s", pfs_dev_spec_database(d));
    if (!*db->role.s)
        db->role = pfs_path("%s", pfs_dev_spec_role(d, db->database.s));
    const bool guesses_database = !*db->database.s && !*metadata->database;
    const bool guesses_role = !*db->role.s && !*metadata->role;
    int err = dev_login(&db->at, metadata, d, db);

    if (guesses_database)
        PFS_SET_TEXT(metadata->database, db->database.s);
    if (guesses_role)
        PFS_SET_TEXT(metadata->role, db->role.s);
    if (!err && (guesses_database || guesses_role))
        err = pfs_dev_metadata_save(dev_root(p, db->branch.s).s, metadata);
    return err;
}

int dev_database_names(const struct dev_project *p, const char *branch,
                       const struct pfs_dev_metadata *metadata, struct pfs_path *database,
                       struct pfs_path *role)
{
    struct dev_gathered_spec described;
    const int err = dev_spec_last_applied(p, branch, metadata, &described);
    const char *first = pfs_dev_spec_database(&described.all);
    const char *owner = pfs_dev_spec_role(&described.all, first);

    if (*first || *metadata->database)
        *database = pfs_path("%s", *first ? first : metadata->database);
    if (role)
        *role = pfs_path("%s", *owner ? owner : metadata->role);
    dev_gathered_spec_release(&described);
    return err;
}

static int remember_file(const struct dev_project *p, const char *branch, const char *text,
                         struct pfs_dev_metadata *metadata)
{
    int err;

    if (strcmp(text ? text : "", metadata->conf ? metadata->conf : "") == 0)
        return 0;
    err = pfs_dev_metadata_set_conf(metadata, text);
    return err ? err : pfs_dev_metadata_save(dev_root(p, branch).s, metadata);
}

/* A subscription has one slot at its publisher, so only one database may use it. Find out whether
 * this is the first to be started from the import, and record that no other is. */
static int claim_import(const struct dev_project *p, const char *branch,
                        struct pfs_dev_metadata *metadata, bool *is_first)
{
    const struct pfs_dev_record *record = dev_record_named(p, branch);
    const struct pfs_path root = dev_root(p, PFS_DEV_IMPORTED);
    struct pfs_dev_metadata import;
    int err;

    *is_first = false;
    if (!metadata->is_unclaimed || !record || record->run)
        return 0;
    err = pfs_dev_metadata_read(root.s, &import);
    *is_first = import.is_unclaimed;
    import.is_unclaimed = metadata->is_unclaimed = false;
    if (!err && *is_first)
        err = pfs_dev_metadata_save(root.s, &import);
    pfs_dev_metadata_release(&import);
    return err ? err : pfs_dev_metadata_save(dev_root(p, branch).s, metadata);
}

/* Decide what the server may use of what its data has. A dump has no slots, so all are the
 * project's. But its jobs and foreign servers are production's. */
static int plan_start(const struct dev_project *p, const struct dev_database *db,
                      const struct pfs_dev_spec *d, struct pfs_dev_metadata *metadata,
                      struct dev_start *out)
{
    const struct pfs_dev_record *record = dev_record_named(p, db->branch.s);
    bool is_first = false;
    int err;

    *out = (struct dev_start){0};
    err = claim_import(p, db->branch.s, metadata, &is_first);
    if (!err && metadata->has_own_jobs && db->applies &&
        pfs_dev_spec_find(d, PFS_DEV_KEY_DUMP, NULL)) {
        metadata->has_own_jobs = false; /* before that dump is loaded */
        err = pfs_dev_metadata_save(dev_root(p, db->branch.s).s, metadata);
    }
    out->may_run_jobs = true;
    out->is_copied = record && !record->run;
    out->keeps = PFS_PG_KEEPS_SLOTS | PFS_PG_KEEPS_NEWER_FOREIGN_SERVERS;
    if (metadata->has_own_jobs)
        out->keeps |= PFS_PG_KEEPS_JOBS | PFS_PG_KEEPS_FOREIGN_SERVERS;
    if (is_first)
        out->keeps |= PFS_PG_KEEPS_SUBSCRIPTIONS;
    return err;
}

/* A server that runs is left alone, unless the user asks. So the file may be edited meanwhile. */
static int provide_server(struct dev_project *p, struct dev_database *db,
                          struct pfs_dev_metadata *metadata, struct dev_gathered_spec *described)
{
    const char *branch = db->branch.s;
    struct dev_start how;
    int err = dev_cluster_find(p, branch, metadata->bindir, &db->at.cluster);

    if (err)
        return err;
    if (is_running(p, branch, &db->at.server) && !db->applies)
        return dev_spec_last_applied(p, branch, metadata, described);
    err = dev_spec_of_branch(p, branch, metadata, db->applies, described);
    if (!err)
        err = plan_start(p, db, &described->all, metadata, &how);
    if (!err)
        err = dev_server_conform(p, db, &how, described);
    return err ? err : remember_file(p, branch, described->text, metadata);
}

int dev_database_start(struct dev_project *p, struct dev_database *db)
{
    const char *branch = db->branch.s;
    const bool is_pinned = db->pins || dev_server_is_pinned(p, branch);
    struct pfs_dev_record *record = dev_record_named(p, branch); /* a kept state has none */
    struct dev_gathered_spec described = {0};
    struct pfs_dev_metadata metadata;
    int err = dev_metadata_require(p, branch, &metadata);

    db->first_name = pfs_path("%s", record && *record->first_name ? record->first_name : branch);
    db->at.server.pid = 0;
    dev_forget_environment();
    if (!err)
        err = provide_server(p, db, &metadata, &described);
    if (db->at.server.pid && record)
        record_server(p, db, is_pinned, &record->on_demand);
    if (!err)
        err = log_in(p, db, &described.all, &metadata);
    dev_gathered_spec_release(&described);
    pfs_dev_metadata_release(&metadata);
    return err;
}
