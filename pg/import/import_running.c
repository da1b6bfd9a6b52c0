/* Imports a cluster whose server runs: by a base backup and, to switch over, as its standby.
 *
 * Invariant: the switch-over completes only if the copy's WAL ends with the checkpoint that the
 * original wrote when it shut down. So no commit is left behind, whoever stopped it and however. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "base/path.h"
#include "base/progress.h"
#include "fs/postgres/pg_recovery.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/import/import.h"
#include "pg/instance/instance.h"
#include "pg/policy/cluster_detach.h"
#include "pg/sql/commits.h"

#define SLOT        PFS_PG_IMPORT_SLOT
#define CLOSE_BYTES (16 << 20) /* with no more WAL than this to replay, the pause is short */
#define STANDBY_S   3600       /* for it to end */
#define POLL_MS     100
#define GONE_PINGS  3 /* without an answer, in a row */

#define NEW_TABLESPACE "a tablespace was made or dropped meanwhile: run this command again"

/* --- the base backup -------------------------------------------------------------------------- */

static int list_tablespaces(struct pfs_pg_session *conn, struct pfs_path *oids)
{
    return pfs_pg_sql(conn, "select md5(array_agg(oid order by oid)::text) from pg_tablespace",
                      NULL, oids->s, sizeof(oids->s));
}

/* pg_basebackup leaves out all links but those to the WAL and to tablespaces. */
static int check_links(const struct pfs_pg_cluster *c)
{
    char link[PATH_MAX] = "";

    if (*c->data &&
        !pfs_pg_tool_last_line(
            c,
            PFS_ARGS("find", c->data, "-ignore_readdir_race", "-mindepth", "1", "(", "-name",
                     "pg_wal", "-o", "-name", "pg_tblspc", "-o", "-name", "pg_log", "-o", "-name",
                     "pg_stat_tmp", "-o", "-name", "pgsql_tmp", ")", "-prune", "-o", "-type", "l",
                     "-regex", ".*/\\(base\\|global\\|pg_[a-z_]*\\|[0-9][^/]*\\)", "-print"),
            link, sizeof(link)))
        return pfs_fail(PFS_EIO, "can't look for links in %s: `sudo -u %s find %s` shows why",
                        c->data, c->user, pfs_shell_word(c->data).s);
    return *link ? pfs_fail(PFS_ENOTSUP,
                            "%.*s is a link, which a base backup leaves out: stop the server, and "
                            "run this command again",
                            (int)strcspn(link, "\n"), link)
                 : 0;
}

static int check_senders(struct pfs_pg_session *conn)
{
    char senders[16];
    const int err = pfs_pg_sql(conn, "show max_wal_senders", NULL, senders, sizeof(senders));

    if (err || strcmp(senders, "0") != 0)
        return err;
    return pfs_fail(PFS_ENOTSUP, "a server with wal_level=minimal or max_wal_senders=0 gives no "
                                 "base backup: stop it, and import its directory");
}

/* pg_basebackup can't be told another place for those, and would write below its own directory. */
static int check_tablespaces(struct pfs_pg_session *conn)
{
    char name[64];
    const int err = pfs_pg_sql(conn,
                               "select spcname from pg_tablespace where "
                               "pg_tablespace_location(oid) !~ '^($|/|pg_tblspc/)'",
                               NULL, name, sizeof(name));

    if (err || !*name)
        return err;
    return pfs_fail(PFS_ENOTSUP,
                    "the link to tablespace %s in pg_tblspc is relative, which a base backup can't "
                    "handle: make it absolute, or stop the server and import its directory",
                    name);
}

/* A pg_basebackup that is terminated leaves its child, which streams WAL for ever. timeout(1),
 * here without a limit, passes the signal on to both. But it takes the terminal away, at which an
 * import may ask for a key's passphrase. */
