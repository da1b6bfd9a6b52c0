/* Limits how many stores a read searches.
 *
 * What a branch hasn't written is read from its parent, then from the parent's parent, and so on.
 * Each restore, reset and fail-over makes this chain longer. When it gets too long, one of its
 * stores copies what its nearest few ancestors wrote, as its own oldest run, and reads skip those
 * ancestors from then on (`below` in struct pfs_source_set). The part of the chain with the least
 * data is chosen. So a large old branch isn't copied, and all branches above the copy profit from
 * it.
 *
 * A copy has the newest version of each key at the fork. It is used at the fork and later; earlier
 * states are still read from the ancestors. The ancestors keep their data until they are deleted
 * and pruned (store_prune.h). */
#include <stdlib.h>

#include "base/array.h"
#include "fs/store/layer/layer_format.h"
#include "fs/store/merge/store_merge.h"

#define PIECE_BYTES ((uint64_t)16 << 20) /* a scan holds on to layers and journal for that long */

/* --- choosing what to copy -------------------------------------------------------------------- */

/* A store that a read may search. */
struct link {
    struct pfs_store *store;
    uint64_t bytes; /* of the versions that it adds, before compression; at most */
    pfs_lsn from;   /* they are newer than this */
};

static struct link measure_link(const struct pfs_walk *walk)
{
    const struct pfs_source_set *sources = walk->sources;
    const pfs_lsn flushed = pfs_memtable_start(sources->memtables[sources->n_memtables - 1]->mt);
    struct link link = {.store = walk->store, .from = sources->below_lsn};

    for (unsigned i = 0; i < sources->n_runs; i++)
        if (sources->runs[i]->from < walk->lsn)
            link.bytes += sources->runs[i]->raw_bytes;
    if (walk->lsn > flushed)
        link.bytes += walk->lsn - flushed;
    return link;
}

/* List the stores that a read of s may search, newest first. The caller frees *out. */
static int chain_of(struct pfs_store *s, struct link **out, unsigned *n_out)
{
    struct pfs_walk walk;
    bool more = true;
    int err = 0;

    *out = NULL;
    *n_out = 0;
    for (pfs_walk_begin(&walk, s, PFS_LSN_MAX); more && !err; more = pfs_walk_up(&walk)) {
        if (!walk.sources) /* a view has nothing of its own */
            continue;
        err = pfs_array_grow(out, *n_out, 1, sizeof(**out));
        if (!err)
            (*out)[(*n_out)++] = measure_link(&walk);
    }
    pfs_walk_end(&walk);
    return err;
}

unsigned pfs_store_chain(struct pfs_store *s)
{
    struct pfs_walk walk;
    unsigned n = 0;

    pfs_walk_begin(&walk, s, PFS_LSN_MAX);
    do {
        n += walk.sources != NULL;
    } while (pfs_walk_up(&walk));
    pfs_walk_end(&walk);
    return n;
}

/* Find the `count` successive stores that add the least, but neither the first nor the last one. */
static unsigned cheapest(const struct link *chain, unsigned n, unsigned count)
{
    uint64_t least = UINT64_MAX;
    unsigned best = 1;

    for (unsigned i = 1; i + count < n; i++) {
        uint64_t bytes = 0;

        for (unsigned k = 0; k < count; k++)
            bytes += chain[i + k].bytes;
        if (bytes <= least) { /* further down, a copy serves more branches */
            least = bytes;
            best = i;
        }
    }
    return best;
}

void pfs_store_shorten_chain(struct pfs_store *s, unsigned max)
{
    struct pfs_store *above;
    struct link *chain;
    bool busy = false;
    unsigned n, at;

    if (chain_of(s, &chain, &n) == 0 && n > max) {
        for (unsigned i = 0; i < n; i++)
            busy |= chain[i].store->inherit_from != 0;
        at = cheapest(chain, n, n - max);
        above = chain[at - 1].store;
        if (!busy) {
            above->inherit_from = chain[at + n - max - 1].from;
            pfs_store_compact_kick(above);
        }
    }
    free(chain);
}

/* --- copying ---------------------------------------------------------------------------------- */

/* What is copied from: an ancestor, as it was at `lsn`. */
struct source {
    struct pfs_store *store;
    pfs_lsn lsn;
    struct pfs_merge_job *job;
    const struct pfs_merge_config *config;
    struct pfs_key last; /* if `any`, the last key that was processed; else the first to process */
    bool any;
    struct pfs_buf data;
};

/* Get the newest version of a page, as a whole page. *skip: it isn't visible any more, so it was
 * collected, or needn't be copied. That includes a delta whose base was pruned (store_prune.h). */
static int get_page(struct source *from, struct pfs_version *v, bool *skip)
{
    int err = 0;

    if (from->config->hidden)
        err = from->config->hidden(from->config->ctx, v, PFS_LSN_MAX, true, skip);
    if (err || *skip || v->kind == PFS_KIND_DELETE)
        return err;
    from->data.len = 0;
    err = pfs_store_newest(from->store, &v->key, from->lsn, &from->data, v);
    if (err == PFS_ECORRUPT && pfs_store_lacks_base(from->store, &v->key, from->lsn))
        err = PFS_ENOENT;
    if (err == PFS_ENOENT || (!err && v->lsn <= from->job->from)) {
        *skip = true;
        return 0;
    }
    if (v->kind == PFS_KIND_DELTA)
        v->kind = PFS_KIND_VALUE;
    v->depth = 0;
    return err;
}

