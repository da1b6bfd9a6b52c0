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

/* Whether the recovered history of a branch reaches an LSN. */
static bool reaches(const struct recovery *r, uint32_t branch, pfs_lsn lsn)
{
    const uint32_t origin = pfs_catalog_origin(&r->catalog, branch, &lsn);
    const struct pfs_root_branch *ref = pfs_root_find(&r->next, origin);

    return ref && pfs_root_branch_end(ref) >= lsn;
}

/* Whether garbage collection may have removed a part of the state that a branch shows at an LSN. A
 * closed fork (store_prune.h) is still whole for each child that it records; `child` may be 0. */
static bool is_collected(const struct recovery *r, uint32_t branch, pfs_lsn lsn, uint32_t child)
{
    const struct rec_branch *origin =
        pfs_rec_find(r, pfs_catalog_origin(&r->catalog, branch, &lsn));

    if (!origin || pfs_closed_forks_stamp(&origin->closed, child) > 0)
        return false;
    for (unsigned i = 0; i < origin->closed.n; i++)
        if (origin->closed.at[i].lsn == lsn)
            return true;
    return pfs_above_ceiling(origin->kept.ceiling, PFS_KEY_PAGE, lsn) ||
           !pfs_retain_needs(&origin->kept, lsn, lsn + 1);
}

static bool lacks_its_fork(const struct recovery *r, const struct pfs_branch_ref *ref)
{
    return is_collected(r, ref->parent, ref->fork, ref->id);
}

/* Whether a branch has dropped pages that its last state may show (store_prune.h). */
static bool is_pruned(const struct recovery *r, uint32_t id)
{
    const struct rec_branch *b = pfs_rec_find(r, id);

    return b && b->closed.n > 0;
}

/* The last state that a branch has kept since its deletion; 0: its manifest records none. */
static pfs_lsn ceiling_of(const struct recovery *r, uint32_t id)
{
    const struct rec_branch *b = pfs_rec_find(r, id);

    return b ? b->kept.ceiling : 0;
}

static bool lacks_its_head(const struct recovery *r, uint32_t id)
{
    return is_pruned(r, id) || ceiling_of(r, id);
}

/* Parents come before their children. An older catalog may have branches that were deleted since,
 * and whose pages were freed. */
static int recover_branches(struct recovery *r)
{
    struct pfs_catalog *c = &r->catalog;
    int err = 0;

    for (unsigned i = 0; i < c->n_branches && !err;) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        bool found = !ref->parent || reaches(r, ref->parent, ref->fork);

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
        if (found && *ref->name && lacks_its_head(r, ref->id)) {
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

        if (reaches(r, s->branch, s->lsn) && !is_collected(r, s->branch, s->lsn, 0) &&
            !lacks_its_head(r, s->branch))
            continue;
        pfs_rec_lost(r, "snapshot %s is lost, because the state at LSN %s is lost", s->name,
                     pfs_lsn_print(s->lsn).s);
        pfs_catalog_remove_snapshot(c, s->name);
    }
}

/* Let the lost branch `was` begin again at a state of a deleted branch. `child` was made from that
 * one, or is `was` itself. */
static int begin_again(struct recovery *r, const struct pfs_branch_ref *was,
                       const struct pfs_branch_ref *child, uint32_t parent_id, pfs_lsn lsn,
                       uint32_t *id_out)
{
    const struct pfs_segment_id segments = {.size = r->how->segment_bytes};
    const struct rec_branch *parent = pfs_rec_find(r, parent_id);
    struct pfs_branch_ref ref = {
        .created_ns = pfs_wall_ns(),
        .parent = parent_id,
        .fork = lsn,
        .cut = lsn == child->fork ? child->cut : (struct pfs_cut){0},
        .start = pfs_round_up(lsn, pfs_segment_size(&segments)),
        .first_ino = pfs_max64(child->first_ino, parent ? parent->next_ino : 0),
        .succeeds = true,
        .line = was->line ? was->line : was->id,
        .role = was->role,
        .protect = was->protect,
        .retention_ns = was->retention_ns,
        .retention_bytes = was->retention_bytes,
        .capacity_bytes = was->capacity_bytes,
    };
    const int err = pfs_catalog_take_id(&r->catalog, &ref.id);

    if (err)
        return err;
    strcpy(ref.name, was->name);
    *id_out = ref.id;
    r->other_catalog = true;
    pfs_rec_lost(r, "branch %s goes back to its state at LSN %s", ref.name, pfs_lsn_print(lsn).s);
    return pfs_catalog_add_branch(&r->catalog, &ref);
}

/* Find the nearest ancestor, or the branch itself, that can stand in for the lost branch `was`:
 *
 *     the ancestor                        what takes the lost branch's place
 *     has a name                          it does, but keeps its name
 *     is deleted, and has the fork        a new branch of that state; its later ones may be gone
 *     is deleted, and ends before that    it does, with the lost branch's name
 *
 * *id_out stays as it is if there is none. */
static int find_substitute(struct recovery *r, const struct pfs_catalog *before,
                           const struct pfs_branch_ref *was, uint32_t *id_out)
{
    const struct pfs_branch_ref *child = was;

    for (const struct pfs_branch_ref *old = was; old;
         child = old, old = pfs_catalog_branch(before, old->parent)) {
        const struct pfs_branch_ref *now = pfs_catalog_branch(&r->catalog, old->id);
        const pfs_lsn ceiling = ceiling_of(r, old->id);
        const pfs_lsn lsn =
            pfs_min64(old == was ? PFS_LSN_MAX : child->fork, ceiling ? ceiling : PFS_LSN_MAX);

        if (!now || lacks_its_fork(r, now))
            continue;
        if (!*now->name && reaches(r, old->id, lsn)) {
            if (is_collected(r, old->id, lsn, 0))
                continue;
            return begin_again(r, was, child, old->id, lsn, id_out);
        }
        if (is_pruned(r, old->id))
            continue;
        if (!*now->name)
            strcpy(pfs_catalog_edit_branch(&r->catalog, old->id)->name, was->name);
        *id_out = old->id;
        break;
    }
    return 0;
}

/* For the default branch, and those that a restore or promotion has put in another's place. The
 * default branch has the first choice. */
static int keep_names(struct recovery *r, const struct pfs_catalog *before)
{
    struct pfs_catalog *c = &r->catalog;
    int err = find_substitute(r, before, pfs_catalog_branch(before, before->default_branch),
                              &c->default_branch);

    for (unsigned i = 0; i < before->n_branches && !err; i++) {
        const struct pfs_branch_ref *was = &before->branches[i];

        if (was->succeeds && *was->name && !pfs_catalog_find_branch(c, was->name))
            err = find_substitute(r, before, was, &(uint32_t){0});
    }
    return err;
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
        err = keep_names(r, &before);
    }
    if (!err) {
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
