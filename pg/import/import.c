#include "pg/import/import.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/notice.h"
#include "fs/client/locate.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/cluster_config.h"
#include "pg/config/prerequisites.h"
#include "pg/import/dump.h"
#include "pg/instance/branch_start.h"
#include "pg/instance/instance.h"
#include "pg/policy/import_source.h"
#include "pg/process/pg_place.h"
#include "pg/process/role_of_data.h"
#include "pg/sql/commits.h"

#define STANDBYS_MS 120000 /* they try again every 5 seconds, unless they were told otherwise */
#define NOT_MOUNTED "to switch over, first mount the volume at its permanent location"

/* --- the original ----------------------------------------------------------------------------- */

/* A running server knows where its configuration is, however it was told. But it can't make itself
 * one of Debian's clusters, which root starts and stops by name. */
static int find_running(const struct pfs_pg_options *o, struct pfs_pg_import *im)
{
    struct pfs_pg_cluster *c = &im->from;
    const int err = pfs_pg_sql_open_local(c, &im->server, &im->conn);

    if (err)
        return err;
    if (pfs_pg_settings_find(&o->settings, "config_file") ||
        pfs_pg_sql(im->conn, "show config_file", NULL, c->config, sizeof(c->config)) ||
        *pfs_pg_debian_name(c).s)
        return pfs_pg_cluster_find_config(c, &o->settings, false);
    return 0;
}

static int find_here(const char *dir, const struct pfs_pg_options *o, struct pfs_pg_import *im)
{
    char data[PATH_MAX];
    bool is_locked;
    int err = realpath(dir, data) ? 0 : pfs_fail_errno(errno, "%s", dir);

    if (!err && !pfs_exists(data, "global/pg_control") && pfs_exists(data, "global/pg_control.old"))
        err = pfs_fail(PFS_EINVAL,
                       "%s was replaced by an import or an upgrade; to use it again, rename its "
                       "global/pg_control.old to pg_control",
                       dir);
    if (!err && !pfs_exists(data, "global/pg_control"))
        err = pfs_fail(PFS_ENOENT,
                       "%s is not a data directory of Postgres, or you may not read it; "
                       "pg_lsclusters shows Debian's clusters",
                       dir);
    if (!err)
        err = pfs_pg_cluster_open(data, NULL, o->bindir, &im->from);
    if (err)
        return err;
    pfs_pg_server_inspect(data, &im->server);
    if (im->server.pid)
        return find_running(o, im);
    err = pfs_check_exists(data, "postmaster.pid", &is_locked);
    if (is_locked)
        return pfs_fail(
            PFS_EBUSY,
            "%s has a postmaster.pid, but no server that can be seen from here. If it runs in a "
            "container, give a connection string; if it has crashed, start it first",
            dir);
    return err ? err : pfs_pg_cluster_find_config(&im->from, &o->settings, false);
}

int pfs_pg_import_owner(struct pfs_pg_cluster *c)
{
    const struct passwd *user = geteuid() == 0 ? getpwnam("postgres") : getpwuid(geteuid());

    if (!user)
        return pfs_fail(PFS_ENOENT, "there is no user postgres to own the copy: install Postgres");
    c->uid = user->pw_uid;
    c->gid = user->pw_gid;
    snprintf(c->user, sizeof(c->user), "%s", user->pw_name);
    return 0;
}

/* A session falls back to another database if the one that was named is refused. */
static int check_database(const struct pfs_pg_session *conn, const char *conninfo)
{
    struct pfs_path given = {""}, found = {""};

    pfs_pg_conninfo_add(&found, "dbname", pfs_pg_sql_database(conn));
    if (pfs_pg_conninfo_merge(&given, conninfo) && strstr(given.s, found.s))
        return 0;
    return pfs_fail(
        PFS_EINVAL,
        "name a database that this role may connect to, as in postgresql://ROLE@HOST/DATABASE");
}

