/* The steps of a standby's renewal (standby_renewal.h) that may take long, and so run as jobs on a
 * separate thread (agent_job.h). None of them disturbs the host's server. The ctx of each is a
 * struct pfs_ha_renewal_work. */
#ifndef PFS_APPS_HA_RENEWAL_JOBS_H
#define PFS_APPS_HA_RENEWAL_JOBS_H

#include "apps/ha/renewal_permit.h"

struct pfs_ha_renewal_work {
    uint32_t replica;   /* id of the last replica that this agent created */
    const char *reason; /* why a renewal is due; or NULL */
    /* Holds the primary's permission to renew (renewal_permit.h); or NULL. */
    struct pfs_pg_session *permit;
    /* On the primary: the last request for a permit that was seen. */
    struct pfs_ha_request_name request;
};

/* Delete what a renewal or a takeover has left: this host's branch for renewals, and `replica`
 * unless it is mounted. */
pfs_agent_work pfs_ha_renewal_tidy;
/* Measure the storage that the replica uses, and set `reason` if a renewal is due. */
pfs_agent_work pfs_ha_renewal_measure;
/* Get `permit`, and check that a fresh standby would start. Close `permit` after an error, too. */
pfs_agent_work pfs_ha_renewal_prepare;
/* On the primary: grant or refuse the permit for `request`. */
pfs_agent_work pfs_ha_renewal_answer;

#endif
