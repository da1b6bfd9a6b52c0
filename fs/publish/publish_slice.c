/* Decides which branch's journal is uploaded first, and how much is uploaded between two updates of
 * the root object (root.h). Production means the default, protected and mounted branches; the
 * others are copies.
 *
 * Uploaded journal is visible only once a root refers to it. So a long upload is cut into slices of
 * a few seconds, each followed by a root, and pieces are sized to fit. In each slice:
 *
 * 1. Production goes first.
 * 2. Then the copies that the catalog is waiting for, and then the others.
 * 3. Among equals, the branch that has waited longest goes first.
 * 4. Copies get one piece even if the time is up, so that a round always comes to an end.
 *
 * For example, main commits each second while a copy has 150 MiB to send at 4 MiB/s. Each slice
 * has main's new commits and 10 MiB of the copy. Main is never more than two slices behind, and the
 * copy is complete after 15 of them. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/publish/publish_impl.h"

#define SLICE_NS        (5 * PFS_NS_PER_S / 2)
#define ROOT_PART       4 /* a slice is at least so many times as long as storing its root */
#define PIECE_MIN_BYTES (UINT64_C(1) << 20)
#define FIRST_SPEED     (UINT64_C(256) << 10) /* bytes a second, until it is measured */
#define SPEED_GROWTH    4 /* at most, by one piece: the next may compress less */
#define BACKLOG_PART    4 /* of max_lag_ns: the link must take production's backlog in this */

/* --- the link's speed ------------------------------------------------------------------------- */

static uint64_t slice_ns(const struct pfs_publisher *p)
{
    const uint64_t least_ns = pfs_max64(ROOT_PART * p->root_ns, 2 * p->config.store->pace_ns);
    const uint64_t ns = pfs_max64(pfs_min64(SLICE_NS, p->config.interval_ns / 2), least_ns);

    return pfs_min64(ns, ROOT_PART * SLICE_NS); /* the root may have met an outage */
}

static uint64_t bytes_in(const struct pfs_publisher *p, uint64_t ns)
{
    return pfs_max64(PIECE_MIN_BYTES, (uint64_t)((double)p->bytes_per_s * (double)ns / 1e9));
}

uint64_t pfs_pub_piece_bytes(const struct pfs_publisher *p)
{
    return p->config.hold == PFS_HOLD_CLONE ? PFS_SEGMENT_SIZE : bytes_in(p, slice_ns(p));
}

static void set_speed(struct pfs_publisher *p, uint64_t bytes_per_s)
{
    p->bytes_per_s = bytes_per_s;
    if (p->config.max_lag_ns)
        pfs_mirror_limit_bytes(p->config.volume, bytes_in(p, p->config.max_lag_ns / BACKLOG_PART));
}

void pfs_pub_init_speed(struct pfs_publisher *p)
{
    set_speed(p, FIRST_SPEED);
}

void pfs_pub_note_speed(struct pfs_publisher *p, uint64_t bytes, uint64_t ns)
{
    const uint64_t speed = bytes * PFS_NS_PER_S / pfs_max64(ns, 1) + 1;

    if (bytes >= PIECE_MIN_BYTES / 2) /* a short piece only measures the latency */
        set_speed(p, pfs_min64(speed, SPEED_GROWTH * p->bytes_per_s));
}

/* --- what the catalog needs ------------------------------------------------------------------- */

/* Whether the catalog's entry says something about the branch's contents that no root has said
 * yet. Programs fill a branch and then rename it, or call it masked. After a takeover, an earlier
 * state must not appear under that name. */
static bool vouches_for_contents(struct pfs_publisher *p, const struct pub_branch *b,
                                 const struct pfs_branch_ref *ref)
{
    const uint64_t before = b->label ? b->label : pfs_mirror_first_label(p->config.volume, b->id);

    return pfs_mirror_label(ref) != before;
}

void pfs_pub_note_names(struct pfs_publisher *p, const struct pfs_catalog *c)
{
    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next) {
        const struct pfs_branch_ref *ref = pfs_catalog_branch(c, b->id);

        if (ref)
            b->label = pfs_mirror_label(ref);
    }
}

/* The branches that may have changed, and that this catalog has. The caller frees *out. */
static int list_turns(struct pfs_publisher *p, const struct pfs_catalog *c, struct pub_turn **out,
                      unsigned *n_out)
{
    uint32_t *ids;
    unsigned n;
    int err = pfs_pub_busy(p, &ids, &n);

    *out = NULL;
    *n_out = 0;
    if (err)
        return err;
    *out = calloc(n + 1, sizeof(**out));
    for (unsigned i = 0; i < n && !err; i++) {
        const struct pfs_branch_ref *ref = pfs_catalog_branch(c, ids[i]);
        struct pub_turn turn;

        if (!ref || !ref->made)
            continue;
        turn.b = pfs_pub_branch(p, ids[i]);
        turn.is_production = pfs_mirror_is_production(p->config.volume, c, ids[i]);
        if (*out && turn.b)
            (*out)[(*n_out)++] = turn;
        else
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    free(ids);
    return err;
}

int pfs_pub_plan_needs(struct pfs_publisher *p, const struct pfs_catalog *c, uint32_t whole)
{
    const bool is_new = c->generation != p->root.catalog;
    struct pub_turn *turns;
    unsigned n;
    const int err = list_turns(p, c, &turns, &n);

    for (unsigned i = 0; i < n; i++) {
        struct pub_branch *b = turns[i].b;

        if (whole == PUB_ALL || whole == b->id ||
            (is_new && vouches_for_contents(p, b, pfs_catalog_branch(c, b->id))))
            b->needed = PFS_LSN_MAX;
        else
            b->needed = is_new ? pfs_catalog_reach(c, b->id) : 0;
    }
    free(turns);
    return err;
}

/* --- a slice ---------------------------------------------------------------------------------- */

int pfs_pub_compare_turns(const void *a, const void *b)
{
    const struct pub_turn *x = a, *y = b;

    if (x->is_production != y->is_production)
        return x->is_production ? -1 : 1;
    if (!x->is_production && !x->b->needed != !y->b->needed)
        return x->b->needed ? -1 : 1;
    if (x->b->turn != y->b->turn)
        return x->b->turn < y->b->turn ? -1 : 1;
    return x->b->id < y->b->id ? -1 : 1;
}

int pfs_pub_send_slice(struct pfs_publisher *p, const struct pfs_catalog *c, bool *enough)
{
    /* A clone has only one root. */
    const uint64_t until_ns =
        p->config.hold == PFS_HOLD_CLONE ? PFS_NEVER : pfs_mono_ns() + slice_ns(p);
    bool copies_had_one = false;
    struct pub_turn *turns;
    unsigned n;
    int err = list_turns(p, c, &turns, &n);

    *enough = true;
    p->has_more = false;
    if (n > 1)
        qsort(turns, n, sizeof(*turns), pfs_pub_compare_turns);
    for (unsigned i = 0; i < n && !err; i++) {
        struct pub_branch *b = turns[i].b;
        const bool is_over = copies_had_one && pfs_mono_ns() >= until_ns;
        const uint64_t last_turn = b->turn;

        b->busy = true;
        err = pfs_pub_send_journal(p, b, is_over ? 0 : until_ns);
        copies_had_one |= !turns[i].is_production && b->turn != last_turn;
        *enough &= b->needed == 0;
    }
    free(turns);
    return err;
}
