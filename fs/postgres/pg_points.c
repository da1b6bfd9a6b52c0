#include "fs/postgres/pg_points.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/path.h"
#include "base/timetext.h"
#include "fs/postgres/pgfiles.h"
#include "fs/postgres/wal/restored_segments.h"
#include "fs/postgres/wal/wal_places.h"

/* The states that will do for a cluster. */
struct range {
    pfs_lsn first;
    struct pfs_target_found last; /* with a cut, it is the only one */
    bool is_bounded;              /* by a record, and not by the end of the history */
};

/* --- one cluster ------------------------------------------------------------------------------ */

static int too_old(pfs_lsn lsn)
{
    return pfs_fail(PFS_ERANGE, "Postgres' LSN %s " PFS_PG_TOO_OLD, pfs_lsn_print(lsn).s);
}

static int check_runs(struct pfs_pg_wal_history *w, pfs_lsn state, bool *runs)
{
    struct pfs_pg_cluster_state s;
    const int err = pfs_pg_cluster_state_open(&w->life, state, &s);

    *runs = s.exists && s.runs;
    pfs_pg_cluster_state_close(&s);
    return err;
}

/* WAL that was copied here may have come before the rest of its cluster. Its end is a point once
 * the copy is whole, as it is when a server goes on from there. */
static int skip_copying(struct pfs_pg_wal_history *w, pfs_lsn lsn, struct range *r)
{
    bool runs;
    int err = check_runs(w, r->first, &runs);

    if (err || runs)
        return err;
    r->first = r->last.lsn;
    if (!r->is_bounded)
        return 0;
    err = check_runs(w, r->last.lsn + 1, &runs);
    return err || runs ? err : too_old(lsn);
}

/* Both records have appeared in one step. A cut is right only if that was a server's write, and not
 * the copying of a cluster whose other files are further on. */
static int cut_at(struct pfs_pg_wal_history *w, pfs_lsn state, pfs_lsn lsn,
                  struct pfs_target_found *out)
{
    struct pfs_pg_cluster_state s = {0};
    pfs_lsn previous;
    int err = pfs_pg_state_before(&w->life, state, &previous);

    if (!err && previous < state)
        err = pfs_pg_cluster_state_open(&w->life, previous, &s);
    const bool is_sound =
        s.exists && s.runs && s.control.checkpoint < lsn && s.control.min_recovery <= lsn;

    pfs_pg_cluster_state_close(&s);
    if (!err && !is_sound)
        return too_old(lsn);
    if (!err && !(err = pfs_pg_cluster_state_open(&w->life, state, &s)))
        err = s.exists ? pfs_pg_cluster_state_segment(&s, lsn, &out->cut.ino) : too_old(lsn);
    pfs_pg_cluster_state_close(&s);
    out->lsn = state;
    out->cut.offset = lsn % w->wal.shape.segment_bytes;
    out->pg_lsn = lsn;
    return err;
}

static int find_range(struct pfs_pg_wal_history *w, const struct pfs_target *target,
                      struct pfs_pg_wal_place at, struct range *out)
{
    const struct pfs_history *h = &w->life.history;
    pfs_lsn too_late = 0;
    int err = 0;

    *out = (struct range){h->first, {.lsn = h->last, .record = at.record}, at.out_end != 0};
    if (at.in_end)
        err = pfs_pg_wal_history_first(w, pfs_pg_wal_history_has, at.in_end, &out->first);
    if (!err && at.out_end)
        err = pfs_pg_wal_history_first(w, pfs_pg_wal_history_has, at.out_end, &too_late);
    if (!err && (!out->first || (at.out_end && !too_late)))
        return pfs_fail(PFS_ECORRUPT, "its WAL is damaged near %s",
                        pfs_lsn_print(pfs_max64(at.in_end, at.out_end)).s);
    if (err)
        return err;
    if (too_late && too_late <= out->first) {
        out->first = too_late;
        return cut_at(w, too_late, at.out_lsn, &out->last);
    }
    if (too_late && (err = pfs_pg_state_before(&w->life, too_late, &out->last.lsn)))
        return err;
    out->last.lsn = pfs_max64(out->last.lsn, out->first);
    return target->kind == PFS_TARGET_TIME ||
                   (target->kind == PFS_TARGET_SOURCE_TIME && !at.out_end)
               ? 0
               : skip_copying(w, at.in_end, out);
}