int pfs_pg_import_connect(struct pfs_pg_import *im, const char *conninfo, const char *bindir)
{
    int err;

    if ((err = pfs_pg_import_owner(&im->from)) ||
        (err = pfs_pg_sql_open(&im->from, conninfo, &im->conn)) ||
        (im->restore && (err = check_database(im->conn, conninfo))))
        return err;
    snprintf(im->from.version, sizeof(im->from.version), "%d", pfs_pg_sql_version(im->conn));
    strcpy(im->from.data, "it"); /* for messages */
    err = pfs_pg_cluster_programs(&im->from, bindir);
    im->from.data[0] = '\0';
    return err;
}

static int find_dump(const char *path, const struct pfs_pg_options *o, struct pfs_pg_import *im)
{
    struct pfs_pg_cluster *c = &im->from;
    char version[256];
    int err = pfs_pg_import_owner(c);

    im->restore = pfs_pg_import_dump;
    im->backup = path;
    if (!err)
        err = pfs_pg_cluster_programs(c, o->bindir);
    if (!err)
        err = pfs_pg_cluster_ask(c, version, sizeof(version), "postgres", "--version", NULL);
    if (!err && sscanf(version, "%*[^0-9]%15[0-9]", c->version) != 1)
        err = pfs_fail(PFS_EINVAL, "%s/postgres doesn't report its version", c->bindir);
    return err;
}

#define STARTED "select pg_postmaster_start_time() at time zone 'UTC'"

/* Only its files have all that a switch-over should keep. A process with the number of our backend
 * may be another server's, but no two have started in the same microsecond. */
static void find_source_files(const struct pfs_pg_options *o, struct pfs_pg_import *im)
{
    struct pfs_pg_import here = {.advice = im->advice, .consent = im->consent, .switches = true};
    char pid[16], started[64], started_here[64];

    if (!pfs_pg_sql(im->conn, "select pg_backend_pid()", NULL, pid, sizeof(pid)) &&
        !pfs_pg_sql(im->conn, STARTED, NULL, started, sizeof(started)) &&
        !find_here(pfs_path("/proc/%d/cwd", atoi(pid)).s, o, &here) && here.conn &&
        !pfs_pg_sql(here.conn, STARTED, NULL, started_here, sizeof(started_here)) &&
        strcmp(started, started_here) == 0 && here.from.uid == im->from.uid) {
        pfs_notice("the original is on this machine, in %s", here.from.data);
        here.given = im->conn;
        *im = here;
    } else {
        pfs_pg_import_release(&here);
    }
}

static int check_operands(const struct pfs_pg_import *im, const char *original, const char *target)
{
    struct stat st;

    for (unsigned i = 0; im->n_more_dumps > 0 && i <= im->n_more_dumps; i++) {
        const char *path = i == 0 ? original : im->more_dumps[i - 1];

        if (!pfs_dump_is_at(path))
            return pfs_fail(
                PFS_ENOENT,
                "there is no dump or script %s, and only these can be imported together",
                strpbrk(path, "=:") ? "in a connection string" : path);
    }
    if ((stat(target, &st) == 0 && S_ISREG(st.st_mode)) || pfs_exists(target, "toc.dat"))
        return pfs_fail(PFS_EINVAL, "%s isn't a volume: name the volume after the dumps", target);
    return 0;
}

/* Whether the source of an import is a path, and not a URL or a connection string. */
static bool is_path(const char *original)
{
    return access(original, F_OK) == 0 || !strpbrk(original, "=:");
}

int pfs_pg_import_check_exists(const char *original)
{
    if (!is_path(original) || pfs_dump_is_at(original) || access(original, F_OK) == 0)
        return 0;
    return pfs_fail_errno(errno, "%s", original);
}

