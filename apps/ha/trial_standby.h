/* Tests whether a new standby would work, by starting a private one beside the host's own standby.
 * Only a real start reads pg_hba.conf, or shows that a new standby admits no clients, as happens
 * while its primary has a transaction with over 64 subtransactions. */
#ifndef PFS_APPS_HA_TRIAL_STANDBY_H
#define PFS_APPS_HA_TRIAL_STANDBY_H

#include "apps/ha/agent_job.h"

/* Start a standby with the host's configuration on `branch`, a new child of the primary's, log in,
 * and stop the standby. It has no port, and doesn't connect to the primary.
 * Errors: PFS_EAGAIN it admits no clients in time; PFS_ECANCELED; those of a start or a login. */
int pfs_ha_trial_standby(const struct pfs_agent_view *v, const char *branch) PFS_MUST_USE;

#endif