static int copy(struct source *from, struct pfs_version v, uint64_t *bytes)
{
    struct pfs_merge_stats *stats = &from->job->stats;
    bool skip = false;
    int err = 0;

    if (v.key.type == PFS_KEY_PAGE)
        err = get_page(from, &v, &skip);
    if (!err && !skip)
        err = pfs_merge_job_write(from->job, &v);
    *bytes += PFS_LAYER_ENTRY_BYTES + v.len;
    stats->bytes_in += PFS_LAYER_ENTRY_BYTES + v.len;
    stats->bytes_out += skip ? 0 : PFS_LAYER_ENTRY_BYTES + v.len;
    return err;
}

/* Copy some keys after the last one. Returns PFS_ENOENT when there are no more. */
static int copy_piece(struct source *from)
{
    const struct pfs_key end = {.type = UINT8_MAX, .a = UINT64_MAX, .b = UINT64_MAX};
    uint64_t bytes = 0;
    struct pfs_version v;
    struct pfs_scan *scan;
    int err =
        pfs_scan_changes_begin(from->store, &from->last, &end, from->job->from, from->lsn, &scan);

    if (err)
        return err;
    while (!err && bytes < PIECE_BYTES && (err = pfs_scan_next(scan, &v)) == 0) {
        if (from->any && pfs_key_cmp(&v.key, &from->last) == 0)
            continue;
        if (*from->config->stop)
            err = pfs_fail(PFS_EBUSY, "merging was stopped");
        if (!err)
            err = copy(from, v, &bytes);
        from->last = v.key;
        from->any = true;
    }
    pfs_scan_end(scan);
    return err;
}

int pfs_inherit_copy(struct pfs_merge_job *j, struct pfs_key first)
{
    const struct pfs_merge_config config = pfs_merge_job_config(j);
    struct pfs_source_set *sources = pfs_store_sources(j->s);
    struct source from = {.store = sources->below,
                          .lsn = sources->below_lsn,
                          .job = j,
                          .config = &config,
                          .last = first};
    int err;

    pfs_source_set_put(sources); /* only this thread changes what is below */
    pfs_buf_init(&from.data, PFS_RECORD_MAX);
    do {
        err = copy_piece(&from);
    } while (!err);
    pfs_buf_release(&from.data);
    return err == PFS_ENOENT ? 0 : err;
}

/* --- upkeep ----------------------------------------------------------------------------------- */

/* The range of the copy that was begun, or else requested. Returns false if there is none. */
static bool wanted(struct pfs_store *s, bool *begun, pfs_lsn *from, pfs_lsn *to)
{
    pfs_merge_lock_manifest(s);
    *begun = pfs_manifest_copies(&s->manifest);
    *from = *begun ? s->manifest.merge->from : s->inherit_from;
    *to = pfs_manifest_begin(&s->manifest);
    pfs_merge_unlock_manifest(s);
    return *from != 0 && *from < *to;
}

bool pfs_inherit_begun(struct pfs_store *s)
{
    pfs_lsn from, to;
    bool begun;

    return wanted(s, &begun, &from, &to) && begun;
}

/* The size of what the store will copy, at most. */
static uint64_t size_from(struct pfs_store *s, pfs_lsn from)
{
    struct link *chain;
    uint64_t bytes = 0;
    unsigned n;

    if (chain_of(s, &chain, &n) == 0)
        for (unsigned i = 1; i < n && chain[i - 1].from > from; i++)
            bytes += chain[i].bytes;
    free(chain);
    return bytes;
}

/* An ancestor may have made a copy of its own since `from` was chosen. The new copy must include
 * all of that, because the originals may have been pruned. */
static int extend_to_link(struct pfs_store *s, pfs_lsn *from)
{
    struct link *chain;
    unsigned n, i = 0;
    const int err = chain_of(s, &chain, &n);

    while (!err && i < n && chain[i].from > *from)
        i++;
    if (!err && i + 1 < n)
        *from = chain[i].from;
    free(chain);
    return err;
}

int pfs_inherit(struct pfs_store *s, bool *more_out)
{
    struct pfs_merge_job j;
    pfs_lsn from, to;
    bool begun;
    int err;

    if (!wanted(s, &begun, &from, &to)) {
        s->inherit_from = 0;
        return 0;
    }
    if (!begun && (err = extend_to_link(s, &from)))
        return err;
    pfs_low_priority_pause(); /* the busier the machine, the more reads pay for the long chain */
    err = pfs_merge_job_begin(&j, s, from, to);
    j.bytes = j.raw_bytes = size_from(s, from);
    if (!err)
        err = pfs_merge_job_carry_out(&j);
    pfs_merge_job_release(&j);
    pfs_low_priority_resume();
    if (!err || err == PFS_ECORRUPT) /* damage isn't copied, so the chain stays longer */
        s->inherit_from = 0;
    *more_out = !err;
    return err;
}
