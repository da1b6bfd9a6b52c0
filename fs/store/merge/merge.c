#include "fs/store/merge/merge.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/cancel.h"
#include "fs/store/layer/layer_format.h"
#include "fs/store/merge/repack.h"

#define TOMBS_MAX 64 /* successive deletes of one key, held back until an older version is kept */

struct merge {
    const struct pfs_merge_config *config;
    struct pfs_merge_stats *stats;
    struct pfs_run_cursor *cursors;
    struct pfs_repack *repack;
    struct pfs_key key; /* the last version's */
    bool started;
    pfs_lsn newer;   /* LSN of that version; PFS_LSN_MAX: the key has had none yet */
    bool collects;   /* only the last run is written again */
    bool based;      /* a delta that stays is based on the key's next version to be emitted */
    bool dead_delta; /* the last version was a dropped delta of a hidden page */
    const struct pfs_layer *damaged; /* the layer in which the key has met damage, or NULL */
    struct pfs_version tombs[TOMBS_MAX];
    unsigned n_tombs;
};

/* --- output ----------------------------------------------------------------------------------- */

int pfs_merge_refuse_loss(const char *where)
{
    return pfs_fail(PFS_ECORRUPT,
                    "%s: a damaged block has versions that are still needed. Repair it from a "
                    "backup (see DAMAGE in pagefs(7)), or give them up with "
                    "`pagefs gc --ignore damage`",
                    where);
}

static int sink(struct merge *m, const struct pfs_version *v)
{
    if (m->damaged && v->kind == PFS_KIND_LOST) {
        if (m->config->sink && !m->config->accepts_loss)
            return pfs_merge_refuse_loss(pfs_layer_name(m->damaged));
        m->stats->has_lost = true;
        if (m->config->sink && m->config->gives_up)
            m->config->gives_up(m->config->ctx, m->damaged);
    }
    m->stats->bytes_out += PFS_LAYER_ENTRY_BYTES + v->len;
    return m->config->sink ? m->config->sink(m->config->ctx, v) : 0;
}

static int sink_tombs(struct merge *m)
{
    int err = 0;

    for (unsigned i = 0; i < m->n_tombs && !err; i++)
        err = sink(m, &m->tombs[i]);
    m->n_tombs = 0;
    return err;
}

/* Deletes at the bottom are held back: they are needed only if something older is kept, or if a
 * delta is based on them. */
static int emit(void *ctx, const struct pfs_version *v)
{
    struct merge *m = ctx;
    bool tomb = v->kind == PFS_KIND_DELETE && !m->based && m->config->bottom &&
                v->lsn <= m->config->retain->horizon;
    int err = 0;

    m->based = v->kind == PFS_KIND_DELTA;
    if (!tomb || m->n_tombs == TOMBS_MAX)
        err = sink_tombs(m);
    if (err || !tomb)
        return err ? err : sink(m, v);
    m->tombs[m->n_tombs++] = *v;
    return 0;
}

static int below(void *ctx, const struct pfs_key *key, pfs_lsn lsn, void *page)
{
    struct merge *m = ctx;

    return m->config->below(m->config->ctx, key, lsn, page);
}

/* --- one key ---------------------------------------------------------------------------------- */

static int end_key(struct merge *m)
{
    int err = 0;

    if (m->started && m->key.type == PFS_KEY_PAGE)
        err = pfs_repack_end(m->repack);
    m->n_tombs = 0;
    m->based = false;
    m->stats->dead_chains += m->dead_delta;
    m->dead_delta = false;
    m->damaged = NULL;
    m->newer = PFS_LSN_MAX;
    return err;
}

/* Only the last run is collected. For a key in it, find the next newer version in the other runs:
 * the oldest one in the nearest run that has any. If it is a delta, or a lost version that may have
 * been one, it is based on the last run's newest version. */
