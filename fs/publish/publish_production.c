/* Publishes the catalog changes of production (the default, protected and mounted branches) ahead
 * of those of the other branches, the copies.
 *
 * A root object (root.h) gets a new catalog only with all the data that the catalog names. That can
 * take long: a snapshot of a copy needs all data that was loaded into the copy before the snapshot.
 * If production is restored meanwhile, its commits go to a new branch, which the published catalog
 * doesn't have. So an interim root gets a *partial* catalog: the published one, with only these
 * changes of the current one:
 *
 * 1. Production's branches and their snapshots are as they are now.
 * 2. Ancestors of these branches are added, if they are missing.
 * 3. Whatever had one of their names gives that name up: it is renamed as it is now, or removed.
 *
 * For example:
 *
 *     published   main (1)                  copy (2)
 *     current     before (1)   main (3)     copy (2), with the snapshot "loaded"
 *     partial     before (1)   main (3)     copy (2)
 *
 * A partial catalog has the generation before the current one. So it is newer than the published
 * catalog, and everybody sees that the current one isn't published yet.
 *
 * A volume with safekeepers gets no partial catalog. Its safekeepers have the commits, and their
 * journal of the catalog must continue the root's catalog exactly. */
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "fs/layout/fetch.h"
#include "fs/publish/publish_impl.h"
#include "fs/volume/catalog/catalog_check.h"

/* --- composing a partial catalog -------------------------------------------------------------- */

struct composition {
    const struct pfs_catalog *current;
    struct pfs_catalog *partial;
    bool *is_taken; /* by index in `current`: the partial catalog gets this entry */
};

static size_t index_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    return (size_t)(ref - c->branches);
}

/* Returns whether the branch wasn't taken before. */
static bool take(struct composition *x, const struct pfs_branch_ref *ref)
{
    bool *is_taken = &x->is_taken[index_of(x->current, ref)];
    const bool is_new = !*is_taken;

    *is_taken = true;
    return is_new;
}

/* Rule 3. Returns whether that has taken another branch. */
static bool free_name(struct composition *x, const char *name)
{
    const struct pfs_branch_ref *holder = pfs_catalog_find_branch(x->partial, name), *now;

    pfs_catalog_remove_snapshot(x->partial, name);
    if (!holder)
        return false;
    now = pfs_catalog_branch(x->current, holder->id);
    pfs_catalog_edit_branch(x->partial, holder->id)->name[0] = '\0';
    return now && take(x, now);
}

/* Apply rules 2 and 3 to the taken branches. Returns whether that has taken more. */
static bool take_dependencies(struct composition *x)
{
    bool has_more = false;

    for (unsigned i = x->current->n_branches; i-- > 0;) { /* children before their parents */
        const struct pfs_branch_ref *ref = &x->current->branches[i];

        if (!x->is_taken[i])
            continue;
        if (ref->parent && !pfs_catalog_branch(x->partial, ref->parent))
            has_more |= take(x, pfs_catalog_branch(x->current, ref->parent));
        if (*ref->name)
            has_more |= free_name(x, ref->name);
    }
    return has_more;
}

static void remove_snapshots_of(struct pfs_catalog *c, uint32_t branch)
{
    for (unsigned i = c->n_snapshots; i-- > 0;) {
        const struct pfs_snapshot_ref snapshot = c->snapshots[i];

        if (snapshot.branch == branch)
            pfs_catalog_remove_snapshot(c, snapshot.name);
    }
}

/* A deleted branch stays only as long as it has children. */
static void remove_unneeded(struct pfs_catalog *c)
{
    for (unsigned i = c->n_branches; i-- > 0;) {
        const uint32_t id = c->branches[i].id;

        if (*c->branches[i].name || pfs_catalog_has_child(c, id))
            continue;
        remove_snapshots_of(c, id);
        pfs_catalog_remove_branch(c, id);
    }
}

