/* The index of a catalog answers queries that would otherwise scan all entries: which branch has a
 * name, what refers to a branch, and how many entries have a property.
 *
 * An entry is taken out of the index before it is altered ("touched"), and put back when the draft
 * is complete. So a query asks the index, and then looks at the touched entries. The touched
 * entries also make up the draft's change (catalog_change.h). A catalog without an index is one
 * whose entries are all touched: it is slower but correct, so the index is simply dropped when
 * memory runs out or a change is very large. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/volume/catalog/catalog_impl.h"

#define TOUCHED_MAX 1024

struct slot {
    uint32_t id; /* of the last branch that had it */
    struct pfs_branch_uses uses;
    uint32_t next; /* id of the next branch in its bucket, or 0 */
    bool touched;
};

struct pfs_catalog_index {
    struct slot *slots;
    uint32_t n_slots;
    uint32_t *buckets; /* by the hash of a name: id of the first branch, or 0 */
    uint32_t n_buckets;
    struct pfs_catalog_counts counts;
    struct pfs_catalog_keys touched;
};

/* --- what an entry adds; `one` is 1, or -1 to take it away again ------------------------------ */

static void count_branch(struct pfs_catalog_counts *n, const struct pfs_branch_ref *ref, int one)
{
    n->named += *ref->name ? (unsigned)one : 0;
    n->replicated += ref->replicated ? (unsigned)one : 0;
    n->with_quota += ref->quota_bytes ? (unsigned)one : 0;
    n->with_capacity += ref->capacity_bytes ? (unsigned)one : 0;
    n->over_quota += ref->over_quota ? (unsigned)one : 0;
    n->expiring += ref->expires_ns ? (unsigned)one : 0;
}

static void count_snapshot(struct pfs_catalog_counts *n, const struct pfs_snapshot_ref *ref,
                           int one)
{
    n->expiring += ref->expires_ns ? (unsigned)one : 0;
}

static void count_child(struct pfs_branch_uses *uses, const struct pfs_branch_ref *ref, int one)
{
    uses->children += (unsigned)one;
    uses->forks += ref->succeeds ? 0 : (unsigned)one;
}

static uint32_t *bucket_of(const struct pfs_catalog_index *x, const char *name)
{
    return &x->buckets[pfs_checksum(name, strlen(name)) % x->n_buckets];
}

static struct slot *slot_of(const struct pfs_catalog_index *x, uint32_t id)
{
    return &x->slots[pfs_branch_slot(id)];
}

static bool has_slot(const struct pfs_catalog_index *x, uint32_t id)
{
    return pfs_branch_slot(id) < x->n_slots && (slot_of(x, id)->id == id || !slot_of(x, id)->id);
}

/* Make sure that an id has a slot. */
static bool reserve(struct pfs_catalog_index *x, uint32_t id)
{
    const uint32_t slot = pfs_branch_slot(id);
    struct slot *grown;
    uint32_t n;

    if (slot < x->n_slots)
        return true;
    n = (uint32_t)pfs_min64(slot + slot / 2 + 8, PFS_BRANCH_SLOTS);
    grown = realloc(x->slots, n * sizeof(*grown));
    if (!grown)
        return false;
    memset(grown + x->n_slots, 0, (n - x->n_slots) * sizeof(*grown));
    x->slots = grown;
    x->n_slots = n;
    return true;
}

static bool index_branch(struct pfs_catalog_index *x, const struct pfs_branch_ref *ref, int one)
{
    uint32_t *link = bucket_of(x, ref->name);

    if (!reserve(x, ref->id) || !reserve(x, ref->parent) || !reserve(x, ref->upstream))
        return false;
    slot_of(x, ref->id)->id = ref->id;
    count_branch(&x->counts, ref, one);
    count_child(&slot_of(x, ref->parent)->uses, ref, one);
    slot_of(x, ref->upstream)->uses.followers += (unsigned)one;
    if (*ref->name && one > 0) {
        slot_of(x, ref->id)->next = *link;
        *link = ref->id;
    } else if (*ref->name) {
        while (*link != ref->id)
            link = &slot_of(x, *link)->next;
        *link = slot_of(x, ref->id)->next;
    }
    return true;
}

static bool index_snapshot(struct pfs_catalog_index *x, const struct pfs_snapshot_ref *ref, int one)
{
    if (!reserve(x, ref->branch))
        return false;
    count_snapshot(&x->counts, ref, one);
    slot_of(x, ref->branch)->uses.snapshots += (unsigned)one;
    return true;
}

/* --- touched entries -------------------------------------------------------------------------- */

const struct pfs_catalog_keys *pfs_catalog_touched(const struct pfs_catalog *c)
{
    return c->index ? &c->index->touched : NULL;
}

/* The number of entries that the index doesn't cover, for the next two functions. */
static unsigned n_outside(const struct pfs_catalog *c)
{
    return c->index ? c->index->touched.n : c->n_branches + c->n_snapshots;
}

/* NULL: that one is a snapshot, or was removed. */
static const struct pfs_branch_ref *branch_outside(const struct pfs_catalog *c, unsigned i)
{
    if (c->index)
        return pfs_catalog_branch(c, c->index->touched.at[i].id);
    return i < c->n_branches ? &c->branches[i] : NULL;
}

static const struct pfs_snapshot_ref *snapshot_outside(const struct pfs_catalog *c, unsigned i)
{
    if (c->index)
        return pfs_catalog_find_snapshot(c, c->index->touched.at[i].name);
    return i < c->n_branches ? NULL : &c->snapshots[i - c->n_branches];
}

