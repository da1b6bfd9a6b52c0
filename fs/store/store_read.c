/* Looks up a key at an LSN in the memtables and layers of a store and its ancestors. Reconstructs a
 * page from its base version and deltas. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/store/delta.h"
#include "fs/store/layer/layer_prefetch.h"
#include "fs/store/merge/kept_versions.h"
#include "fs/store/merge/read_debt.h"
#include "fs/store/store_impl.h"

/* A version that was found, in a memtable or in layers. */
struct found {
    const struct pfs_mem_version *mem; /* its entry in a memtable, or NULL */
    const struct pfs_layers *layers;   /* the layers that contain it, or NULL */
    struct pfs_layers_found in_layers; /* released by found_release() */
    pfs_lsn lsn;
    uint32_t len;
    uint8_t kind, depth;
    bool whole; /* the payload is the complete page, whatever `kind` says */
};

static void found_release(struct found *f)
{
    if (f->layers)
        f->layers->ops->let_go(&f->in_layers);
    f->layers = NULL;
}

int pfs_store_payload(struct pfs_store *s, const struct pfs_mem_version *v, void *buf)
{
    int err;

    if (v->len == 0)
        return 0;
    if (v->data) {
        memcpy(buf, v->data, v->len);
        return 0;
    }
    err = pfs_journal_pread(s->journal, buf, v->len, v->pos);
    if (err)
        return err;
    if (pfs_checksum(buf, v->len) == v->checksum)
        return 0;
    return pfs_fail(
        PFS_ECORRUPT, "%s: checksum mismatch in segment %s at offset %" PRIu64 " (LSN %s)",
        s->journal_dir, pfs_lsn_print(pfs_segment_start(&s->segment_id, v->pos)).s,
        PFS_SEGMENT_HEADER + pfs_segment_offset(&s->segment_id, v->pos), pfs_lsn_print(v->pos).s);
}

static bool found_in_memtable(const struct pfs_mem_version *v, const struct pfs_key *key,
                              struct found *f)
{
    if (!v || pfs_key_cmp(&v->key, key) != 0)
        return false;
    f->mem = v;
    f->lsn = v->lsn;
    f->len = v->len;
    f->kind = v->kind;
    f->depth = v->depth;
    return true;
}

/* Fill in *f after a search in the layers, which returned err. */
static int found_in_layers(const struct pfs_layers *layers, struct found *f, int err)
{
    const struct pfs_version *at = &f->in_layers.at;

    f->layers = err ? NULL : layers;
    if (err)
        return err;
    f->mem = NULL;
    f->lsn = at->lsn;
    f->len = at->len;
    f->kind = at->kind;
    f->depth = at->depth;
    f->whole = f->in_layers.whole;
    return 0;
}

void pfs_walk_begin(struct pfs_walk *w, struct pfs_store *s, pfs_lsn lsn)
{
    /* Read the head before the source set: see store_impl.h. */
    w->store = s;
    w->prunings = pfs_prunings;
    w->touched = 0;
    w->delta_bytes = 0;
    w->served_lsn = 0;
    w->exact = false;
    w->sweep = NULL;
    w->lsn = pfs_store_clamp(s, lsn);
    w->sources = s->is_view ? NULL : pfs_store_sources(s);
}

struct pfs_source_set *pfs_walk_sources(const struct pfs_walk *w)
{
    /* Copies of what ancestors wrote show only the fork, and nothing before it. */
    return w->lsn >= pfs_store_fork(w->store) ? w->sources : NULL;
}

bool pfs_walk_up(struct pfs_walk *w)
{
    const struct pfs_source_set *sources = w->exact ? NULL : pfs_walk_sources(w);
    struct pfs_store *next = sources ? sources->below : w->store->config.parent;

    if (!next)
        return false;
    w->lsn = pfs_min64(w->lsn, sources ? sources->below_lsn : w->store->config.fork);
    if (w->sources)
        pfs_source_set_put(w->sources);
    w->store = next;
    w->sources = next->is_view ? NULL : pfs_store_sources(next);
    return true;
}

void pfs_walk_end(struct pfs_walk *w)
{
    if (w->sources)
        pfs_source_set_put(w->sources);
    w->sources = NULL;
}

