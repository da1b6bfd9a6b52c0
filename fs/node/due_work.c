#include "fs/node/due_work.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/node/safekeepers.h"
#include "fs/volume/remote_branches.h"
#include "fs/volume/volume_follow.h"

#define SWEEP_WAITS 6 /* times as long as garbage must be kept: an hour */
#define WORTH_PART  8 /* layers are rewritten if that frees this part of them */

/* --- journal on the safekeepers --------------------------------------------------------------- */

struct journal_end {
    uint64_t branch;
    pfs_lsn lsn;
};

struct journal_ends {
    struct journal_end *at; /* by branch */
    size_t n;
};

/* A branch's longest journal comes first. */
static int compare_ends(const void *left, const void *right)
{
    const struct journal_end *a = left, *b = right;

    if (a->branch != b->branch)
        return a->branch < b->branch ? -1 : 1;
    return a->lsn > b->lsn ? -1 : a->lsn < b->lsn;
}

static int add_ends(const json_t *part, struct journal_ends *ends)
{
    const json_t *branches = json_object_get(part, "branches");

    for (size_t i = 0; i < json_array_size(branches); i++) {
        const json_t *branch = json_array_get(branches, i);
        struct journal_end end = {.branch = pfs_json_uint(branch, "branch")};

        if (end.branch == 0 || pfs_lsn_parse(pfs_json_string(branch, "flush"), &end.lsn))
            continue; /* only an owner writes branch 0 */
        if (pfs_array_grow(&ends->at, ends->n, 1, sizeof(end)))
            return PFS_ENOMEM;
        ends->at[ends->n++] = end;
    }
    return 0;
}

/* Whatever was acknowledged lies below the highest end among a majority. The caller frees
 * ends->at, also after an error. */
static int find_ends(const json_t *const *parts, unsigned n, struct journal_ends *ends)
{
    unsigned answers = 0;
    size_t kept = 0;
    int err = 0;

    *ends = (struct journal_ends){0};
    for (unsigned i = 0; i < n && !err; i++) {
        answers += json_is_object(parts[i]);
        err = add_ends(parts[i], ends);
    }
    if (!err && answers <= n / 2)
        err = pfs_fail(PFS_EAGAIN, "only %u of its %u safekeepers answer", answers, n);
    if (ends->n > 0)
        qsort(ends->at, ends->n, sizeof(*ends->at), compare_ends);
    for (size_t i = 0; i < ends->n; i++)
        if (kept == 0 || ends->at[kept - 1].branch != ends->at[i].branch)
            ends->at[kept++] = ends->at[i];
    ends->n = kept;
    return err;
}

static uint64_t digest(const struct journal_ends *ends)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < ends->n; i++) {
        unsigned char lsn[8];

        pfs_put64(lsn, ends->at[i].lsn);
        sum += pfs_hash(lsn, sizeof(lsn), ends->at[i].branch);
    }
    return sum;
}

int pfs_journal_digest(const json_t *const *parts, unsigned n, uint64_t *out)
{
    struct journal_ends ends;
    const int err = find_ends(parts, n, &ends);

    *out = digest(&ends);
    free(ends.at);
    return err;
}

/* Whether the safekeepers have journal of a branch that is neither here nor published. */
static bool lacks(struct pfs_node *node, const struct pfs_catalog *c, const struct journal_end *end)
{
    const uint32_t id = (uint32_t)end->branch;
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    struct pfs_followed_lsns here;

    if (!ref || !ref->made || !ref->replicated || end->lsn <= ref->start)
        return false;
    if (node->remote) /* what is only here is published when the branch is opened */
        return pfs_remote_published(node->remote, id) < end->lsn;
    return pfs_volume_followed(node->volume, id, &here) || here.applied < end->lsn;
}

/* Apply all that was acknowledged, so that closing the node publishes it. */
static int catch_up(struct pfs_node *node, struct pfs_reminder *r)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    json_t *members = pfs_safekeepers_list(node->safekeepers, &c->safekeepers);
    const json_t *parts[PFS_MEMBERS_MAX];
    struct journal_ends ends;
    int err;

    for (unsigned i = 0; i < c->safekeepers.n; i++)
        parts[i] = json_object_get(json_array_get(members, i), "volume");
    err = find_ends(parts, c->safekeepers.n, &ends);
    if (err == PFS_EAGAIN)
        err = pfs_context(PFS_EIO, "its journal can't be inspected");
    for (size_t i = 0; i < ends.n && !err && digest(&ends) != r->journal; i++)
        if (lacks(node, c, &ends.at[i]))
            err = pfs_branch_barrier(node->volume, (uint32_t)ends.at[i].branch);
    r->journal = digest(&ends);
    r->incarnation = c->incarnation;
    free(ends.at);
    json_decref(members);
    pfs_volume_catalog_put(node->volume, c);
    return err;
}