static struct pfs_catalog_key *add_touched(struct pfs_catalog_index *x, uint32_t id,
                                           const char *name)
{
    return x->touched.n < TOUCHED_MAX ? pfs_catalog_keys_add(&x->touched, id, name) : NULL;
}

/* Fails if another branch has the slot, or has left it only in this draft. */
static bool claim_slot(struct pfs_catalog *c, uint32_t id)
{
    struct slot *slot;

    if (!reserve(c->index, id))
        return false;
    slot = slot_of(c->index, id);
    if (slot->id != id && (slot->touched || pfs_catalog_branch(c, slot->id)))
        return false;
    slot->id = id;
    return true;
}

void pfs_catalog_touch_branch(struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    struct pfs_catalog_index *x = c->index;
    struct pfs_catalog_key *key;

    if (!x || (has_slot(x, id) && slot_of(x, id)->touched))
        return;
    key = claim_slot(c, id) ? add_touched(x, id, "") : NULL;
    if (!key || (ref && !index_branch(x, ref, -1))) {
        pfs_catalog_unindex(c);
        return;
    }
    key->parent = ref ? ref->parent : 0;
    slot_of(x, id)->touched = true;
}

void pfs_catalog_touch_snapshot(struct pfs_catalog *c, const char *name)
{
    const struct pfs_snapshot_ref *ref = pfs_catalog_find_snapshot(c, name);
    struct pfs_catalog_index *x = c->index;

    if (!x)
        return;
    for (unsigned i = 0; i < x->touched.n; i++)
        if (strcmp(x->touched.at[i].name, name) == 0)
            return;
    if (!add_touched(x, 0, name) || (ref && !index_snapshot(x, ref, -1)))
        pfs_catalog_unindex(c);
}

/* --- building --------------------------------------------------------------------------------- */

static void destroy(struct pfs_catalog_index *x)
{
    if (!x)
        return;
    free(x->slots);
    free(x->buckets);
    free(x->touched.at);
    free(x);
}

void pfs_catalog_unindex(struct pfs_catalog *c)
{
    destroy(c->index);
    c->index = NULL;
}

static struct pfs_catalog_index *create(uint32_t n_buckets)
{
    struct pfs_catalog_index *x = calloc(1, sizeof(*x));

    if (!x)
        return NULL;
    x->n_buckets = n_buckets;
    x->buckets = calloc(n_buckets, sizeof(*x->buckets));
    if (x->buckets)
        return x;
    free(x);
    return NULL;
}

void pfs_catalog_index(struct pfs_catalog *c)
{
    struct pfs_catalog_index *x;
    bool ok = true;

    if (c->index && c->n_branches > c->index->n_buckets)
        pfs_catalog_unindex(c);
    x = c->index ? c->index : create(2 * c->n_branches + 16);
    if (!x)
        return;
    for (unsigned i = 0; i < n_outside(c) && ok; i++) {
        const struct pfs_branch_ref *branch = branch_outside(c, i);
        const struct pfs_snapshot_ref *snapshot = snapshot_outside(c, i);

        ok = branch ? index_branch(x, branch, 1) : !snapshot || index_snapshot(x, snapshot, 1);
    }
    for (unsigned i = 0; i < x->touched.n; i++)
        slot_of(x, x->touched.at[i].id)->touched = false;
    free(x->touched.at);
    x->touched = (struct pfs_catalog_keys){0};
    c->index = x;
    if (!ok)
        pfs_catalog_unindex(c);
}

/* --- queries ---------------------------------------------------------------------------------- */

const struct pfs_branch_ref *pfs_catalog_find_same_name(const struct pfs_catalog *c,
                                                        const char *name, uint32_t except)
{
    const struct pfs_catalog_index *x = c->index;
    const struct pfs_branch_ref *ref;

    if (!*name)
        return NULL;
    for (uint32_t id = x ? *bucket_of(x, name) : 0; id; id = slot_of(x, id)->next)
        if ((ref = pfs_catalog_branch(c, id)) && id != except && strcmp(ref->name, name) == 0)
            return ref;
    for (unsigned i = 0; i < n_outside(c); i++)
        if ((ref = branch_outside(c, i)) && ref->id != except && strcmp(ref->name, name) == 0)
            return ref;
    return NULL;
}

const struct pfs_branch_ref *pfs_catalog_find_branch(const struct pfs_catalog *c, const char *name)
{
    return pfs_catalog_find_same_name(c, name, 0);
}

struct pfs_branch_uses pfs_catalog_uses(const struct pfs_catalog *c, uint32_t id)
{
    struct pfs_branch_uses uses = {0};

    if (c->index && has_slot(c->index, id))
        uses = slot_of(c->index, id)->uses;
    for (unsigned i = 0; i < n_outside(c); i++) {
        const struct pfs_branch_ref *branch = branch_outside(c, i);
        const struct pfs_snapshot_ref *snapshot = snapshot_outside(c, i);

        if (branch && branch->parent == id)
            count_child(&uses, branch, 1);
        uses.followers += branch && branch->upstream == id;
        uses.snapshots += snapshot && snapshot->branch == id;
    }
    return uses;
}

struct pfs_catalog_counts pfs_catalog_counts(const struct pfs_catalog *c)
{
    struct pfs_catalog_counts counts = c->index ? c->index->counts : (struct pfs_catalog_counts){0};

    for (unsigned i = 0; i < n_outside(c); i++) {
        const struct pfs_branch_ref *branch = branch_outside(c, i);
        const struct pfs_snapshot_ref *snapshot = snapshot_outside(c, i);

        if (branch)
            count_branch(&counts, branch, 1);
        else if (snapshot)
            count_snapshot(&counts, snapshot, 1);
    }
    return counts;
}
