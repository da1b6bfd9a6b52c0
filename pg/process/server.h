/* Starts a Postgres server on a cluster, waits until it is ready, and stops it. */
#ifndef PFS_PG_PROCESS_SERVER_H
#define PFS_PG_PROCESS_SERVER_H

#include <jansson.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/child.h"
#include "base/err.h"
#include "base/path.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/cluster.h"
#include "pg/cluster/postmaster_files.h"
#include "pg/cluster/server_settings.h"
#include "pg/cluster/spec.h"
#include "pg/process/replay_progress.h"

struct pfs_pg_renewal_options;

/* The user's options for a cluster and its server. Strings are borrowed, or NULL. */
struct pfs_pg_options {
    const char *pgdata, *bindir; /* see pfs_pg_cluster_open() */
    const char *primary;         /* a connection string, for a replica */
    /* for a replica; NULL: use its recorded options */
    const struct pfs_pg_renewal_options *renewal;
    unsigned port;       /* 0: not given */
    bool copy, original; /* give the cluster this role, from now on */
    struct pfs_pg_needs needs;
    uint64_t limit_ms;  /* a server that takes longer to start is stopped again; 0: no limit */
    bool only_queried;  /* nobody reads the files of this temporary server */
    bool only_recovers; /* it gets no clients and no workers, so its subscriptions can stay */
    /* Flags of enum pfs_pg_kept: whether a copy keeps its jobs, slots and so on. */
    unsigned keeps;
    struct pfs_pg_settings settings;
};

/* Wait for other commands on this cluster, and keep them out until the caller closes *fd, which it
 * does in any case. Two would both find that no server runs, and one would clean what the other has
 * started. Errors: PFS_ECANCELED (base/cancel.h). */
int pfs_pg_server_lock(const struct pfs_pg_cluster *c, int *fd) PFS_MUST_USE;

/* A server process that this program has started. */
struct pfs_pg_child {
    pid_t pid;
    int log_fd;                  /* open until pfs_pg_server_wait() */
    off_t log_start;             /* where this server's output begins */
    bool promotes;               /* pfs_pg_server_wait() promotes it, and waits for that */
    uint64_t old_file_ns;        /* ctime of a postmaster.pid left from before the start; 0: none */
    struct pfs_pg_replay replay; /* pfs_pg_server_wait() shows its progress */
};

/* Start a server in its own session as the cluster's owner. Its output is appended to
 * PFS_PG_SERVER_LOG in log_dir, which that user must own. dies_with_parent: the server stops
 * immediately when this process exits. */
int pfs_pg_server_spawn(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                        const char *log_dir, bool dies_with_parent,
                        struct pfs_pg_child *out) PFS_MUST_USE;

/* Limit the size of the server's log, if it exists (base/log_file.h). Starting a server does so,
 * too. The mount trims the logs in data directories; a caller that keeps a server running with
 * another `log_dir` must call this periodically. */
int pfs_pg_server_trim_log(const struct pfs_pg_cluster *c, const char *log_dir) PFS_MUST_USE;

/* Whether this server is ready; then *out describes it. In a new container it may have the pid of a
 * killed server, whose postmaster.pid doesn't count. */
bool pfs_pg_server_is_ready(const char *data, const struct pfs_pg_child *child,
                            struct pfs_pg_server *out);

/* Wait until the server is ready; may be called once. Returns 1 if this thread is canceled.
 * Errors: PFS_EIO it has exited; the message has the last lines of its output. */
int pfs_pg_server_wait(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                       struct pfs_pg_server *out) PFS_MUST_USE;
/* The same, but cancellation doesn't end the wait. */
int pfs_pg_server_wait_fully(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                             struct pfs_pg_server *out) PFS_MUST_USE;

/* Tell a server to shut down, and don't wait. signal: SIGTERM (smart), SIGINT (fast) or SIGQUIT
 * (immediate), which also stops a paused server. Succeeds if the server has already exited, or pid
 * is 0. */
int pfs_pg_server_shut_down(pid_t pid, int signal);
/* Like pfs_pg_server_shut_down(), and wait up to `seconds` for the server to exit. With signal 0,
 * only wait. Errors: PFS_EBUSY. */
int pfs_pg_server_stop(pid_t pid, int signal, unsigned seconds) PFS_MUST_USE;
/* Like pfs_pg_server_stop(), but escalate to SIGQUIT and then SIGKILL whenever the wait times
 * out. */
int pfs_pg_server_end(pid_t pid, int signal, unsigned seconds) PFS_MUST_USE;

/* In debian.c. pfs_pg_debian_name() returns the name by which Debian's tools know the cluster, or
 * "" if they didn't create it. pfs_pg_debian_start() starts such a cluster, and waits until it is
 * ready. pfs_pg_debian_stop() stops any cluster, through Debian's tools if they created it. */
struct pfs_path pfs_pg_debian_name(const struct pfs_pg_cluster *c);
int pfs_pg_debian_start(const struct pfs_pg_cluster *c, struct pfs_pg_server *server) PFS_MUST_USE;
int pfs_pg_debian_stop(const struct pfs_pg_cluster *c, pid_t pid, int signal) PFS_MUST_USE;

/* If the server is a standby, tell it to accept commits once it has replayed what it has. This
 * doesn't wait, and needs no connection, which a standby without a primary may never accept. */
int pfs_pg_server_promote(const struct pfs_pg_cluster *c, pid_t server) PFS_MUST_USE;

#endif
