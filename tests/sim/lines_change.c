/* What is done to branches and snapshots, and what must be there afterwards. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/volume/space/reclaim_round.h"
#include "tests/sim/lines.h"

/* --- choosing --------------------------------------------------------------------------------- */

static struct line *some_line(struct lines *l)
{
    struct line *line;

    do
        line = &l->lines[rng_below(&l->rng, l->n)];
    while (!line->name[0]);
    return line;
}

static struct snapshot *some_snapshot(struct lines *l, bool there)
{
    unsigned first = (unsigned)rng_below(&l->rng, SNAPSHOTS_MAX);

    for (unsigned i = 0; i < SNAPSHOTS_MAX; i++) {
        struct snapshot *s = &l->snapshots[(first + i) % SNAPSHOTS_MAX];

        if ((s->name[0] != 0) == there)
            return s;
    }
    return NULL;
}

static void new_name(struct lines *l, char name[32])
{
    snprintf(name, 32, "n%u", l->names++);
}

/* The head of a branch, or a state of its past. What can be seen must be known: an open branch's
 * head is. */
static pfs_lsn some_lsn(struct lines *l, struct line *line)
{
    const struct mstate *s;
    pfs_lsn lsn;

    if (line->open)
        crash_now(&line->c)->until = pfs_store_head(line->c.store);
    if (rng_one_in(&l->rng, 3))
        return crash_now(&line->c)->until;
    s = line->c.states[rng_below(&l->rng, line->c.n_states)];
    lsn = pfs_max64(s->from + rng_below(&l->rng, s->until - s->from + 1), line->c.retain.horizon);
    return pfs_min64(lsn, crash_now(&line->c)->until);
}

/* The point as the calls take it: rounded, as a user's would be. */
static struct pfs_point point_of(struct lines *l, struct line *line, pfs_lsn lsn)
{
    struct pfs_point point = {0};
    char text[64];

    snprintf(text, sizeof(text), "%s@%s", line->name, pfs_lsn_print(lsn).s);
    if (pfs_point_resolve(l->volume, text, &point) && !simdisk_is_off(l->io))
        lines_fail(l, "%s is no point: %s", text, pfs_err_message());
    l->asked = lsn;
    l->asked_of = line->id;
    l->rounded = point.lsn;
    return point;
}

/* The power may have gone; else it must have worked. */
static bool went_well(struct lines *l, const char *what, int err)
{
    lines_trace(l, "  %s: %s", what, err ? pfs_err_message() : "done");
    if (err && !simdisk_is_off(l->io))
        lines_fail(l, "%s: %s: %s", what, pfs_err_name(err), pfs_err_message());
    return !err;
}

static const struct pfs_branch_ref *find(struct lines *l, const struct pfs_catalog *c,
                                         const char *name)
{
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);

    if (!ref)
        lines_fail(l, "branch %s is not in the catalog", name);
    return ref;
}

static uint32_t id_of(struct lines *l, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(l->volume);
    uint32_t id = find(l, c, name)->id;

    pfs_volume_catalog_put(l->volume, c);
    return id;
}

/* --- the changes. An interrupted one leaves the model as it was: lines_compare() looks. ------- */

static bool create(struct lines *l)
{
    struct line *of = some_line(l);
    pfs_lsn lsn = some_lsn(l, of);
    struct pfs_point point = point_of(l, of, lsn);
    char name[32];

    if (l->n == LINES_MAX || simdisk_is_off(l->io))
        return !simdisk_is_off(l->io);
    new_name(l, name);
    lines_trace(l, "branch %s of %s at %s", name, of->name, pfs_lsn_print(point.lsn).s);
    if (!went_well(l, name, pfs_branch_create(l->volume, name, &point, NULL)))
        return false;
    (void)line_fork(l, of, point.lsn, id_of(l, name), name);
    return true;
}

static bool drop(struct lines *l)
{
    struct line *line = some_line(l);
    bool has_snapshots = false;
    int err;

    if (line->open)
        line_close(l, line);
    for (unsigned i = 0; i < SNAPSHOTS_MAX; i++)
        has_snapshots |= l->snapshots[i].name[0] && l->snapshots[i].branch == line->id;
    err = pfs_branch_delete(l->volume, line->name);
    lines_trace(l, "delete %s: %s", line->name, err ? pfs_err_message() : "done");
    if (err == PFS_EBUSY) /* snapshots, children, or it is the default branch */
        return true;
    if (err)
        return went_well(l, "delete", err);
    if (has_snapshots)
        lines_fail(l, "branch %s is deleted, but it has snapshots", line->name);
    line->name[0] = '\0';
    return true;
}