int pfs_pg_import_find(struct pfs_pg_import *im, const char *original, const char *target,
                       const struct pfs_pg_options *o, char **volume)
{
    const bool is_dir = is_path(original);
    const bool is_dump = pfs_dump_is_at(original);
    int err = is_dump  ? find_dump(original, o, im)
              : is_dir ? find_here(original, o, im)
                       : pfs_pg_import_connect(im, original, o->bindir);

    if (!err)
        err = check_operands(im, original, target);
    if (!err && im->restore && (im->switches || (is_dir && !is_dump)))
        err = pfs_fail(PFS_EINVAL, "a logical import needs a URL or a dump, and can't switch over");
    if (!err && im->replaces && !im->restore)
        err = pfs_fail(PFS_EINVAL, "--replace needs a dump, or --logical");
    if (!err && !im->restore && (im->excluded_schemas || im->excluded_extensions || im->locale))
        err = pfs_fail(
            PFS_EINVAL,
            "--exclude-schema, --exclude-extension and --locale need a dump, or --logical");
    if (!err && !im->restore && im->keeps_going)
        err = pfs_fail(PFS_EINVAL, "--keep-going needs a dump, or --logical");
    if (!err && im->locale && !pfs_pg_has_locale(im->locale))
        err = pfs_fail(PFS_ENOENT, "there is no locale %s: `locale -a` lists them", im->locale);
    if (!err && !is_dir && im->switches)
        find_source_files(o, im);
    if (!err && !is_dump && atoi(im->from.version) < (im->conn ? 12 : 10))
        err = pfs_fail(PFS_ENOTSUP,
                       "Postgres %s is too old: import needs version 10 or later, or 12 or later "
                       "for a running server",
                       im->from.version);
    if (!err && !strstr(target, "://") && access(target, F_OK) != 0)
        err = im->switches
                  ? pfs_fail(PFS_EINVAL, NOT_MOUNTED)
                  : pfs_pg_run_tool(NULL, PFS_ARGS(PFS_SELF, "init", "--quiet", "--", target));
    return err ? err : pfs_find_volume(target, volume);
}

void pfs_pg_import_release(struct pfs_pg_import *im)
{
    pfs_pg_sql_close(&im->conn);
    pfs_pg_sql_close(&im->given);
    pfs_pg_settings_release(&im->outage.settings);
    free(im->physical_slots);
}

/* --- the copy --------------------------------------------------------------------------------- */

/* Each start of a server leaves a new checkpoint. */
static int copy_stopped(const struct pfs_pg_import *im)
{
    struct pfs_pg_control before, after;
    bool is_locked;
    int err;

    if ((err = pfs_pg_cluster_control(&im->from, PFS_PG_CONTROL_HEAD, &before)) ||
        (err = pfs_pg_import_drop_gathered(im)) || (err = pfs_pg_transfer_files(&im->transfer)) ||
        (err = pfs_pg_cluster_control(&im->from, PFS_PG_CONTROL_HEAD, &after)) ||
        (err = pfs_check_exists(im->from.data, "postmaster.pid", &is_locked)))
        return err;
    if (is_locked || before.checkpoint != after.checkpoint)
        err = pfs_fail(PFS_EBUSY, "its server was started in the meantime: run this command again");
    return err ? err : pfs_pg_import_config(im);
}

static void tell_way_back(const struct pfs_pg_import *im)
{
    const struct pfs_path data = pfs_shell_word(im->from.data);

    pfs_notice("Fix that and run `pagefs pg start --original`, or go back to the original:");
    if (pfs_exists(im->from.data, "global/pg_control.old"))
        pfs_notice("    mv %s/global/pg_control.old %s/global/pg_control", data.s, data.s);
    if (*pfs_pg_debian_name(&im->from).s)
        pfs_notice("    pg_conftool %s set data_directory %s", pfs_shell_word(im->from.config).s,
                   data.s);
    pfs_notice("    and start it as before");
}

/* Start the original again, if this command has stopped it and the copy's server doesn't run. Takes
 * the error, and returns it with what has become of the original. */
