#include "fs/volume/catalog/purpose.h"

#include <assert.h>
#include <string.h>

#include "base/path.h"
#include "fs/volume/catalog/branch_role.h"
#include "fs/volume/catalog/catalog.h"

#define FOLLOWS                                                                                    \
    "follows another server, and this would only end that. To repair that server, use "            \
    "`pagefs undo --on`; to stop following, `pagefs unfollow`"
#define TEMPORARY "is temporary, and pagefs finds it by its name: create a branch of it instead"
#define MASKED    "is a masked database, and this could put unmasked data under its name"

/* clang-format off */
static const struct pfs_purpose_rules table[PFS_PURPOSES] = {
    /*                    name        quota class        count  list   block  owner  pinned */
    [PFS_FOR_USER]     = {"user",     PFS_CLASS_COPY,    true,  true,  true,  false, NULL},
    [PFS_FOR_FOLLOWER] = {"follower", PFS_CLASS_COPY,    true,  true,  true,  true,  FOLLOWS},
    [PFS_FOR_STANDBY]  = {"standby",  PFS_CLASS_STANDBY, true,  true,  true,  false, NULL},
    [PFS_FOR_KEPT]     = {"kept",     PFS_CLASS_COPY,    true,  true,  true,  false, NULL},
    [PFS_FOR_SCRATCH]  = {"scratch",  PFS_CLASS_REPAIR,  false, false, false, true,  TEMPORARY},
    [PFS_FOR_STAGING]  = {"staging",  PFS_CLASS_COPY,    true,  false, true,  false, TEMPORARY},
    [PFS_FOR_CACHE]    = {"cache",    PFS_CLASS_COPY,    true,  false, false, false, TEMPORARY},
    [PFS_FOR_MASKED]   = {"masked",   PFS_CLASS_COPY,    true,  true,  true,  false, MASKED},
    [PFS_FOR_UNSENT]   = {"unsent",   PFS_CLASS_REPAIR,  false, false, false, true,  NULL},
    [PFS_FOR_DATABASE] = {"database", PFS_CLASS_COPY,    true,  true,  true,  false, NULL},
};
/* clang-format on */

const struct pfs_purpose_rules *pfs_purpose_rules(enum pfs_purpose purpose)
{
    assert(purpose < PFS_PURPOSES);
    return &table[purpose];
}

const struct pfs_purpose_rules *pfs_purpose_of(const struct pfs_branch_ref *ref)
{
    return pfs_purpose_rules(*ref->owner ? PFS_FOR_USER : ref->purpose);
}

enum pfs_purpose pfs_purpose_named(const char *name)
{
    for (enum pfs_purpose purpose = PFS_FOR_USER; name && purpose < PFS_PURPOSES; purpose++)
        if (strcmp(table[purpose].name, name) == 0)
            return purpose;
    return PFS_FOR_USER;
}

enum pfs_purpose pfs_purpose_with_name(enum pfs_purpose giver, enum pfs_purpose taker)
{
    const bool renews_standby = giver == PFS_FOR_STANDBY && taker == PFS_FOR_STANDBY;

    return giver == PFS_FOR_MASKED || renews_standby ? giver : PFS_FOR_USER;
}

int pfs_purpose_check_not_masked(const struct pfs_branch_ref *ref)
{
    if (ref->purpose != PFS_FOR_MASKED)
        return 0;
    return pfs_fail(PFS_EBUSY,
                    "branch '%s' " MASKED ". To refresh it: pagefs db reset %s (add --to POINT for "
                    "another state)",
                    ref->name, pfs_shell_word(ref->name).s);
}

int pfs_purpose_fail_for_production(const char *database)
{
    return pfs_fail(
        PFS_EBUSY,
        "'%s' is a gateway's database, whose owners, privileges and event triggers were changed, "
        "so its data can't become production's. Run your migration on production, or on a branch "
        "of it (or, if no gateway serves the database any more: pagefs branch set %s --purpose "
        "user --force)",
        database, pfs_shell_word(database).s);
}

static bool is_in_default_lineage(const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, c->default_branch);

    while (ref && ref->id != id)
        ref = pfs_catalog_branch(c, ref->parent);
    return ref != NULL;
}

/* A database from which production descends already is no obstacle, so that production can always
 * return to its own past. */
int pfs_purpose_check_for_production(const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    while (ref && ref->purpose != PFS_FOR_DATABASE && ref->purpose != PFS_FOR_MASKED)
        ref = pfs_catalog_branch(c, ref->parent);
    if (!ref || is_in_default_lineage(c, ref->id))
        return 0;
    return pfs_purpose_fail_for_production(ref->name);
}

int pfs_purpose_check_replacement(const struct pfs_catalog *c, uint32_t replaced, uint32_t source)
{
    if (replaced != c->default_branch && !pfs_catalog_role(c, replaced).is_original)
        return 0;
    return pfs_purpose_check_for_production(c, source);
}

int pfs_purpose_check_change(const struct pfs_branch_ref *ref, enum pfs_purpose to)
{
    if (ref->purpose != PFS_FOR_MASKED || to == PFS_FOR_MASKED)
        return 0;
    return pfs_fail(PFS_EBUSY,
                    "branch '%s' is a masked database, and with another purpose a reset could "
                    "unmask it for all who have its URL. To refresh it: pagefs db reset %s (or, if "
                    "no gateway serves it any more: pagefs branch set %s --purpose user --force)",
                    ref->name, pfs_shell_word(ref->name).s, pfs_shell_word(ref->name).s);
}

int pfs_purpose_check_unpinned(const struct pfs_branch_ref *ref)
{
    const char *why = pfs_purpose_of(ref)->pinned;
    const int err = pfs_purpose_check_not_masked(ref);

    if (err || !why)
        return err;
    return pfs_fail(PFS_EBUSY,
                    "branch '%s' %s. To override this: pagefs branch set %s --purpose user",
                    ref->name, why, pfs_shell_word(ref->name).s);
}