static bool reset_to(struct lines *l, struct line *line, struct line *of, bool discard)
{
    struct pfs_point point = point_of(l, of, some_lsn(l, of));
    char name[32], retired_name[32];
    int err;

    if (l->n == LINES_MAX || simdisk_is_off(l->io))
        return !simdisk_is_off(l->io);
    if (line->open)
        line_close(l, line);
    new_name(l, retired_name);
    err = pfs_branch_reset(l->volume, line->name, &point, discard ? NULL : retired_name, 0, NULL);
    lines_trace(l, "reset %s to %s at %s: %s", line->name, of->name, pfs_lsn_print(point.lsn).s,
                err ? pfs_err_message() : "done");
    if (err == PFS_EBUSY && discard)
        return true;
    if (err)
        return went_well(l, "reset", err);
    snprintf(name, sizeof(name), "%s", line->name);
    snprintf(line->name, sizeof(line->name), "%s", discard ? "" : retired_name);
    (void)line_fork(l, of, point.lsn, id_of(l, name), name);
    return true;
}

static bool reset(struct lines *l)
{
    struct line *line = some_line(l), *of = rng_one_in(&l->rng, 2) ? line : some_line(l);

    return reset_to(l, line, of, rng_one_in(&l->rng, 3));
}

/* Go back in a branch's own history, and leave a deleted ancestor behind. */
static bool restore(struct lines *l)
{
    struct line *line = some_line(l);

    return reset_to(l, line, line, true);
}

static bool rename_one(struct lines *l)
{
    struct line *line = some_line(l);
    char to[32];

    new_name(l, to);
    lines_trace(l, "rename %s to %s", line->name, to);
    if (!went_well(l, to, pfs_branch_rename(l->volume, line->name, to)))
        return false;
    snprintf(line->name, sizeof(line->name), "%s", to);
    return true;
}

static bool take_snapshot(struct lines *l)
{
    struct snapshot *s = some_snapshot(l, false);
    struct line *of = some_line(l);
    struct pfs_point point = point_of(l, of, some_lsn(l, of));
    char name[32];

    if (!s || simdisk_is_off(l->io))
        return !simdisk_is_off(l->io);
    new_name(l, name);
    lines_trace(l, "snapshot %s of %s at %s", name, of->name, pfs_lsn_print(point.lsn).s);
    if (!went_well(l, name, pfs_snapshot_create(l->volume, name, &point, 0)))
        return false;
    snprintf(s->name, sizeof(s->name), "%s", name);
    s->branch = of->id;
    s->lsn = point.lsn;
    s->state = of->c.states[line_state(l, of, point.lsn)];
    s->state->refs++;
    if (of->c.required < s->state->number)
        of->c.required = s->state->number;
    return true;
}

static bool drop_snapshot(struct lines *l)
{
    struct snapshot *s = some_snapshot(l, true);

    if (!s)
        return true;
    lines_trace(l, "delete snapshot %s", s->name);
    if (!went_well(l, s->name, pfs_snapshot_delete(l->volume, s->name)))
        return false;
    mtree_put(s->state);
    s->name[0] = '\0';
    return true;
}

static bool flush(struct lines *l)
{
    struct line *line = some_line(l);

    if (!line->open)
        return true;
    lines_trace(l, "flush %s", line->name);
    if (!went_well(l, "flush", pfs_store_flush(line->c.store)))
        return false;
    line->c.required = crash_now(&line->c)->number;
    l->result->flushes++;
    return true;
}

static bool compact(struct lines *l)
{
    struct line *line = some_line(l);
    bool full = rng_one_in(&l->rng, 2);

    if (!line->open)
        return true;
    lines_trace(l, "compact %s%s", line->name, full ? ", all of it" : "");
    if (!went_well(l, "compact",
                   pfs_store_compact(line->c.store, full ? PFS_COMPACT_FULL : PFS_COMPACT_NORMAL,
                                     NULL, NULL)))
        return false;
    if (full)
        line->c.required = crash_now(&line->c)->number;
    return true;
}

