#include "pg/copy/replica_trial.h"

#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "pg/cluster/owner.h"
#include "pg/copy/temp_lifecycle.h"
#include "pg/instance/instance.h"
#include "pg/policy/cluster_detach.h"
#include "pg/replica/config_files.h"

#define START_S 15
#define STOP_S  10

/* These override even the user's --set. */
static const char *const apart[] = {"listen_addresses=",
                                    "unix_socket_directories=.",
                                    ("external_pid_file=" PFS_PG_COPY_PID_FILE),
                                    "logging_collector=off",
                                    "log_destination=stderr",
                                    "shared_buffers=128MB",
                                    "huge_pages=off",
                                    "primary_conninfo=",
                                    "restore_command=false",
                                    "archive_mode=off",
                                    "archive_cleanup_command=",
                                    NULL};

static int prepare_files(const struct pfs_pg_cluster *old, const char *source,
                         const struct pfs_pg_cluster *trial)
{
    const struct pfs_pg_replica_record record = pfs_pg_replica_record(source, PFS_PG_BY_COMMAND);
    int err = pfs_pg_remove_as_owner(trial, "postmaster.pid");

    if (!err)
        err = pfs_pg_config_hand_down(old, trial);
    if (!err)
        err = pfs_pg_replica_prepare(trial, &record);
    if (!err) /* a replayed CREATE TABLESPACE would lead into the files of another server */
        err = pfs_pg_cluster_lock_tablespaces(trial);
    return err;
}

static int await_ready(const struct pfs_pg_cluster *trial, struct pfs_pg_child *child,
                       struct pfs_pg_server *server)
{
    int result;

    pfs_cancel_at(pfs_mono_ns() + START_S * PFS_NS_PER_S);
    result = pfs_pg_server_wait(trial, child, server);
    pfs_cancel_at(0);
    if (result < 0) /* it has exited */
        child->pid = 0;
    if (result <= 0)
        return result;
    if (pfs_canceled())
        return PFS_ECANCELED;
    return pfs_fail(PFS_EAGAIN,
                    "it admits no clients after %d s; the primary may have an open transaction "
                    "with over 64 subtransactions",
                    START_S);
}

/* The real path may be too long for a socket. */
static int log_in(const struct pfs_pg_cluster *trial, struct pfs_pg_server *server)
{
    snprintf(server->sockets, sizeof(server->sockets), "/proc/%d/cwd", (int)server->pid);
    return pfs_pg_sql_once(trial, server, "select", NULL, 0);
}

static int start_and_end(struct pfs_pg_instance *i)
{
    struct pfs_pg_server server;
    struct pfs_pg_child child;
    struct pfs_error why;
    int end_err;
    int err = pfs_pg_instance_start(i, i->cluster->data, &child);

    if (err)
        return err;
    err = await_ready(i->cluster, &child, &server);
    if (!err)
        err = PFS_FAILPOINT("ha-renewal-trial");
    if (!err)
        err = log_in(i->cluster, &server);
    why = pfs_err_save();
    end_err = pfs_pg_server_end(child.pid, SIGQUIT, STOP_S);
    return err ? pfs_err_restore(err, &why) : end_err;
}

static int try_on(const struct pfs_pg_primary *primary, const char *branch,
                  const struct pfs_pg_cluster *old, const struct pfs_pg_settings *settings)
{
    const struct pfs_path root = pfs_path("%s/branches/%s", primary->mount, branch);
    struct pfs_pg_cluster trial = *old;
    struct pfs_pg_settings given = {0};
    struct pfs_pg_instance i = {.spec = {.role = PFS_PG_COPY, .mode = PFS_PG_STANDBY},
                                .needs = PFS_PG_COMMAND_NEEDS,
                                .cluster = &trial,
                                .root = root.s,
                                .given = &given};
    int err;

    strcpy(trial.data,
           pfs_path("%s%s", root.s, strcmp(primary->pgdata, "/") ? primary->pgdata : "").s);
    err = prepare_files(old, primary->branch, &trial);
    if (!err) /* with the settings that the start overrides */
        err = pfs_pg_outage_check_start(&trial, settings);
    if (!err)
        err = pfs_pg_settings_append(&given, settings);
    if (!err)
        err = pfs_pg_settings_add_list(&given, apart);
    if (!err)
        err = pfs_pg_settings_add(&given, "data_directory=%s", trial.data);
    if (!err)
        err = start_and_end(&i);
    pfs_pg_instance_release(&i);
    pfs_pg_settings_release(&given);
    return err ? pfs_context(err, "a fresh one would not start") : 0;
}

/* The trial's branch can't become the fresh replica: its readers would see time go back. */
int pfs_pg_replica_trial(const struct pfs_pg_primary *primary, const char *branch,
                         const struct pfs_pg_cluster *old, const struct pfs_pg_settings *settings)
{
    int err = pfs_temp_send(primary->volume,
                            pfs_temp_request(branch, primary->branch, PFS_FOR_STANDBY,
                                             pfs_wall_ns() + PFS_PG_RENEWAL_LEFT_NS),
                            NULL);

    if (err)
        return err;
    err = try_on(primary, branch, old, settings);
    pfs_temp_discard(primary->volume, branch);
    return err;
}