static int go_back(const struct pfs_pg_import *im, int err, bool is_replaced)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const struct pfs_path control = pfs_path("%s/global/pg_control", im->from.data);
    struct pfs_pg_server server;
    bool failed = !im->outage.pid;

    if (!failed)
        failed = pfs_pg_server_inspect(im->transfer.to.data, &server) || server.pid != 0;
    if (!failed && pfs_exists(im->from.data, "global/pg_control.old"))
        failed = pfs_pg_run_tool(&im->from,
                                 PFS_ARGS("mv", "-n", pfs_path("%s.old", control.s).s, control.s));
    if (!failed && is_replaced && *pfs_pg_debian_name(&im->from).s)
        failed = pfs_pg_run_tool(&im->from, PFS_ARGS("pg_conftool", im->from.config, "set",
                                                     "data_directory", im->from.data));
    if (!failed && (failed = pfs_pg_instance_start_outside(&im->outage, &im->from)))
        pfs_notice("the original is stopped, and failed to restart: %s", pfs_err_message());
    if (failed && is_replaced)
        tell_way_back(im);
    else if (is_replaced)
        pfs_notice("the copy is now out of date: remove it before you try again");
    return pfs_fail(err, "%s%s", why.s, failed ? "" : "; the original runs again");
}

/* A service manager may have started the original again. */
static int check_still_stopped(const struct pfs_pg_import *im)
{
    struct pfs_pg_control theirs, ours;
    bool is_locked;
    int err;

    if ((err = pfs_pg_cluster_control(&im->from, PFS_PG_CONTROL_HEAD, &theirs)) ||
        (err = pfs_pg_cluster_control(&im->transfer.to, PFS_PG_CONTROL_HEAD, &ours)) ||
        (err = pfs_check_exists(im->from.data, "postmaster.pid", &is_locked)))
        return err;
    return is_locked || theirs.checkpoint != ours.checkpoint
               ? pfs_fail(PFS_ECHANGED, "the original was started again in the meantime")
               : 0;
}

/* Like pg_upgrade, see to it that nobody starts the original by mistake, also after a power cut. */
static int retire_original(const struct pfs_pg_import *im)
{
    const struct pfs_path global = pfs_path("%s/global", im->from.data);
    const struct pfs_path control = pfs_path("%s/pg_control", global.s);
    int err = check_still_stopped(im);

    if (!err)
        err =
            pfs_pg_run_tool(&im->from, PFS_ARGS("mv", control.s, pfs_path("%s.old", control.s).s));
    return err ? err : pfs_pg_run_tool(&im->from, PFS_ARGS("sync", global.s));
}

/* Its standbys had all WAL when the original shut down, so their slots can begin now. */
static void make_physical_slots(const struct pfs_pg_import *im, const struct pfs_pg_server *server)
{
    struct pfs_pg_session *s;

    if (pfs_pg_sql_open_local(&im->transfer.to, server, &s) ||
        pfs_pg_sql(s,
                   "select pg_create_physical_replication_slot(slot::name, true) "
                   "from unnest(string_to_array($1, ',')) slot",
                   im->physical_slots, NULL, 0))
        pfs_notice("warning: create the physical replication slots %s by hand: %s",
                   im->physical_slots, pfs_err_message());
    pfs_pg_sql_close(&s);
}

/* If the server lets nobody in from here, its configuration tells whether commits have to wait. */
static int await_commits(const struct pfs_pg_import *im)
{
    struct pfs_pg_cluster copy = im->transfer.to;
    struct pfs_pg_server server;
    char names[PATH_MAX];
    int err;

    if (*pfs_pg_debian_name(&im->from).s)
        memcpy(copy.config, im->from.config, sizeof(copy.config));
    pfs_pg_server_inspect(copy.data, &server);
    if (im->physical_slots)
        make_physical_slots(im, &server);
    if (pfs_exists(copy.data, "standby.signal")) /* so was the original */
        return 0;
    err = pfs_pg_cluster_setting(&copy, "synchronous_standby_names", names, sizeof(names));
    if (err)
        return err;
    if (*names)
        pfs_notice("waiting for the synchronous standbys%s",
                   *im->from.data ? "" : ": let them connect to this machine");
    pfs_pg_outage_end();
    err = pfs_pg_commits_await(&copy, &server, STANDBYS_MS);
    if (err != PFS_EIO || *names)
        return err;
    pfs_pg_server_inspect(copy.data, &server);
    return server.ready ? 0 : err;
}