static int find_newer_version(struct merge *m, const struct pfs_key *key)
{
    int err = 0;

    for (unsigned i = m->config->n_runs - 1; i-- > 0 && m->newer == PFS_LSN_MAX && !err;) {
        struct pfs_layer *layer = pfs_run_find(m->config->runs[i], key);
        struct pfs_run_cursor *cur = &m->cursors[i];

        if (!layer || !pfs_layer_may_have(layer, key))
            continue;
        err = pfs_run_cursor_seek(cur, key, PFS_LSN_MAX);
        while (!err && pfs_run_cursor_valid(cur) && pfs_key_cmp(&cur->in.at.key, key) == 0) {
            m->newer = cur->in.at.lsn;
            m->based = cur->in.at.kind == PFS_KIND_DELTA || cur->in.at.kind == PFS_KIND_LOST;
            err = pfs_run_cursor_next(cur);
        }
    }
    m->based |= err == PFS_ECORRUPT; /* the block may have a delta, and may be repaired */
    return err == PFS_ECORRUPT ? 0 : err;
}

static int is_kept(struct merge *m, const struct pfs_version *v, bool *keep)
{
    const struct pfs_merge_config *c = m->config;
    bool hidden = false;
    int err = 0;

    *keep = pfs_retain_needs(c->retain, v->lsn, m->newer);
    if (*keep && v->key.type == PFS_KEY_PAGE && c->hidden)
        err = c->hidden(c->ctx, v, m->newer, m->newer == PFS_LSN_MAX, &hidden);
    *keep = *keep && !hidden;
    return err;
}

/* Whether a deletion or truncation hides a version, and so all deltas that are based on it. */
static int is_chain_hidden(struct merge *m, const struct pfs_version *v, bool *hidden)
{
    const struct pfs_merge_config *c = m->config;

    *hidden = false;
    if (v->key.type != PFS_KEY_PAGE || !c->hidden)
        return 0;
    return c->hidden(c->ctx, v, PFS_LSN_MAX, false, hidden);
}

static int check_stop(const struct merge *m)
{
    if (m->config->stop && *m->config->stop)
        return pfs_fail(PFS_EBUSY, "merging was stopped");
    return pfs_canceled();
}

/* Count a version that is read. Returns false if it lies above the ceiling. */
static bool admit(struct merge *m, const struct pfs_version *v)
{
    m->stats->bytes_in += PFS_LAYER_ENTRY_BYTES + v->len;
    return !pfs_above_ceiling(m->config->retain->ceiling, v->key.type, v->lsn);
}

static int take(struct merge *m, const struct pfs_layer_cursor *cur)
{
    const struct pfs_version *v = &cur->at;
    bool keep = false, hidden = false;
    int err = check_stop(m);

    if (err || m->config->is_verbatim)
        return err ? err : sink(m, v);
    if (!admit(m, v))
        return 0;
    if (m->config->tick)
        m->config->tick(m->config->ctx);
    if (!m->started || pfs_key_cmp(&v->key, &m->key) != 0) {
        err = end_key(m);
        m->key = v->key;
        m->started = true;
        if (!err && m->collects)
            err = find_newer_version(m, &v->key);
        if (!err && m->based && m->config->is_lookup)
            err = is_chain_hidden(m, v, &hidden);
        keep = m->based && !hidden; /* whatever the rule says */
    }
    if (!err && !keep)
        err = is_kept(m, v, &keep);
    m->dead_delta = false;
    if (!err && !keep && m->collects && v->kind == PFS_KIND_DELTA)
        err = is_chain_hidden(m, v, &m->dead_delta);
    m->newer = v->lsn;
    if (cur->in_damage)
        m->damaged = cur->layer;
    if (err)
        return err;
    if (v->key.type == PFS_KEY_PAGE)
        err = pfs_repack_add(m->repack, v, keep);
    else if (keep)
        err = emit(m, v);
    if (err == PFS_ECORRUPT && v->key.type == PFS_KEY_PAGE)
        err = pfs_context(err, "inode %" PRIu64 " page %" PRIu64 " at LSN %s", v->key.a, v->key.b,
                          pfs_lsn_print(v->lsn).s);
    return err;
}

/* --- beginning and end ------------------------------------------------------------------------ */

