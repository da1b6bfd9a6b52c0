/* Which branches hold originals, and which hold copies. An *original* may act on the outside: it
 * archives, subscribes and runs jobs. Whatever is derived from it is a *copy* until the user names
 * it the original. The role is in the catalog, so a restore doesn't revert it, a child doesn't
 * inherit it, and a branch's users can't change it. fs/postgres/cluster_role.h applies it to the
 * clusters of a branch. */
#ifndef PFS_FS_VOLUME_CATALOG_BRANCH_ROLE_H
#define PFS_FS_VOLUME_CATALOG_BRANCH_ROLE_H

#include <stdbool.h>
#include <stdint.h>

#include "wal/lsn.h"

struct pfs_branch_ref;
struct pfs_catalog;

/* The role that a user or a backup has named for a branch, as the catalog stores it. */
enum pfs_named_role {
    PFS_ROLE_NOT_NAMED, /* the default branch holds originals, and any other branch holds copies */
    PFS_NAMED_ORIGINAL,
    PFS_NAMED_COPY,
};

struct pfs_branch_role {
    bool is_original;
    /* What was created on a branch isn't a copy of anything. Such files have at least this inode
     * number, and were written after this LSN and this wall clock time. 0: all files count as
     * copies. */
    uint64_t own_ino, own_since_ns;
    pfs_lsn own_lsn;
    bool is_claim; /* set by the caller: it is mounted for a pod */
};

/* The role of the branch `id`. A standby has the role of its primary. */
struct pfs_branch_role pfs_catalog_role(const struct pfs_catalog *c, uint32_t id);
/* The word that users see for the role of the branch `id`: "original" or "copy". */
const char *pfs_catalog_role_word(const struct pfs_catalog *c, uint32_t id);

/* What the catalog records for `taker` after it has taken over the name of `giver`. */
enum pfs_named_role pfs_role_with_name(const struct pfs_catalog *c,
                                       const struct pfs_branch_ref *giver,
                                       const struct pfs_branch_ref *taker);

/* Turn a draft into the catalog of a derived volume, such as a backup: all its branches hold
 * copies. */
void pfs_catalog_make_copy(struct pfs_catalog *c);
/* The user has said that a derived volume replaces its source: its default branch holds the
 * originals. */
void pfs_catalog_make_original(struct pfs_catalog *c);

/* The word for a role in stored catalogs, "" for PFS_ROLE_NOT_NAMED; and the reverse. NULL gives
 * PFS_ROLE_NOT_NAMED, and an unknown word PFS_NAMED_COPY. */
const char *pfs_named_role_word(enum pfs_named_role role);
enum pfs_named_role pfs_named_role_of_word(const char *word);

#endif