/* Fail if a server without WAL in the branch ran between the start of the history and `last`. It
 * may have stopped by then, since the state near a time can be a little too new. */
static int check_no_server_ran(const struct pfs_pg_cluster_state *last)
{
    struct pfs_pg_cluster_state first;
    const int err = pfs_pg_cluster_state_open(last->of, last->of->history.first, &first);

    pfs_pg_cluster_state_close(&first);
    if (!err && (first.lacks_wal || last->lacks_wal))
        return pfs_fail(PFS_ENOENT, "a server's WAL isn't in the branch");
    return err;
}

/* out->first is 0 if the directory has no cluster in this state. */
static int find_in(const struct pfs_history *h, uint64_t dir, pfs_lsn state,
                   const struct pfs_target *target, struct range *out)
{
    struct pfs_pg_wal_history w;
    struct pfs_pg_wal_place at;
    int err = pfs_pg_wal_history_open(h, dir, state, &w);

    *out = (struct range){0};
    if (!err && w.last.exists && !(err = pfs_pg_wal_place_find(&w, target, &at)))
        err = find_range(&w, target, at, out);
    else if (!err && target->kind == PFS_TARGET_TIME)
        err = check_no_server_ran(&w.last);
    pfs_pg_wal_history_close(&w);
    return err;
}

/* --- a follower ------------------------------------------------------------------------------- */

static int check_not_copying(struct pfs_pg_wal_history *w, pfs_lsn state)
{
    struct pfs_pg_cluster_state s;
    struct pfs_follow_mark mark;
    bool is_copying = false, follows;
    int err = pfs_pg_cluster_state_open(&w->life, state, &s);

    if (!err && s.exists)
        err = pfs_pg_cluster_state_is_copying(&s, &is_copying);
    if (!err && is_copying)
        err = pfs_pg_cluster_state_follows(&s, &follows, &mark);
    pfs_pg_cluster_state_close(&s);
    return err || !is_copying ? err
                              : pfs_fail(PFS_ERANGE,
                                         "the follower has missed that time: it lacks the source's "
                                         "commits from %s until it copied the source again",
                                         pfs_time_print(mark.as_of_ns).s);
}

/* The last state before the next commit is the one that surely has all earlier ones. If there is no
 * next commit, only the follower's mark tells an idle source from one that is out of reach. */
static int find_source_time(struct pfs_pg_wal_history *w, const struct pfs_target *target,
                            const struct pfs_follow_mark *then, struct range *out)
{
    struct pfs_follow_mark last;
    struct pfs_pg_wal_place at;
    bool follows;
    int err;

    if (target->value < then->since_ns)
        return pfs_fail(PFS_ERANGE, "its history of the source begins at %s",
                        pfs_time_print(then->since_ns).s);
    if ((err = pfs_pg_wal_place_at_source(w, target, then->is_logical, &at)) ||
        (err = pfs_pg_cluster_state_follows(&w->last, &follows, &last)))
        return err;
    /* Beyond its mark, a subscriber may lack a table that the source has created. */
    if ((!at.out_end || last.is_logical) && last.as_of_ns && last.as_of_ns < target->value)
        return pfs_fail(PFS_ERANGE,
                        "the source's commits have arrived only up to %s: try again in a moment, "
                        "or see `pagefs status`",
                        last.as_of_ns > 1 ? pfs_time_print(last.as_of_ns).s : "its first copy");
    err = find_range(w, target, at, out);
    /* Later states may have the commits of a server that no longer follows. */
    if (!err && !at.out_end && target->near)
        out->last.lsn = pfs_min64(out->last.lsn, pfs_max64(out->first, target->near));
    return err || !then->is_logical ? err : check_not_copying(w, out->last.lsn);
}

