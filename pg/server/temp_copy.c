#include "pg/server/temp_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "pg/server/config_carry.h"
#include "pg/server/copy_settings.h"
#include "pg/server/isolation.h"
#include "pg/server/owner.h"
#include "pg/server/subscriptions.h"
#include "pg/server/transfer.h"
#include "pg/server/tuning.h"

static int find_copy(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                     struct pfs_pg_cluster *c)
{
    int err;

    if ((err = pfs_pg_cluster_find(branch->root, o->pgdata, c)) ||
        (err = pfs_temp_branch_let_in(branch, c->uid, c->gid)) ||
        (err = pfs_pg_cluster_programs(c, o->bindir)))
        return err;
    return pfs_pg_cluster_find_config(c, &o->settings, true);
}

/* --- a server --------------------------------------------------------------------------------- */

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
static int spawn(const struct pfs_temp_branch *branch, const struct pfs_pg_settings *given,
                 bool (*interrupted)(void), const struct pfs_pg_cluster *c,
                 struct pfs_pg_child *server)
{
    const struct pfs_path hba = pfs_path("%s/hba", branch->dir);
    const struct pfs_path hba_file = pfs_path("hba_file=%s", hba.s);
    const struct pfs_path sockets = pfs_path("unix_socket_directories=%s", branch->own);
    const char *const *ours = PFS_ARGS(
        "listen_addresses=", ("port=" PFS_PG_TEMP_PORT), "fsync=off", "synchronous_commit=off",
        "full_page_writes=off", "autovacuum=off", "shared_buffers=64MB", "restart_after_crash=off",
        "ssl=off", "max_logical_replication_workers=0", sockets.s, hba_file.s);
    struct pfs_pg_settings s = {0};
    int err;

    if (!(err = write_hba(hba.s)) && !(err = pfs_pg_copy_settings(&s, c, given)) &&
        !(err = pfs_pg_settings_add_list(&s, ours)) && !(err = pfs_pg_settings_append(&s, given)) &&
        !(err = pfs_pg_subscriptions_disconnect(c, &s, pfs_pg_subscription_kinds(&s), interrupted)))
        err = pfs_pg_server_spawn(c, &s, branch->own, true, server);
    pfs_pg_settings_release(&s);
    return err;
}

int pfs_pg_temp_spawn(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      bool (*interrupted)(void), struct pfs_pg_cluster *c,
                      struct pfs_pg_child *server)
{
    int err = find_copy(branch, o, c);

    if (err || (err = pfs_pg_sandbox_make(c, branch->root)))
        return err;
    err = pfs_pg_cluster_detach(c);
    if (!err)
        err = pfs_pg_isolate(c, &o->settings);
    if (!err)
        err = spawn(branch, &o->settings, interrupted, c, server);
    pfs_pg_sandbox_release(&c->sandbox);
    return err;
}

int pfs_pg_temp_start(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                      bool (*interrupted)(void), struct pfs_pg_cluster *c,
                      struct pfs_pg_child *server)
{
    struct pfs_pg_server running;
    int err = pfs_pg_temp_spawn(branch, o, interrupted, c, server);

    if (!err)
        err = pfs_pg_server_wait(c, server, interrupted, &running);
    if (err < 0)
        server->pid = 0; /* it has exited */
    return err == PFS_ECANCELED ? 1 : err;
}

int pfs_pg_temp_end(const struct pfs_pg_child *server)
{
    const int err = server->pid > 0 ? pfs_pg_server_stop(server->pid, SIGQUIT, 10) : 0;

    return err == PFS_EBUSY ? pfs_pg_server_stop(server->pid, SIGKILL, 10) : err;
}

/* --- an export -------------------------------------------------------------------------------- */

static int copy_out(const struct pfs_pg_cluster *c, const char *target, struct pfs_pg_cluster *out)
{
    struct pfs_pg_transfer t;
    int err = pfs_pg_transfer_begin(c, target, &t);

    if (!err)
        err = pfs_pg_transfer_files(&t);
    if (!err)
        err = pfs_pg_config_carry(&(struct pfs_pg_config_source){.cluster = c}, &t.to);
    if (!err)
        err = pfs_pg_tuning_remove(&t.to);
    if (!err) /* other filesystems tear pages */
        err = pfs_pg_append_as_owner(&t.to, "postgresql.auto.conf", "\nfull_page_writes = on\n");
    if (!err && pfs_exists(t.to.data, "recovery.signal")) /* see pfs_pg_cluster_detach() */
        err = pfs_pg_append_as_owner(&t.to, "postgresql.auto.conf", "restore_command = 'false'\n");
    if (!err)
        err = pfs_pg_transfer_finish(&t);
    *out = t.to;
    pfs_pg_transfer_release(&t);
    return err;
}

/* The export is started without pagefs, so its subscriptions must be right beforehand. Unless the
 * user says what it is to be, they stay as they are, like its archive and its port. */
static int settle_subscriptions(const struct pfs_pg_cluster *c, const struct pfs_pg_options *o)
{
    struct pfs_pg_settings s = {0};
    int err = pfs_pg_remove_as_owner(c, PFS_PG_MARK_COPY);

    if (o->copy && o->original)
        return pfs_fail(PFS_EINVAL, "--copy and --original can't be combined");
    if (!err && (o->copy || o->original) && !(err = pfs_pg_copy_settings(&s, c, &o->settings)) &&
        !(err = pfs_pg_settings_add_list(&s, PFS_ARGS("shared_buffers=64MB", "fsync=off"))) &&
        !(err = pfs_pg_settings_append(&s, &o->settings)))
        err = o->original
                  ? pfs_pg_subscriptions_reconnect(c, &s, NULL)
                  : pfs_pg_subscriptions_disconnect(c, &s, pfs_pg_subscription_kinds(&s), NULL);
    pfs_pg_settings_release(&s);
    return err;
}

/* A branch that is open doesn't expire, however long this takes. */
int pfs_pg_temp_export(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                       const char *target, struct pfs_pg_cluster *out)
{
    const int fd = open(branch->root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct pfs_pg_cluster c;
    int err;

    if (fd < 0)
        return pfs_fail_errno(errno, "%s", branch->root);
    if (!(err = find_copy(branch, o, &c)) && !(err = pfs_pg_cluster_detach(&c)) &&
        !(err = settle_subscriptions(&c, o)))
        err = copy_out(&c, target, out);
    close(fd);
    return err;
}
