/* Estimates what deleting each snapshot would free, from one sample of each branch's versions,
 * however many snapshots it has.
 *
 * Below its horizon, a branch keeps only the *states* that snapshots and forks name. A sampled
 * version is kept for the first of these at or after it. If that is a snapshot, compare the page
 * there (B) with the states before (A) and after it (C, perhaps the horizon). Merges store each as
 * the difference from the one before, so without the snapshot
 *
 *     size(A to B) + size(B to C)     becomes     size(A to C)
 *
 * So a snapshot frees nothing that the next state shows, too, such as another snapshot or a fork at
 * the same LSN, and nothing while it is within the retention.
 *
 * A deleted branch keeps nothing after its last fork. And it is pruned (store_prune.h), so a fork
 * doesn't keep a page that the child has replaced. Only the child itself is asked for that, so
 * after several restores the estimate may be too low. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/log.h"
#include "fs/store/delta.h"
#include "fs/store/version_sample.h"
#include "fs/tree/ivalue.h"
#include "fs/volume/retention/retention.h"
#include "fs/volume/space/shortage.h"
#include "fs/volume/volume_impl.h"

#define PATIENCE_NS (10 * PFS_NS_PER_S) /* the sizes that take longer stay unknown */

struct kept_state {
    uint32_t branch; /* that has written it */
    pfs_lsn lsn;
    const struct pfs_snapshot_ref *snapshot; /* NULL for a fork */
    const struct pfs_branch_ref *child;      /* NULL for a snapshot */
    /* For a fork from a deleted branch: the child, open, and the oldest state that it keeps; or
     * NULL, if it may read anything at the fork. */
    struct pfs_branch_entry *child_entry;
    pfs_lsn child_oldest;
    _Atomic uint64_t freed_bytes;
};

struct snapshot_survey {
    struct pfs_volume *vol;
    const struct pfs_catalog *c;
    const struct pfs_snapshot_ref *only; /* NULL: all are measured */
    uint64_t until_ns;
    struct kept_state *all, *all_end; /* by branch and LSN */
    /* The branch that is being sampled: */
    struct kept_state *first, *end;
    struct pfs_store *store;
    pfs_lsn horizon;
    pfs_lsn ceiling; /* it keeps nothing after this; PFS_LSN_MAX unless it is deleted */
};

static bool is_measured(const struct snapshot_survey *s, const struct kept_state *k)
{
    return k->snapshot && (!s->only || k->snapshot == s->only);
}

/* --- pages ------------------------------------------------------------------------------------ */

struct page_state {
    bool exists; /* a file shows the page, and it takes space */
    unsigned char *data;
};

static int read_page(struct pfs_store *store, const struct pfs_key *key, pfs_lsn lsn,
                     struct page_state *out)
{
    const uint64_t offset = key->b * pfs_store_page_size(store);
    struct pfs_page_version v = {0};
    struct pfs_ivalue inode;
    int err = pfs_ivalue_get(store, key->a, lsn, &inode, NULL);

    out->exists = false;
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (offset < inode.size)
        err = pfs_store_read_page(store, key->a, key->b, lsn, out->data, &v);
    out->exists = !err && v.lsn != 0 && v.kind != PFS_KIND_DELETE && v.kind != PFS_KIND_ZERO &&
                  offset < pfs_truncations_cut(inode.truncations, inode.n_truncations, v.lsn);
    pfs_ivalue_release(&inode);
    return err;
}

/* The pages that one sample compares. */
struct comparison {
    uint32_t page_size;
    struct page_state before, own, after;
    unsigned char *delta;
};

/* What it takes to store `to` after `from`. */
static uint64_t size_of_step(const struct comparison *x, const struct page_state *from,
                             const struct page_state *to)
{
    size_t len;

    if (!to->exists || !from->exists)
        return to->exists ? x->page_size : 0;
    if (memcmp(from->data, to->data, x->page_size) == 0)
        return 0;
    len = pfs_delta_encode(from->data, to->data, x->page_size, x->delta, x->page_size);
    return len ? len : x->page_size;
}

/* --- one sample ------------------------------------------------------------------------------- */

/* Move *at to the first state from there on that keeps the page; or to s->end. Uses x->before and
 * x->after. */
static int skip_replaced(const struct snapshot_survey *s, const struct pfs_key *key,
                         struct comparison *x, struct kept_state **at)
{
    for (; *at < s->end && (*at)->child_entry; ++*at) {
        int err = read_page(s->store, key, (*at)->lsn, &x->before);

        if (!err)
            err = read_page((*at)->child_entry->store, key, (*at)->child_oldest, &x->after);
        /* A delta in the child needs the page as its base. */
        if (err || (x->after.exists && size_of_step(x, &x->before, &x->after) < x->page_size))
            return err;
    }
    return 0;
}

