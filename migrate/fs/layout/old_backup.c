#include "migrate/fs/layout/old_backup.h"

#include "fs/layout/writer.h"

int pfs_old_backup_remove_guard(json_t *doc)
{
    json_t *writer = json_object_get(doc, "writer"), *owner = json_object_get(doc, "clone_owner");

    if (!owner)
        return 0;
    json_object_del(writer, "mount");
    if (json_object_set(doc, "owner", owner) || json_object_set_new(writer, "clone", json_true()))
        return pfs_fail(PFS_ECORRUPT, "'writer' is missing or invalid");
    return 0;
}

bool pfs_old_backup_lacks_roles(const struct pfs_root *root, const struct pfs_catalog *c)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, c->default_branch);

    return pfs_writer_is_clone(root) && ref->rewound && !ref->before && !ref->role;
}
