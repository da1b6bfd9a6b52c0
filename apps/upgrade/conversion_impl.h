/* Shared by the files that convert a cluster to a newer major version (conversion.h). Below the
 * data directory, PFS_PG_UPGRADE_DIR has
 *
 *     new/          the new cluster
 *     old/          the files that the new cluster has replaced
 *     output        what pg_upgrade has printed
 *     auto.conf     postgresql.auto.conf, set aside since it would override VERSION.conf
 *     VERSION.conf  the user's configuration, followed by settings that keep a server private */
#ifndef PFS_APPS_UPGRADE_CONVERSION_IMPL_H
#define PFS_APPS_UPGRADE_CONVERSION_IMPL_H

#include "apps/upgrade/conversion.h"
#include "pg/process/server.h"

#define PFS_CONVERSION_PORT   "50432" /* only a part of the socket's name */
#define PFS_CONVERSION_OUTPUT "output"

struct pfs_converter {
    struct pfs_pg_conversion *how;
    struct pfs_path work;
    struct pfs_pg_cluster old, new;
    char superuser[64];            /* the bootstrap superuser */
    struct pfs_pg_settings initdb; /* options for initdb */
    uint64_t n_tables;             /* in all databases */
    char max_locks[24];            /* per transaction, so that the tools can lock all tables */
    bool was_dumped;               /* so all indexes are new */
    struct pfs_stale_indexes *indexes;
};

/* conversion_config.c. Remove the settings that the new version no longer has. */
int pfs_conversion_drop_obsolete(const struct pfs_converter *v) PFS_MUST_USE;
/* Write VERSION.conf for the old or the new cluster, and make it c->config. */
int pfs_conversion_configure(const struct pfs_converter *v, struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Add `max_locks` to the VERSION.conf of both clusters. */
int pfs_conversion_raise_locks(const struct pfs_converter *v) PFS_MUST_USE;

/* conversion.c. pfs_conversion_start() starts a private server, with the additional `setting`
 * unless that is NULL. pfs_conversion_stop() stops the cluster's server, if one runs, and returns
 * `err` if that is an error. */
int pfs_conversion_start(const struct pfs_pg_cluster *c, const char *setting) PFS_MUST_USE;
int pfs_conversion_stop(const struct pfs_pg_cluster *c, int err) PFS_MUST_USE;

/* conversion_tools.c. Create an empty new cluster, and fill it by pg_upgrade or from a dump. */
int pfs_conversion_initdb(const struct pfs_converter *v) PFS_MUST_USE;
int pfs_conversion_link(const struct pfs_converter *v) PFS_MUST_USE;
int pfs_conversion_dump(const struct pfs_converter *v) PFS_MUST_USE;

/* conversion_warnings.c. Show the warnings of a pg_upgrade that has succeeded. */
int pfs_conversion_show_warnings(const struct pfs_converter *v) PFS_MUST_USE;
/* Name the columns of one database of the new cluster whose lexemes may be outdated. */
int pfs_conversion_show_stored_lexemes(struct pfs_pg_session *s) PFS_MUST_USE;

#endif
