/* Builds a draft of the next root object (root.h) from what is uploaded. The draft gets the new
 * catalog only if all states to which that catalog refers are uploaded; otherwise it keeps the
 * previous catalog. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "fs/layout/writer.h"
#include "fs/publish/publish_impl.h"

/* False if the root has the branch that wrote a state, but doesn't show that state yet. */
static bool covers(const struct pfs_root *root, const struct pfs_catalog *c, uint32_t id,
                   pfs_lsn lsn)
{
    const struct pfs_root_branch *origin = pfs_root_find(root, pfs_catalog_origin(c, id, &lsn));

    return !origin || pfs_root_branch_end(origin) >= lsn;
}

static bool covers_all(const struct pfs_root *root, const struct pfs_catalog *c)
{
    bool covered = true;

    for (unsigned i = 0; i < c->n_branches; i++)
        covered &= covers(root, c, c->branches[i].parent, c->branches[i].fork);
    for (unsigned i = 0; i < c->n_snapshots; i++)
        covered &= covers(root, c, c->snapshots[i].branch, c->snapshots[i].lsn);
    return covered;
}

/* Add the branches of the catalog as they are in the store. *covered is false if one isn't there
 * yet, or not up to the LSN that the catalog needs. */
static int add_branches(struct pfs_publisher *p, const struct pfs_catalog *c, struct pfs_root *next,
                        bool *covered)
{
    int err = 0;

    *covered = true;
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        const uint32_t id = c->branches[i].id;
        struct pfs_root_branch state;
        struct pub_branch *b;

        if (!c->branches[i].made)
            continue;
        b = pfs_pub_branch(p, id);
        if (!b)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        if (!b->tag[0])
            err = pfs_pub_send_journal(p, b, PFS_NEVER);
        if (err)
            return err;
        if (!b->tag[0]) { /* it is being deleted */
            *covered = false;
            continue;
        }
        err = pfs_pub_state(p, b, b->tag, b->flushed, &state);
        if (err)
            return err;
        err = pfs_root_add(next, &state);
    }
    *covered &= covers_all(next, c);
    return err;
}

/* Journal covered by newer layers wasn't uploaded. A root that keeps referring to older layers
 * lacks it, so upload it from where that root ends. */
static void send_again(struct pfs_publisher *p, const struct pfs_root *root)
{
    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next) {
        const struct pfs_root_branch *shown = pfs_root_find(root, b->id);

        if (!shown || b->journal <= pfs_root_branch_end(shown))
            continue;
        b->journal = pfs_root_branch_end(shown);
        while (b->n_pieces && b->pieces[b->n_pieces - 1].to > b->journal)
            b->n_pieces--;  /* not dropped: new pieces may have the same names */
        if (b->needed == 0) /* what the round had reached */
            b->needed = b->reach;
    }
    p->behind = true;
}

/* Add the branches of the current root with more journal. Their manifests belong to the catalog
 * that the root keeps, so they stay, unless the planned ones do so, too. */
static int keep_branches(struct pfs_publisher *p, bool as_planned, struct pfs_root *next)
{
    int err = 0;

    for (unsigned i = 0; i < p->root.n_branches && !err; i++) {
        const struct pfs_root_branch *shown = &p->root.branches[i];
        struct pub_branch *b = pfs_pub_branch(p, shown->id);
        struct pfs_root_branch state;

        if (!b)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        if (as_planned)
            err = pfs_pub_state(p, b, b->tag, b->flushed, &state);
        else
            err = pfs_pub_state(p, b, shown->manifest, shown->flushed, &state);
        if (!err)
            err = pfs_root_add(next, &state);
    }
    return err;
}

static bool same_branch(const struct pfs_root_branch *a, const struct pfs_root_branch *b)
{
    return a->id == b->id && strcmp(a->manifest, b->manifest) == 0 && a->tail == b->tail &&
           a->n_pieces == b->n_pieces &&
           (a->n_pieces == 0 ||
            memcmp(a->pieces, b->pieces, a->n_pieces * sizeof(*a->pieces)) == 0);
}

