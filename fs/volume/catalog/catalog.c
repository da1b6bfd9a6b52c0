#include "fs/volume/catalog/catalog.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/store/merge/retain.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "wal/segment.h"

int pfs_catalog_init(struct pfs_catalog *c, uint64_t now_ns)
{
    struct pfs_branch_ref main_ref = {.id = 1,
                                      .name = "main",
                                      .created_ns = now_ns,
                                      .start = PFS_LSN_FIRST,
                                      .first_ino = PFS_FIRST_INO,
                                      .made = true};
    int err;

    *c = (struct pfs_catalog){.generation = 1,
                              .next_id = 2,
                              .default_branch = 1,
                              .retention_ns = PFS_RETENTION_NS_DEFAULT};
    err = pfs_catalog_add_branch(c, &main_ref);
    if (err)
        pfs_catalog_release(c);
    return err;
}

/* Copy an array of n elements, with room for one more. NULL: out of memory. */
static void *copy_of(const void *from, unsigned n, size_t size)
{
    void *to = calloc((size_t)n + 1, size);

    if (to && n > 0)
        memcpy(to, from, n * size);
    return to;
}

int pfs_catalog_copy(const struct pfs_catalog *from, struct pfs_catalog *to)
{
    *to = *from;
    to->branch_slack = to->snapshot_slack = (struct pfs_catalog_slack){.after = 1};
    to->index = NULL;
    to->branches = copy_of(from->branches, from->n_branches, sizeof(*to->branches));
    to->snapshots = copy_of(from->snapshots, from->n_snapshots, sizeof(*to->snapshots));
    if (to->branches && to->snapshots)
        return 0;
    pfs_catalog_release(to);
    return pfs_fail(PFS_ENOMEM, "out of memory for a catalog of %u branches", from->n_branches);
}

static void free_array(void *first, const struct pfs_catalog_slack *slack, size_t size)
{
    if (first)
        free((char *)first - slack->before * size);
}

void pfs_catalog_drop_safekeepers(struct pfs_catalog *c)
{
    c->safekeepers = c->next_safekeepers = (struct pfs_members){0};
    c->incarnation = 0;
    for (unsigned i = 0; i < c->n_branches; i++)
        c->branches[i].replicated = false;
}

bool pfs_catalog_is_production(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    return ref->id == c->default_branch || ref->protect;
}

void pfs_catalog_rewind_all(struct pfs_catalog *c)
{
    pfs_catalog_rewind(c, false);
}

void pfs_catalog_rewind(struct pfs_catalog *c, bool spares_production)
{
    for (unsigned i = 0; i < c->n_branches; i++) {
        if (spares_production && pfs_catalog_is_production(c, &c->branches[i]) &&
            c->branches[i].purpose != PFS_FOR_FOLLOWER)
            continue;
        if (*c->branches[i].name && !c->branches[i].rewound) {
            struct pfs_branch_ref *ref = pfs_catalog_edit_branch(c, c->branches[i].id);

            ref->rewound = true;
            ref->before = 0; /* it replaces no other branch this time */
            if (ref->purpose == PFS_FOR_FOLLOWER)
                ref->purpose = PFS_FOR_USER;
        }
    }
}

void pfs_catalog_release(struct pfs_catalog *c)
{
    pfs_catalog_unindex(c);
    free_array(c->branches, &c->branch_slack, sizeof(*c->branches));
    free_array(c->snapshots, &c->snapshot_slack, sizeof(*c->snapshots));
    *c = (struct pfs_catalog){0};
}

/* --- finding ---------------------------------------------------------------------------------- */

