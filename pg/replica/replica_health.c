#include "pg/replica/replica_health.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/json.h"
#include "fs/client/compute_mount.h"
#include "pg/cluster/owner.h"
#include "pg/policy/outage.h"
#include "pg/policy/plan.h"
#include "pg/replica/renewal_ready.h"
#include "pg/replica/replica_lag.h"
#include "pg/sql/admission.h"

/* Each check is a process of its own, so the samples are kept in a file in /run. */
static int measure_lag(const struct pfs_pg_server *server, const struct pfs_pg_progress *p,
                       uint64_t *lag_ns)
{
    const struct pfs_path path = pfs_runtime_path("lag", server->data);
    const int fd = open(path.s, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    struct {
        uint64_t pid;
        struct pfs_pg_wal_samples samples;
    } kept;
    int err = 0;

    if (fd < 0)
        return pfs_fail(PFS_EIO, "measuring its lag needs %s: %s", path.s, strerror(errno));
    (void)flock(fd, LOCK_EX);
    if (pread(fd, &kept, sizeof(kept), 0) != sizeof(kept) || kept.pid != (uint64_t)server->pid)
        memset(&kept, 0, sizeof(kept));
    kept.pid = (uint64_t)server->pid;
    *lag_ns = pfs_pg_progress_lag_ns(p, &kept.samples, pfs_mono_ns());
    if (pwrite(fd, &kept, sizeof(kept), 0) != sizeof(kept))
        err = pfs_fail(PFS_EIO, "measuring its lag needs free space for %s", path.s);
    close(fd);
    return err;
}

/* Errors: PFS_EBUSY its clients get old rows, or none; any other if that can't be found out. */
static int ask_replica(const char *data, const struct pfs_pg_server *server, uint64_t *lag_ns)
{
    struct pfs_pg_session *s = NULL;
    struct pfs_pg_progress progress;
    struct pfs_pg_cluster c;
    const char *problem;
    int err = pfs_pg_cluster_find(data, "/", &c);

    if (!err)
        err = pfs_pg_admission_open(&c, server, PFS_PG_CHECK_LOGIN, &s);
    if (!err && !pfs_pg_sql_is_superuser(s))
        err = pfs_fail(PFS_EPERM, "%s isn't a superuser", pfs_pg_sql_user(s));
    if (!err)
        err = pfs_pg_progress_read(s, data, &progress);
    pfs_pg_sql_close(&s);
    if (err)
        return err;
    err = measure_lag(server, &progress, lag_ns);
    problem = pfs_pg_progress_problem(&progress, *lag_ns);
    return problem ? pfs_fail(PFS_EBUSY, "%s", problem) : err;
}

/* The role of the process if it is a standby that a user has started; or PFS_PG_NO_ROLE. */
static enum pfs_pg_instance_role role_of_users_standby(pid_t pid)
{
    struct pfs_pg_outage running;
    const int err = pfs_pg_outage_note(&(struct pfs_pg_server){.pid = pid}, &running);

    pfs_pg_settings_release(&running.settings);
    if (err || running.spec.mode != PFS_PG_STANDBY || !pfs_pg_spec_is_restarted(&running.spec))
        return PFS_PG_NO_ROLE;
    return running.spec.role;
}

bool pfs_pg_replica_check(const char *data, struct pfs_pg_replica_health *out)
{
    struct pfs_pg_server server;
    int err;

    pfs_pg_server_inspect(data, &server);
    if (!server.ready || server.lost || !role_of_users_standby(server.pid))
        return false;
    *out = (struct pfs_pg_replica_health){.state = PFS_REPLICA_CURRENT};
    err = ask_replica(data, &server, &out->lag_ns);
    if (err) {
        out->state = err == PFS_EBUSY ? PFS_REPLICA_FAILING : PFS_REPLICA_UNCHECKED;
        out->why = pfs_path("%s", pfs_err_message());
    }
    return true;
}

struct summary {
    unsigned count[PFS_REPLICA_UNCHECKED + 1]; /* the number of replicas in each state */
    struct pfs_path text;
    uint64_t lag_ns;
};

/* A child that the postmaster has just forked still has the postmaster's command line. So the pid
 * is compared with postmaster.pid, or a replica could be counted twice. */
static bool add_if_replica(void *ctx, pid_t pid, uint64_t branch, const char *data)
{
    struct summary *sum = ctx;
    struct pfs_pg_replica_health health;
    struct pfs_pg_server server;

    (void)branch;
    if (role_of_users_standby(pid) != PFS_PG_ORIGINAL || pfs_pg_server_read(data, &server) ||
        server.pid != pid || !pfs_pg_replica_check(data, &health))
        return false;
    sum->count[health.state]++;
    sum->lag_ns = pfs_max64(sum->lag_ns, health.lag_ns);
    if (health.state != PFS_REPLICA_CURRENT && strlen(sum->text.s) < 1024)
        sum->text = pfs_path(
            "%s%sthe replica in %.1024s %s: %.512s", sum->text.s, *sum->text.s ? "; " : "", data,
            health.state == PFS_REPLICA_FAILING ? "serves no current data" : "can't be checked",
            health.why.s);
    return false;
}

json_t *pfs_pg_replicas_check(const struct pfs_mount_facts *m)
{
    struct summary sum = {0};
    json_t *j = json_object();

    (void)pfs_mount_facts_each_postgres(m, add_if_replica, &sum);
    pfs_json_set_uint(j, "current", sum.count[PFS_REPLICA_CURRENT]);
    pfs_json_set_uint(j, "failing", sum.count[PFS_REPLICA_FAILING]);
    pfs_json_set_uint(j, "unchecked", sum.count[PFS_REPLICA_UNCHECKED]);
    pfs_json_set_uint(j, "lag_seconds", sum.lag_ns / PFS_NS_PER_S);
    pfs_json_set_text(j, "text", *sum.text.s ? sum.text.s : NULL);
    return j;
}
