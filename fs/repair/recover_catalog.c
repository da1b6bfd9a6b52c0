/* Recovers the catalog: the newest intact one, without branches and snapshots that depend on
 * something lost. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/timetext.h"
#include "fs/layout/fetch.h"
#include "fs/repair/recover_impl.h"

/* --- choosing a catalog ----------------------------------------------------------------------- */

/* *found is false if it is missing or damaged. */
static int try_catalog(struct recovery *r, const char *tag, bool *found)
{
    char base[PFS_TAG_MAX];
    struct pfs_buf text;
    int err = pfs_fetch_chain(r->store, NULL, tag, &text, base);

    if (!err) {
        err = pfs_catalog_parse(text.data, text.len, &r->catalog);
        pfs_buf_release(&text);
    }
    *found = !err;
    if (!err) {
        snprintf(r->next.refs, sizeof(r->next.refs), "%s", tag);
        strcpy(r->next.base, base);
        r->next.catalog = r->catalog.generation;
    }
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

/* Create a catalog. The names and parents of branches are unknown, except for the first branch,
 * which has no parent. It is also unknown whether journal must be kept; to be safe, it is. */
static int make_up(struct recovery *r)
{
    int err = pfs_catalog_init(&r->catalog, pfs_wall_ns());

    if (err)
        return err;
    r->catalog.keep_journal = true;
    r->other_catalog = true;
    pfs_rec_lost(r, "no catalog (refs-...) is left: snapshots, all branches but main, and settings "
                    "are lost");
    for (unsigned i = 0; i < r->n_branches; i++)
        r->catalog.next_id = (uint32_t)pfs_max64(r->catalog.next_id, r->branches[i].id + 1);
    return 0;
}

/* Beside an intact root they were never published, and so are part of what the safekeepers had. */
void pfs_rec_note_unknown(struct recovery *r)
{
    for (unsigned i = 0; i < r->n_branches; i++) {
        if (r->branches[i].id < r->catalog.next_id)
            continue;
        if (!r->intact)
            pfs_rec_lost(r,
                         "a branch with number %u is younger than the catalog, so it is unknown "
                         "what it was made from",
                         r->branches[i].id);
        r->catalog.next_id = r->branches[i].id + 1;
        r->other_catalog = true;
    }
}

int pfs_rec_catalog(struct recovery *r)
{
    bool found = false;
    int err = r->old.refs[0] ? try_catalog(r, r->old.refs, &found) : 0;

    for (unsigned i = 0; i < r->n_refs && !err && !found; i++) {
        err = try_catalog(r, r->refs[i].tag, &found);
        if (!err && found && (i > 0 || r->old.refs[0])) {
            r->other_catalog = true;
            pfs_rec_lost(r,
                         "the last catalog is missing or damaged: branches and snapshots are as "
                         "they were at %s",
                         pfs_time_print(r->refs[i].modified_ns).s);
        }
    }
    return err || found ? err : make_up(r);
}

/* --- lost branches and snapshots -------------------------------------------------------------- */

const char *pfs_rec_name(const struct pfs_branch_ref *ref)
{
    return *ref->name ? ref->name : "(nameless)";
}

/* Whether the state that a branch shows at an LSN was recovered. */
static bool is_there(const struct recovery *r, uint32_t branch, pfs_lsn lsn)
{
    const uint32_t origin = pfs_catalog_origin(&r->catalog, branch, &lsn);
    const struct pfs_root_branch *ref = pfs_root_find(&r->next, origin);

    return ref && pfs_root_branch_end(ref) >= lsn;
}

/* Whether a branch has dropped pages that its last state may show (store_prune.h). */
static bool is_pruned(const struct recovery *r, uint32_t id)
{
    const struct rec_branch *b = pfs_rec_find(r, id);

    return b && b->closed.n > 0;
}

/* Whether a branch begins at a state that was pruned without regard to it. */
static bool lacks_its_fork(const struct recovery *r, const struct pfs_branch_ref *ref)
{
    pfs_lsn fork = ref->fork;
    const struct rec_branch *parent =
        pfs_rec_find(r, pfs_catalog_origin(&r->catalog, ref->parent, &fork));

    if (!parent || pfs_closed_forks_stamp(&parent->closed, ref->id) > 0)
        return false;
    for (unsigned i = 0; i < parent->closed.n; i++)
        if (parent->closed.at[i].lsn == fork)
            return true;
    return false;
}

/* Parents come before their children. An older catalog may have branches that were deleted since,
 * and whose pages were freed. */
static int recover_branches(struct recovery *r)
{
    struct pfs_catalog *c = &r->catalog;
    int err = 0;

    for (unsigned i = 0; i < c->n_branches && !err;) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        bool found = !ref->parent || is_there(r, ref->parent, ref->fork);

        if (found && lacks_its_fork(r, ref))
            found = !*ref->name && pfs_catalog_reach(c, ref->id) == 0;
        if (!found) {
            pfs_rec_lost(r, "branch %s is lost, because the state it was made from is lost",
                         pfs_rec_name(ref));
            err = pfs_rec_seal_branch(r, ref);
        } else if (ref->made) {
            err = pfs_rec_branch(r, ref, &found);
            if (!err && !found)
                pfs_rec_lost(r,
                             "branch %s is lost: layers or a manifest are missing or damaged, and "
                             "the beginning of its journal isn't there",
                             pfs_rec_name(ref));
        }
        if (found && *ref->name && is_pruned(r, ref->id)) {
            pfs_rec_lost(r, "branch %s is lost: it was deleted, and its pages were freed",
                         ref->name);
            pfs_catalog_edit_branch(c, ref->id)->name[0] = '\0';
            r->other_catalog = true;
        }
        if (found)
            i++;
        else if (!err)
            pfs_catalog_remove_branch(c, ref->id);
    }
    return err;
}