static int start_copy(const struct pfs_pg_import *im, const char *volume, const char *branch)
{
    const struct pfs_pg_options o = {.pgdata = "data", .bindir = im->from.bindir, .original = true};
    struct pfs_pg_place place = {0};
    struct pfs_pg_started started;
    int err = pfs_pg_place_open(volume, &place);

    if (!err && !(err = pfs_pg_branch_start(&place, branch, &o, &started)))
        pfs_notice("branch %s: Postgres %s runs on it, process %d, port %u", branch,
                   started.cluster.version, (int)started.server.pid, started.server.port);
    pfs_pg_place_close(&place);
    return err;
}

static int replace_original(const struct pfs_pg_import *im, const char *volume, const char *branch)
{
    const struct pfs_path name = pfs_pg_debian_name(&im->from);
    int err = 0;

    if (*name.s)
        err = pfs_pg_run_tool(&im->from, PFS_ARGS("pg_conftool", im->from.config, "set",
                                                  "data_directory", im->transfer.to.data));
    if (!err && *im->from.data)
        err = retire_original(im);
    if (!err)
        err = start_copy(im, volume, branch);
    if (err) {
        pfs_context(err, "the copy in %s is complete, but doesn't run", im->transfer.to.data);
        return go_back(im, err, true);
    }
    if (!*im->from.data)
        pfs_notice("make sure that nothing starts the original again, such as a reboot");
    pfs_pg_import_advise_boot(im, volume, branch);
    fflush(im->advice);
    err = await_commits(im);
    return err ? pfs_context(err, "the cluster runs on %s now, but isn't known to accept commits",
                             im->transfer.to.data)
               : 0;
}

/* The next XID of a cluster that was shut down, as pg_controldata prints it; or "". Only a
 * transaction that writes takes an XID. */
static struct pfs_path next_xid(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    char text[8192];
    const char *at;

    if (pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control) ||
        control.state != PFS_PG_SHUT_DOWN)
        return (struct pfs_path){""};
    /* The programs may be of another version, so they are only asked about an unknown layout. */
    if (control.next_xid)
        return pfs_path("%u:%u\n", (uint32_t)(control.next_xid >> 32), (uint32_t)control.next_xid);
    if (pfs_pg_cluster_ask(c, text, sizeof(text), "pg_controldata", c->data, NULL) ||
        !(at = strstr(text, "NextXID")))
        return (struct pfs_path){""};
    at += strcspn(at, "0123456789");
    return pfs_path("%.*s\n", (int)strcspn(at, "\n"), at);
}

int pfs_pg_import_mark_unchanged(const struct pfs_pg_cluster *c)
{
    return pfs_pg_replace_as_owner(c, PFS_PG_DUMP_MARK, next_xid(c).s);
}

bool pfs_pg_import_is_unchanged(const struct pfs_pg_cluster *old)
{
    char loaded[64];
    bool has_run;
    FILE *f;

    if (pfs_pg_read_as_owner(old->data, PFS_PG_DUMP_MARK, &f))
        return false;
    const bool is_known = fgets(loaded, sizeof(loaded), f) != NULL;
    const bool has_failed = ferror(f);

    fclose(f);
    if (has_failed)
        return false;
    if (!is_known) /* without an XID, we can only tell whether a postmaster has run */
        return pfs_check_exists(old->data, "postmaster.opts", &has_run) == 0 && !has_run;
    return strcmp(loaded, next_xid(old).s) == 0;
}

/* Only what an import has made is replaced. */
static int check_replaceable(const struct pfs_pg_import *im, const char *root)
{
    struct pfs_pg_cluster old = im->from;
    struct pfs_pg_server server;
    bool has_cluster;
    int err;

    snprintf(old.data, sizeof(old.data), "%s", pfs_path("%s/data", root).s);
    if (!im->replaces)
        return 0;
    if ((err = pfs_check_exists(old.data, "global/pg_control", &has_cluster)) || !has_cluster)
        return err;
    if (!pfs_exists(old.data, im->mark ? PFS_PG_FOLLOWER_MARK : PFS_PG_DUMP_MARK))
        return pfs_fail(PFS_EEXIST,
                        "%s has a cluster with data of its own, which isn't replaced: remove it, "
                        "or choose another volume",
                        old.data);
    if (im->mark)
        return 0;
    if ((err = pfs_pg_server_inspect(old.data, &server)))
        return err;
    if (server.pid)
        return pfs_fail(PFS_EBUSY, "a server runs on %s: stop it with `pagefs pg stop`", old.data);
    if (im->forces || pfs_pg_import_is_unchanged(&old))
        return 0;
    return pfs_fail(
        PFS_EEXIST,
        "the cluster may have data of its own, written since the last import: "
        "give --force to replace it anyway; `pagefs snapshot create` keeps its present state");
}

