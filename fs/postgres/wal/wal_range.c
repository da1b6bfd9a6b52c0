#include "fs/postgres/wal/wal_range.h"

#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/postgres/pgfiles.h"
#include "fs/postgres/wal/wal_read_ahead.h"
#include "fs/tree/named_files.h"

#define FIRST_XID   3
#define DEPTH_MAX   256
#define CHECK_BYTES (1 << 20) /* bytes of WAL between two checks of the clock */
#define PROGRESS_NS (PFS_NS_PER_S / 5)
#define MARGIN_S    2 /* pg_control has whole seconds, rounded down, from a coarser clock */

/* --- which cluster ---------------------------------------------------------------------------- */

struct entry {
    uint64_t ino;
    char name[NAME_MAX + 1];
};

/* Complete an entry of which the name or the inode is known. */
static int match_entry(void *entry, const char *name, const struct pfs_attr *attr, uint64_t off)
{
    struct entry *e = entry;

    (void)off;
    if (*e->name ? strcmp(name, e->name) != 0 : attr->ino != e->ino)
        return 0;
    e->ino = attr->ino;
    snprintf(e->name, sizeof(e->name), "%s", name);
    return 1;
}

static int find_entry(struct pfs_tree *tree, uint64_t dir, struct entry *e)
{
    struct pfs_handle *handle;
    int err = pfs_tree_open_dir(tree, dir, &handle);

    if (err)
        return err;
    err = pfs_tree_readdir(tree, handle, 0, false, match_entry, e);
    pfs_tree_release(tree, handle);
    return err;
}

static int path_of(struct pfs_tree *tree, uint64_t dir, struct pfs_path *out)
{
    int err = 0;

    *out = pfs_path("%s", dir == PFS_ROOT_INO ? "/" : "");
    for (unsigned i = 0; dir != PFS_ROOT_INO && i < DEPTH_MAX && !err; i++) {
        struct entry parent = {.name = ".."}, own = {.ino = dir};

        if (!(err = find_entry(tree, dir, &parent)) && !(err = find_entry(tree, parent.ino, &own)))
            *out = pfs_path("/%s%s", own.name, out->s);
        dir = parent.ino;
    }
    return err;
}

struct choice {
    const struct pfs_history *history;
    uint64_t found[2]; /* the first clusters */
    bool lacks_wal;
};

static int see_dir(void *ctx, uint64_t dir)
{
    struct choice *c = ctx;
    const struct pfs_pg_lifetime life = {*c->history, dir, 0};
    struct pfs_pg_cluster_state s;
    const int err = pfs_pg_cluster_state_open(&life, c->history->last, &s);

    if (s.exists && dir != c->found[0])
        c->found[c->found[0] != 0] = dir;
    c->lacks_wal |= s.lacks_wal;
    pfs_pg_cluster_state_close(&s);
    return err;
}

static int choose(const struct pfs_history *h, const char *dir, struct pfs_pg_wal_range *r)
{
    struct choice c = {.history = h};
    struct pfs_path other;
    struct pfs_tree *tree;
    int err = pfs_history_open(h, h->last, &tree);

    if (err)
        return err;
    err = pfs_pgfiles_each_dir(tree, see_dir, &c);
    r->has_siblings = c.found[1] != 0;
    if (!err && dir)
        err = pfs_pg_find_path(tree, PFS_ROOT_INO, dir, &c.found[0]);
    if (!err && c.found[0])
        err = pfs_pg_wal_history_open(h, c.found[0], h->last, &r->wal);
    if (!err && !r->wal.last.exists)
        err = c.lacks_wal ? pfs_fail(PFS_ENOENT, "the cluster's pg_wal is outside the branch")
                          : pfs_fail(PFS_ENOENT,
                                     "there is no Postgres cluster with its WAL%s%s; if it was "
                                     "removed, name an earlier point, such as main@-1h",
                                     dir ? " in " : "", dir ? dir : "");
    if (!err)
        err = path_of(tree, c.found[0], &r->dir);
    if (!err && !dir && r->has_siblings && !(err = path_of(tree, c.found[1], &other)))
        err = pfs_fail(PFS_EINVAL,
                       "there are several clusters, such as %s and %s: choose one with --pgdata",
                       r->dir.s + (r->dir.s[1] != '\0'), other.s + 1);
    pfs_history_close(h, tree);
    return err;
}

