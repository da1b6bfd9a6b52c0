#include "fs/volume/catalog/branch_role.h"

#include <string.h>

#include "fs/volume/catalog/catalog.h"

static bool is_standby(const struct pfs_branch_ref *ref)
{
    return ref->purpose == PFS_FOR_STANDBY && !*ref->owner;
}

/* The branch itself or, for a standby, the branch of its primary. NULL: that branch is gone. */
static const struct pfs_branch_ref *primary_of(const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    for (unsigned steps = 0; ref && is_standby(ref) && ref->id != c->default_branch; steps++)
        ref = steps < c->n_branches ? pfs_catalog_branch(c, pfs_catalog_upstream(c, ref)) : NULL;
    return ref;
}

struct pfs_branch_role pfs_catalog_role(const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_role copy = {0}, original = {.is_original = true};
    const struct pfs_branch_ref *ref = primary_of(c, id);

    if (!ref || ref->role == PFS_NAMED_COPY)
        return copy;
    if (ref->role == PFS_NAMED_ORIGINAL || ref->id == c->default_branch)
        return original;
    if (ref->purpose != PFS_FOR_USER)
        return copy;
    /* A restore or a failover continues a branch under another id, so go back to its first id. */
    while (ref->succeeds && ref->parent)
        ref = pfs_catalog_branch(c, ref->parent);
    if (!ref->parent) /* the volume's first branch, whose place another branch has taken */
        return copy;
    return (struct pfs_branch_role){
        .own_ino = ref->first_ino, .own_since_ns = ref->created_ns, .own_lsn = ref->fork};
}

const char *pfs_catalog_role_word(const struct pfs_catalog *c, uint32_t id)
{
    return pfs_catalog_role(c, id).is_original ? "original" : "copy";
}

/* A reset may bring the state of any branch, including that of the real original. So beside the
 * default branch, a name keeps its original only while it stays in its own history. */
enum pfs_named_role pfs_role_with_name(const struct pfs_catalog *c,
                                       const struct pfs_branch_ref *giver,
                                       const struct pfs_branch_ref *taker)
{
    if (taker->role == PFS_NAMED_ORIGINAL)
        return PFS_NAMED_ORIGINAL;
    if (giver->role == PFS_NAMED_COPY || giver->id == c->default_branch || taker->succeeds)
        return giver->role;
    return PFS_ROLE_NOT_NAMED;
}

void pfs_catalog_make_copy(struct pfs_catalog *c)
{
    for (unsigned i = 0; i < c->n_branches; i++)
        if (*c->branches[i].name && c->branches[i].role != PFS_NAMED_COPY)
            pfs_catalog_edit_branch(c, c->branches[i].id)->role = PFS_NAMED_COPY;
}

void pfs_catalog_make_original(struct pfs_catalog *c)
{
    pfs_catalog_edit_branch(c, c->default_branch)->role = PFS_NAMED_ORIGINAL;
}

const char *pfs_named_role_word(enum pfs_named_role role)
{
    return role == PFS_NAMED_ORIGINAL ? "original" : role == PFS_NAMED_COPY ? "copy" : "";
}

enum pfs_named_role pfs_named_role_of_word(const char *word)
{
    if (!word)
        return PFS_ROLE_NOT_NAMED;
    return strcmp(word, "original") == 0 ? PFS_NAMED_ORIGINAL : PFS_NAMED_COPY;
}