/* A dump makes a new cluster, which is an original unless the user says otherwise. The source of a
 * trial may go on receiving rows from its publishers. A follower or a switch-over catches up. */
static int write_role(const struct pfs_pg_import *im, bool is_dump)
{
    const struct pfs_pg_cluster *copy = &im->transfer.to;
    const bool catches_up = im->mark || im->switches;
    const bool is_trial = !catches_up && !is_dump && im->role != PFS_PG_ORIGINAL;
    const int err = pfs_pg_role_file_set(copy, catches_up || is_trial || im->role == PFS_PG_COPY);

    return err || !is_trial ? err : pfs_pg_append_as_owner(copy, PFS_PG_REWOUND_MARK, "");
}

static int write_marks(const struct pfs_pg_import *im)
{
    const struct pfs_pg_cluster *copy = &im->transfer.to;
    const bool is_dump = im->restore == pfs_pg_import_dump;
    int err = im->mark && !is_dump ? pfs_pg_append_as_owner(copy, "standby.signal", "") : 0;

    if (!err)
        err = write_role(im, is_dump);
    if (!err && is_dump && !im->mark)
        err = pfs_pg_import_mark_unchanged(copy);
    return err || !im->mark ? err : pfs_pg_replace_as_owner(copy, PFS_PG_FOLLOWER_MARK, im->mark);
}

int pfs_pg_import_copy(struct pfs_pg_import *im, const char *root)
{
    int err = pfs_pg_transfer_begin(
        &im->from, root, im->replaces ? PFS_TRANSFER_REPLACES : PFS_TRANSFER_NEW, &im->transfer);

    if (err == PFS_EEXIST && im->restore == pfs_pg_import_dump && !im->replaces && !im->mark)
        pfs_fail(err, "%s, or give --replace for an earlier import", pfs_err_save().message);
    if (!err && !(err = check_replaceable(im, root)) && !im->restore)
        err = pfs_pg_import_try_config(im);
    if (!err)
        err = im->restore ? im->restore(im)
              : im->conn  ? pfs_pg_import_running(im)
                          : copy_stopped(im);
    if (!err && !(err = write_marks(im)) && !(err = check_replaceable(im, root)))
        err = pfs_pg_transfer_finish(&im->transfer);
    pfs_pg_transfer_release(&im->transfer);
    return err && im->outage.pid ? go_back(im, err, false) : err;
}

int pfs_pg_import_run(struct pfs_pg_import *im, const struct pfs_temp_branch *place,
                      struct pfs_path *branch)
{
    struct pfs_pg_place p = {0};
    struct pfs_path root;
    int err = pfs_temp_branch_let_in(place, im->from.uid, im->from.gid);

    if (im->role == PFS_PG_ORIGINAL && im->conn && !im->switches && !im->restore)
        return pfs_fail(PFS_EBUSY, "the original still runs, and a cluster has only one: stop it "
                                   "first, or give --switch-over instead of --original");
    if (im->switches && place->mount_pid)
        return pfs_fail(PFS_EINVAL, NOT_MOUNTED);
    if (!err)
        err = pfs_pg_place_open(place->volume, &p);
    *branch = pfs_path("%s", pfs_pg_place_default(&p));
    im->private_dir = place->own;
    if (!err)
        err = pfs_pg_place_root(&p, branch->s, &root);
    if (!err && im->switches)
        err = pfs_pg_place_check_quota(&p, branch->s);
    pfs_pg_place_close(&p);
    if (!err)
        err = pfs_pg_import_copy(im, root.s);
    return err || !im->switches ? err : replace_original(im, place->volume, branch->s);
}