/* --- the two ends ----------------------------------------------------------------------------- */

static int open_state(struct pfs_pg_wal_range *r, pfs_lsn state, struct pfs_pg_cluster_state *s)
{
    const int err = pfs_pg_cluster_state_open(&r->wal.life, state, s);

    if (err || s->exists)
        return err;
    return pfs_fail(PFS_ERANGE, "the cluster's state at LSN %s is no longer kept; try again",
                    pfs_lsn_print(state).s);
}

static int always(struct pfs_pg_cluster_state *s, uint64_t unused, bool *passes)
{
    (void)s, (void)unused;
    *passes = true;
    return 0;
}

/* initdb runs no postmaster. */
static int had_postmaster(struct pfs_pg_cluster_state *s, uint64_t unused, bool *passes)
{
    (void)unused;
    *passes = false;
    return pfs_named_has(s->tree, s->of->data, "postmaster.opts", passes);
}

static uint64_t stamp_of(const struct pfs_pg_control *control)
{
    return control->checkpoint + (uint64_t)control->written_s;
}

static int has_run_since(struct pfs_pg_cluster_state *s, uint64_t stamp, bool *passes)
{
    bool is_backup = false;
    const int err = pfs_named_has(s->tree, s->of->data, "backup_label", &is_backup);

    *passes = s->runs || (!is_backup && stamp_of(&s->control) != stamp);
    return err;
}

/* Leave out the time in which the cluster was being made, or copied here. */
static int find_first(struct pfs_pg_wal_range *r)
{
    struct pfs_pg_cluster_state s = {0};
    int err = pfs_pg_wal_history_first(&r->wal, always, 0, &r->first_state);

    if (!err && !(err = open_state(r, r->first_state, &s)))
        err = s.next_xid <= FIRST_XID
                  ? pfs_pg_wal_history_first(&r->wal, had_postmaster, 0, &r->first_state)
              : s.runs ? 0
                       : pfs_pg_wal_history_first(&r->wal, has_run_since, stamp_of(&s.control),
                                                  &r->first_state);
    pfs_pg_cluster_state_close(&s);
    if (!r->first_state)
        r->first_state = r->wal.life.history.last;
    if (!err && !(err = open_state(r, r->first_state, &s)))
        err = pfs_pg_wal_end(&s.wal, s.control.redo, &r->first);
    pfs_pg_cluster_state_close(&s);
    r->first = pfs_min64(r->first, r->end);
    return err;
}

static int find_end(struct pfs_pg_wal_range *r, const struct pfs_cut *cut)
{
    struct pfs_pg_cluster_state *s = &r->wal.last;
    uint64_t ino = 0;
    int err = pfs_pg_wal_end(&s->wal, s->control.redo, &r->end);

    if (!err && cut->ino)
        err = pfs_pg_cluster_state_segment(s, r->end - 1, &ino);
    if (ino && ino == cut->ino)
        r->end = pfs_min64(r->end, s->file_lsn + cut->offset);
    return err;
}

int pfs_pg_wal_range_open(struct pfs_volume *vol, const struct pfs_point *point, const char *dir,
                          struct pfs_pg_wal_range *out)
{
    struct pfs_history h = {.volume = vol, .branch = point->branch};
    struct pfs_store *view;
    bool follows;
    int err;

    *out = (struct pfs_pg_wal_range){0};
    if ((err = pfs_volume_horizon(vol, h.branch, &h.first)) ||
        (err = pfs_volume_at(vol, h.branch, point->lsn, &view)))
        return err;
    h.last = pfs_store_head(view);
    h.first = pfs_min64(pfs_max64(h.first, PFS_LSN_FIRST), h.last);
    err = choose(&h, dir, out);
    pfs_volume_put(vol, view);
    if (!err)
        err = pfs_pg_cluster_state_check_version(&out->wal.last);
    if (!err && !out->wal.last.next_xid)
        err = pfs_fail(PFS_ENOTSUP, "transactions are found only in Postgres 12 and later");
    if (!err && !(err = pfs_pg_cluster_state_follows(&out->wal.last, &follows, &out->mark)))
        err = find_end(out, &point->cut);
    return err ? err : find_first(out);
}

