#include "migrate/fs/remote/old_place.h"

#include <string.h>

#include "fs/remote/remote_impl.h"
#include "fs/repair/recover.h"

enum pfs_home_relation pfs_old_home_relate(const struct pfs_home *home,
                                           const struct pfs_store_place *place)
{
    struct pfs_store_place stored;

    /* Earlier releases recorded only a hash of the place, and only when they began to write. */
    if (!home->checked_ns)
        return PFS_HOME_UNKNOWN;
    if (pfs_store_place_has_hash(place, home->checked_place))
        return PFS_HOME_HERE;
    /* That hash also depends on options such as region= and style=. */
    if (pfs_store_place_resolve(home->url, home->options, &stored) ||
        !pfs_store_place_has_hash(&stored, home->checked_place))
        return PFS_HOME_ELSEWHERE;
    return strcmp(stored.name, place->name) == 0 ? PFS_HOME_HERE : PFS_HOME_ELSEWHERE;
}

int pfs_old_root_check_place(struct pfs_remote *r, const struct pfs_members *members,
                             bool are_related, bool has_majority)
{
    r->binds = true;
    r->uuid_taken = members->n == 0 && (are_related || !has_majority);
    if (members->n == 0 || are_related)
        return 0;
    return pfs_recover_ask_which(
        r->store,
        pfs_path("%s doesn't record its place, and none of its safekeepers is among those in the "
                 "options",
                 r->store->url)
            .s);
}
