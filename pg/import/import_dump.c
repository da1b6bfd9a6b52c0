/* Imports a logical dump: for sources that give no base backup, such as managed services.
 *
 * Nobody needs the history of an unfinished load, and on a mount each page costs several requests.
 * So the cluster is made outside the volume (pg/scratch/load_directory.h), and its finished files
 * are copied in. If the disk has no space for that, the load starts over on the mount. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/cpu_limit.h"
#include "base/embed.h"
#include "base/failpoint.h"
#include "base/notice.h"
#include "fs/client/locate.h"
#include "pg/cluster/copy_files.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/cluster_config.h"
#include "pg/import/dump.h"
#include "pg/import/dump_jobs.h"
#include "pg/instance/instance.h"
#include "pg/scratch/scratch_databases.h"
#include "pg/sql/sql_bulk.h"

#define EPOCH_MIN          3000 /* of XIDs; these have 14 digits */
#define EPOCHS             20000
#define EPOCH_LEAD         100 /* the source may use up XIDs faster than its follower */
#define STOP_S             3600
#define RELATIONS_PER_LOCK 50 /* of max_locks_per_transaction, so that pg_dump can lock them all */
#define BULK_BYTES         (1 << 20) /* from this size on, a dump is worth a server of its own */
#define SORT_PART          8         /* index builds together sort in 1/8 of the memory */
#define SORT_MIB_MIN       64
#define SORT_MIB_MAX       1024

PFS_EMBED(pfs_dump_roles_sql, "pg/import/dump_roles.sql");
PFS_EMBED(pfs_create_role_sql, "pg/import/create_role.sql");

/* --- the cluster ------------------------------------------------------------------------------ */

static int configure(const struct pfs_dump *d, const char *name, const char *value)
{
    return pfs_pg_append_as_owner(&d->im->transfer.to, "postgresql.conf",
                                  pfs_path("%s = '%s'\n", name, pfs_escaped(value, '\'').s).s);
}

/* libraries: each after a comma. Those that im->initdb has configured stay. */
static int preload(const struct pfs_dump *d, const char *libraries)
{
    static const char name[] = "shared_preload_libraries";
    const struct pfs_pg_cluster *c = &d->im->transfer.to;
    char before[1024] = "";
    int err = 0;

    if (d->im->initdb)
        err = pfs_pg_cluster_ask(c, before, sizeof(before), "postgres", "-D", c->data, "-C", name,
                                 NULL);
    before[strcspn(before, "\n")] = '\0';
    return err ? err
               : configure(d, name,
                           pfs_path("%s%s%s", libraries + 1, *before ? "," : "", before).s);
}

/* These extensions can't be created unless their libraries are preloaded. */
static int configure_for_dump(const struct pfs_dump *d)
{
    static const char *const preloaded[] = {"citus",     "pg_cron",     "pg_squeeze", "pgaudit",
                                            "pglogical", "timescaledb", NULL};
    const char *cron_database = json_string_value(json_object_get(d->extensions, "pg_cron"));
    const unsigned locks = (unsigned)(d->n_relations / RELATIONS_PER_LOCK);
    struct pfs_path libraries = {""};
    int err = 0;

    for (const char *const *name = preloaded; *name; name++)
        if (json_object_get(d->extensions, *name))
            libraries = pfs_path("%s,%s", libraries.s, *name);
    if (*libraries.s)
        err = preload(d, libraries.s);
    if (!err && cron_database)
        err = configure(d, "cron.database_name", cron_database);
    if (!err && cron_database)
        err = configure(d, "cron.launch_active_jobs", "off");
    if (!err && locks > 64)
        err = configure(d, "max_locks_per_transaction", pfs_path("%u", locks).s);
    return err;
}

static int configure_as_given(const struct pfs_dump *d)
{
    const struct pfs_pg_settings *given = d->im->configuration;
    int err = 0;

    for (unsigned i = 0; given && i < given->n && !err; i++) {
        struct pfs_path setting = pfs_path("%s", given->all[i]);
        char *value = setting.s;
        const char *name = strsep(&value, "=");

        if (value && strcmp(name, "config_file") != 0)
            err = configure(d, name, value);
    }
    return err;
}

/* An epoch of its own tells a follower's XIDs from its source's, and from an earlier copy's. It is
 * above the source's, so that XIDs which an application stores keep rising after a cut-over. */