/* --- garbage and retention -------------------------------------------------------------------- */

uint64_t pfs_due_after(uint64_t changed_ns, uint64_t done_ns, uint64_t wait_ns)
{
    if (wait_ns > UINT64_MAX - changed_ns || done_ns >= changed_ns + wait_ns)
        return UINT64_MAX;
    return pfs_min64(changed_ns, done_ns) + wait_ns;
}

static uint64_t sweep_wait_ns(void)
{
    return SWEEP_WAITS * pfs_remote_garbage_ns();
}

static uint64_t sweep_due_ns(const struct pfs_node *node, const struct pfs_reminder *r)
{
    return node->remote ? pfs_due_after(r->changed_ns, r->swept_ns, sweep_wait_ns()) : UINT64_MAX;
}

static uint64_t window_due_ns(const struct pfs_reminder *r, uint64_t window_ns)
{
    return pfs_due_after(r->changed_ns, r->collected_ns, pfs_max64(window_ns, sweep_wait_ns()));
}

static uint64_t retention_due_ns(struct pfs_volume *vol, const struct pfs_reminder *r)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    uint64_t ns = window_due_ns(r, c->retention_ns);

    for (const struct pfs_branch_ref *b = c->branches; b < c->branches + c->n_branches; b++)
        if (b->retention_ns || b->retention_bytes)
            ns = pfs_min64(ns, window_due_ns(r, b->retention_ns));
    pfs_volume_catalog_put(vol, c);
    return ns;
}

static void add_estimate(void *ctx, const struct pfs_gc_branch *branch)
{
    struct pfs_gc_branch *sum = ctx;

    sum->layer_bytes += branch->layer_bytes;
    sum->reclaimed_bytes += branch->reclaimed_bytes;
}

/* *changed is set if layers were rewritten. */
static int apply_retention(struct pfs_node *node, bool *changed)
{
    struct pfs_gc_branch sum = {0};
    int err;

    if (pfs_volume_awaits_readers(node->volume))
        return pfs_fail(PFS_EAGAIN, "mounts may still ask for their states");
    err = pfs_volume_gc_survey(node->volume, add_estimate, &sum);
    if (err == PFS_ECORRUPT) { /* a collection would give up what a backup can still repair */
        pfs_log_error("pageserver", "expired history can't be removed yet: %s", pfs_err_message());
        return 0;
    }
    if (err || sum.reclaimed_bytes <= sum.layer_bytes / WORTH_PART)
        return err;
    *changed = true;
    return pfs_volume_gc(node->volume, false, NULL, NULL);
}

static int sweep(struct pfs_node *node)
{
    struct pfs_remote_branches *store = pfs_remote_branches(node->remote);
    uint64_t removed;

    return store->collect(store, false, &removed);
}

/* --- all of it -------------------------------------------------------------------------------- */

int pfs_due_work_do(struct pfs_node *node, uint64_t generation, struct pfs_reminder *r)
{
    const uint64_t now_ns = pfs_wall_ns();
    struct pfs_reminder next = *r;
    bool changed = r->due_ns == 0; /* nobody knows what its last owner has done */
    int err = 0;

    changed |= r->due_ns < pfs_volume_resumed_ns(node->volume); /* its history isn't as old yet */
    if (retention_due_ns(node->volume, r) <= now_ns) {
        err = apply_retention(node, &changed);
        next.collected_ns = now_ns;
    }
    if (!err && node->safekeepers)
        err = catch_up(node, &next);
    if (!err)
        err = pfs_volume_do_timed_maintenance(node->volume, &next.due_ns);
    if (!err && sweep_due_ns(node, r) <= now_ns) {
        err = sweep(node);
        next.swept_ns = now_ns;
    }
    if (err)
        return err;
    if (changed || next.journal != r->journal || pfs_volume_generation(node->volume) != generation)
        next.changed_ns = now_ns;
    next.due_ns = pfs_min64(next.due_ns, sweep_due_ns(node, &next));
    next.due_ns = pfs_min64(next.due_ns, retention_due_ns(node->volume, &next));
    if (next.due_ns != UINT64_MAX)
        next.due_ns = pfs_min64(next.due_ns, now_ns + pfs_volume_clock_due_in(node->volume));
    *r = next;
    return 0;
}