static int find_here(struct pfs_walk *w, const struct pfs_key *key, pfs_lsn lsn, struct found *f)
{
    const struct pfs_source_set *sources = pfs_walk_sources(w);
    const struct pfs_layers *layers;
    int err = pfs_walk_check(w, key->type);

    if (err || !sources)
        return err ? err : PFS_ENOENT;
    for (unsigned i = 0; i < sources->n_memtables; i++)
        if (found_in_memtable(pfs_memtable_seek(sources->memtables[i]->mt, key, lsn), key, f))
            return 0;
    if (w->store->config.prefetches_start && !w->store->has_prefetched_start &&
        !pfs_is_impatient() && !atomic_exchange(&w->store->has_prefetched_start, true))
        pfs_runs_prefetch_start(sources->runs, sources->n_runs);
    layers = sources->layers;
    lsn = pfs_max64(lsn, w->served_lsn);
    err =
        found_in_layers(layers, f, layers->ops->find(layers, key, lsn, &f->in_layers, &w->touched));
    if (err || !w->exact || f->lsn > pfs_store_fork(w->store))
        return err;
    found_release(f);
    return PFS_ENOENT;
}

/* Find the newest version of key at or below lsn. The walk moves on to the store that has it.
 * PFS_ENOENT has no message, because it isn't a failure. */
static int find(struct pfs_walk *w, const struct pfs_key *key, pfs_lsn lsn, struct found *f)
{
    memset(f, 0, sizeof(*f));
    f->in_layers.sweep = w->sweep;
    w->lsn = pfs_min64(w->lsn, lsn);
    do {
        int err = find_here(w, key, w->lsn, f);

        if (err != PFS_ENOENT)
            return err;
    } while (pfs_walk_up(w));
    return PFS_ENOENT;
}

/* Find the next older version of the same key. */
static int find_below(struct pfs_walk *w, const struct pfs_key *key, struct found *f)
{
    const struct pfs_layers *layers = f->layers;
    const pfs_lsn below = f->lsn - 1;

    if (f->mem && found_in_memtable(pfs_memtable_next(f->mem), key, f))
        return 0;
    if (layers) {
        int err = layers->ops->find_older(layers, &f->in_layers, &w->touched);

        err = found_in_layers(layers, f, err);
        if (err != PFS_ENOENT || !pfs_walk_up(w))
            return err;
    }
    return find(w, key, below, f);
}

static void count_touched(struct pfs_store *s, const struct pfs_walk *w)
{
    unsigned i = w->touched < PFS_TOUCHED_MAX ? w->touched : PFS_TOUCHED_MAX - 1;

    atomic_fetch_add_explicit(&s->touched[i], 1, memory_order_relaxed);
}

static int found_payload(struct pfs_store *s, const struct found *f, void *buf)
{
    if (f->kind == PFS_KIND_LOST)
        return pfs_fail(PFS_ECORRUPT, "this version was lost with a damaged block");
    if (f->mem)
        return pfs_store_payload(s, f->mem, buf);
    if (f->len)
        memcpy(buf, f->in_layers.at.data, f->len);
    return 0;
}

int pfs_store_get(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn,
                  struct pfs_buf *value, pfs_lsn *version_out)
{
    struct pfs_walk walk;
    struct found f;
    int err;

    assert(key->type != PFS_KEY_PAGE);
    pfs_walk_begin(&walk, s, lsn);
    walk.exact =
        key->type == PFS_KEY_MARK; /* marks are also looked up where history is collected */
    err = find(&walk, key, lsn, &f);
    if (!err && f.kind == PFS_KIND_DELETE)
        err = PFS_ENOENT;
    if (!err) {
        value->len = 0;
        err = pfs_buf_reserve(value, f.len);
        if (!err)
            err = found_payload(walk.store, &f, value->data);
        if (!err)
            value->len = f.len;
        if (!err && version_out)
            *version_out = f.lsn;
    }
    found_release(&f);
    count_touched(s, &walk);
    pfs_walk_end(&walk);
    return err;
}