static int take_backup(const struct pfs_pg_import *im, const char *conninfo)
{
    const struct pfs_pg_transfer *t = &im->transfer;
    const char *args[PFS_PG_SETTINGS_MAX + 2] = {"timeout",           "0",  "pg_basebackup", "-wN",
                                                 "--checkpoint=fast", "-d", conninfo,        "-D",
                                                 t->to.data};
    const struct pfs_path rate =
        pfs_path("--max-rate=%u", (unsigned)pfs_min64(pfs_max64(im->max_rate >> 10, 32), 1 << 20));
    unsigned n = 9;
    int err = pfs_pg_sql(im->conn,
                         "select '-T' || replace(pg_tablespace_location(oid), '=', E'\\\\=') || "
                         "'=' || replace($1, '=', E'\\\\=') || '/tablespaces/' || oid "
                         "from pg_tablespace where pg_tablespace_location(oid) like '/%'",
                         t->work.s, NULL, 0);

    if (!err && pfs_pg_sql_rows(im->conn) > PFS_PG_SETTINGS_MAX - 10)
        err =
            pfs_fail(PFS_EINVAL, "it has too many tablespaces: stop it, and import its directory");
    for (int i = 0; !err && i < pfs_pg_sql_rows(im->conn); i++)
        args[n++] = pfs_pg_sql_value(im->conn, i, 0);
    if (t->progress)
        args[n++] = "--progress";
    if (im->switches)
        args[n] = "-CS" SLOT;
    else if (im->max_rate)
        args[n] = rate.s;
    if (!err)
        err = pfs_pg_transfer_clear(t);
    if (!err) {
        pfs_notice("taking a base backup");
        if ((err = pfs_pg_run_tool(t->from, t->progress && !im->mark ? args + 2 : args)) == PFS_EIO)
            pfs_fail(err, "pg_basebackup failed; its message is above");
    }
    return err;
}

static int base_backup(const struct pfs_pg_import *im, const char *conninfo)
{
    struct pfs_path before, after;
    int err;

    if ((err = list_tablespaces(im->conn, &before)) || (err = take_backup(im, conninfo)) ||
        (err = list_tablespaces(im->conn, &after)))
        return err;
    if (strcmp(before.s, after.s) != 0)
        return pfs_fail(PFS_ECHANGED, NEW_TABLESPACE);
    return 0;
}

static bool takes_the_rest(const struct pfs_pg_import *im)
{
    return im->switches && im->server.pid;
}

/* --- the switch-over -------------------------------------------------------------------------- */

/* What replay needs of the original's settings: capacity for its prepared transactions, replication
 * origins and WAL segments, and the libraries that write WAL records of their own. */
static int add_needs(struct pfs_pg_session *conn, struct pfs_pg_settings *s)
{
    char custom[2] = "";
    int err =
        pfs_pg_sql_version(conn) < 15
            ? 0
            : pfs_pg_sql(conn, "select 1 from pg_get_wal_resource_managers() where not rm_builtin",
                         NULL, custom, sizeof(custom));

    if (!err)
        err = pfs_pg_sql(conn,
                         "select name || '=' || setting from pg_settings where name in ($1, "
                         "'max_prepared_transactions', 'max_replication_slots', "
                         "'max_active_replication_origins', 'min_wal_size', 'max_wal_size')",
                         *custom ? "shared_preload_libraries" : "", NULL, 0);
    for (int i = 0; !err && i < pfs_pg_sql_rows(conn); i++)
        err = pfs_pg_settings_add(s, "%s", pfs_pg_sql_value(conn, i, 0));
    return err;
}

/* Nobody can connect to the standby, so it needs little of the original's configuration. But it
 * reads postgresql.auto.conf, which may have what is left of a recovery from an archive. */
static int standby_settings(const struct pfs_pg_import *im, const char *conninfo,
                            struct pfs_pg_settings *s)
{
    int err = pfs_pg_settings_add_list(
        s, PFS_ARGS("listen_addresses=", "hot_standby=off", "archive_mode=off", "ssl=off",
                    "logging_collector=off", "shared_preload_libraries=", "restore_command=",
                    "archive_cleanup_command=", "recovery_min_apply_delay=0", "recovery_target=",
                    "recovery_target_name=", "recovery_target_time=", "recovery_target_xid=",
                    "recovery_target_lsn=", "recovery_target_timeline=latest",
                    "wal_receiver_status_interval=1s", "wal_receiver_timeout=1min",
                    ("primary_slot_name=" SLOT)));

    if (err || (err = add_needs(im->conn, s)) ||
        (err = pfs_pg_settings_add(s, "unix_socket_directories=%s", im->private_dir)) ||
        (err = pfs_pg_settings_add(s, "hba_file=%s/hba", im->private_dir)) ||
        (err = pfs_pg_settings_add(s, "primary_conninfo=%s application_name=" SLOT, conninfo)))
        return err;
    return pfs_pg_append_in(im->private_dir, "hba", "local all all reject\n");
}

