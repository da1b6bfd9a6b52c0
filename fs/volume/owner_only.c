#include "fs/volume/owner_only.h"

#include <fnmatch.h>
#include <string.h>

/* The branch that had the name before this one, and holds its past; or NULL. */
static const struct pfs_branch_ref *predecessor(const struct pfs_catalog *c,
                                                const struct pfs_branch_ref *ref)
{
    return pfs_catalog_branch(c, ref->replaced ? ref->replaced : ref->succeeds ? ref->parent : 0);
}

static bool holds_past_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref,
                          const struct pfs_branch_ref *successor)
{
    for (unsigned steps = 0; successor && successor != ref && steps < c->n_branches; steps++)
        successor = predecessor(c, successor);
    return successor == ref;
}

int pfs_owner_only_check_branch(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    if (ref->protect || ref->id == c->default_branch)
        return pfs_fail(PFS_EACCES, "branch '%s' is %s", ref->name,
                        ref->protect ? "protected" : "the default branch");
    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++)
        if ((b->protect || b->id == c->default_branch) && holds_past_of(c, ref, b))
            return pfs_fail(PFS_EACCES, "branch '%s' holds the past of '%s'", ref->name, b->name);
    return 0;
}

#define NN   "[0-9][0-9]"
#define DATE NN NN "-" NN "-" NN

int pfs_owner_only_check_scheduled(const struct pfs_catalog *c, const char *name)
{
    if ((c->hourly && fnmatch("hourly-" DATE "T" NN "Z", name, 0) == 0) ||
        (c->daily && fnmatch("daily-" DATE, name, 0) == 0) ||
        (c->weekly && fnmatch("weekly-" NN NN "-W" NN, name, 0) == 0))
        return pfs_fail(PFS_EACCES, "names like '%s' are for scheduled snapshots: choose another",
                        name);
    return 0;
}

static bool is_standby_name(const char *name, const char *of)
{
    const size_t len = strlen(of);

    return len > 0 && strncmp(name, of, len) == 0 &&
           (fnmatch("-standby-*", name + len, 0) == 0 ||
            fnmatch("-left-[0-9]*", name + len, 0) == 0 ||
            fnmatch("-promoted-by-hand-[0-9]*", name + len, 0) == 0);
}

int pfs_owner_only_check_name(const struct pfs_catalog *c, const char *name)
{
    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++)
        if (!*b->owner && is_standby_name(name, b->name))
            return pfs_fail(PFS_EACCES, "names like '%s' are for standbys of '%s': choose another",
                            name, b->name);
    return pfs_owner_only_check_scheduled(c, name);
}

int pfs_owner_only_check_capacity(const struct pfs_catalog *c)
{
    if (c->n_branches > PFS_BRANCHES_MAX / 16 * 15 || c->next_id > PFS_BRANCH_ID_MAX / 16 * 15)
        return pfs_fail(
            PFS_ENOSPC,
            "the volume has %u branches and has had %u: the rest is reserved for its owner",
            c->n_branches, c->next_id - 1);
    return 0;
}