int pfs_store_versions(struct pfs_store *s, const struct pfs_key *key, pfs_lsn from, pfs_lsn to,
                       pfs_versions_cb *cb, void *ctx)
{
    struct pfs_walk walk;
    int err = 0;

    pfs_walk_begin(&walk, s, to);
    walk.exact = true;
    while (!err && to > from) {
        struct pfs_page_version v;
        struct found f;

        err = find(&walk, key, to, &f);
        if (err)
            break;
        v = (struct pfs_page_version){.lsn = f.lsn, .kind = f.kind, .depth = f.depth};
        found_release(&f);
        if (v.lsn <= from)
            break;
        err = cb(ctx, &v);
        to = v.lsn - 1;
    }
    pfs_walk_end(&walk);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_store_kept_versions(struct pfs_store *s, const struct pfs_key *key, pfs_lsn from,
                            pfs_kept_version_cb *cb, void *ctx)
{
    struct pfs_version v = {.key = *key, .lsn = PFS_LSN_MAX};
    struct pfs_walk walk;
    struct found f;
    int err = 0;

    pfs_walk_begin(&walk, s, PFS_LSN_MAX);
    walk.exact = key->type != PFS_KEY_PAGE; /* of a page, only a copy may be left */
    while (!err && v.lsn > from && !(err = find(&walk, key, v.lsn - 1, &f))) {
        v = (struct pfs_version){*key, f.lsn, f.kind, f.depth, f.len, NULL};
        found_release(&f);
        err = cb(ctx, &v);
    }
    pfs_walk_end(&walk);
    return err == PFS_ENOENT ? 0 : err;
}

/* Follow a page's deltas down, without reading them, until the walk is at a whole version, or at
 * `limit` or one of its ancestors. *kind_out is that of the last version found, or 0. */
static int skip_deltas(struct pfs_walk *w, const struct pfs_key *key, const struct pfs_store *limit,
                       uint8_t *kind_out)
{
    *kind_out = 0;
    while (!limit || w->store->config.branch_id > limit->config.branch_id) {
        struct found f = {0};
        const int err = find_here(w, key, w->lsn, &f);

        if (err == PFS_ENOENT && pfs_walk_up(w))
            continue;
        if (err)
            return err == PFS_ENOENT ? 0 : err;
        found_release(&f);
        *kind_out = f.kind;
        if (f.kind != PFS_KIND_DELTA)
            break;
        w->lsn = f.lsn - 1;
    }
    return 0;
}

int pfs_store_reads_from(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn,
                         const struct pfs_store *ancestor, bool ignores_copies, bool *out)
{
    struct pfs_walk walk;
    uint8_t kind;
    int err;

    pfs_walk_begin(&walk, s, lsn);
    walk.exact = ignores_copies;
    err = skip_deltas(&walk, key, ancestor, &kind);
    *out = walk.store == ancestor || kind == PFS_KIND_LOST; /* a repair may bring back a delta */
    pfs_walk_end(&walk);
    return err;
}

bool pfs_store_lacks_base(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn)
{
    struct pfs_walk walk;
    uint8_t kind;
    int err;

    pfs_walk_begin(&walk, s, lsn);
    err = skip_deltas(&walk, key, NULL, &kind);
    pfs_walk_end(&walk);
    return !err && kind == PFS_KIND_DELTA;
}

/* Needed because a branch may have any number of ancestors. */
#define CHAIN_BYTES_MAX ((size_t)256 << 20)

/* The deltas to apply to a whole version: their payloads, newest first, each followed by its
 * trailer. PFS_DELTA_DEPTH_MAX limits their number in each store, but not in total: a branch's
 * first delta is based on the version that its parent had at the fork, and a merge in the parent
 * may have turned that version into a delta since. */
struct chain {
    struct pfs_buf bytes;
    unsigned n; /* number of deltas in the current store */
};

struct chain_trailer {
    pfs_lsn lsn;
    size_t len;
};

static int chain_push(struct pfs_store *s, struct chain *c, const struct found *f)
{
    const struct chain_trailer trailer = {f->lsn, f->len};
    unsigned char *at;

    if (f->len == 0)
        return pfs_fail(PFS_ECORRUPT, "a page delta is empty");
    if (c->n++ == PFS_DELTA_DEPTH_MAX)
        return pfs_fail(PFS_ECORRUPT, "a page version depends on more than %d deltas",
                        PFS_DELTA_DEPTH_MAX);
    at = pfs_buf_extend(&c->bytes, f->len + sizeof(trailer));
    if (!at)
        return PFS_ENOMEM;
    memcpy(at + f->len, &trailer, sizeof(trailer));
    return found_payload(s, f, at);
}

/* Apply the deltas that are newer than the page, which is the version at base_lsn. */
static int chain_apply(const struct chain *c, pfs_lsn base_lsn, void *page, uint32_t page_size)
{
    struct chain_trailer trailer;
    size_t end = c->bytes.len;
    int err = 0;

    while (end > 0 && !err) {
        end -= sizeof(trailer);
        memcpy(&trailer, c->bytes.data + end, sizeof(trailer));
        end -= trailer.len;
        if (trailer.lsn > base_lsn)
            err = pfs_delta_apply(page, page_size, c->bytes.data + end, trailer.len);
    }
    return err;
}

/* Read the whole version that the deltas are based on. */
static int base_page(struct pfs_store *s, const struct found *f, void *page, uint32_t page_size)
{
    uint32_t len = f->whole || f->kind == PFS_KIND_VALUE ? f->len : 0;
    int err = 0;

    if (len > page_size)
        return pfs_fail(PFS_ECORRUPT, "a page version is longer than a page");
    if (len || f->kind == PFS_KIND_LOST)
        err = found_payload(s, f, page);
    memset((unsigned char *)page + len, 0, page_size - len);
    return err;
}

/* A pageserver keeps the state that is being read, but not the earlier one that a delta in a
 * memtable is based on. So it is asked for the former, and its page may include some of the deltas.
 * If it has received all of them and has no page, it has dropped one that a truncation hides. */
static int build_page(struct pfs_walk *walk, const struct pfs_key *key, struct found *f, void *page)
{
    uint32_t page_size = walk->store->config.page_size;
    const pfs_lsn newest = f->lsn;
    struct chain chain = {0};
    int err = 0;

    if (walk->store->config.server)
        walk->served_lsn = walk->lsn;
    pfs_buf_init(&chain.bytes, CHAIN_BYTES_MAX);
    while (!err && f->kind == PFS_KIND_DELTA && !f->whole) {
        const struct pfs_store *here = walk->store;

        walk->delta_bytes += f->len;
        err = chain_push(walk->store, &chain, f);
        if (!err)
            err = find_below(walk, key, f);
        if (walk->store != here)
            chain.n = 0;
        if (err == PFS_ENOENT && walk->served_lsn && newest <= here->served_end) {
            *f = (struct found){.lsn = newest, .kind = PFS_KIND_ZERO};
            err = 0;
        } else if (err == PFS_ENOENT) {
            err = pfs_fail(PFS_ECORRUPT, "the base version of a page delta is missing");
        }
    }
    if (!err)
        err = base_page(walk->store, f, page, page_size);
    if (!err)
        err = chain_apply(&chain, f->lsn, page, page_size);
    pfs_buf_release(&chain.bytes);
    return err;
}

/* A page was built from the whole version f. Only cold reads of a branch's own present count, so
 * neither its copies nor its merges make it merge. */
static void note_read(struct pfs_store *s, const struct pfs_walk *w, pfs_lsn lsn,
                      const struct found *f)
{
    if (w->store != s || !f->layers || w->sources->n_runs < 2)
        return;
    if (s->config.layers_are_temporary || s->damage.to || s->damage.stops_read_merges)
        return;
    if (!f->in_layers.cursor.was_cold || lsn < w->sources->runs[0]->to)
        return;
    if (pfs_read_debt_note_read(w->sources, f->lsn, w->touched) && !s->compact_error)
        pfs_task_wake(&s->compactor);
}

/* A pageserver refuses to send a lost page, but names its version in a scan. */
static int scan_for_version(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn,
                            struct pfs_page_version *version_out)
{
    struct pfs_version v;
    struct pfs_scan *scan;
    int err = pfs_scan_begin(s, key, key, lsn, &scan);

    if (err)
        return err;
    err = pfs_scan_next(scan, &v);
    if (!err)
        *version_out = (struct pfs_page_version){.lsn = v.lsn, .kind = PFS_KIND_LOST};
    pfs_scan_end(scan);
    return err == PFS_ENOENT ? PFS_ECORRUPT : err;
}

static int read_page(struct pfs_store *s, const struct pfs_sweep *sweep, uint64_t ino,
                     uint64_t block, pfs_lsn lsn, void *page, struct pfs_page_version *version_out)
{
    struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, block);
    struct pfs_walk walk;
    struct found f;
    int err;

    pfs_walk_begin(&walk, s, lsn);
    walk.sweep = sweep;
    lsn = walk.lsn;
    err = find(&walk, &key, lsn, &f);
    if (err == PFS_ENOENT) {
        *version_out = (struct pfs_page_version){.kind = PFS_KIND_DELETE};
        if (page)
            memset(page, 0, s->config.page_size);
        err = 0;
    } else if (!err) {
        *version_out = (struct pfs_page_version){.lsn = f.lsn, .kind = f.kind, .depth = f.depth};
        if (f.kind == PFS_KIND_LOST)
            version_out->lsn = pfs_lost_version_lsn(&f.in_layers.at, walk.lsn);
        if (page)
            err = build_page(&walk, &key, &f, page);
        if (page && !err)
            note_read(s, &walk, lsn, &f);
        found_release(&f);
    } else if (err == PFS_ECORRUPT && !page && walk.store->config.server) {
        err = scan_for_version(s, &key, lsn, version_out);
    }
    count_touched(s, &walk);
    pfs_walk_end(&walk);
    if (pfs_walk_is_outdated(&walk))
        return read_page(s, sweep, ino, block, lsn, page, version_out);
    if (err)
        return pfs_context(err, "%s: inode %" PRIu64 " page %" PRIu64 " at LSN %s", walk.store->dir,
                           ino, block, pfs_lsn_print(lsn).s);
    return 0;
}