static int start_standby(const struct pfs_pg_import *im, const struct pfs_pg_settings *s,
                         pid_t *pid)
{
    struct pfs_pg_cluster c = im->transfer.to;
    struct pfs_pg_child child;
    int err = pfs_pg_cluster_lock_tablespaces(&c);

    snprintf(c.config, sizeof(c.config), "/dev/null");
    if (err || (err = pfs_pg_instance_spawn_private(&c, s, &child)))
        return err;
    close(child.log_fd);
    *pid = child.pid;
    return 0;
}

static int see_tablespace(void *found, const char *location)
{
    (void)location;
    *(bool *)found = true;
    return 0;
}

bool pfs_pg_import_meets_tablespace(const struct pfs_pg_cluster *copy)
{
    struct pfs_pg_control control;
    bool found = false;

    pfs_pg_owner_begin(copy);
    if (pfs_pg_cluster_control(copy, PFS_PG_CONTROL_HEAD, &control) == 0)
        (void)!pfs_pg_recovery_tablespaces(copy->data, &control, see_tablespace, &found);
    pfs_pg_owner_end();
    return found;
}

static int wait_a_moment(const struct pfs_pg_import *im, pid_t *standby)
{
    const struct pfs_pg_cluster *copy = &im->transfer.to;

    (void)poll(NULL, 0, POLL_MS);
    if (waitpid(*standby, NULL, WNOHANG) == 0)
        return pfs_canceled();
    *standby = 0;
    if (pfs_pg_import_meets_tablespace(copy) &&
        pfs_pg_remove_as_owner(copy, "standby.signal") == 0) /* it takes a new base backup */
        return pfs_fail(PFS_ECHANGED, NEW_TABLESPACE);
    return pfs_fail(PFS_EIO, "the copy's server has stopped: see %s/" PFS_PG_SERVER_LOG,
                    copy->data);
}

static int catch_up(const struct pfs_pg_import *im, pid_t *standby)
{
    struct pfs_progress progress;
    char lag[32];
    int err;

    pfs_notice("catching up, as a standby");
    pfs_progress_start(&progress, true);
    do {
        /* Only some users may see how far a standby has replayed. */
        err = pfs_pg_sql(im->conn,
                         "select pg_current_wal_lsn() - coalesce(replay_lsn, restart_lsn) from "
                         "pg_replication_slots join pg_stat_replication on pid = active_pid where "
                         "slot_name = $1",
                         SLOT, lag, sizeof(lag));
        if (*lag)
            pfs_progress_show(&progress, "%s behind", pfs_bytes(strtoull(lag, NULL, 10)).s);
        if (!err)
            err = wait_a_moment(im, standby);
    } while (!err && (!*lag || strtoll(lag, NULL, 10) > CLOSE_BYTES));
    pfs_progress_clear(&progress);
    return err;
}

/* Debian's configuration is the copy's as well, and gets another data_directory. Any other is
 * needed if the original has to be started again. */
static int check_original(const struct pfs_pg_import *im, const struct pfs_pg_outage *outage)
{
    const char *config = im->from.config, *slash = strrchr(config, '/');
    const struct pfs_path dir = pfs_path("%.*s", slash ? (int)(slash - config) : 0, config);
    int err = pfs_pg_outage_check_config(&im->from, &outage->settings);

    if (err || !*pfs_pg_debian_name(&im->from).s)
        return err;
    pfs_pg_owner_begin(&im->from);
    if (faccessat(AT_FDCWD, dir.s, W_OK, AT_EACCESS) != 0)
        err = pfs_fail_errno(errno, "%s must be able to change %s", im->from.user, config);
    pfs_pg_owner_end();
    return err;
}

/* The copy will wait for the same synchronous standbys, and can't be one of them itself. Only a
 * superuser is sure to see them. */
static int check_standbys(struct pfs_pg_session *conn)
{
    struct pfs_pg_synchrony sync = {0};
    const int err = pfs_pg_sql_is_superuser(conn) ? pfs_pg_commits_synchrony(conn, SLOT, &sync) : 0;

    if (err || sync.streaming >= sync.needed)
        return err;
    return pfs_fail(PFS_EAGAIN,
                    "commits would wait for synchronous standbys, of which %u of %u are there: "
                    "connect them, or change synchronous_standby_names = '%.200s'",
                    sync.streaming, sync.needed, sync.names.s);
}