/* out->first is 0 unless the directory has a follower in this state. */
static int find_in_follower(const struct pfs_history *h, uint64_t dir, pfs_lsn state,
                            const struct pfs_target *target, bool *exists, struct range *out)
{
    const struct pfs_pg_lifetime life = {.history = *h, .data = dir};
    struct pfs_pg_cluster_state s;
    struct pfs_follow_mark mark;
    struct pfs_pg_wal_history w;
    bool follows = false;
    int err = pfs_pg_cluster_state_open(&life, state, &s);

    *out = (struct range){0};
    *exists |= s.exists;
    if (!err && s.exists)
        err = pfs_pg_cluster_state_follows(&s, &follows, &mark);
    if (!err && follows) /* in an unknown version, a time means when the commits have arrived */
        err = pfs_pg_cluster_state_check_version(&s);
    pfs_pg_cluster_state_close(&s);
    if (err || !follows)
        return pfs_target_is_unreadable(err) ? 0 : err;
    if (!(err = pfs_pg_wal_history_open(h, dir, state, &w)))
        err = find_source_time(&w, target, &mark, out);
    pfs_pg_wal_history_close(&w);
    return err;
}

/* --- all clusters ----------------------------------------------------------------------------- */

struct dirs {
    uint64_t *all;
    size_t n;
};

