#include "fs/volume/catalog/catalog_check.h"

#include <stdlib.h>
#include <string.h>

#include "fs/volume/catalog/catalog_impl.h"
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

    if (pfs_branch_slot(ref->id) == 0 || pfs_id_is_view(ref->id) || ref->id > PFS_BRANCH_ID_MAX ||
        ref->id <= before)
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

static int check_name_and_journal(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    const int err = *ref->name ? check_name("branch", ref->name) : 0;

    if (!err && ref->replicated && (c->safekeepers.n == 0 || !ref->made))
        return pfs_fail(PFS_ECORRUPT, "branch %u is replicated, but %s", ref->id,
                        ref->made ? "the volume has no safekeepers" : "not there yet");
    return err;
}

/* ref may be NULL. */
static int check_needed(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    if (ref && !*ref->name && !pfs_catalog_has_child(c, ref->id))
        return pfs_fail(PFS_ECORRUPT, "branch %u has neither a name nor children", ref->id);
    return 0;
}

static int check_branches(const struct pfs_catalog *c)
{
    bool *has_child = calloc((size_t)c->n_branches + 1, sizeof(bool));
    int err = 0;

    if (!has_child)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];

        err = check_branch(c, ref, i ? c->branches[i - 1].id : 0);
        if (!err)
            err = check_name_and_journal(c, ref);
        if (!err && ref->parent)
            has_child[pfs_catalog_branch(c, ref->parent) - c->branches] = true;
    }
    for (unsigned i = 0; i < c->n_branches && !err; i++)
        err = has_child[i] ? 0 : check_needed(c, &c->branches[i]);
    free(has_child);
    return err;
}

static int check_snapshot(const struct pfs_catalog *c, const struct pfs_snapshot_ref *ref)
{
    const struct pfs_branch_ref *branch = pfs_catalog_branch(c, ref->branch);
    int err = check_name("snapshot", ref->name);

    if (err)
        return err;
    if (!branch)
        return pfs_fail(PFS_ECORRUPT, "snapshot %s belongs to branch %u, which doesn't exist",
                        ref->name, ref->branch);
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

static int check_numbers(const struct pfs_catalog *c)
{
    if (c->generation == 0)
        return pfs_fail(PFS_ECORRUPT, "generation 0 is invalid");
    if (c->next_id == 0 || pfs_id_is_view(c->next_id - 1) || c->next_id > PFS_BRANCH_ID_MAX + 1)
        return pfs_fail(PFS_ECORRUPT, "next_id %u is out of range", c->next_id);
    return 0;
}

static int check_head(const struct pfs_catalog *c)
{
    const struct pfs_branch_ref *first = pfs_catalog_branch(c, c->default_branch);

    if (!pfs_members_valid(&c->safekeepers) || !pfs_members_valid(&c->next_safekeepers))
        return pfs_fail(PFS_ECORRUPT, "the list of safekeepers makes no sense");
    if (!first || !*first->name)
        return pfs_fail(PFS_ECORRUPT, "the default branch (%u) doesn't exist", c->default_branch);
    return 0;
}

int pfs_catalog_check(const struct pfs_catalog *c)
{
    int err = check_numbers(c);

    if (!err)
        err = check_branches(c);
    if (!err && pfs_catalog_has_wide_ids(c))
        err = pfs_catalog_check_slots(c);
    if (!err)
        err = check_head(c);
    for (unsigned i = 0; i < c->n_snapshots && !err; i++) {
        err = check_snapshot(c, &c->snapshots[i]);
        if (!err && i > 0 && strcmp(c->snapshots[i - 1].name, c->snapshots[i].name) >= 0)
            err = pfs_fail(PFS_ECORRUPT, "snapshot %s is out of order", c->snapshots[i].name);
    }
    return err ? err : check_unique(c);
}

/* --- drafts ----------------------------------------------------------------------------------- */

static int check_touched_branch(const struct pfs_catalog *c, const struct pfs_catalog_key *key)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, key->id);
    const struct pfs_branch_uses uses = pfs_catalog_uses(c, key->id);
    int err = check_needed(c, pfs_catalog_branch(c, key->parent));

    if (!err && !ref && (uses.children || uses.snapshots))
        err = pfs_fail(PFS_ECORRUPT, "branch %u is removed, but still needed", key->id);
    if (err || !ref)
        return err;
    if ((err = check_branch(c, ref, 0)) || (err = check_name_and_journal(c, ref)))
        return err;
    if (pfs_catalog_find_same_name(c, ref->name, ref->id) ||
        pfs_catalog_find_snapshot(c, ref->name))
        return pfs_fail(PFS_ECORRUPT, "the name '%s' is used twice", ref->name);
    return check_needed(c, ref);
}

static int check_touched_snapshot(const struct pfs_catalog *c, const char *name)
{
    const struct pfs_snapshot_ref *ref = pfs_catalog_find_snapshot(c, name);

    if (ref && pfs_catalog_find_branch(c, name))
        return pfs_fail(PFS_ECORRUPT, "the name '%s' is used twice", name);
    return ref ? check_snapshot(c, ref) : 0;
}

int pfs_catalog_check_draft(const struct pfs_catalog *c)
{
    const struct pfs_catalog_keys *keys = pfs_catalog_touched(c);
    int err;

    /* Each touched entry is compared with all other touched ones, and a standby gets hundreds. */
    if (!keys || (uint64_t)keys->n * keys->n / 16 > c->n_branches + c->n_snapshots)
        return pfs_catalog_check(c);
    if ((err = check_numbers(c)) || (err = check_head(c)))
        return err;
    if (c->branches[c->n_branches - 1].id >= c->next_id ||
        (c->safekeepers.n == 0 && pfs_catalog_counts(c).replicated))
        return pfs_catalog_check(c); /* which finds the entry */
    for (unsigned i = 0; i < keys->n && !err; i++)
        err = keys->at[i].id ? check_touched_branch(c, &keys->at[i])
                             : check_touched_snapshot(c, keys->at[i].name);
    return err;
}