static void drop_snapshots(struct recovery *r)
{
    struct pfs_catalog *c = &r->catalog;

    for (unsigned i = c->n_snapshots; i-- > 0;) {
        const struct pfs_snapshot_ref *s = &c->snapshots[i];

        if (is_there(r, s->branch, s->lsn) && !is_pruned(r, s->branch))
            continue;
        pfs_rec_lost(r, "snapshot %s is lost, because the state at LSN %s is lost", s->name,
                     pfs_lsn_print(s->lsn).s);
        pfs_catalog_remove_snapshot(c, s->name);
    }
}

/* If a branch is lost, the one from which it was created gets its name, unless that has one. */
static void fall_back(struct recovery *r, const struct pfs_catalog *before,
                      const struct pfs_branch_ref *was)
{
    const struct pfs_branch_ref *old = was;
    struct pfs_branch_ref *now;

    while (old && (!(now = pfs_catalog_edit_branch(&r->catalog, old->id)) ||
                   is_pruned(r, old->id) || lacks_its_fork(r, now)))
        old = pfs_catalog_branch(before, old->parent);
    if (!old || old == was)
        return;
    if (was->id == before->default_branch)
        r->catalog.default_branch = now->id;
    if (!*now->name)
        strcpy(now->name, was->name);
}

/* For the default branch, and those that a restore or promotion has put in another's place. */
static void keep_names(struct recovery *r, const struct pfs_catalog *before)
{
    fall_back(r, before, pfs_catalog_branch(before, before->default_branch));
    for (unsigned i = 0; i < before->n_branches; i++)
        if (before->branches[i].succeeds)
            fall_back(r, before, &before->branches[i]);
}

/* If the default branch is lost and no ancestor could replace it, the oldest other branch does. */
static void keep_default(struct recovery *r)
{
    struct pfs_catalog *c = &r->catalog;
    const struct pfs_branch_ref *current = pfs_catalog_branch(c, c->default_branch);

    if (current && *current->name)
        return;
    for (unsigned i = 0; i < c->n_branches; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];

        if (!*ref->name)
            continue;
        c->default_branch = ref->id;
        pfs_rec_lost(r, "the default branch is lost, so %s is the default now", ref->name);
        return;
    }
}

/* Remove deleted branches that were kept only for others which are lost. */
static void drop_nameless(struct recovery *r)
{
    struct pfs_catalog *c = &r->catalog;
    struct pfs_root *root = &r->next;
    unsigned n = 0;

    for (unsigned i = c->n_branches; i-- > 0;)
        if (!*c->branches[i].name && !pfs_catalog_has_child(c, c->branches[i].id))
            pfs_catalog_remove_branch(c, c->branches[i].id);
    for (unsigned i = 0; i < root->n_branches; i++)
        if (pfs_catalog_branch(c, root->branches[i].id))
            root->branches[n++] = root->branches[i];
        else
            free(root->branches[i].pieces);
    root->n_branches = n;
}

int pfs_rec_prune(struct recovery *r)
{
    struct pfs_catalog before;
    int err = pfs_catalog_copy(&r->catalog, &before);

    if (err)
        return err;
    err = recover_branches(r);
    if (!err) {
        drop_snapshots(r);
        keep_names(r, &before);
        keep_default(r);
        drop_nameless(r);
        if (r->catalog.n_branches == 0)
            err = pfs_fail(PFS_ENOENT, "%s: nothing of the volume can be recovered", r->store->url);
    }
    r->other_catalog |=
        r->catalog.n_branches != before.n_branches || r->catalog.n_snapshots != before.n_snapshots;
    pfs_catalog_release(&before);
    return err;
}
