/* Gives a volume's temporary server those settings of production that affect a migration. */
#ifndef PFS_APPS_REHEARSE_PRODUCTION_SETTINGS_H
#define PFS_APPS_REHEARSE_PRODUCTION_SETTINGS_H

#include "apps/rehearse/facts.h"
#include "pg/process/server.h"

/* Add these settings to `s`, and note in *traits what the files say about the copy. c: the copy,
 * before any server has run on it. Errors: those of reading its configuration and pg_control. */
int pfs_production_settings_add(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                                struct pfs_copy_traits *traits) PFS_MUST_USE;

#endif