static unsigned branch_place(const struct pfs_catalog *c, uint32_t id)
{
    unsigned lo = 0, hi = c->n_branches;

    while (lo < hi) {
        unsigned mid = lo + (hi - lo) / 2;

        if (c->branches[mid].id < id)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

static unsigned snapshot_place(const struct pfs_catalog *c, const char *name)
{
    unsigned lo = 0, hi = c->n_snapshots;

    while (lo < hi) {
        unsigned mid = lo + (hi - lo) / 2;

        if (strcmp(c->snapshots[mid].name, name) < 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

const struct pfs_branch_ref *pfs_catalog_branch(const struct pfs_catalog *c, uint32_t id)
{
    unsigned at = branch_place(c, id);

    return at < c->n_branches && c->branches[at].id == id ? &c->branches[at] : NULL;
}

const struct pfs_snapshot_ref *pfs_catalog_find_snapshot(const struct pfs_catalog *c,
                                                         const char *name)
{
    unsigned at = snapshot_place(c, name);

    return at < c->n_snapshots && strcmp(c->snapshots[at].name, name) == 0 ? &c->snapshots[at]
                                                                           : NULL;
}

bool pfs_catalog_has_child(const struct pfs_catalog *c, uint32_t id)
{
    return pfs_catalog_uses(c, id).children > 0;
}

uint32_t pfs_catalog_origin(const struct pfs_catalog *c, uint32_t id, pfs_lsn *lsn)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    while (ref && ref->parent && *lsn <= ref->start) {
        if (*lsn > ref->fork)
            *lsn = ref->fork;
        ref = pfs_catalog_branch(c, ref->parent);
    }
    return ref ? ref->id : 0;
}

pfs_lsn pfs_catalog_common(const struct pfs_catalog *c, uint32_t a, pfs_lsn a_lsn, uint32_t b,
                           pfs_lsn b_lsn)
{
    for (const struct pfs_branch_ref *of_a = pfs_catalog_branch(c, a); of_a;
         a_lsn = pfs_min64(a_lsn, of_a->fork), of_a = pfs_catalog_branch(c, of_a->parent)) {
        const struct pfs_branch_ref *of_b = pfs_catalog_branch(c, b);
        pfs_lsn lsn = b_lsn;

        for (; of_b; lsn = pfs_min64(lsn, of_b->fork), of_b = pfs_catalog_branch(c, of_b->parent))
            if (of_b == of_a)
                return pfs_min64(a_lsn, lsn);
    }
    return 0;
}

static bool is_referred_to(const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_uses uses = pfs_catalog_uses(c, id);

    return uses.children + uses.snapshots > 0;
}

bool pfs_catalog_next_state(const struct pfs_catalog *c, uint32_t id, unsigned *at, pfs_lsn *lsn)
{
    if (*at == 0 && !is_referred_to(c, id)) /* as most branches aren't */
        return false;
    while (*at < c->n_branches + c->n_snapshots) {
        const unsigned i = (*at)++;
        const bool is_fork = i < c->n_branches;
        const uint32_t of =
            is_fork ? c->branches[i].parent : c->snapshots[i - c->n_branches].branch;

        *lsn = is_fork ? c->branches[i].fork : c->snapshots[i - c->n_branches].lsn;
        if (of >= id && pfs_catalog_origin(c, of, lsn) == id) /* ancestors have smaller ids */
            return true;
    }
    return false;
}

int pfs_catalog_pin_states(const struct pfs_catalog *c, uint32_t id, struct pfs_retain *rule)
{
    pfs_lsn lsn;
    int err = 0;

    for (unsigned at = 0; !err && pfs_catalog_next_state(c, id, &at, &lsn);)
        err = pfs_retain_pin(rule, lsn);
    return err;
}

pfs_lsn pfs_catalog_reach(const struct pfs_catalog *c, uint32_t id)
{
    pfs_lsn reach = 0, lsn;

    for (unsigned at = 0; pfs_catalog_next_state(c, id, &at, &lsn);)
        reach = pfs_max64(reach, lsn);
    return reach;
}

/* --- changing --------------------------------------------------------------------------------- */

/* One of the two sorted arrays. An element is added or removed by moving the shorter part, so
 * neither the oldest nor the newest entries move any others. */
struct array {
    void *first_at; /* points to the pointer to the first element */
    unsigned *n;
    struct pfs_catalog_slack *slack;
    size_t size;
};

static struct array branches_of(struct pfs_catalog *c)
{
    return (struct array){&c->branches, &c->n_branches, &c->branch_slack, sizeof(*c->branches)};
}

static struct array snapshots_of(struct pfs_catalog *c)
{
    return (struct array){&c->snapshots, &c->n_snapshots, &c->snapshot_slack,
                          sizeof(*c->snapshots)};
}

static char *first_of(struct array a)
{
    char *first;

    memcpy(&first, a.first_at, sizeof(first));
    return first;
}

static void set_first(struct array a, char *first)
{
    memcpy(a.first_at, &first, sizeof(first));
}

/* Move the elements to new memory, with spare capacity at both ends. */
static int grow_array(struct array a)
{
    const unsigned slack = *a.n / 4 + 1;
    char *all = malloc(((size_t)*a.n + 2 * (size_t)slack) * a.size), *first;

    if (!all)
        return pfs_fail(PFS_ENOMEM, "out of memory for the catalog");
    first = all + slack * a.size;
    if (*a.n)
        memcpy(first, first_of(a), *a.n * a.size);
    free_array(first_of(a), a.slack, a.size);
    set_first(a, first);
    *a.slack = (struct pfs_catalog_slack){slack, slack};
    return 0;
}

static int insert(struct array a, unsigned at, const void *element)
{
    const bool front = at < *a.n - at;
    char *first;

    if ((front ? a.slack->before : a.slack->after) == 0 && grow_array(a))
        return PFS_ENOMEM;
    first = first_of(a);
    if (front) {
        first = memmove(first - a.size, first, at * a.size);
        a.slack->before--;
    } else {
        memmove(first + (at + 1) * a.size, first + at * a.size, (*a.n - at) * a.size);
        a.slack->after--;
    }
    memcpy(first + at * a.size, element, a.size);
    set_first(a, first);
    ++*a.n;
    return 0;
}

static void take_out(struct array a, unsigned at)
{
    char *first = first_of(a);

    --*a.n;
    if (at < *a.n - at) {
        set_first(a, memmove(first + a.size, first, at * a.size));
        a.slack->before++;
    } else {
        memmove(first + at * a.size, first + (at + 1) * a.size, (*a.n - at) * a.size);
        a.slack->after++;
    }
}

struct pfs_branch_ref *pfs_catalog_edit_branch(struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    if (!ref)
        return NULL;
    pfs_catalog_touch_branch(c, id);
    return &c->branches[ref - c->branches];
}

struct pfs_snapshot_ref *pfs_catalog_edit_snapshot(struct pfs_catalog *c, const char *name)
{
    const struct pfs_snapshot_ref *ref = pfs_catalog_find_snapshot(c, name);

    if (!ref)
        return NULL;
    pfs_catalog_touch_snapshot(c, name);
    return &c->snapshots[ref - c->snapshots];
}

int pfs_catalog_add_branch(struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    if (c->n_branches >= PFS_BRANCHES_MAX)
        return pfs_fail(PFS_ENOSPC, "the volume has %u branches, the maximum; delete some",
                        c->n_branches);
    pfs_catalog_touch_branch(c, ref->id);
    return insert(branches_of(c), branch_place(c, ref->id), ref);
}

int pfs_catalog_add_snapshot(struct pfs_catalog *c, const struct pfs_snapshot_ref *ref)
{
    if (c->n_snapshots >= PFS_SNAPSHOTS_MAX)
        return pfs_fail(PFS_ENOSPC, "the volume has %u snapshots, the maximum; delete some",
                        c->n_snapshots);
    pfs_catalog_touch_snapshot(c, ref->name);
    return insert(snapshots_of(c), snapshot_place(c, ref->name), ref);
}

void pfs_catalog_remove_branch(struct pfs_catalog *c, uint32_t id)
{
    if (pfs_catalog_edit_branch(c, id))
        take_out(branches_of(c), branch_place(c, id));
}

void pfs_catalog_remove_snapshot(struct pfs_catalog *c, const char *name)
{
    if (pfs_catalog_edit_snapshot(c, name))
        take_out(snapshots_of(c), snapshot_place(c, name));
}

/* --- lines of succession ---------------------------------------------------------------------- */

const struct pfs_branch_ref *pfs_catalog_successor(const struct pfs_catalog *c, uint32_t id)
{
    for (unsigned i = 0; i < c->n_branches; i++)
        if (c->branches[i].replaced == id)
            return &c->branches[i];
    return NULL;
}

const struct pfs_branch_ref *pfs_catalog_first_predecessor(const struct pfs_catalog *c,
                                                           const struct pfs_branch_ref *ref)
{
    while (ref->succeeds && ref->parent)
        ref = pfs_catalog_branch(c, ref->parent);
    return ref;
}

uint32_t pfs_catalog_upstream(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    const struct pfs_branch_ref *original = pfs_catalog_first_predecessor(c, ref);
    const struct pfs_branch_ref *upstream = pfs_catalog_branch(c, original->upstream);

    return upstream && *upstream->name ? upstream->id : original->parent;
}
