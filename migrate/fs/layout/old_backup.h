/* Reads the roots and catalogs of backups that earlier releases have made. */
#ifndef PFS_MIGRATE_FS_LAYOUT_OLD_BACKUP_H
#define PFS_MIGRATE_FS_LAYOUT_OLD_BACKUP_H

#include <jansson.h>
#include <stdbool.h>

#include "fs/layout/root.h"
#include "fs/volume/catalog/catalog.h"

/* Up to version 0.8, the root of a backup with generations looked mounted, which kept 0.4 from
 * writing to it. Turn that JSON back into the root of a backup. */
int pfs_old_backup_remove_guard(json_t *doc) PFS_MUST_USE;

/* Up to version 0.8, a backup had no roles in its catalog. Unlike a moved volume, it was
 * rewound. */
bool pfs_old_backup_lacks_roles(const struct pfs_root *root, const struct pfs_catalog *c);

#endif
