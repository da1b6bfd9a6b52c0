/* Stores a copy of the root object (root.h) under another name, `root-TAG`, because without the
 * root the other objects can't be interpreted. A copy is stored before each root that changes more
 * than the journal; pieces of journal can be found without a root. recover.h creates a new root
 * from the copy. The previous copy is removed like other garbage. */
#include <string.h>

#include "fs/publish/publish_impl.h"

int pfs_pub_copy_root(struct pfs_publisher *p, const struct pfs_root *next)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    const uint64_t hash = pfs_root_hash_without_journal(next);
    char old[PFS_OBJ_NAME_SIZE], tag[PFS_TAG_MAX];
    int err = 0;

    if (hash == p->copied)
        return 0;
    if (!p->copy[0]) /* copies of earlier writers */
        err = pfs_pub_drop_all(p, "root-");
    if (!err)
        err = pfs_root_put_copy(p->config.store, &call, next, tag);
    if (err)
        return err;
    pfs_object_copy(old, p->copy);
    if (p->copy[0])
        pfs_pub_drop(p, old);
    strcpy(p->copy, tag);
    p->copied = hash;
    return 0;
}
