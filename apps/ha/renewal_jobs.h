/* The steps of a standby's renewal (standby_renewal.h) that may take long, and so are jobs. None of
 * them disturbs the host's server. The ctx of each is a struct pfs_ha_renewal_work. */
#ifndef PFS_APPS_HA_RENEWAL_JOBS_H
#define PFS_APPS_HA_RENEWAL_JOBS_H

#include "apps/ha/renewal_permit.h"

struct pfs_ha_renewal_work {
    uint32_t replica;                   /* the id of the last one that this agent has made */
    const char *reason;                 /* why it is due; or NULL */
    struct pfs_pg_session *permit;      /* or NULL */
    struct pfs_ha_request_name request; /* on the primary: the last one that it has seen */
};

/* Delete what a renewal or a takeover has left: this host's branch for renewals, and `replica`
 * unless it is mounted. */
pfs_agent_work pfs_ha_renewal_tidy;
/* Set `reason`. */
pfs_agent_work pfs_ha_renewal_measure;
/* Get `permit`, and check that a fresh standby would start. Close `permit` after an error, too. */
pfs_agent_work pfs_ha_renewal_prepare;
/* On the primary: answer `request`. */
pfs_agent_work pfs_ha_renewal_answer;

#endif
