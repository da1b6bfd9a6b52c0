/* A list of Postgres settings, as a server gets them on its command line. */
#ifndef PFS_PG_CLUSTER_SERVER_SETTINGS_H
#define PFS_PG_CLUSTER_SERVER_SETTINGS_H

#include <jansson.h>

#include "base/err.h"
#include "base/path.h"

#define PFS_PG_SETTINGS_MAX 96

/* "name=value" strings; later ones win. */
struct pfs_pg_settings {
    unsigned n;
    char *all[PFS_PG_SETTINGS_MAX];
};

/* Add one formatted setting. Errors: PFS_EINVAL there are too many settings; PFS_ENOMEM. */
int pfs_pg_settings_add(struct pfs_pg_settings *s, const char *fmt, ...)
    __attribute__((format(printf, 2, 3))) PFS_MUST_USE;
/* Add all settings of a NULL-terminated list, or of another set. */
int pfs_pg_settings_add_list(struct pfs_pg_settings *s, const char *const *list) PFS_MUST_USE;
int pfs_pg_settings_append(struct pfs_pg_settings *s,
                           const struct pfs_pg_settings *more) PFS_MUST_USE;
/* The value that a setting ends up with; NULL if it isn't among them. */
const char *pfs_pg_settings_find(const struct pfs_pg_settings *s, const char *name);
/* The names that `settings` has and `other` lacks, each once and with commas between them. */
struct pfs_path pfs_pg_settings_missing(const struct pfs_pg_settings *settings,
                                        const struct pfs_pg_settings *other);
void pfs_pg_settings_release(struct pfs_pg_settings *s);
/* Convert to a JSON array of strings, and add the strings of such an array. A setting that isn't
 * UTF-8 is left out, with a notice. */
json_t *pfs_pg_settings_to_json(const struct pfs_pg_settings *s) PFS_MUST_USE;
int pfs_pg_settings_from_json(struct pfs_pg_settings *s, const json_t *array) PFS_MUST_USE;

#endif
