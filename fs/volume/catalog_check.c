/* Checks that a catalog is consistent. */
#include <stdlib.h>
#include <string.h>

#include "fs/volume/catalog_impl.h"
#include "wal/segment.h"

static int check_name(const char *what, const char *name)
{
    return pfs_ref_name_check(name) ? pfs_context(PFS_ECORRUPT, "a %s has an invalid name", what)
                                    : 0;
}

static int check_branch(const struct pfs_catalog *c, const struct pfs_branch_ref *ref,
                        uint32_t before)
{
    const struct pfs_branch_ref *parent;

    if (ref->id == 0 || ref->id > PFS_BRANCH_ID_MAX || ref->id <= before)
        return pfs_fail(PFS_ECORRUPT, "branch id %u is out of range or out of order", ref->id);
    if (ref->id >= c->next_id)
        return pfs_fail(PFS_ECORRUPT, "branch id %u is not below next_id %u", ref->id, c->next_id);
    if (ref->first_ino < PFS_FIRST_INO)
        return pfs_fail(PFS_ECORRUPT, "branch %u has no number for its first inode", ref->id);
    if (ref->start < ref->fork || ref->start < PFS_LSN_FIRST || ref->start % 8 != 0)
        return pfs_fail(PFS_ECORRUPT, "branch %u can't start at %s", ref->id,
                        pfs_lsn_print(ref->start).s);
    if (ref->parent == 0)
        return ref->fork == 0 && ref->made
                   ? 0
                   : pfs_fail(PFS_ECORRUPT, "branch %u has no parent to read from", ref->id);
    parent = pfs_catalog_branch(c, ref->parent);
    if (ref->parent >= ref->id || !parent)
        return pfs_fail(PFS_ECORRUPT, "the parent of branch %u is branch %u, which %s", ref->id,
                        ref->parent, parent ? "is younger" : "doesn't exist");
    if (ref->fork == 0)
        return pfs_fail(PFS_ECORRUPT, "branch %u lacks the LSN where it left its parent", ref->id);
    return 0;
}

static int check_branches(const struct pfs_catalog *c)
{
    uint32_t before = 0;
    int err = 0;

    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];

        err = check_branch(c, ref, before);
        if (!err && *ref->name)
            err = check_name("branch", ref->name);
        if (!err && ref->replicated && (c->safekeepers.n == 0 || !ref->made))
            err = pfs_fail(PFS_ECORRUPT, "branch %u is replicated, but %s", ref->id,
                           ref->made ? "the volume has no safekeepers" : "not there yet");
        before = ref->id;
    }
    for (unsigned i = 0; i < c->n_branches && !err; i++)
        if (!*c->branches[i].name && !pfs_catalog_has_child(c, c->branches[i].id))
            err = pfs_fail(PFS_ECORRUPT, "branch %u has neither a name nor children",
                           c->branches[i].id);
    return err;
}

static int check_snapshot(const struct pfs_catalog *c, const struct pfs_snapshot_ref *ref)
{
    const struct pfs_branch_ref *branch = pfs_catalog_branch(c, ref->branch);
    int err = check_name("snapshot", ref->name);

    if (err)
        return err;
    if (!branch)
        return pfs_fail(PFS_ECORRUPT, "snapshot %s is of branch %u, which doesn't exist", ref->name,
                        ref->branch);
    if (ref->lsn == 0 || ref->lsn == PFS_LSN_MAX)
        return pfs_fail(PFS_ECORRUPT, "snapshot %s has an invalid LSN", ref->name);
    for (unsigned i = 0; i < ref->n_holds; i++) {
        if (pfs_hold_name_check(ref->holds[i]))
            return pfs_context(PFS_ECORRUPT, "a hold of snapshot %s", ref->name);
        for (unsigned j = 0; j < i; j++)
            if (strcmp(ref->holds[i], ref->holds[j]) == 0)
                return pfs_fail(PFS_ECORRUPT, "snapshot %s is held twice by '%s'", ref->name,
                                ref->holds[i]);
    }
    return 0;
}

static int compare_names(const void *x, const void *y)
{
    return strcmp(*(const char *const *)x, *(const char *const *)y);
}

/* Each name is used only once. */
static int check_unique(const struct pfs_catalog *c)
{
    const char **names = calloc((size_t)c->n_branches + c->n_snapshots + 1, sizeof(*names));
    unsigned n = 0;
    int err = 0;

    if (!names)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < c->n_branches; i++)
        if (*c->branches[i].name)
            names[n++] = c->branches[i].name;
    for (unsigned i = 0; i < c->n_snapshots; i++)
        names[n++] = c->snapshots[i].name;
    qsort(names, n, sizeof(*names), compare_names);
    for (unsigned i = 1; i < n && !err; i++)
        if (strcmp(names[i - 1], names[i]) == 0)
            err = pfs_fail(PFS_ECORRUPT, "the name '%s' is used twice", names[i]);
    free(names);
    return err;
}

int pfs_catalog_check(const struct pfs_catalog *c)
{
    const struct pfs_branch_ref *first = pfs_catalog_branch(c, c->default_branch);
    int err;

    if (c->generation == 0)
        return pfs_fail(PFS_ECORRUPT, "generation 0 makes no sense");
    if (c->next_id == 0 || c->next_id > PFS_BRANCH_ID_MAX + 1)
        return pfs_fail(PFS_ECORRUPT, "next_id %u is out of range", c->next_id);
    err = check_branches(c);
    if (!err && !(pfs_members_valid(&c->safekeepers) && pfs_members_valid(&c->next_safekeepers)))
        err = pfs_fail(PFS_ECORRUPT, "the list of safekeepers makes no sense");
    if (!err && (!first || !*first->name))
        err = pfs_fail(PFS_ECORRUPT, "the default branch (%u) doesn't exist", c->default_branch);
    for (unsigned i = 0; i < c->n_snapshots && !err; i++) {
        err = check_snapshot(c, &c->snapshots[i]);
        if (!err && i > 0 && strcmp(c->snapshots[i - 1].name, c->snapshots[i].name) >= 0)
            err = pfs_fail(PFS_ECORRUPT, "snapshot %s is out of order", c->snapshots[i].name);
    }
    return err ? err : check_unique(c);
}