/* Emit the last key unless err is set, and free everything. */
static int finish(struct merge *m, int err)
{
    if (!err)
        err = end_key(m);
    for (unsigned i = 0; m->cursors && i < m->config->n_runs; i++)
        pfs_run_cursor_release(&m->cursors[i]);
    free(m->cursors);
    pfs_repack_destroy(m->repack);
    free(m);
    return err;
}

static int create(const struct pfs_merge_config *config, struct pfs_merge_stats *stats,
                  bool collects, struct merge **out)
{
    struct merge *m = calloc(1, sizeof(*m));
    const struct pfs_repack_config repack = {.page_size = config->page_size,
                                             .only_shrink = collects,
                                             .emit = emit,
                                             .below = below,
                                             .ctx = m};
    int err;

    if (!m)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    m->config = config;
    m->stats = stats;
    m->collects = collects;
    m->cursors = calloc(config->n_runs, sizeof(*m->cursors));
    err =
        m->cursors ? pfs_repack_create(&repack, &m->repack) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err)
        (void)finish(m, err);
    else
        *out = m;
    return err;
}

/* --- merging all runs ------------------------------------------------------------------------- */

/* Pass on the result of moving a cursor. */
static int note_stuck(struct merge *m, const struct pfs_run_cursor *cur, int err)
{
    if (err == PFS_ECORRUPT && cur->in.in_damage)
        m->stats->stuck = (struct pfs_run_span){cur->run->from, cur->run->to};
    return err;
}

static int open_cursors(struct merge *m)
{
    const struct pfs_merge_config *c = m->config;
    const struct pfs_key first = c->first ? *c->first : (struct pfs_key){0};
    int err = 0;

    for (unsigned i = 0; i < c->n_runs && !err; i++) {
        pfs_run_cursor_init(&m->cursors[i], c->runs[i], !c->is_lookup);
        m->cursors[i].extents = &c->extents;
        err = pfs_run_cursor_seek(&m->cursors[i], &first, PFS_LSN_MAX);
        err = note_stuck(m, &m->cursors[i], err);
    }
    return err;
}

/* The cursor with the smallest key. Runs are ordered newest first, so among versions of one key,
 * the newest comes first. */
static struct pfs_run_cursor *smallest(struct merge *m)
{
    struct pfs_run_cursor *best = NULL;

    for (unsigned i = 0; i < m->config->n_runs; i++) {
        struct pfs_run_cursor *cur = &m->cursors[i];

        if (pfs_run_cursor_valid(cur) &&
            (!best || pfs_key_cmp(&cur->in.at.key, &best->in.at.key) < 0))
            best = cur;
    }
    return best;
}

int pfs_merge(const struct pfs_merge_config *config, struct pfs_merge_stats *stats)
{
    struct pfs_run_cursor *cur;
    struct merge *m;
    int err = create(config, stats, false, &m);

    if (err)
        return err;
    err = open_cursors(m);
    while (!err && (cur = smallest(m)) != NULL) {
        if (config->end && pfs_key_cmp(&cur->in.at.key, config->end) >= 0)
            break;
        err = take(m, &cur->in);
        if (!err)
            err = note_stuck(m, cur, pfs_run_cursor_next(cur));
    }
    return finish(m, err);
}

/* --- collecting one run ----------------------------------------------------------------------- */

int pfs_merge_collect(const struct pfs_merge_config *config, const struct pfs_key *first,
                      const struct pfs_key *last, struct pfs_merge_stats *stats)
{
    struct pfs_run_cursor *cur;
    struct merge *m;
    int err = create(config, stats, true, &m);

    if (err)
        return err;
    for (unsigned i = 0; i < config->n_runs; i++)
        pfs_run_cursor_init(&m->cursors[i], config->runs[i],
                            i + 1 == config->n_runs && !config->is_lookup);
    cur = m->cursors + config->n_runs - 1;
    cur->extents = &config->extents;
    err = pfs_run_cursor_seek(cur, first, PFS_LSN_MAX);
    while (!err && pfs_run_cursor_valid(cur) && pfs_key_cmp(&cur->in.at.key, last) <= 0) {
        err = take(m, &cur->in);
        if (!err)
            err = pfs_run_cursor_next(cur);
    }
    return finish(m, err);
}
