/* Upgrades the databases of a `pagefs dev` project to a newer major version of Postgres. */
#ifndef PFS_APPS_DEV_DEV_UPGRADE_H
#define PFS_APPS_DEV_DEV_UPGRADE_H

#include "apps/dev/dev_project.h"

/* Upgrade the imported data (the default branch) and each database whose version is older than the
 * programs in `bindir`. old_bindir: the programs of the old version. Either may be NULL, to search
 * for the programs. The names of the upgraded databases are added to `done`. After an error, each
 * database is entirely old or entirely new, and the call can be repeated. */
int dev_upgrade(struct dev_project *p, const char *bindir, const char *old_bindir,
                struct pfs_text_list *done) PFS_MUST_USE;

/* Remove the branch on which an upgrade has worked, with its server. Succeeds if there is none. */
int dev_upgrade_remove_work(struct dev_project *p) PFS_MUST_USE;

#endif
