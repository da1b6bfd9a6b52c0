/* People run a migration before they commit it to git, so a database's schema may be ahead of its
 * git commit. This module finds such a migration among the changes of a schema. Nothing here does
 * I/O.
 *
 * Changes that follow each other within a second are one *run* of a migration tool. A run belongs
 * to later commits if their diff names at least half of its tables. Frameworks spell table names
 * differently in code, so only the name's last word is compared, without its plural ending:
 * shop_categories is named by "class Category". A false positive only costs the new database some
 * recent rows. */
#ifndef PFS_APPS_DEV_EARLY_MIGRATION_H
#define PFS_APPS_DEV_EARLY_MIGRATION_H

#include <stdint.h>

#include "apps/dev/text_list.h"

struct pfs_schema_change {
    uint64_t time_ns;
    char name[64];
    bool is_part; /* an index or a sequence, whose name Postgres may have made up */
    bool is_creation;
};

struct pfs_schema_changes {
    struct pfs_schema_change *items; /* the oldest first */
    size_t n;
};

/* The lines of two diffs: the one that has led to the database's commit, and the one after it. */
struct pfs_commit_diffs {
    struct pfs_text_list earlier, later;
};

/* Return a time just before the first run that belongs to the later diff; 0 if none does. The
 * creation of a table isn't attributed to the later diff if the earlier diff contains the table's
 * full name. */
uint64_t pfs_before_early_migration(const struct pfs_schema_changes *changes,
                                    const struct pfs_commit_diffs *diffs);

#endif
