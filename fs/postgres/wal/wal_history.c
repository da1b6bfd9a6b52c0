#include "fs/postgres/wal/wal_history.h"

#include "base/cancel.h"
#include "fs/postgres/wal/restored_segments.h"

#define REACHED 1 /* ends a walk */

/* --- searching states ------------------------------------------------------------------------- */

struct search {
    const struct pfs_pg_lifetime *life;
    pfs_pg_state_test *test; /* NULL: whether the cluster is gone */
    uint64_t what;
};

static int try_state(void *ctx, pfs_lsn lsn, bool *passes)
{
    const struct search *search = ctx;
    struct pfs_pg_cluster_state s;
    int err = pfs_pg_cluster_state_open(search->life, lsn, &s);

    *passes = !search->test && !s.exists;
    if (!err && search->test && s.exists)
        err = search->test(&s, search->what, passes);
    pfs_pg_cluster_state_close(&s);
    return err;
}

/* A state that lacks a segment for a moment may fail a test that earlier ones pass. */
static int bisect(struct pfs_pg_wal_history *w, struct search *search, pfs_lsn *out)
{
    for (;;) {
        bool passes = false;
        pfs_lsn previous;
        int err = pfs_history_bisect(w->life.history.first, out, try_state, search);

        if (!err)
            err = pfs_pg_state_before(&w->life, *out, &previous);
        if (!err && previous + 1 < *out)
            err = try_state(search, previous, &passes);
        if (err || !passes)
            return err;
        *out = previous;
    }
}

int pfs_pg_wal_history_first(struct pfs_pg_wal_history *w, pfs_pg_state_test *test, uint64_t what,
                             pfs_lsn *out)
{
    const struct pfs_history *h = &w->life.history;
    struct search search = {&w->life, test, what};
    bool passes;
    int err = test(&w->last, what, &passes);

    *out = 0;
    if (err || !passes)
        return err;
    err = try_state(&search, h->first, &passes);
    *out = passes ? h->first : h->last;
    return err || passes ? err : bisect(w, &search, out);
}

static int stop_at(void *end, const struct pfs_pg_record *record)
{
    return record->end >= *(pfs_lsn *)end ? REACHED : 0;
}

int pfs_pg_wal_history_has(struct pfs_pg_cluster_state *s, uint64_t end, bool *has)
{
    pfs_lsn from;
    int err;

    *has = end <= s->control.checkpoint;
    if (*has)
        return 0;
    err = pfs_pg_wal_seek(&s->wal, s->control.redo, end, &from);
    if (!err && from)
        err = pfs_pg_wal_read(&s->wal, from, stop_at, &end);
    *has = err == REACHED;
    return *has ? 0 : err;
}

int pfs_pg_wal_history_is_past(struct pfs_pg_cluster_state *s, uint64_t lsn, bool *is_past)
{
    *is_past = s->control.redo >= lsn;
    return 0;
}

int pfs_pg_wal_history_before(struct pfs_pg_wal_history *w, pfs_lsn state,
                              struct pfs_pg_cluster_state *out)
{
    pfs_lsn previous;
    int err = pfs_pg_state_before(&w->life, state, &previous);

    *out = (struct pfs_pg_cluster_state){0};
    if (!err)
        err = pfs_pg_cluster_state_open(&w->life, previous, out);
    if (err || out->exists)
        return err;
    pfs_pg_cluster_state_close(out);
    err = pfs_pg_cluster_state_open(&w->life, state, out);
    return err || out->exists ? err : pfs_fail(PFS_ERANGE, "that state is no longer kept");
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Open the last state whose recovery would begin before `end`, the end of a segment. The next one
 * has a later checkpoint, so all segments before that checkpoint's are complete here. */
static int open_older(struct pfs_pg_wal_history *w, pfs_lsn end)
{
    const uint32_t segment_bytes = w->wal.shape.segment_bytes;
    pfs_lsn next;
    int err = pfs_pg_wal_history_first(w, pfs_pg_wal_history_is_past, end, &next);

    pfs_pg_cluster_state_close(&w->older);
    if (!err)
        err = pfs_pg_cluster_state_open(&w->life, next, &w->older);
    w->older_from = end - segment_bytes;
    w->older_to = w->older.control.redo - w->older.control.redo % segment_bytes;
    pfs_pg_cluster_state_close(&w->older);
    return err ? err : pfs_pg_wal_history_before(w, next, &w->older);
}

static int read_wal(void *history, pfs_lsn lsn, void *buf, size_t size, size_t *got)
{
    struct pfs_pg_wal_history *w = history;
    const pfs_lsn end = lsn - lsn % w->wal.shape.segment_bytes + w->wal.shape.segment_bytes;
    struct pfs_pg_cluster_state *s = end > w->last.control.redo ? &w->last : &w->older;
    int err = pfs_canceled();

    *got = 0;
    if (!err && s == &w->older && (!s->exists || lsn < w->older_from || lsn >= w->older_to))
        err = open_older(w, end);
    return err ? err : s->wal.read(s->wal.ctx, lsn, buf, size, got);
}

int pfs_pg_wal_history_open(const struct pfs_history *h, uint64_t data, pfs_lsn at,
                            struct pfs_pg_wal_history *out)
{
    struct search gone = {.life = &out->life};
    pfs_lsn *last = &out->life.history.last;
    bool is_gone;
    int err;

    *out = (struct pfs_pg_wal_history){.life = {.history = *h, .data = data}};
    err = pfs_pg_cluster_state_open(&out->life, at, &out->last);
    if (err || !out->last.exists)
        return err;
    out->life.system_id = out->last.control.system_id;
    out->wal = (struct pfs_pg_wal_source){out->last.wal.shape, read_wal, out};
    if (at == *last)
        return 0;
    pfs_pg_cluster_state_close(&out->last);
    err = try_state(&gone, *last, &is_gone);
    if (!err && is_gone) {
        err = pfs_history_bisect(at, last, try_state, &gone);
        --*last;
    }
    return err ? err : pfs_pg_cluster_state_open(&out->life, *last, &out->last);
}

void pfs_pg_wal_history_close(struct pfs_pg_wal_history *w)
{
    pfs_pg_cluster_state_close(&w->older);
    pfs_pg_cluster_state_close(&w->last);
}
