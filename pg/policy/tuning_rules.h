/* The settings with which Postgres is faster on pagefs. One table serves copies, which get them on
 * their command line, and `pg tune` and `status`, which advise them for an original
 * (tune_cluster.h). A command line isn't part of a branch, so a copy that is promoted or exported
 * loses them. */
#ifndef PFS_PG_POLICY_TUNING_RULES_H
#define PFS_PG_POLICY_TUNING_RULES_H

#include "pg/policy/page_images.h"

/* Add the tuning settings that are always safe to a copy's settings, unless the user has set them
 * in `given`, or ALTER SYSTEM has set them. `given` may be NULL. */
int pfs_pg_tuning_add(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                      const struct pfs_pg_settings *given) PFS_MUST_USE;
/* Like pfs_pg_tuning_add(), but for full_page_writes: off if that is known to be safe for this
 * copy, on if it is known to be unsafe, and otherwise as configured. This queries the copy's
 * mount. */
int pfs_pg_tuning_add_images(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                             const struct pfs_pg_settings *given) PFS_MUST_USE;
/* Whether this "name=value" of a command line comes from the two functions above, and not from a
 * user. */
bool pfs_pg_tuning_has_added(const char *setting);

/* Warn on stderr if an original that was started with the settings `given` has an archive or a
 * slot that needs full_page_writes, and postgresql.auto.conf has that off, as `pg tune` sets it. */
void pfs_pg_tuning_warn(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *given);

/* Judge each setting of a cluster with these values (config_values.h). Returns the list `settings`
 * of `pg tune` in pagefs(5). Ownership: the caller's. */
json_t *pfs_pg_tuning_advise(const struct pfs_pg_cluster *c, const json_t *values,
                             const struct pfs_pg_need *need) PFS_MUST_USE;

/* If a setting can't be changed through postgresql.auto.conf, return the reason and what the user
 * must do instead; otherwise "". source: where the setting is set now, from
 * pfs_pg_value_source(). */
const char *pfs_pg_tuning_obstacle(const struct pfs_pg_cluster *c, const json_t *values,
                                   const char *source);

/* Remove what `pg tune` has applied from a stopped cluster that leaves pagefs. */
int pfs_pg_tuning_remove(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