static int set_epoch(const struct pfs_pg_import *im)
{
    const struct pfs_pg_cluster *c = &im->transfer.to;
    char said[256];
    const int err =
        pfs_pg_sql_runf(im->conn, "select txid_snapshot_xmax(txid_current_snapshot()) >> 32");

    if (err)
        return err;
    const uint64_t lowest = pfs_max64(EPOCH_MIN, pfs_pg_sql_number(im->conn, 0) + EPOCH_LEAD);
    const struct pfs_path epoch =
        pfs_path("%" PRIu64, lowest + pfs_wall_ns() / PFS_NS_PER_S % EPOCHS);

    return pfs_pg_cluster_ask(c, said, sizeof(said), "pg_resetwal", "-e", epoch.s, c->data, NULL);
}

static int run_initdb(const struct pfs_dump *d)
{
    const struct pfs_pg_cluster *c = &d->im->transfer.to;
    const char *encoding = d->keeps_encoding ? d->encoding : "UTF8";
    const char *locale = d->keeps_encoding ? "C" : "C.UTF-8";

    if (d->im->initdb)
        return d->im->initdb(d->im, d->keeps_encoding ? d->encoding : "");
    return pfs_pg_run_pipe(c, PFS_CHILD_NULL,
                           PFS_ARGS("initdb", "-N", "-E", encoding, "--locale", locale,
                                    "--auth-local=peer", "--auth-host=scram-sha-256", "-D",
                                    c->data),
                           PFS_ARGS("cat"), NULL);
}

static int make_cluster(struct pfs_dump *d)
{
    const struct pfs_pg_import *im = d->im;
    int err = pfs_pg_transfer_clear(&im->transfer);

    if (!err)
        err = run_initdb(d);
    d->superuser = pfs_pg_role_choose(&im->transfer.to, true);
    if (!err && im->mark)
        err = set_epoch(im);
    if (!err)
        err = configure_for_dump(d);
    return err ? err : configure_as_given(d);
}

/* --- its content ------------------------------------------------------------------------------ */

int pfs_dump_provide_role(struct pfs_pg_session *s, const char *name, bool is_superuser)
{
    const int err =
        pfs_pg_sql_run(s, pfs_create_role_sql, 2, PFS_ARGS(name, is_superuser ? "t" : "f"));

    return err ? err : pfs_pg_sql_runf(s, "%s", pfs_pg_sql_value(s, 0, 0));
}

static int create_roles(const struct pfs_dump *d)
{
    struct pfs_pg_session *source = d->im->conn, *s;
    const json_t *is_superuser;
    const char *name;
    int err = pfs_dump_connect(d, "template1", &s);

    if (!err && source)
        err = pfs_pg_sql(source, pfs_dump_roles_sql, d->superuser.name, NULL, 0);
    if (!err && source)
        err = pfs_pg_sql_run(s, pfs_pg_sql_value(source, 0, 0), 0, NULL);
    json_object_foreach(d->roles, name, is_superuser) {
        if (!err)
            err = pfs_dump_provide_role(s, name, json_is_true(is_superuser));
    }
    pfs_pg_sql_close(&s);
    return err;
}

static const char *name_of(const struct pfs_dump_source *source)
{
    return strcmp(source->path.s, "-") == 0 ? "standard input" : source->path.s;
}

static int load_sources(struct pfs_dump *d)
{
    for (d->source = d->sources; d->source < d->sources + d->n_sources; d->source++) {
        if (*d->source->path.s)
            pfs_notice("restoring %s", name_of(d->source));
        else
            pfs_notice("copying database %s", pfs_pg_sql_database(d->im->conn));
        const int err = d->source->needs_psql ? pfs_dump_load_with_psql(d) : pfs_dump_load(d);

        if (err)
            return err;
    }
    d->source = NULL;
    return 0;
}

static int fill(struct pfs_dump *d)
{
    int err = create_roles(d);

    if (!err && d->im->adjust)
        err = d->im->adjust(d->im, false);
    return err ? err : load_sources(d);
}

static int finish(struct pfs_dump *d)
{
    const struct pfs_pg_import *im = d->im;
    int err = im->fill ? im->fill(im) : 0;

    if (!err && im->adjust)
        err = im->adjust(im, true);
    return err ? err : pfs_dump_vacuum(d);
}

static int fill_and_finish(struct pfs_dump *d)
{
    const int err = fill(d);

    return err ? err : finish(d);
}

/* --- its server ------------------------------------------------------------------------------- */

/* After anything but a clean shutdown, the next start would empty the unlogged tables. */
static int check_shut_down(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    const int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (err || control.state == PFS_PG_SHUT_DOWN)
        return err;
    return pfs_fail(PFS_EIO, "the server that loaded the data didn't shut down cleanly, so rows "
                             "may be missing: check the free space and memory, and try again");
}

