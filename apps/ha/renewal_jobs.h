/* The steps of a standby's renewal (standby_renewal.h) that may take long, and so are jobs. None of
 * them disturbs the host's server. The ctx of each is a struct pfs_ha_renewal_work. */
#ifndef PFS_APPS_HA_RENEWAL_JOBS_H
#define PFS_APPS_HA_RENEWAL_JOBS_H

#include "apps/ha/renewal_permit.h"

struct pfs_ha_renewal_work {
    uint32_t replica;                   /* id of the last replica that this agent created */
    const char *reason;                 /* why a renewal is due; or NULL */
    struct pfs_pg_session *permit;      /* see renewal_permit.h; or NULL */
    struct pfs_ha_request_name request; /* on the primary: the last request seen */
};

/* Delete what a renewal or a takeover has left: this host's branch for renewals, and `replica`
 * unless it is mounted. */
pfs_agent_work pfs_ha_renewal_tidy;
/* Measure the replica's cost, and set `reason`. */
pfs_agent_work pfs_ha_renewal_measure;
/* Get `permit`, and check that a fresh standby would start. Close `permit` after an error, too. */
pfs_agent_work pfs_ha_renewal_prepare;
/* On the primary: answer `request`. */
pfs_agent_work pfs_ha_renewal_answer;

#endif
