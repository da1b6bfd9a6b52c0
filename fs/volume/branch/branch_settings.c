/* Changes the name and the settings of a branch. */
#include <stdio.h>
#include <string.h>

#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/volume_impl.h"

static int rename_branch(struct pfs_catalog *draft, const char *name, const char *to)
{
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(draft, name, &ref);

    if (err || strcmp(name, to) == 0)
        return err;
    err = pfs_purpose_check_unpinned(ref);
    if (!err)
        err = pfs_catalog_new_name(draft, to);
    if (!err)
        snprintf(pfs_catalog_edit_branch(draft, ref->id)->name, sizeof(ref->name), "%s", to);
    return err;
}

int pfs_branch_rename(struct pfs_volume *vol, const char *name, const char *to)
{
    struct pfs_branch_change change;
    struct pfs_catalog draft;
    int err;

    pfs_branch_change_begin(vol, &change); /* other changes rely on names */
    err = pfs_volume_edit(vol, &draft);
    if (!err)
        err = pfs_branch_change_commit(vol, &change, &draft, rename_branch(&draft, name, to));
    err = pfs_branch_change_end(vol, &change, err);
    if (!err)
        pfs_volume_changed(vol);
    return err;
}

int pfs_branch_set(struct pfs_volume *vol, const char *name, unsigned what,
                   const struct pfs_branch_ref *in)
{
    const struct pfs_branch_ref *found;
    struct pfs_branch_ref *ref;
    struct pfs_catalog draft;
    int err = what & PFS_BRANCH_SET_EXPIRES ? pfs_expiry_check(in->expires_ns) : 0;

    if (!err)
        err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    err = pfs_catalog_get_branch(&draft, name, &found);
    if (!err && (what & PFS_BRANCH_SET_EXPIRES) && in->expires_ns &&
        found->id == draft.default_branch)
        err = pfs_fail(PFS_EINVAL, "'%s' is the default branch, so it can't expire", name);
    if (!err && (what & PFS_BRANCH_SET_ROLE) && in->role == PFS_NAMED_ORIGINAL)
        err = pfs_purpose_check_for_production(&draft, found->id);
    if (!err) {
        ref = pfs_catalog_edit_branch(&draft, found->id);
        if (what & PFS_BRANCH_SET_PROTECT)
            ref->protect = in->protect;
        if (what & PFS_BRANCH_SET_EXPIRES)
            ref->expires_ns = in->expires_ns;
        if (what & PFS_BRANCH_SET_QUOTA) {
            ref->quota_bytes = in->quota_bytes;
            ref->quota_trims = in->quota_trims;
        }
        if (what & PFS_BRANCH_SET_CAPACITY)
            ref->capacity_bytes = in->capacity_bytes;
        if (what & PFS_BRANCH_SET_PURPOSE)
            ref->purpose = in->purpose;
        if (what & PFS_BRANCH_SET_ROLE)
            ref->role = in->role;
        if (what & PFS_BRANCH_SET_WARM)
            ref->warm = in->warm;
        if (what & PFS_BRANCH_SET_PORT)
            ref->port = in->port;
        if (what & PFS_BRANCH_SET_PREPARED)
            ref->rewound = false;
        if (what & PFS_BRANCH_SET_RETENTION) {
            ref->retention_ns = in->retention_ns;
            ref->retention_bytes = in->retention_bytes;
        }
    }
    return pfs_volume_finish(vol, &draft, err);
}
