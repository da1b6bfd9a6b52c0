/* Catalogs from before version 6, and the migration of their volumes.
 *
 *     version   what it added, and older releases had to refuse
 *     1         (a volume without safekeepers)
 *     2         "safekeepers"
 *     4         "incarnation"
 *     5         "delta_moves": the volume's deltas may contain moves
 *     6         wide branch ids; "sliced_layers": the volume may have layers of version 3
 *
 * All are parsed alike, since they differ only in optional fields. Version 3 is a change to a
 * catalog (catalog_change.h). */
#ifndef PFS_MIGRATE_FS_VOLUME_OLD_CATALOG_H
#define PFS_MIGRATE_FS_VOLUME_OLD_CATALOG_H

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"

struct pfs_catalog;
struct pfs_volume;

/* Whether the JSON of a catalog or a change is of a volume that wasn't migrated yet. */
bool pfs_old_catalog_needs_migration(const json_t *doc);

/* Check the version in the first line of a whole catalog's text against its JSON, which `c` was
 * decoded from. Errors: PFS_ECORRUPT. */
int pfs_old_catalog_check_version(const char *text, const json_t *doc,
                                  const struct pfs_catalog *c) PFS_MUST_USE;

/* Store the catalog of a volume that needs it in today's version: in the volume's directory, on its
 * safekeepers, and so in its bucket. That is one atomic change. No data is rewritten: layers get
 * today's format as they are merged. Only the process that manages the volume may call this.
 * Errors: PFS_EIO it is unknown which catalog is stored. A failure that has changed nothing is only
 * logged. */
int pfs_old_catalog_migrate(struct pfs_volume *vol) PFS_MUST_USE;

#endif