/* Without background workers, no scheduled job runs. Autovacuum would only do a part of what
 * pfs_dump_vacuum() does, and its snapshots could keep that from freezing rows. Recycled WAL files
 * would be copied into the volume with their old contents. */
static int add_settings(const struct pfs_dump *d, struct pfs_pg_settings *out)
{
    const struct pfs_pg_import *im = d->im;
    const struct pfs_path sockets = pfs_path("unix_socket_directories=%s", im->private_dir);
    const char *cron_database = json_string_value(json_object_get(d->extensions, "pg_cron"));
    int err = pfs_pg_settings_add_list(out, PFS_ARGS("listen_addresses=", ("port=" PFS_DUMP_PORT),
                                                     sockets.s, "fsync=off", "full_page_writes=off",
                                                     "max_logical_replication_workers=0",
                                                     "max_worker_processes=0", "autovacuum=off"));

    if (!err && atoi(im->transfer.to.version) >= 12)
        err = pfs_pg_settings_add_list(out, PFS_ARGS("wal_recycle=off", "wal_init_zero=off"));
    if (!err) /* the configuration from im->initdb may name another directory */
        err = pfs_pg_settings_add(out, "data_directory=%s", im->transfer.to.data);
    if (!err && im->settings)
        err = pfs_pg_settings_append(out, im->settings);
    if (!err && cron_database) /* `adjust` may rename it afterwards to what the settings say */
        err = pfs_pg_settings_add(out, "cron.database_name=%s", cron_database);
    return err;
}

/* Scheduled jobs need a preloaded library. Without one, workers only help to build indexes. */
static bool may_have_workers(const struct pfs_dump *d)
{
    static const char name[] = "shared_preload_libraries";
    char libraries[PATH_MAX];

    if (d->im->settings && pfs_pg_settings_find(d->im->settings, name))
        return false;
    return !pfs_pg_cluster_setting(&d->im->transfer.to, name, libraries, sizeof(libraries)) &&
           !*libraries;
}

/* With wal_level=minimal, new tables and indexes are written without WAL. Postgres refuses to start
 * with that level while anything is configured that reads WAL. */
static int add_bulk_settings(const struct pfs_dump *d, struct pfs_pg_settings *out)
{
    const uint64_t share_mib = pfs_memory_limit_bytes("") / SORT_PART / pfs_dump_workers() >> 20;
    int err = pfs_pg_settings_add_list(
        out, PFS_ARGS("wal_level=minimal", "max_wal_senders=0", "archive_mode=off"));

    if (!err && atoi(d->im->transfer.to.version) >= 17)
        err = pfs_pg_settings_add_list(out,
                                       PFS_ARGS("summarize_wal=off", "sync_replication_slots=off"));
    if (!err)
        err = pfs_pg_settings_add(out, "maintenance_work_mem=%" PRIu64 "MB",
                                  pfs_min64(pfs_max64(share_mib, SORT_MIB_MIN), SORT_MIB_MAX));
    if (!err && may_have_workers(d))
        err = pfs_pg_settings_add(out, "max_worker_processes=%u", pfs_dump_workers());
    return err;
}

/* A script that was written by hand, or that im->initdb has run, may create a replication slot. */
static bool is_bulk_load(const struct pfs_dump *d)
{
    const struct pfs_path slots = pfs_path("%s/pg_replslot", d->im->transfer.to.data);

    return d->is_all_by_pg_dump && d->least_bytes >= BULK_BYTES &&
           pfs_pg_scratch_bytes(slots.s) == 0;
}

static int run_watched(struct pfs_dump *d, pid_t server, int (*work)(struct pfs_dump *d))
{
    int err;

    if (!d->outside)
        return work(d);
    if ((err = pfs_load_directory_watch(d->outside, server)))
        return err;
    err = work(d);
    pfs_load_directory_unwatch(d->outside);
    return err;
}

/* Call `work` while the cluster's server runs. */
static int with_server(struct pfs_dump *d, bool is_bulk, int (*work)(struct pfs_dump *d))
{
    const struct pfs_pg_cluster *c = &d->im->transfer.to;
    struct pfs_pg_settings settings = {0};
    struct pfs_pg_server server;
    struct pfs_pg_child child = {0};
    int err = add_settings(d, &settings);

    if (!err && is_bulk)
        err = add_bulk_settings(d, &settings);
    if (!err && !(err = pfs_pg_instance_spawn_private(c, &settings, &child)) &&
        !(err = pfs_pg_server_wait_fully(c, &child, &server))) {
        err = run_watched(d, child.pid, work);
        if (pfs_pg_server_end(child.pid, err ? SIGQUIT : SIGINT, STOP_S) && !err)
            err = PFS_EBUSY;
    }
    pfs_pg_settings_release(&settings);
    if (!err)
        err = check_shut_down(c);
    return err ? err : pfs_pg_remove_as_owner(c, "postmaster.opts");
}