int pfs_store_read_page(struct pfs_store *s, uint64_t ino, uint64_t block, pfs_lsn lsn, void *page,
                        struct pfs_page_version *version_out)
{
    return read_page(s, NULL, ino, block, lsn, page, version_out);
}

int pfs_store_sweep_page(struct pfs_store *s, uint64_t ino, uint64_t first, uint64_t block,
                         pfs_lsn lsn, void *page, struct pfs_page_version *version_out)
{
    const struct pfs_sweep sweep = {.from = pfs_key(PFS_KEY_PAGE, ino, first),
                                    .at = pfs_key(PFS_KEY_PAGE, ino, block)};

    return read_page(s, &sweep, ino, block, lsn, page, version_out);
}

/* Whether reading would stay cheap with another delta on the version that the walk has built. */
static bool may_continue(const struct pfs_walk *w)
{
    return w->touched < PFS_DELTA_LAYERS_MAX &&
           w->delta_bytes <= (uint64_t)PFS_DELTA_PAGES_MAX * w->store->config.page_size;
}

bool pfs_store_delta_base(struct pfs_store *s, uint64_t ino, uint64_t block, void *page,
                          struct pfs_page_version *version_out)
{
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, block);
    struct pfs_walk walk;
    struct found f;
    bool usable;

    pfs_impatient(true);
    pfs_walk_begin(&walk, s, PFS_LSN_MAX);
    usable = find(&walk, &key, PFS_LSN_MAX, &f) == 0 &&
             (f.kind == PFS_KIND_VALUE || f.kind == PFS_KIND_DELTA);
    *version_out = (struct pfs_page_version){
        .lsn = f.lsn, .kind = f.kind, .depth = f.depth + (f.whole ? PFS_DELTA_DEPTH_SERVED : 0)};
    usable = usable && version_out->depth < PFS_DELTA_DEPTH_MAX;
    usable = usable && (!page || build_page(&walk, &key, &f, page) == 0) && may_continue(&walk);
    usable = usable && !pfs_walk_is_outdated(&walk);
    found_release(&f);
    pfs_walk_end(&walk);
    pfs_impatient(false);
    s->delta_bases += usable;
    return usable;
}

