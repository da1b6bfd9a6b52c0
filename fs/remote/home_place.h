/* Prevents a volume's local directory (fs/layout/home.h) from being used with the objects at
 * another *place*: another endpoint, bucket or prefix (objstore/store_place.h). Threads: any. */
#ifndef PFS_REMOTE_HOME_PLACE_H
#define PFS_REMOTE_HOME_PLACE_H

#include "fs/layout/home.h"

enum pfs_home_relation {
    PFS_HOME_ELSEWHERE,
    PFS_HOME_UNKNOWN, /* an older version created the directory, and has only read the volume */
    PFS_HOME_HERE,
};

/* Whether the local directory belongs to this place, according to what it has recorded. */
enum pfs_home_relation pfs_home_relate(const struct pfs_home *home,
                                       const struct pfs_store_place *place);

/* Whether the directory has the files of another volume than the one with this uuid. */
bool pfs_home_has_other_volume(const char *dir, const char *uuid);

/* Fail with PFS_EEXIST if the directory has the files of another volume than the one with this
 * uuid. `url`, the location of the wanted volume, is only for the message. */
int pfs_home_check_volume(const char *dir, const char *uuid, const char *url) PFS_MUST_USE;

/* Whether the directory's volume has safekeepers. False also if that can't be read. */
bool pfs_home_has_safekeepers(const char *dir);

/* Open the directory's object store with the options in `home`, followed by `options` (may be
 * NULL). Errors: PFS_EEXIST in this environment, the URL resolves to another place; those of
 * pfs_objstore_open_watched(). */
int pfs_home_open_store(const char *dir, const struct pfs_home *home, const char *options,
                        struct pfs_problems *problems, struct pfs_objstore **out) PFS_MUST_USE;

/* Fail with PFS_EEXIST, and the message that the directory belongs to another place. */
int pfs_home_refuse_place(const char *dir, const struct pfs_home *home,
                          const struct pfs_store_place *place);

#endif