/* --- the load --------------------------------------------------------------------------------- */

/* The last server never has wal_level=minimal: pg_control records that level, and no standby could
 * then start from the imported state. */
static int load_once(struct pfs_dump *d)
{
    int err;

    d->starts_over = d->has_created = false;
    d->source = NULL;
    if ((err = make_cluster(d)))
        return err;
    if (!is_bulk_load(d))
        return with_server(d, false, fill_and_finish);
    err = with_server(d, true, fill);
    return err ? err : with_server(d, false, finish);
}

/* Load the cluster in the place of im->transfer. */
static int load(struct pfs_dump *d)
{
    int err;

    do
        err = load_once(d);
    while (err == PFS_EIO && d->starts_over);
    return err;
}

/* Meanwhile im->transfer leads to the directory outside. */
static int load_outside(struct pfs_dump *d)
{
    struct pfs_pg_import *im = d->im;
    const struct pfs_pg_transfer inside = im->transfer;
    int err = pfs_pg_transfer_clear(&inside);

    if (err)
        return err;
    err = pfs_pg_transfer_begin(&im->from, d->outside->path.s, PFS_TRANSFER_NEW, &im->transfer);
    if (!err)
        err = load(d);
    if (!err)
        err = PFS_FAILPOINT("dump-loaded-outside");
    if (!err)
        err = pfs_pg_copy_files(&im->from, im->transfer.work.s, inside.work.s, "*");
    pfs_pg_transfer_release(&im->transfer);
    im->transfer = inside;
    return err;
}

/* A follower's load makes a slot on its source, so it must not start over. */
static bool make_directory_outside(const struct pfs_dump *d, struct pfs_load_directory *out)
{
    const struct pfs_pg_import *im = d->im;
    char *volume = NULL;
    const bool is_made =
        !im->fill && pfs_find_volume(im->transfer.target.s, &volume) == 0 &&
        pfs_load_directory_make(volume, pfs_dump_temp_dir(), &im->from, d->least_bytes, out);

    free(volume);
    return is_made;
}

static int load_new_cluster(struct pfs_dump *d)
{
    struct pfs_load_directory outside;

    if (!make_directory_outside(d, &outside))
        return load(d);
    d->outside = &outside;
    const int err = load_outside(d);

    d->outside = NULL;
    pfs_load_directory_remove(&outside);
    if (!err || err == PFS_ECANCELED || !outside.has_run_out)
        return err;
    pfs_notice(
        "starting over on the volume, since the disk has too little space for a second copy");
    return load(d);
}

static int load_into_target(struct pfs_dump *d)
{
    int err;

    for (size_t i = 0; i < d->n_sources; i++)
        if (d->sources[i].needs_psql)
            return pfs_fail(
                PFS_EINVAL,
                "it has backslash commands that pg_dump doesn't write: give it as an init script");
    d->superuser = pfs_pg_role_choose(&d->im->from, true);
    err = create_roles(d);
    return err ? err : load_sources(d);
}

static int open_sources(struct pfs_dump *d)
{
    int err = pfs_dump_list_sources(d);

    for (size_t i = 0; !err && i < d->n_sources; i++) {
        d->source = &d->sources[i];
        err = pfs_dump_open(d);
    }
    return err;
}

static void close_sources(struct pfs_dump *d)
{
    for (size_t i = 0; i < d->n_sources; i++) {
        d->source = &d->sources[i];
        pfs_dump_close(d);
    }
    free(d->sources);
}

int pfs_pg_import_dump(struct pfs_pg_import *im)
{
    return pfs_dump_into(im, NULL);
}

int pfs_dump_into(struct pfs_pg_import *im, const struct pfs_dump_target *target)
{
    struct pfs_dump d = {.im = im,
                         .target = target,
                         .roles = json_object(),
                         .extensions = json_object(),
                         .schemas = json_object()};
    int err = open_sources(&d);

    if (!err)
        err = pfs_dump_survey(&d);
    if (!err)
        err = target ? load_into_target(&d) : load_new_cluster(&d);
    if (!err && im->has_failures)
        pfs_notice("warning: the import is incomplete, since the statements above have failed");
    const struct pfs_dump_source *cause = d.n_sources == 1 ? d.sources : d.source;

    if (err && cause && *cause->path.s)
        pfs_context(err, "%s", name_of(cause));
    close_sources(&d);
    json_decref(d.roles);
    json_decref(d.extensions);
    json_decref(d.schemas);
    return err;
}
