#include "pg/instance/outside_start.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/json_fields.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/owner_path.h"
#include "pg/cluster/unlogged.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/disarm.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/copy_settings.h"
#include "pg/policy/import_source.h"
#include "pg/policy/outage.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/pg_replica.h"

struct outside_start {
    struct pfs_pg_cluster cluster;
    struct pfs_pg_outage server; /* its command line; empty if it is in a container */
    bool has_programs;
    unsigned flags; /* enum pfs_cluster_flag */
};

/* Without its programs or its configuration, the cluster is prepared as far as files allow. */
static void find_programs(struct outside_start *s, pid_t pid)
{
    struct pfs_pg_cluster *c = &s->cluster;
    struct pfs_path program = {""};

    PFS_SET_TEXT(c->config, pfs_path("%s/postgresql.conf", c->data).s);
    if (pid && realpath(pfs_path("/proc/%d/exe", (int)pid).s, program.s)) {
        *strrchr(program.s, '/') = '\0';
        s->has_programs = !pfs_pg_outage_note(&(struct pfs_pg_server){.pid = pid}, &s->server) &&
                          !pfs_pg_cluster_programs(c, program.s) &&
                          !pfs_pg_cluster_find_config(c, &s->server.settings, true);
    }
    if (!pfs_exists("", c->config))
        PFS_SET_TEXT(c->config, pfs_path("%s/" PFS_PG_AUTO_CONF, c->data).s);
}

/* --- a copy ----------------------------------------------------------------------------------- */

static int turn_links_inward(const struct pfs_pg_cluster *c)
{
    return pfs_pg_cluster_redirect_links(c, false);
}

/* A copy of a standby would use that standby's slot, and count as the standby for its primary. So
 * it ends its recovery, with the WAL that it has. */
static int end_inherited_standby(const struct pfs_pg_cluster *c, struct pfs_pg_settings *lines)
{
    const int err = pfs_pg_settings_add_list(
        lines, PFS_ARGS("restore_command=false", "recovery_end_command=", "primary_conninfo=",
                        "primary_slot_name=", "recovery_min_apply_delay=0", "hot_standby=off"));

    return err ? err : pfs_pg_cluster_end_recovery(c);
}

/* A command line's libraries override the role block. */
static int add_job_settings(const struct outside_start *s, struct pfs_pg_settings *lines)
{
    const struct pfs_pg_settings *given = &s->server.settings;
    const bool may_stand_by = pfs_exists(s->cluster.data, "standby.signal");

    if (s->has_programs && !pfs_pg_settings_find(given, "shared_preload_libraries"))
        return pfs_pg_job_settings(lines, &s->cluster, may_stand_by ? NULL : given, false);
    return may_stand_by ? pfs_pg_settings_add(lines, "cron.launch_active_jobs=off")
                        : pfs_pg_job_settings_from_files(lines, &s->cluster);
}

/* The catalogs are changed with the settings of `pagefs pg start`, under which any copy
 * recovers. */
static int add_single_user_settings(const struct outside_start *s, struct pfs_pg_settings *out)
{
    const int err = pfs_pg_settings_append(out, &s->server.settings);

    return err ? err : pfs_pg_copy_settings(out, &s->cluster, &s->server.settings);
}

static int prepare_files(const struct outside_start *s, bool has_own_recovery,
                         struct pfs_pg_settings *lines)
{
    const struct pfs_pg_cluster *c = &s->cluster;
    /* A server in a container can't be told from its stale pid file. */
    const bool may_run = !s->server.pid && pfs_exists(c->data, "postmaster.pid");
    struct pfs_pg_plan_facts facts = {0};
    int err;

    if ((err = pfs_pg_source_leave(c)) || (err = pfs_pg_unlogged_discard(c)) ||
        (err = pfs_pg_owner_run(c, turn_links_inward)))
        return err;
    if (has_own_recovery && pfs_exists(c->data, "standby.signal"))
        return 0;
    if ((s->flags & PFS_CLUSTER_INHERITS_STANDBY) && (err = end_inherited_standby(c, lines)))
        return err;
    err = pfs_pg_disarm_inspect(c, &facts);
    return err || facts.ran_here || may_run ? err : pfs_pg_disarm_slots(c);
}

