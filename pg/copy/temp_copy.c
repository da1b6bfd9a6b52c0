#include "pg/copy/temp_copy.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "pg/config/cluster_config.h"
#include "pg/instance/instance.h"
#include "pg/policy/quick_recovery.h"

int pfs_pg_temp_find(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                     struct pfs_pg_cluster *c)
{
    int err;

    if ((err = pfs_pg_cluster_find(branch->root, o->pgdata, c)) ||
        (err = pfs_temp_branch_let_in(branch, c->uid, c->gid)) ||
        (err = pfs_pg_cluster_programs(c, o->bindir)))
        return err;
    return pfs_pg_cluster_find_config(c, &o->settings, true);
}

/* Write a pg_hba.conf that trusts all connections: only the cluster's owner and root can reach the
 * socket. */
static int write_hba(const char *path)
{
    FILE *f = fopen(path, "we");

    if (!f || fputs("local all all trust\n", f) < 0 || fclose(f) != 0 || chmod(path, 0644) != 0)
        return pfs_fail_errno(errno, "%s", path);
    return 0;
}

/* The settings give up safety after a crash, because the branch is deleted anyway. */
int pfs_pg_temp_spawn(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      struct pfs_pg_cluster *c, struct pfs_pg_child *server)
{
    const struct pfs_path hba = pfs_path("%s/hba", branch->dir);
    const struct pfs_path hba_file = pfs_path("hba_file=%s", hba.s);
    const struct pfs_path sockets = pfs_path("unix_socket_directories=%s", branch->own);
    struct pfs_pg_instance i = {
        .spec = {.role = PFS_PG_COPY, .mode = PFS_PG_PRIMARY},
        .needs = PFS_PG_COMMAND_NEEDS,
        .cluster = c,
        .root = branch->root,
        .given = &o->settings,
        .own = PFS_ARGS("listen_addresses=", ("port=" PFS_PG_TEMP_PORT), "fsync=off",
                        "synchronous_commit=off", "full_page_writes=off", "autovacuum=off",
                        "restart_after_crash=off", "checkpoint_timeout=1d", "ssl=off",
                        "max_logical_replication_workers=0", sockets.s, hba_file.s),
        .recovery_bytes = pfs_pg_recovery_budget(),
        .only_queried = o->only_queried,
        .only_recovers = o->only_recovers,
        .may_be_lazy = o->only_queried};
    int err;

    if ((err = pfs_pg_temp_find(branch, o, c)) || (err = write_hba(hba.s)))
        return err;
    err = pfs_pg_instance_start(&i, branch->own, server);
    pfs_pg_instance_release(&i);
    return err;
}

int pfs_pg_temp_start(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      struct pfs_pg_cluster *c, struct pfs_pg_child *server)
{
    struct pfs_pg_server running;
    int err = pfs_pg_temp_spawn(branch, o, c, server);

    if (!err)
        err = pfs_pg_server_wait(c, server, &running);
    if (err < 0)
        server->pid = 0; /* it has exited */
    return err == PFS_ECANCELED ? 1 : err;
}

int pfs_pg_temp_end(const struct pfs_pg_child *server)
{
    return pfs_pg_server_end(server->pid, SIGQUIT, 10);
}