/* The part of the page's versions since the state before that only this snapshot keeps. */
static int find_freed_part(const struct snapshot_survey *s, const struct pfs_key *key,
                           struct comparison *x, struct kept_state *own, pfs_lsn before,
                           double *out)
{
    struct kept_state *next = own + 1;
    uint64_t written_bytes, with, without;
    pfs_lsn after;
    int err = skip_replaced(s, key, x, &next);

    if (err)
        return err;
    after = pfs_min64(next < s->end ? next->lsn : PFS_LSN_MAX,
                      s->horizon < s->ceiling ? s->horizon : PFS_LSN_MAX);
    x->before.exists = x->after.exists = false;
    if ((err = read_page(s->store, key, own->lsn, &x->own)) ||
        (before && (err = read_page(s->store, key, before, &x->before))) ||
        (after != PFS_LSN_MAX && (err = read_page(s->store, key, after, &x->after))) ||
        (err = pfs_store_versions_bytes(s->store, key, before, own->lsn, &written_bytes)))
        return err;
    with = size_of_step(x, &x->before, &x->own) + size_of_step(x, &x->own, &x->after);
    without = size_of_step(x, &x->before, &x->after);
    if (x->own.exists && with > without && written_bytes > 0)
        *out = (double)pfs_min64(with - without, written_bytes) / (double)written_bytes;
    return 0;
}

static int charge(const struct snapshot_survey *s, const struct pfs_key *key, pfs_lsn lsn,
                  uint64_t bytes, struct comparison *x)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(s->c, s->first->branch);
    struct kept_state *own = s->first;
    pfs_lsn before = ref->fork;
    double part = 0;
    int err;

    for (; own < s->end && own->lsn < lsn; own++)
        before = own->lsn;
    err = skip_replaced(s, key, x, &own);
    if (err || own == s->end || !is_measured(s, own) || own->lsn >= s->horizon)
        return err;
    err = find_freed_part(s, key, x, own, before, &part);
    own->freed_bytes += (uint64_t)(part * (double)bytes);
    return err;
}

/* Inodes and names are left out: they take little space. So are damaged pages. */
static int on_sample(void *ctx, const struct pfs_key *key, pfs_lsn lsn, uint64_t bytes)
{
    const struct snapshot_survey *s = ctx;
    const size_t size = pfs_store_page_size(s->store);
    unsigned char *pages;
    int err;

    if (pfs_mono_ns() > s->until_ns)
        return pfs_fail(PFS_EBUSY, "it takes too long");
    if (key->type != PFS_KEY_PAGE)
        return 0;
    pages = malloc(4 * size);
    if (!pages)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = charge(s, key, lsn, bytes,
                 &(struct comparison){.page_size = (uint32_t)size,
                                      .before.data = pages,
                                      .own.data = pages + size,
                                      .after.data = pages + 2 * size,
                                      .delta = pages + 3 * size});
    free(pages);
    return err == PFS_ECORRUPT ? 0 : err;
}

/* --- branches --------------------------------------------------------------------------------- */

/* Whether history would be given up to make use of the space that a snapshot leaves. */
static bool is_space_short(struct pfs_volume *vol, uint32_t id)
{
    return vol->reclaim.task.started &&
           (pfs_disk_is_filling(vol) || pfs_quota_shortage(vol, 0).bytes > 0 ||
            pfs_quota_shortage(vol, id).bytes > 0);
}

static int open_branch(const struct snapshot_survey *s, uint32_t id, struct pfs_branch_entry **out,
                       pfs_lsn *horizon)
{
    static const struct pfs_short_window floor = {.of_production = true};
    const struct pfs_short_window *shorter = is_space_short(s->vol, id) ? &floor : NULL;
    struct pfs_wanted_horizon want;
    const int err = pfs_entry_acquire(s->vol, id, out);

    if (err)
        return err;
    *horizon = pfs_store_horizon((*out)->store);
    if (pfs_horizon_find(s->vol, s->c, *out, shorter, &want) == 0) /* as it would be moved */
        *horizon = pfs_max64(*horizon, want.horizon);
    return 0;
}