void pfs_pg_wal_range_close(struct pfs_pg_wal_range *r)
{
    pfs_pg_wal_history_close(&r->wal);
}

/* --- where to begin --------------------------------------------------------------------------- */

/* Take the checkpoint of the last state that doesn't pass a test. */
static int start_before(struct pfs_pg_wal_range *r, pfs_pg_state_test *test, uint64_t what,
                        struct pfs_pg_walk_start *out)
{
    struct pfs_pg_cluster_state s = {0};
    pfs_lsn state;
    int err = pfs_pg_wal_history_first(&r->wal, test, what, &state);

    state = state ? pfs_max64(state - 1, r->first_state) : r->wal.life.history.last;
    if (!err)
        err = open_state(r, state, &s);
    *out = (struct pfs_pg_walk_start){state, s.control.redo, s.next_xid};
    pfs_pg_cluster_state_close(&s);
    if (!err && state > r->first_state)
        err = pfs_pg_wal_history_first(&r->wal, pfs_pg_wal_history_is_past, out->redo, &out->state);
    out->state = pfs_max64(out->state, r->first_state);
    return err;
}

static int has_begun(struct pfs_pg_cluster_state *s, uint64_t xid, bool *passes)
{
    *passes = s->next_xid > xid;
    return 0;
}

int pfs_pg_wal_range_before_xid(struct pfs_pg_wal_range *r, uint64_t xid,
                                struct pfs_pg_walk_start *out)
{
    return start_before(r, has_begun, xid, out);
}

int pfs_pg_wal_range_before_lsn(struct pfs_pg_wal_range *r, pfs_lsn lsn,
                                struct pfs_pg_walk_start *out)
{
    return start_before(r, pfs_pg_wal_history_has, lsn + 1, out);
}

static int was_written_since(struct pfs_pg_cluster_state *s, uint64_t time_s, bool *passes)
{
    *passes = (uint64_t)s->control.written_s + MARGIN_S >= time_s;
    return 0;
}

int pfs_pg_wal_range_before_time(struct pfs_pg_wal_range *r, uint64_t time_ns,
                                 struct pfs_pg_walk_start *out)
{
    return start_before(r, was_written_since, time_ns / PFS_NS_PER_S, out);
}

/* --- walking ---------------------------------------------------------------------------------- */

struct walk {
    struct pfs_pg_wal_range *range;
    pfs_lsn from, until, reached, check_at;
    pfs_pg_record_cb *cb;
    void *ctx;
    int result; /* of a callback */
};

static int tell_progress(struct walk *w)
{
    struct pfs_pg_wal_range *r = w->range;
    const uint64_t now_ns = pfs_mono_ns();

    w->check_at = w->reached + CHECK_BYTES;
    if (!r->progress || now_ns - r->told_ns < PROGRESS_NS)
        return 0;
    r->told_ns = now_ns;
    return r->progress(r->ctx, pfs_min64(w->reached, w->until) - w->from, w->until - w->from);
}

static int see_record(void *ctx, const struct pfs_pg_record *record)
{
    struct walk *w = ctx;

    w->reached = record->next;
    if (record->lsn >= w->until || record->end > w->range->end)
        return 1;
    w->result = w->cb(w->ctx, record);
    if (!w->result && w->reached >= w->check_at)
        w->result = tell_progress(w);
    return w->result || w->reached >= w->until;
}

int pfs_pg_wal_range_walk(struct pfs_pg_wal_range *r, pfs_lsn from, pfs_lsn until,
                          pfs_pg_record_cb *cb, void *ctx)
{
    struct walk w = {r, from, pfs_min64(until, r->end), from, from + CHECK_BYTES, cb, ctx, 0};
    const int err =
        from < w.until ? pfs_pg_wal_read_ahead(&r->wal, from, w.until, see_record, &w) : 0;

    r->read_bytes += w.reached - from;
    if (w.result || (err < 0 && err != PFS_ENOENT))
        return w.result ? w.result : err;
    if (w.reached >= w.until)
        return 0;
    return pfs_fail(PFS_ERANGE,
                    "the WAL can't be read beyond %s: it is damaged, was reset, or is no longer "
                    "kept there. Begin at a later time",
                    pfs_lsn_print(w.reached).s);
}
