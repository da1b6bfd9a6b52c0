/* What the agent of `pagefs ha` knows about the branch's writer and about its own host, and how it
 * finds that out. The *agent* is the process that manages fail-over on one host. The *named* branch
 * is the primary's: it currently has the name that the user gave (pg/replica/failover.h). Private
 * to the agent (ha_agent.c), which acts on these facts. Threads: the agent's. */
#ifndef PFS_APPS_HA_AGENT_FACTS_H
#define PFS_APPS_HA_AGENT_FACTS_H

#include "apps/ha/ha_watch.h"
#include "apps/ha/standby_renewal.h"
#include "pg/replica/failover.h"
#include "pg/replica/replica_lag.h"
#include "pg/sql/sql.h"

#define PFS_AGENT_RETRY_MS 500 /* after a failure; doubles with each further one */

struct pfs_agent {
    struct pfs_ha *ha;
    struct pfs_ha_watch watch;
    struct pfs_failover_facts f;
    struct pfs_ha_renewal renewal;

    struct pfs_writer_liveness writer; /* of the named branch */
    uint64_t missed_ms;                /* since when the writer has been missing; 0: it isn't */
    uint64_t yield_ms;                 /* until this time, leave any takeover to other hosts */
    /* When our own mount was stopped. Older reports may still show it as the writer. */
    uint64_t dropped_ms;
    uint64_t retry_ms, pause_ms; /* when a standby may be tried again; the last backoff interval */
    uint32_t copied;             /* the last replica that this agent made */

    struct pfs_pg_child child;
    uint64_t replay_logged_ms; /* when the progress of its recovery was last logged */
    struct pfs_pg_server server;
    struct pfs_pg_session *conn, *hold;
    uint64_t rejoin_ms; /* until then, conn keeps WAL for the other standbys; or 0 */
    pid_t warming;      /* a `pagefs pg keep-warm` that is to be reaped, or 0 */
    uint64_t probed_ms, commits_ms;
    struct pfs_pg_progress progress; /* as of the server's last answer */
    struct pfs_pg_wal_samples samples;
    uint64_t lag_ns;
    bool streams, follows; /* the standby replays WAL; it was told of the current primary */
    unsigned stalled, failures;
    bool has_granted;     /* this primary has set up the replication role */
    uint64_t grant_ms;    /* if not: when to try again */
    bool in_maintenance;  /* a command keeps the primary stopped (maintenance.h) */
    uint64_t programs_ms; /* when installed Postgres versions were last checked */

    int status_fd, maintenance_fd;
    struct pfs_path problem;
    struct pfs_path refusal; /* why Postgres refuses the configuration; or "" */
    enum pfs_ha_role shown;
    bool counted; /* this server's takeover is counted in watch.takeovers */
};

/* Log the last error, unless it is the same as before, and double the delay before the next retry,
 * up to a limit. */
void pfs_agent_note_failure(struct pfs_agent *a);
/* After a failed start: find out whether the configuration is to blame. The error message is
 * preserved. */
void pfs_agent_check_configuration(struct pfs_agent *a);
/* Whether crash recovery on the primary's branch is faster than waiting for this host's standby to
 * catch up. */
bool pfs_agent_is_delayed(const struct pfs_agent *a);
/* Find out whether the named branch has a writer, or is vacant. Errors: PFS_EAGAIN the
 * pageserver can't tell which branch has the name. */
int pfs_agent_poll_writer(struct pfs_agent *a);
/* Find out what this host's mount and server are doing. */
void pfs_agent_poll_host(struct pfs_agent *a);
/* The role that the facts give this host. */
enum pfs_ha_role pfs_agent_role_now(const struct pfs_agent *a);
/* Show the facts to `pagefs ha status` and to health checks. */
void pfs_agent_publish(struct pfs_agent *a);

#endif
