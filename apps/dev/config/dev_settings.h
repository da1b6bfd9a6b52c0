/* Gives a cluster the settings of a description. They are the lines of its postgresql.conf that end
 * with "# pagefs dev". So copies and upgrades inherit them, and ALTER SYSTEM overrides them. */
#ifndef PFS_APPS_DEV_CONFIG_DEV_SETTINGS_H
#define PFS_APPS_DEV_CONFIG_DEV_SETTINGS_H

#include "apps/dev/config/dev_description.h"
#include "base/buf.h"
#include "pg/cluster/sql.h"

/* A change to postgresql.conf. A zeroed struct means no change. */
struct pfs_dev_settings_change {
    struct pfs_buf before, after;       /* the text of postgresql.conf */
    struct pfs_dev_description changed; /* the settings that are new, different or removed */
};

/* Have Postgres check one setting. Of the cluster, only its owner and programs must exist. Errors,
 * with the entry's file and line or option: PFS_EIO. */
int pfs_dev_setting_check(const struct pfs_pg_cluster *c,
                          const struct pfs_dev_entry *e) PFS_MUST_USE;

/* Check the settings that differ, and write them. If none does, this only reads one file. Release
 * *out in any case. After an error, the cluster is unchanged. */
int pfs_dev_settings_write(const struct pfs_pg_cluster *c, const struct pfs_dev_description *d,
                           struct pfs_dev_settings_change *out) PFS_MUST_USE;
/* Restore the previous settings. */
int pfs_dev_settings_revert(const struct pfs_pg_cluster *c,
                            const struct pfs_dev_settings_change *change) PFS_MUST_USE;
void pfs_dev_settings_release(struct pfs_dev_settings_change *change);

/* Whether one of these settings needs a restart of the session's server. Also true if that can't be
 * determined. */
bool pfs_dev_settings_need_restart(struct pfs_pg_session *s, const struct pfs_dev_description *d);
/* After a server has failed to start, add these settings and where they were specified to the error
 * message. Returns err. */
int pfs_dev_settings_blame(int err, const struct pfs_dev_description *d);
/* Warn of each setting that has no effect, because the cluster's server takes its value from
 * another source. */
void pfs_dev_settings_warn(const struct pfs_pg_cluster *c, const struct pfs_dev_description *d);

#endif