/* Open the child at a fork, if all that it keeps is later than the fork. */
static void open_child(const struct snapshot_survey *s, struct kept_state *fork)
{
    const struct pfs_branch_ref *child = fork->child;

    if (!child || !child->made || pfs_branch_archive_record(s->vol, child) ||
        open_branch(s, child->id, &fork->child_entry, &fork->child_oldest))
        return;
    for (const struct kept_state *k = s->end; k < s->all_end; k++)
        if (k->branch == child->id)
            fork->child_oldest = pfs_min64(fork->child_oldest, k->lsn);
    if (fork->child_oldest <= child->start) {
        pfs_entry_put(s->vol, fork->child_entry);
        fork->child_entry = NULL;
    }
}

/* Sample the branch whose states are s->first to s->end. */
static int sample_branch(struct snapshot_survey *s, const struct pfs_branch_ref *ref)
{
    struct pfs_branch_entry *entry;
    pfs_lsn up_to = 0; /* of the last snapshot that may free something */
    int err = open_branch(s, ref->id, &entry, &s->horizon);

    if (err)
        return err;
    s->store = entry->store;
    s->ceiling = *ref->name ? PFS_LSN_MAX : s->end[-1].lsn;
    for (struct kept_state *k = s->first; k < s->end; k++) {
        if (is_measured(s, k) && k->lsn < s->horizon)
            up_to = k->lsn;
        if (!*ref->name)
            open_child(s, k);
    }
    if (up_to)
        err = pfs_store_sample_versions(s->store, up_to, on_sample, s);
    for (struct kept_state *k = s->first; k < s->end; k++)
        if (k->child_entry)
            pfs_entry_put(s->vol, k->child_entry);
    pfs_entry_put(s->vol, entry);
    return err;
}

static void survey_branch(struct snapshot_survey *s, uint64_t *bytes_out)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(s->c, s->first->branch);
    bool has_snapshots = false;

    for (const struct kept_state *k = s->first; k < s->end; k++)
        has_snapshots |= is_measured(s, k);
    if (!has_snapshots || !ref || pfs_branch_archive_record(s->vol, ref) ||
        pfs_mono_ns() > s->until_ns)
        return;
    if (ref->made && sample_branch(s, ref)) {
        pfs_log_debug("volume", "the snapshots of branch number %u can't be measured: %s", ref->id,
                      pfs_err_message());
        return;
    }
    for (const struct kept_state *k = s->first; k < s->end; k++)
        if (is_measured(s, k))
            bytes_out[k->snapshot - s->c->snapshots] = k->freed_bytes;
}

static int compare_states(const void *left, const void *right)
{
    const struct kept_state *a = left, *b = right;

    if (a->branch != b->branch)
        return a->branch < b->branch ? -1 : 1;
    return (a->lsn > b->lsn) - (a->lsn < b->lsn);
}

static struct kept_state *add_state(struct snapshot_survey *s, uint32_t branch, pfs_lsn lsn)
{
    struct kept_state *k = s->all_end++;

    k->branch = pfs_catalog_origin(s->c, branch, &lsn);
    k->lsn = lsn;
    return k;
}

int pfs_snapshot_sizes(struct pfs_volume *vol, const struct pfs_catalog *c,
                       const struct pfs_snapshot_ref *only, uint64_t *bytes_out)
{
    struct snapshot_survey s = {
        .vol = vol, .c = c, .only = only, .until_ns = pfs_mono_ns() + PATIENCE_NS};

    for (unsigned i = 0; i < c->n_snapshots; i++)
        bytes_out[i] = PFS_SIZE_UNKNOWN;
    if (c->n_snapshots == 0 || vol->role->served)
        return 0;
    s.all = s.all_end = calloc(c->n_branches + c->n_snapshots, sizeof(*s.all));
    if (!s.all)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < c->n_branches; i++)
        if (c->branches[i].parent)
            add_state(&s, c->branches[i].parent, c->branches[i].fork)->child = &c->branches[i];
    for (unsigned i = 0; i < c->n_snapshots; i++)
        add_state(&s, c->snapshots[i].branch, c->snapshots[i].lsn)->snapshot = &c->snapshots[i];
    qsort(s.all, (size_t)(s.all_end - s.all), sizeof(*s.all), compare_states);
    for (s.first = s.end = s.all; s.first < s.all_end && !pfs_canceled(); s.first = s.end) {
        while (s.end < s.all_end && s.end->branch == s.first->branch)
            s.end++;
        pfs_epoch_begin(); /* changes to the branch wait for this, as for a request */
        survey_branch(&s, bytes_out);
        pfs_epoch_end();
    }
    free(s.all);
    return pfs_canceled();
}