static int disarm(struct outside_start *s)
{
    struct pfs_pg_cluster *c = &s->cluster;
    struct pfs_pg_settings lines = {0}, single_user = {0};
    struct pfs_path primary;
    int err = pfs_pg_mark_read(c, PFS_PG_MARK_REPLICA, &primary);
    const bool is_replica = *primary.s;
    const bool has_own_recovery =
        is_replica || (pfs_pg_has_own_recovery(c) && !(s->flags & PFS_CLUSTER_INHERITS_STANDBY));
    const bool may_run_sql = s->has_programs && !has_own_recovery;

    c->has_unknown_paths = !s->server.pid;
    if (!err)
        err = pfs_pg_disarm_begin(c);
    if (!err)
        err = prepare_files(s, has_own_recovery, &lines);
    if (!err)
        err = add_job_settings(s, &lines);
    if (!err)
        err = may_run_sql ? add_single_user_settings(s, &single_user)
                          : pfs_pg_settings_append(&single_user, &s->server.settings);
    if (!err)
        err = pfs_pg_disarm(
            &(struct pfs_pg_disarm){.cluster = c,
                                    .lines = &lines,
                                    .server = &single_user,
                                    .may_run_sql = may_run_sql,
                                    .is_standby = pfs_exists(c->data, "standby.signal"),
                                    .refuses_foreign_servers = !is_replica});
    pfs_pg_settings_release(&lines);
    pfs_pg_settings_release(&single_user);
    return err;
}

/* Write the current error into the role block, where Postgres will report it. Returns `err`. */
static int refuse(const struct pfs_pg_cluster *c, int err)
{
    const struct pfs_error why = pfs_err_save();
    const struct pfs_path refusal = pfs_role_block_refusal(
        pfs_path("pagefs refuses to start this copy: %.900s", pfs_err_message()).s, false);
    const struct pfs_pg_settings lines = {1, {(char *)refusal.s}};

    /* If the refusal can't be written, the pending role block still stops the server. */
    (void)!pfs_pg_role_block_write(c, PFS_PG_COPY, PFS_BLOCK_REFUSED, &lines);
    return pfs_err_restore(err, &why);
}

/* --- either role ------------------------------------------------------------------------------ */

static int prepare(struct outside_start *s)
{
    const struct pfs_pg_cluster *c = &s->cluster;
    int err;

    if (s->flags & PFS_CLUSTER_IS_ORIGINAL)
        return pfs_pg_rearm(c, s->has_programs ? &s->server.settings : NULL);
    err = disarm(s);
    return err ? refuse(c, err) : 0;
}

int pfs_pg_outside_start_prepare(const char *data, pid_t server)
{
    struct outside_start s = {0};
    struct pfs_pg_server running;
    bool has_moved;
    int lock, err;

    if ((err = pfs_pg_owner_path_open(data, &has_moved)) ||
        (err = pfs_pg_cluster_find(data, "", &s.cluster)) ||
        (err = pfs_pg_data_flags(data, &s.flags)))
        return err;
    if ((lock = open(data, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
        return pfs_fail_errno(errno, "%s", data);
    /* The holder of pfs_pg_server_lock() may be waiting for the very process that the gate
     * holds. */
    if (flock(lock, LOCK_EX | LOCK_NB) != 0)
        err = pfs_fail(PFS_EBUSY, "another command is starting this server");
    if (!err && !(err = pfs_pg_server_inspect(data, &running)) && !running.pid) {
        /* The new mount namespace lets the owner reach the whole branch, so the server's programs,
         * which the owner chooses, must not run in it. */
        find_programs(&s, has_moved ? 0 : server);
        err = prepare(&s);
    }
    pfs_pg_settings_release(&s.server.settings);
    close(lock);
    return err;
}