static bool same_root(const struct pfs_root *a, const struct pfs_root *b)
{
    bool same = a->n_branches == b->n_branches && strcmp(a->refs, b->refs) == 0 &&
                a->has_all_commits == b->has_all_commits;

    for (unsigned i = 0; i < a->n_branches && same; i++)
        same = same_branch(&a->branches[i], &b->branches[i]);
    return same;
}

bool pfs_pub_has_news(const struct pfs_publisher *p, const struct pfs_root *next)
{
    return !same_root(&p->root, next) || (p->leaving && !pfs_writer_is_leaving(&p->root));
}

/* The successor of the current root, without branches. */
static int begin_root(struct pfs_publisher *p, struct pfs_root *next)
{
    *next = p->root;
    next->writer = NULL;
    next->branches = NULL;
    next->n_branches = 0;
    next->sequence++;
    if (p->config.vouches)
        next->vouched = next->sequence;
    next->written_ns = pfs_wall_ns();
    next->writer = p->leaving       ? pfs_writer_leaving(p->root.writer)
                   : p->root.writer ? strdup(p->root.writer)
                                    : NULL;
    if (!next->writer && (p->leaving || p->root.writer))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

int pfs_pub_draft_root(struct pfs_publisher *p, const struct pfs_catalog *c, struct pfs_root *next,
                       bool *old_names)
{
    bool covered;
    int err = begin_root(p, next);

    if (!err)
        err = add_branches(p, c, next, &covered);
    if (err)
        return err;
    p->behind = !covered;
    if (covered)
        return pfs_pub_send_refs(p, c, next);
    if (!p->root.refs[0])
        return pfs_fail(PFS_EBUSY, "branches keep changing");
    for (unsigned i = 0; i < next->n_branches; i++)
        free(next->branches[i].pieces);
    next->n_branches = 0;
    *old_names = true;
    err = keep_branches(p, false, next);
    if (!err)
        send_again(p, next);
    return err;
}

int pfs_pub_draft_interim(struct pfs_publisher *p, const struct pfs_catalog *c,
                          struct pfs_root *next)
{
    const bool is_new = c->generation != p->root.catalog;
    int err = begin_root(p, next);

    if (!err)
        err = keep_branches(p, !is_new, next);
    if (!err && is_new && !p->behind) /* only once, since the journal here may have a gap, too */
        send_again(p, next);
    return err;
}

/* Add a branch of a partial catalog. That catalog has states which the current one has dropped, so
 * a branch keeps its published manifest. *is_ready is false if the branch is new or has a new name,
 * and lacks writes that were made before. */
static int add_partial_branch(struct pfs_publisher *p, const struct pfs_branch_ref *ref,
                              struct pfs_root *next, bool *is_ready)
{
    const struct pfs_root_branch *shown = pfs_root_find(&p->root, ref->id);
    struct pub_branch *b = pfs_pub_branch(p, ref->id);
    struct pfs_root_branch state;
    int err;

    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *is_ready = shown || b->tag[0];
    if (!*is_ready)
        return 0;
    if (shown)
        err = pfs_pub_state(p, b, shown->manifest, shown->flushed, &state);
    else
        err = pfs_pub_state(p, b, b->tag, b->flushed, &state);
    if (!err)
        err = pfs_root_add(next, &state);
    if (!err && (!shown || b->label != pfs_mirror_label(ref)))
        *is_ready = b->needed == 0 && pfs_pub_is_whole(next, b);
    return err;
}

int pfs_pub_draft_partial(struct pfs_publisher *p, const struct pfs_catalog *partial,
                          struct pfs_root *next, bool *is_ready)
{
    int err = begin_root(p, next);

    *is_ready = true;
    for (unsigned i = 0; i < partial->n_branches && !err && *is_ready; i++)
        if (partial->branches[i].made)
            err = add_partial_branch(p, &partial->branches[i], next, is_ready);
    *is_ready = !err && *is_ready && covers_all(next, partial);
    if (!*is_ready)
        return err;
    /* The volume's record of changes leads neither to this catalog nor away from it. */
    p->base[0] = '\0';
    err = pfs_pub_send_refs(p, partial, next);
    p->base[0] = '\0';
    return err;
}
