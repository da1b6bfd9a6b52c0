/* Writes the settings of a project's configuration (dev_spec.h) to a cluster's postgresql.conf, as
 * lines that end with "# pagefs dev". So copies and upgrades inherit them, and ALTER SYSTEM
 * overrides them. */
#ifndef PFS_APPS_DEV_CONFIG_DEV_POSTGRESQL_CONF_H
#define PFS_APPS_DEV_CONFIG_DEV_POSTGRESQL_CONF_H

#include "apps/dev/config/dev_spec.h"
#include "base/buf.h"
#include "pg/cluster/server_settings.h"
#include "pg/sql/sql.h"

/* A change to postgresql.conf. A zeroed struct means no change. */
struct pfs_dev_pgconf_change {
    struct pfs_buf before, after; /* the text of postgresql.conf */
    struct pfs_dev_spec changed;  /* the settings that are new, different or removed */
};

/* Have Postgres check one setting. Only the owner and the programs of `c` are needed; its data
 * directory needn't exist. Errors: PFS_EIO; the message names the entry's file and line, or its
 * option. */
int pfs_dev_setting_check(const struct pfs_pg_cluster *c,
                          const struct pfs_dev_entry *e) PFS_MUST_USE;

/* Check and write the settings of `d` that differ from postgresql.conf. If none differs, this only
 * reads one file. Release *out in any case. After an error, the cluster is unchanged. */
int pfs_dev_pgconf_write(const struct pfs_pg_cluster *c, const struct pfs_dev_spec *d,
                         struct pfs_dev_pgconf_change *out) PFS_MUST_USE;
/* Restore the previous settings. */
int pfs_dev_pgconf_revert(const struct pfs_pg_cluster *c,
                          const struct pfs_dev_pgconf_change *change) PFS_MUST_USE;
void pfs_dev_pgconf_release(struct pfs_dev_pgconf_change *change);

/* Add the written settings that turn jobs or foreign servers on, so that they override a copy's. */
int pfs_dev_pgconf_add_arming_settings(const struct pfs_pg_cluster *c,
                                       struct pfs_pg_settings *out) PFS_MUST_USE;

/* Whether one of these settings needs a restart of the session's server. Also true if that can't be
 * determined. */
bool pfs_dev_pgconf_needs_restart(struct pfs_pg_session *s, const struct pfs_dev_spec *d);
/* After a server has failed to start, add these settings and where they were specified to the error
 * message. Returns err. */
int pfs_dev_pgconf_blame(int err, const struct pfs_dev_spec *d);
/* Warn of each setting that has no effect, because the cluster's server takes its value from
 * another source. */
void pfs_dev_pgconf_warn(const struct pfs_pg_cluster *c, const struct pfs_dev_spec *d);

#endif
