/* Gives the copy of a cluster the whole configuration of its original, wherever that is. */
#ifndef PFS_PG_IMPORT_CONFIG_CARRY_H
#define PFS_PG_IMPORT_CONFIG_CARRY_H

#include "pg/config/config_source.h"

/* Write postgresql.conf, postgresql.auto.conf, pg_hba.conf and pg_ident.conf in the copy's data
 * directory (config_text.h), and the certificates that belong there. May be repeated. If `from`
 * refers to the cluster `to` itself, its existing files are adapted in place.
 * Errors: PFS_EINVAL no server could start with the result; those of reading and writing. */
int pfs_pg_config_carry(const struct pfs_pg_config_source *from,
                        const struct pfs_pg_cluster *to) PFS_MUST_USE;

/* Copy only postgresql.auto.conf and the certificates, for a copy that will use the original's
 * other files. */
int pfs_pg_config_carry_own(const struct pfs_pg_config_source *from,
                            const struct pfs_pg_cluster *to) PFS_MUST_USE;

/* Check that the cluster's owner can read the certificates and keys that a server of it would load.
 * Errors: the message names the setting and the file. */
int pfs_pg_config_check_ssl(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
