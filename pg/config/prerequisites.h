/* Checks that this machine has the libraries, extensions and locales that a cluster from another
 * machine needs. Error messages name the package to install.
 * Errors: PFS_ENOENT something is missing. What can't be found out is left to Postgres. */
#ifndef PFS_PG_CONFIG_PREREQUISITES_H
#define PFS_PG_CONFIG_PREREQUISITES_H

#include "pg/sql/sql.h"

/* Check the libraries in `list`, which is a value of shared_preload_libraries. */
int pfs_pg_check_libraries(const struct pfs_pg_cluster *c, const char *list) PFS_MUST_USE;
/* Check the extensions of the session's database. excluded: comma-separated extensions to skip;
 * NULL if the command has no option to exclude any. */
int pfs_pg_check_extensions(const struct pfs_pg_cluster *c, struct pfs_pg_session *source,
                            const char *excluded) PFS_MUST_USE;
/* Check the extensions whose names are the keys of the JSON object `names`. */
int pfs_pg_check_extension_names(const struct pfs_pg_cluster *c, json_t *names,
                                 bool can_exclude) PFS_MUST_USE;
/* Whether the C library has this locale. */
bool pfs_pg_has_locale(const char *name);
/* Returns the error for a locale that this machine lacks. can_replace: the command has --locale. */
int pfs_pg_lacks_locale(const char *name, bool can_replace);
/* Check the locales of the session's database, or of all databases. */
int pfs_pg_check_locales(struct pfs_pg_session *source, bool of_all) PFS_MUST_USE;

#endif