bool pfs_store_has_moved_on(const struct pfs_store *s, pfs_lsn lsn)
{
    return lsn < s->head && lsn < pfs_max64(pfs_store_horizon(s), s->served_end);
}

int pfs_store_newest(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn,
                     struct pfs_buf *data, struct pfs_version *out)
{
    const uint32_t page_size = s->config.page_size;
    const size_t len_before = data->len;
    struct pfs_walk walk;
    struct found f;
    int err;

    pfs_walk_begin(&walk, s, lsn);
    err = find(&walk, key, walk.lsn, &f);
    if (!err) {
        const bool built = f.kind == PFS_KIND_DELTA;

        *out = (struct pfs_version){.key = *key,
                                    .lsn = f.lsn,
                                    .kind = f.kind,
                                    .depth = f.depth,
                                    .len = built ? page_size : f.len};
        err = pfs_buf_reserve(data, out->len);
        if (!err)
            err = built ? build_page(&walk, key, &f, data->data + data->len)
                        : found_payload(walk.store, &f, data->data + data->len);
        if (err == PFS_ECORRUPT && built && pfs_store_is_remnant(s, out, lsn))
            err = PFS_ENOENT;
        if (!err && key->type == PFS_KEY_PAGE)
            note_read(s, &walk, lsn, &f);
        if (!err) {
            out->data = data->data + data->len;
            data->len += out->len;
        }
        found_release(&f);
    }
    count_touched(s, &walk);
    pfs_walk_end(&walk);
    if (!pfs_walk_is_outdated(&walk))
        return err;
    data->len = len_before;
    return pfs_store_newest(s, key, lsn, data, out);
}
