/* Stores a copy of the root object (root.h) under another name, `root-TAG`, because without the
 * root the other objects can't be interpreted. A copy is stored before each root that changes more
 * than the journal; pieces of journal can be found without a root. recover.h creates a new root
 * from the copy. The previous copy is removed like other garbage. */
#include <stdlib.h>
#include <string.h>

#include "fs/publish/publish_impl.h"

int pfs_pub_copy_root(struct pfs_publisher *p, const struct pfs_root *next)
{
    const uint64_t hash = pfs_root_hash_without_journal(next);
    char name[PFS_OBJ_NAME_SIZE], tag[PFS_TAG_MAX], *text;
    size_t len;
    int err;

    if (hash == p->copied)
        return 0;
    if ((err = pfs_tag_make(tag, next->sequence)) || (err = pfs_root_text(next, &text, &len)))
        return err;
    pfs_object_copy(name, tag);
    err = pfs_pub_put(p, name, text, len);
    free(text);
    if (err)
        return err;
    pfs_object_copy(name, p->copy);
    if (p->copy[0])
        pfs_pub_drop(p, name);
    strcpy(p->copy, tag);
    p->copied = hash;
    return 0;
}
