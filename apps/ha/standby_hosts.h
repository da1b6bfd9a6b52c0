/* The other hosts of `pagefs ha`, as a command on the primary's host sees them: by their standbys'
 * branches. A host that runs no standby can't be seen. */
#ifndef PFS_APPS_HA_STANDBY_HOSTS_H
#define PFS_APPS_HA_STANDBY_HOSTS_H

#include "apps/ha/ha.h"
#include "pg/process/pg_place.h"
#include "pg/sql/sql.h"

#define PFS_HA_STANDBYS_MAX 32

struct pfs_ha_standby {
    char branch[PFS_REF_NAME_MAX + 1], node[PFS_REF_NAME_MAX + 1];
    uint32_t id; /* of its branch */
    bool is_delayed;
    char versions[128]; /* as from pfs_pg_packaged_versions(); "": unknown */
};

struct pfs_ha_standbys {
    unsigned n;
    struct pfs_ha_standby all[PFS_HA_STANDBYS_MAX];
};

/* For a standby's agent: record in its branch which versions of Postgres it could start. */
int pfs_ha_report_programs(const struct pfs_ha *ha) PFS_MUST_USE;

/* Find the standbys of a branch whose hosts are alive. pgdata: below the branch's root. */
int pfs_ha_standbys_find(const struct pfs_pg_place *p, const char *branch, const char *pgdata,
                         struct pfs_ha_standbys *out) PFS_MUST_USE;

/* Whether a standby's host has reported this major version. */
bool pfs_ha_standby_has_version(const struct pfs_ha_standby *standby, const char *version);

/* Wait until its agent has replaced a standby by a new one, which streams from the primary.
 * Errors: PFS_EAGAIN the new ones keep failing, or none comes; PFS_ECANCELED. */
int pfs_ha_standby_await_new(const struct pfs_pg_place *p, struct pfs_pg_session *primary,
                             const struct pfs_ha_standby *old) PFS_MUST_USE;

#endif