static int note_physical_slots(struct pfs_pg_import *im)
{
    const int err = pfs_pg_sql(im->conn,
                               "select string_agg(slot_name, ',') from pg_replication_slots where "
                               "slot_type = 'physical' and not temporary and slot_name <> $1",
                               SLOT, NULL, 0);

    if (err || !*pfs_pg_sql_value(im->conn, 0, 0))
        return err;
    im->physical_slots = strdup(pfs_pg_sql_value(im->conn, 0, 0));
    return im->physical_slots ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

#define NOW_STOP "the copy has caught up: now stop the original, in fast mode. Waiting"

static int await_stop(const struct pfs_pg_import *im, pid_t *standby)
{
    struct pfs_pg_server server = im->server;
    int err = 0;

    pfs_notice(NOW_STOP);
    while (!err && server.pid == im->server.pid) {
        err = wait_a_moment(im, standby);
        pfs_pg_server_inspect(im->from.data, &server);
    }
    return err;
}

static int stop_original(struct pfs_pg_import *im, pid_t *standby)
{
    struct pfs_pg_outage outage;
    int err = pfs_pg_outage_note(&im->server, &outage);

    if (!err)
        err = check_original(im, &outage);
    if (!err) /* the standby still runs, and nobody has interrupted us */
        err = wait_a_moment(im, standby);
    if (err || im->given) {
        pfs_pg_settings_release(&outage.settings);
        return err ? pfs_context(err, "the original keeps running") : await_stop(im, standby);
    }
    im->outage = outage;
    pfs_pg_outage_begin();
    pfs_notice("stopping the original");
    return pfs_pg_debian_stop(&im->from, im->server.pid, SIGINT);
}

/* A server that shuts down first sends its standbys everything. */
static int end_original(struct pfs_pg_import *im, const char *conninfo, pid_t *standby)
{
    int err = check_standbys(im->conn);

    if (err)
        return pfs_context(err, "the original keeps running");
    if (im->server.pid)
        return stop_original(im, standby);
    err = note_physical_slots(im);
    if (!err) /* again: the base backup may have been hours ago */
        err = pfs_pg_import_check_copy(im);
    if (err)
        return pfs_context(err, "the original keeps running");
    pfs_notice(NOW_STOP);
    /* The shutdown begins by ending connections, so one unanswered ping proves nothing. */
    for (unsigned silent = 0; !err && silent < GONE_PINGS;) {
        silent = pfs_pg_conninfo_answers(conninfo) ? 0 : silent + 1;
        err = wait_a_moment(im, standby);
    }
    return err;
}

int pfs_pg_import_find_shutdown(const struct pfs_pg_cluster *copy, struct pfs_pg_record *last,
                                bool *is_replayed)
{
    struct pfs_pg_control control;
    int err = pfs_pg_cluster_control(copy, PFS_PG_CONTROL_HEAD, &control);

    pfs_pg_owner_begin(copy);
    /* A standby's control file lags behind its source's failover. */
    for (bool has_next = true; !err && has_next; control.timeline += has_next)
        err = pfs_check_exists(copy->data, pfs_path("pg_wal/%08X.history", control.timeline + 1).s,
                               &has_next);
    if (!err)
        err = pfs_pg_wal_last(pfs_path("%s/pg_wal", copy->data).s, &control, control.timeline,
                              control.checkpoint, last);
    pfs_pg_owner_end();
    if (err)
        return pfs_context(err, "can't determine whether the copy has the last commits");
    *is_replayed = control.checkpoint == last->lsn;
    if (last->lsn && last->type == PFS_PG_CHECKPOINT_SHUTDOWN)
        return 0;
    return pfs_fail(PFS_EIO, "the original has crashed or was cut off, so the copy may lack its "
                             "last commits: keep using the original");
}

/* The standby was stopped with WAL that it had received, but not replayed. */
static int replay_to(const struct pfs_pg_import *im, struct pfs_pg_settings *s, pfs_lsn lsn)
{
    pid_t standby;
    int err;

    if ((err = pfs_pg_settings_add(s, "recovery_target_lsn=%X/%X", (unsigned)(lsn >> 32),
                                   (unsigned)lsn)) ||
        (err = pfs_pg_settings_add_list(s, PFS_ARGS("recovery_target_inclusive=on",
                                                    "recovery_target_action=shutdown",
                                                    "primary_conninfo="))) ||
        (err = start_standby(im, s, &standby)))
        return err;
    return pfs_pg_server_stop(standby, 0, STANDBY_S); /* it ends by itself */
}

/* Turn the standby, which has ended, into a cluster that can take the original's place. */
static int complete(const struct pfs_pg_import *im, struct pfs_pg_settings *s)
{
    const struct pfs_pg_cluster *copy = &im->transfer.to;
    struct pfs_pg_record shutdown = {0};
    bool is_replayed = false;
    int err = pfs_pg_import_find_shutdown(copy, &shutdown, &is_replayed);

    if (!err && takes_the_rest(im) && !is_replayed)
        err = replay_to(im, s, shutdown.lsn);
    if (err || (err = pfs_pg_cluster_unlock_tablespaces(copy)))
        return err;
    return takes_the_rest(im) ? pfs_pg_import_rest(im, &shutdown)
                              : pfs_pg_remove_as_owner(copy, "standby.signal");
}

static int switch_over(struct pfs_pg_import *im, const char *conninfo)
{
    struct pfs_pg_settings s = {0};
    pid_t standby = 0;
    int err = pfs_pg_append_as_owner(&im->transfer.to, "standby.signal", "");

    if (!err)
        err = standby_settings(im, conninfo, &s);
    if (!err)
        err = start_standby(im, &s, &standby);
    if (!err)
        err = catch_up(im, &standby);
    if (!err) /* shortens the pause, if we may */
        (void)!pfs_pg_sql(im->conn, "checkpoint", NULL, NULL, 0);
    if (!err && takes_the_rest(im))
        pfs_pg_import_gather_wal(im);
    if (!err) /* as late as possible, but while a failure still does no harm */
        err = pfs_pg_import_config(im);
    if (!err)
        err = end_original(im, conninfo, &standby);
    if (pfs_pg_server_stop(standby, SIGINT, STANDBY_S))
        err = PFS_EBUSY;
    if (!err)
        err = complete(im, &s);
    pfs_pg_settings_release(&s);
    return err;
}

/* Check and note what a switch-over needs, before anything is copied. */
static int prepare_switch(struct pfs_pg_import *im)
{
    char line[128];
    int err = pfs_pg_sql(im->conn,
                         "select pg_is_in_recovery(), setting from pg_settings "
                         "where name = 'wal_segment_size'",
                         NULL, NULL, 0);

    if (err)
        return err;
    if (*pfs_pg_sql_value(im->conn, 0, 0) == 't')
        return pfs_fail(PFS_EINVAL, "it is a standby: switch over from its primary");
    im->segment_bytes = (uint32_t)strtoul(pfs_pg_sql_value(im->conn, 0, 1), NULL, 10);
    err = check_standbys(im->conn);
    if (err || !takes_the_rest(im))
        return err;
    if (!pfs_pg_tool_last_line(&im->from, PFS_ARGS("rsync", "--version"), line, sizeof(line)))
        return pfs_fail(PFS_ENOENT, "rsync is needed, but isn't installed");
    if (pfs_exists(im->from.data, "patroni.dynamic.json"))
        pfs_notice("warning: if Patroni manages this cluster, it will fail over when the "
                   "original stops, unless you have run `patronictl pause`");
    im->service = pfs_pg_import_service(im->server.pid);
    return 0;
}

/* An earlier attempt has a complete base backup, and the original has kept the WAL for it. */
static int find_earlier(const struct pfs_pg_import *im, bool *found)
{
    char value[64];
    int err =
        pfs_pg_sql(im->conn, "select restart_lsn from pg_replication_slots where slot_name = $1",
                   SLOT, value, sizeof(value));

    *found = false;
    if (!err && *value)
        err = pfs_check_exists(im->transfer.to.data, "standby.signal", found);
    return err || *found ? err
                         : pfs_pg_sql(im->conn,
                                      "select pg_drop_replication_slot(slot_name) from "
                                      "pg_replication_slots where slot_name = $1",
                                      SLOT, NULL, 0);
}

int pfs_pg_import_running(struct pfs_pg_import *im)
{
    struct pfs_path conninfo;
    bool earlier = false;
    int err = pfs_pg_conninfo_of(im->given ? im->given : im->conn, im->private_dir, &conninfo);

    if (!err && !(err = check_senders(im->conn)) && !(err = check_tablespaces(im->conn)))
        err = check_links(&im->from);
    if (!err && !im->mark)
        err = pfs_pg_import_check_source(im, conninfo.s);
    if (!err && im->switches && (err = prepare_switch(im)) == 0)
        err = find_earlier(im, &earlier);
    if (err)
        return err;
    err = earlier ? 0 : base_backup(im, conninfo.s);
    if (!err && !im->switches && !im->mark)
        err = pfs_pg_import_check_copy(im);
    if (!err)
        err = im->switches ? switch_over(im, conninfo.s) : pfs_pg_import_config(im);
    if (err && im->switches)
        pfs_notice("Run the same command again to resume. Until then the original keeps its WAL; "
                   "to give up, run there: select pg_drop_replication_slot('" SLOT "')");
    return err;
}
