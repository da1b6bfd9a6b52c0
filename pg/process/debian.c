/* Starts and stops clusters that Debian's pg_createcluster has created, by running pg_ctlcluster.
 * That program sets up the server's environment and log, and informs systemd. */
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/path.h"
#include "pg/cluster/run_tool.h"
#include "pg/process/server.h"

#define STOP_S       300
#define UNIT_START_S 30

struct pfs_path pfs_pg_debian_name(const struct pfs_pg_cluster *c)
{
    const char *slash = strrchr(c->config, '/');
    const struct pfs_path dir = pfs_path("%.*s", slash ? (int)(slash - c->config) : 0, c->config);
    const bool is_debian =
        *dir.s == '/' && strcmp(dir.s, c->data) != 0 && pfs_exists(dir.s, "start.conf");

    return pfs_path("%s", is_debian ? strrchr(dir.s, '/') + 1 : "");
}

int pfs_pg_debian_start(const struct pfs_pg_cluster *c, struct pfs_pg_server *server)
{
    int err = pfs_pg_run_tool(
        NULL, PFS_ARGS("pg_ctlcluster", c->version, pfs_pg_debian_name(c).s, "start"));

    if (err)
        return err;
    /* It doesn't wait for a long recovery. */
    for (pfs_pg_server_inspect(c->data, server); !err && server->pid && !server->ready;
         pfs_pg_server_inspect(c->data, server)) {
        pfs_pg_pause();
        err = pfs_canceled();
    }
    return err || server->pid
               ? err
               : pfs_fail(PFS_EIO, "Postgres did not start: pg_lsclusters shows where its log is");
}

/* pg_ctlcluster returns about two seconds after the server accepts clients, and its unit counts as
 * starting until then. A stop in that time bypasses systemd, and the unit then fails. */
static void await_started_unit(const struct pfs_pg_cluster *c, const char *name)
{
    const struct pfs_path unit = pfs_path("postgresql@%s-%s.service", c->version, name);
    const uint64_t deadline_ns = pfs_mono_ns() + UNIT_START_S * PFS_NS_PER_S;
    char state[32];

    while (pfs_exists("/run/systemd", "system") && pfs_mono_ns() < deadline_ns) {
        (void)!pfs_pg_tool_last_line(NULL, PFS_ARGS("systemctl", "is-active", unit.s), state,
                                     sizeof(state));
        if (strcmp(state, "activating") != 0)
            return;
        pfs_pg_pause();
    }
}

/* systemd knows one mode only, and nothing of a server that was started without it. */
int pfs_pg_debian_stop(const struct pfs_pg_cluster *c, pid_t pid, int signal)
{
    const struct pfs_path name = pfs_pg_debian_name(c);
    struct pfs_pg_server server = {.pid = pid};

    if (*name.s && signal == SIGINT) {
        await_started_unit(c, name.s);
        if (pfs_pg_run_tool(NULL, PFS_ARGS("pg_ctlcluster", c->version, name.s, "stop")) == 0)
            pfs_pg_server_inspect(c->data, &server);
    }
    return server.pid ? pfs_pg_server_stop(pid, signal, STOP_S) : 0;
}