static int compose(struct composition *x, const bool *is_production)
{
    const struct pfs_catalog *c = x->current;
    int err = 0;

    for (unsigned i = 0; i < c->n_branches; i++) {
        x->is_taken[i] = is_production[i];
        if (is_production[i])
            remove_snapshots_of(x->partial, c->branches[i].id);
    }
    for (const struct pfs_snapshot_ref *s = c->snapshots; s < c->snapshots + c->n_snapshots && !err;
         s++) {
        if (!is_production[index_of(c, pfs_catalog_branch(c, s->branch))])
            continue;
        (void)free_name(x, s->name);
        err = pfs_catalog_add_snapshot(x->partial, s);
    }
    while (take_dependencies(x))
        continue;
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        if (!x->is_taken[i])
            continue;
        pfs_catalog_remove_branch(x->partial, c->branches[i].id);
        err = pfs_catalog_add_branch(x->partial, &c->branches[i]);
    }
    remove_unneeded(x->partial);
    return err;
}

int pfs_pub_compose_partial(const struct pfs_catalog *current, const bool *is_production,
                            struct pfs_catalog *published)
{
    struct composition x = {.current = current,
                            .partial = published,
                            .is_taken = calloc(current->n_branches, sizeof(*x.is_taken))};
    const int err = x.is_taken ? compose(&x, is_production) : pfs_fail(PFS_ENOMEM, "out of memory");

    free(x.is_taken);
    published->generation = current->generation - 1;
    published->next_id = current->next_id;
    published->default_branch = current->default_branch;
    return err ? err : pfs_catalog_check(published);
}

/* --- when one is needed ----------------------------------------------------------------------- */

static bool allows_partial(const struct pfs_publisher *p, const struct pfs_catalog *c)
{
    return p->config.hold == PFS_HOLD_HOME && c->safekeepers.n == 0;
}

/* A hash of production's branches and snapshots. */
static uint64_t production_hash(const struct pfs_publisher *p, const struct pfs_catalog *c)
{
    uint64_t hash = c->default_branch;

    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++) {
        const uint64_t facts[] = {b->id, pfs_mirror_label(b), b->made, b->rewound};

        if (pfs_mirror_is_production(p->config.volume, c, b->id))
            hash = pfs_hash(facts, sizeof(facts), hash);
    }
    for (const struct pfs_snapshot_ref *s = c->snapshots; s < c->snapshots + c->n_snapshots; s++)
        if (pfs_mirror_is_production(p->config.volume, c, s->branch))
            hash = pfs_hash(s->name, strlen(s->name), hash + s->lsn);
    return hash;
}

bool pfs_pub_production_has_changed(struct pfs_publisher *p, const struct pfs_catalog *c)
{
    const struct pfs_catalog *now = pfs_volume_catalog(p->config.volume);
    const bool has_changed = allows_partial(p, now) && now->generation != c->generation &&
                             production_hash(p, now) != production_hash(p, c);

    pfs_volume_catalog_put(p->config.volume, now);
    return has_changed;
}

static int make_partial(struct pfs_publisher *p, const struct pfs_catalog *c,
                        struct pfs_catalog *published)
{
    bool *is_production = calloc(c->n_branches, sizeof(*is_production));
    int err;

    if (!is_production)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < c->n_branches; i++)
        is_production[i] = pfs_mirror_is_production(p->config.volume, c, c->branches[i].id);
    err = pfs_pub_compose_partial(c, is_production, published);
    free(is_production);
    return err;
}

int pfs_pub_partial_catalog(struct pfs_publisher *p, const struct pfs_catalog *c,
                            struct pfs_catalog *out)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    struct pfs_catalog published;
    int err;

    *out = (struct pfs_catalog){0};
    /* If there is only one change, production needs all of it or nothing. */
    if (!allows_partial(p, c) || !*p->root.refs || c->generation <= p->root.catalog + 1)
        return 0;
    err = pfs_fetch_catalog(p->config.store, &call, &p->root, &published);
    if (!err) {
        pfs_pub_note_names(p, &published);
        if (production_hash(p, &published) != production_hash(p, c) &&
            (err = make_partial(p, c, &published)) == 0)
            *out = published;
        else
            pfs_catalog_release(&published);
    }
    /* The published catalog may be lost, or a new branch may have the slot of one that stays. The
     * current catalog mends both, so its upload must go on. */
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}