static int add_dir(void *ctx, uint64_t dir)
{
    struct dirs *dirs = ctx;

    if (!dir || (dirs->n > 0 && dir == PFS_ROOT_INO)) /* the root comes first, and maybe again */
        return 0;
    if (pfs_array_grow(&dirs->all, dirs->n, 1, sizeof(*dirs->all)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    dirs->all[dirs->n++] = dir;
    return 0;
}

static int list_dirs(const struct pfs_history *h, pfs_lsn state, const char *path, struct dirs *out)
{
    struct pfs_tree *tree;
    uint64_t dir;
    int err = pfs_history_open(h, state, &tree);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (!path)
        err = pfs_pgfiles_each_dir(tree, add_dir, out);
    else if (!(err = pfs_pg_find_path(tree, PFS_ROOT_INO, path, &dir)))
        err = add_dir(out, dir);
    pfs_history_close(h, tree);
    return err;
}

struct choice {
    const struct pfs_target *target;
    struct range range;  /* for a time: of all clusters together */
    unsigned n;          /* clusters that have the target */
    struct pfs_path why; /* one hasn't; "": all have */
    bool approximate;    /* for a time: one didn't tell */
};

static int take_range(struct choice *c, struct range *r)
{
    const struct pfs_target *target = c->target;

    if (target->kind == PFS_TARGET_TIME) {
        c->range.first = pfs_max64(c->range.first, r->first);
        if (c->n++ == 0 || r->last.lsn < c->range.last.lsn ||
            (r->last.lsn == c->range.last.lsn && r->last.cut.ino))
            c->range.last = r->last;
        return 0;
    }
    if (target->kind != PFS_TARGET_BEFORE_XID)
        r->last.lsn = r->first;
    if (target->within && r->last.lsn != target->within)
        return 0;
    if (c->n > 0 && target->kind != PFS_TARGET_PG_LSN)
        return pfs_fail(PFS_EINVAL, "several of its clusters have that; name one by its directory "
                                    "in the branch, as in main@/data:xid:7421");
    if (c->n++ == 0 || r->last.lsn < c->range.last.lsn)
        c->range = *r;
    return 0;
}

static int ask_cluster(const struct pfs_history *h, uint64_t dir, pfs_lsn state, struct choice *c)
{
    struct range range;
    const bool is_time = c->target->kind == PFS_TARGET_TIME;
    struct pfs_history part = *h;
    int err;

    /* The next commit after a time is usually in the state near it. */
    if (is_time) {
        part.first = pfs_max64(h->first, c->target->before);
        part.last = state;
    }
    err = find_in(&part, dir, state, c->target, &range);
    if (!err && range.first && !range.is_bounded && part.last < h->last) {
        part.last = h->last;
        err = find_in(&part, dir, state, c->target, &range);
    }
    if (!err && range.first)
        err = take_range(c, &range);
    if (is_time && pfs_target_is_unreadable(err)) {
        pfs_log_info("volume", "a point is only approximate: %s", pfs_err_message());
        c->approximate = true;
        return 0;
    }
    if (err != PFS_ERANGE)
        return err;
    if (!*c->why.s)
        c->why = pfs_path("%s", pfs_err_message());
    return 0;
}

/* Ask the clusters that the branch has in this state. */
static int ask_all(const struct pfs_history *h, pfs_lsn state, struct choice *c)
{
    struct dirs dirs = {0};
    int err = list_dirs(h, state, c->target->dir, &dirs);

    for (size_t i = 0; i < dirs.n && !err; i++)
        err = ask_cluster(h, dirs.all[i], state, c);
    free(dirs.all);
    return err;
}

/* Ask the clusters of a state. *exists is set if it has any. */
static int ask_followers(const struct pfs_history *h, pfs_lsn state,
                         const struct pfs_target *target, bool *exists, struct range *out)
{
    struct dirs dirs = {0};
    int err = list_dirs(h, state, NULL, &dirs);

    for (size_t i = 0; i < dirs.n && !err && !out->first; i++)
        err = find_in_follower(h, dirs.all[i], state, target, exists, out);
    free(dirs.all);
    return err;
}

/* The follower is the one that the branch had at that time. If it had no cluster yet, or that one
 * never got so far, a later one may have brought that time along. */
static int find_at_source(const struct pfs_history *h, const struct pfs_target *target,
                          struct pfs_target_found *out)
{
    struct pfs_target earlier = *target;
    struct range range = {0};
    bool exists = false;
    int err =
        target->near >= h->first ? ask_followers(h, target->near, target, &exists, &range) : 0;

    earlier.near = 0;
    if (!err && !exists) {
        err = ask_followers(h, h->last, &earlier, &exists, &range);
    } else if (err == PFS_ERANGE) {
        const struct pfs_error why = pfs_err_save();

        range = (struct range){0};
        if (!ask_followers(h, h->last, &earlier, &exists, &range) && range.first)
            err = 0;
        pfs_err_restore(err, &why);
    }
    *out = range.last;
    return err;
}

static int find_point(const struct pfs_history *h, const struct pfs_target *target,
                      struct pfs_target_found *out)
{
    const bool is_time = target->kind == PFS_TARGET_TIME;
    struct choice c = {.target = target};
    int err;

    if (target->kind == PFS_TARGET_SOURCE_TIME)
        return find_at_source(h, target, out);
    err = ask_all(h, is_time ? target->near : h->last, &c);
    /* The cluster may have been removed since, or replaced. */
    if (!err && !is_time && c.n == 0 && target->near >= h->first && target->near < h->last &&
        (!*c.why.s || target->kind == PFS_TARGET_PG_LSN))
        err = ask_all(&(struct pfs_history){h->volume, h->branch, h->first, target->near},
                      target->near, &c);
    *out = c.range.last;
    if (is_time && c.n > 0 && pfs_max64(target->near, c.range.first) < out->lsn)
        *out = (struct pfs_target_found){.lsn = pfs_max64(target->near, c.range.first)};
    out->approximate = c.approximate;
    return !err && c.n == 0 && *c.why.s ? pfs_fail(PFS_ERANGE, "%s", c.why.s) : err;
}

/* Go back from a state in which a cluster lacks a segment that Postgres is replacing. A state that
 * can't be read stays, since the search may not need it. */
static int go_before_removals(const struct pfs_history *h, const char *path, pfs_lsn *state)
{
    struct dirs dirs = {0};
    pfs_lsn before = *state;
    int err = *state > h->first ? list_dirs(h, *state, path, &dirs) : 0;

    for (size_t i = 0; i < dirs.n && !err; i++) {
        const struct pfs_pg_lifetime life = {.history = *h, .data = dirs.all[i]};

        err = pfs_pg_state_before_removal(&life, &before);
    }
    free(dirs.all);
    if (!err)
        *state = before;
    return pfs_target_is_unreadable(err) ? 0 : err;
}

int pfs_pg_points_find(const struct pfs_history *h, const struct pfs_target *target,
                       struct pfs_target_found *out)
{
    struct pfs_history whole = *h;
    struct pfs_target moved = *target;
    int err = go_before_removals(h, target->dir, &whole.last);

    *out = (struct pfs_target_found){0};
    if (!err && (target->kind == PFS_TARGET_TIME || target->kind == PFS_TARGET_SOURCE_TIME))
        err = go_before_removals(h, target->dir, &moved.near);
    moved.before = pfs_min64(moved.before, moved.near);
    return err ? err : find_point(&whole, &moved, out);
}