/* Have an ancestor, or the branch itself, copy what those below it wrote. */
static bool shorten(struct lines *l)
{
    struct line *line = some_line(l);
    unsigned max = 2 + (unsigned)rng_below(&l->rng, 3);

    if (!line->open)
        return true;
    lines_trace(l, "at most %u stores for a read of %s, which searches %u", max, line->name,
                pfs_store_chain(line->c.store));
    pfs_store_shorten_chain(line->c.store, max);
    for (struct pfs_store *s = line->c.store; s; s = pfs_store_parent(s))
        if (!went_well(l, "copy", pfs_store_compact(s, PFS_COMPACT_NORMAL, NULL, NULL)))
            return false;
    if (pfs_store_chain(line->c.store) > max)
        lines_fail(l, "a read of %s searches %u stores", line->name,
                   pfs_store_chain(line->c.store));
    return true;
}

/* What can be read of a branch's past from now on: from its own horizon on, or, while that has not
 * left its start, from its parent's. The state at its fork stays. */
void lines_learn(struct lines *l)
{
    for (unsigned i = 0; i < l->n; i++) {
        struct line *line = &l->lines[i], *parent = line->parent ? line_of(l, line->parent) : NULL;
        struct pfs_store *store = pfs_volume_peek(l->volume, line->id);

        if (store) {
            pfs_lsn own = pfs_store_horizon(store);

            if (own > pfs_store_start(store))
                line->c.retain.horizon = pfs_max64(line->c.retain.horizon, own);
            pfs_volume_put(l->volume, store);
        }
        if (parent)
            line->c.retain.horizon =
                pfs_max64(line->c.retain.horizon, pfs_min64(parent->c.retain.horizon, line->fork));
    }
}

/* Keep less, and collect what that leaves over. */
static bool collect(struct lines *l)
{
    uint64_t retention_ns = (1 + rng_below(&l->rng, 20)) * UINT64_C(1000000000);
    bool ok;

    lines_trace(l, "collect what is older than %" PRIu64 " s", retention_ns / 1000000000);
    ok = went_well(l, "keep", pfs_volume_set_retention(l->volume, retention_ns, 0)) &&
         went_well(l, "gc", pfs_volume_gc(l->volume, false, NULL, NULL));
    lines_learn(l);
    return ok;
}

/* Keep no history, so that deleted branches are left with what their descendants read. */
static bool prune(struct lines *l)
{
    bool ok;

    lines_trace(l, "collect all history");
    ok = went_well(l, "keep", pfs_volume_set_retention(l->volume, 0, 0)) &&
         went_well(l, "gc", pfs_volume_gc(l->volume, false, NULL, NULL));
    lines_learn(l);
    for (unsigned i = 0; i < l->n && ok && !simdisk_is_off(l->io); i++)
        if (l->lines[i].open)
            crash_check_tree(&l->lines[i].c);
    return ok;
}

/* Do what a writer on a full disk has done: rounds that give up all but the newest history. */
static bool reclaim(struct lines *l)
{
    const uint64_t age_s = rng_below(&l->rng, 3);
    const struct pfs_short_window window = {
        .begin_ns = age_s ? pfs_volume_now(l->volume) - age_s * UINT64_C(1000000000) : 0,
        .of_production = true};
    struct pfs_round round = {.vol = l->volume, .opens = true, .flushes = true, .shorter = &window};
    bool ok;

    lines_trace(l, "reclaim what is older than %" PRIu64 " s", age_s);
    ok = went_well(l, "keep", pfs_volume_set(l->volume, "keep_strict", 0));
    for (round.effort = PFS_EFFORT_QUICK; ok && round.effort < PFS_EFFORT_ALL; round.effort++)
        ok = went_well(l, "reclaim", pfs_round_run(&round));
    lines_learn(l);
    return ok;
}

bool lines_change(struct lines *l)
{
    static bool (*const changes[])(struct lines *) = {
        create,        create,  drop,  reset,   rename_one, take_snapshot, take_snapshot,
        drop_snapshot, flush,   flush, compact, collect,    shorten,       restore,
        restore,       restore, prune, prune,   reclaim,
    };

    l->result->ops++;
    return changes[rng_below(&l->rng, sizeof(changes) / sizeof(changes[0]))](l);
}

/* --- after an end ----------------------------------------------------------------------------- */

/* A branch of the catalog that the model doesn't have: an interrupted change has made it. */
static void adopt_branch(struct lines *l, const struct pfs_branch_ref *ref)
{
    struct line *parent = line_of(l, ref->parent);

    if (l->n == LINES_MAX)
        lines_fail(l, "branch %s comes from nowhere", ref->name);
    (void)line_fork(l, parent, ref->fork, ref->id, ref->name);
}

