/* A standby of `pagefs ha` is renewed only with a permit from the primary's agent, which means:
 *
 *  1. No other standby is being renewed, and no rolling restart or upgrade is running.
 *  2. Commits don't wait for this standby.
 *  3. The primary has just made a short checkpoint. So the fresh standby has little WAL to replay,
 *     and so has a host that must take over without one.
 *
 * A standby's role may run no SQL on the primary. So its *request* is an idle replication
 * connection with a special application_name, and the answer is a small file in the primary's
 * branch (a mark, pg/replica/pg_replica.h). The primary answers the next request once that
 * connection has closed, which also happens if the standby's agent dies. */
#ifndef PFS_APPS_HA_RENEWAL_PERMIT_H
#define PFS_APPS_HA_RENEWAL_PERMIT_H

#include "apps/ha/agent_job.h"
#include "pg/sql/sql.h"

struct pfs_ha_request_name {
    char s[64];
};

/* On a standby: request a permit, and wait for the response. The permit lasts until the caller
 * closes *out, which is NULL after an error. Errors: PFS_EAGAIN it is refused, or there is no
 * answer; PFS_ECANCELED; those of SQL. */
int pfs_ha_permit_ask(const struct pfs_agent_view *standby,
                      struct pfs_pg_session **out) PFS_MUST_USE;
/* Check that the primary hasn't closed the request's connection. Doesn't block. Errors:
 * PFS_EAGAIN. */
int pfs_ha_permit_check(const struct pfs_pg_session *request) PFS_MUST_USE;

/* On the primary: whether there is a new request to answer. *name holds the last request's name,
 * and is replaced by the new name. Also terminates requests whose hosts must be gone. */
bool pfs_ha_permit_is_wanted(struct pfs_pg_session *primary, struct pfs_ha_request_name *name);
/* Answer a request; this waits for checkpoints. Errors: those of SQL and files. Refusing the permit
 * isn't an error. */
int pfs_ha_permit_answer(const struct pfs_agent_view *primary,
                         const struct pfs_ha_request_name *name) PFS_MUST_USE;

/* Whether the WAL sender with this name is a permit request rather than a standby. */
bool pfs_ha_permit_is_request(const char *application_name);

/* For restarts and upgrades: have requests refused while this superuser's session lasts, and wait
 * for a renewal that has begun. Errors: PFS_ECANCELED (base/cancel.h); those of SQL. */
int pfs_ha_permits_suspend(struct pfs_pg_session *primary) PFS_MUST_USE;

#endif
