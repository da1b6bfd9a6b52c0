/* Finds the place in object storage of a local directory or a root that records none, because an
 * earlier release has written it. */
#ifndef PFS_MIGRATE_FS_REMOTE_OLD_PLACE_H
#define PFS_MIGRATE_FS_REMOTE_OLD_PLACE_H

#include "fs/remote/home_place.h"

struct pfs_members;
struct pfs_remote;

/* pfs_home_relate() for a local directory without the name of its place. */
enum pfs_home_relation pfs_old_home_relate(const struct pfs_home *home,
                                           const struct pfs_store_place *place);

/* Take the store for the place of its root, unless the safekeepers speak against that. members:
 * those in the catalog. The flags say whether those in the options are related to the volume, and
 * whether a majority of them has answered. */
int pfs_old_root_check_place(struct pfs_remote *r, const struct pfs_members *members,
                             bool are_related, bool has_majority) PFS_MUST_USE;

#endif