static void compare_branches(struct lines *l, const struct pfs_catalog *c)
{
    unsigned changed = 0;

    for (unsigned i = 0; i < c->n_branches; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        bool known = false;

        for (unsigned k = 0; k < l->n && !known; k++) {
            struct line *line = &l->lines[k];

            known = line->id == ref->id;
            if (known && strcmp(line->name, ref->name) != 0) {
                changed++;
                snprintf(line->name, sizeof(line->name), "%.31s", ref->name);
            }
        }
        if (!known) {
            changed++;
            adopt_branch(l, ref);
        }
    }
    for (unsigned k = 0; k < l->n; k++)
        if (l->lines[k].name[0] && !pfs_catalog_branch(c, l->lines[k].id)) {
            changed++;
            l->lines[k].name[0] = '\0';
        }
    if (changed > 2) /* a reset changes one name and makes one branch */
        lines_fail(l, "%u branches are not what they were", changed);
}

static void compare_snapshots(struct lines *l, const struct pfs_catalog *c)
{
    unsigned there = 0, changed = 0;

    for (unsigned i = 0; i < SNAPSHOTS_MAX; i++) {
        struct snapshot *s = &l->snapshots[i];
        const struct pfs_snapshot_ref *ref = pfs_catalog_find_snapshot(c, s->name);

        if (!s->name[0])
            continue;
        if (ref) {
            there++;
            if (ref->branch != s->branch || ref->lsn != s->lsn)
                lines_fail(l, "snapshot %s is of another point", s->name);
        } else {
            changed++;
            mtree_put(s->state);
            s->name[0] = '\0';
        }
    }
    for (unsigned i = 0; i < c->n_snapshots && there < c->n_snapshots; i++) {
        const struct pfs_snapshot_ref *ref = &c->snapshots[i];
        struct snapshot *s = NULL;

        for (unsigned k = 0; k < SNAPSHOTS_MAX; k++)
            if (strcmp(l->snapshots[k].name, ref->name) == 0)
                s = &l->snapshots[k];
        if (s)
            continue;
        s = some_snapshot(l, false);
        changed++;
        snprintf(s->name, sizeof(s->name), "%.31s", ref->name);
        s->branch = ref->branch;
        s->lsn = ref->lsn;
        s->state =
            line_of(l, ref->branch)->c.states[line_state(l, line_of(l, ref->branch), ref->lsn)];
        s->state->refs++;
    }
    if (changed > 1)
        lines_fail(l, "%u snapshots are not what they were", changed);
}

void lines_compare(struct lines *l)
{
    const struct pfs_catalog *c = pfs_volume_catalog(l->volume);

    compare_branches(l, c);
    compare_snapshots(l, c);
    pfs_volume_catalog_put(l->volume, c);
}

/* --- looking ---------------------------------------------------------------------------------- */

/* Whether a state that a branch has inherited was written by a branch that is deleted. */
static bool is_of_deleted(struct lines *l, uint32_t id, pfs_lsn lsn)
{
    const struct pfs_catalog *c = pfs_volume_catalog(l->volume);
    const bool is_deleted = !*pfs_catalog_branch(c, pfs_catalog_origin(c, id, &lsn))->name;

    pfs_volume_catalog_put(l->volume, c);
    return is_deleted;
}

void lines_verify_past(struct lines *l)
{
    struct snapshot *s = rng_one_in(&l->rng, 2) ? some_snapshot(l, true) : NULL;
    struct line *line = s ? line_of(l, s->branch) : some_line(l);
    const bool at_fork = !s && line->parent && rng_one_in(&l->rng, 3);
    pfs_lsn lsn = s ? s->lsn : at_fork ? line->fork : some_lsn(l, line);
    const struct mstate *state = s ? s->state : line->c.states[line_state(l, line, lsn)];
    struct pfs_store *store;
    struct verify v;
    int err = pfs_volume_at(l->volume, line->id, lsn, &store);

    if (err && simdisk_is_off(l->io))
        return;
    if (err == PFS_ERANGE && at_fork && line->c.retain.horizon > lsn &&
        is_of_deleted(l, line->id, lsn)) {
        l->result->closed_forks++;
        return;
    }
    if (err)
        lines_fail(l, "%s at %s can't be looked at: %s", s ? s->name : line->name,
                   pfs_lsn_print(lsn).s, pfs_err_message());
    err = verify_store(store, lsn, state, &v);
    pfs_volume_put(l->volume, store);
    if (simdisk_is_off(l->io))
        return;
    if (err || v.why[0])
        lines_fail(l, "%s at %s: %s", s ? s->name : line->name, pfs_lsn_print(lsn).s,
                   err ? pfs_err_message() : v.why);
    l->result->history_reads++;
}
