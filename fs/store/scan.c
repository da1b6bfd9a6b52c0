/* Scans a key range at an LSN by merging the memtables and layers of a store and its ancestors.
 * Yields the newest visible version of each key, or only of the keys that changed between two
 * LSNs. */
#include <stdlib.h>

#include "base/array.h"
#include "fs/store/store_impl.h"

#define STEPS_MAX 4 /* versions skipped one by one before seeking past the others */
#define OUTDATED  1 /* add_line(): the scan must begin again */

/* One source of the scan. It is positioned at the newest visible version of a key, or past the
 * scan's last key. */
struct stream {
    const struct pfs_memtable *memtable; /* NULL: the source is layers */
    const struct pfs_mem_version *mem;
    struct pfs_layers_stream *layers;
    pfs_lsn lsn; /* versions above this aren't visible */
    bool valid;
    struct pfs_version at;
};

struct pfs_scan {
    pfs_lsn lsn_from; /* yield only what changed after this */
    bool changes;     /* yield deletes, too */
    struct pfs_key to;
    struct pfs_key last; /* the last key that was yielded */
    bool started;
    struct pfs_source_set **sources; /* those of the store and its ancestors */
    unsigned n_sources;
    unsigned n;
    struct stream *streams; /* nearest store first; in each store, newest source first */
};

static void settle(struct stream *st)
{
    if (!st->memtable) {
        st->valid = st->layers->valid;
        if (st->valid)
            st->at = st->layers->at;
        if (st->valid && st->at.kind == PFS_KIND_LOST && st->at.lsn <= st->lsn)
            st->at.lsn = pfs_lost_version_lsn(&st->at, st->lsn);
    } else {
        st->valid = st->mem != NULL;
        if (st->valid)
            st->at = (struct pfs_version){.key = st->mem->key,
                                          .lsn = st->mem->lsn,
                                          .kind = st->mem->kind,
                                          .depth = st->mem->depth,
                                          .len = st->mem->len,
                                          .data = st->mem->data};
    }
}

static int step(struct stream *st)
{
    int err = 0;

    if (!st->memtable)
        err = st->layers->ops->next(st->layers);
    else
        st->mem = pfs_memtable_next(st->mem);
    if (!err)
        settle(st);
    return err;
}

/* Move to the first version at or after (key, lsn). */
static int seek(struct stream *st, struct pfs_key key, pfs_lsn lsn)
{
    int err = 0;

    if (!st->memtable)
        err = st->layers->ops->seek(st->layers, &key, lsn);
    else
        st->mem = pfs_memtable_seek(st->memtable, &key, lsn);
    if (!err)
        settle(st);
    return err;
}

/* Move past all versions of the current key. */
static int leave_key(struct stream *st)
{
    const struct pfs_key key = st->at.key;
    int err = 0;

    for (int i = 0; !err && st->valid && pfs_key_cmp(&st->at.key, &key) == 0; i++)
        err = i < STEPS_MAX ? step(st) : seek(st, key, 0);
    return err;
}

/* Skip versions that are too new to be visible, and keys without a version that is new enough. */
static int to_visible(const struct pfs_scan *scan, struct stream *st)
{
    int err = 0;

    for (int i = 0; !err && st->valid && pfs_key_cmp(&st->at.key, &scan->to) <= 0;) {
        if (st->at.lsn > st->lsn) {
            err = i++ < STEPS_MAX ? step(st) : seek(st, st->at.key, st->lsn);
        } else if (st->at.lsn <= scan->lsn_from) {
            err = leave_key(st);
            i = 0;
        } else {
            break;
        }
    }
    return err;
}

/* --- opening --------------------------------------------------------------------------------- */

static struct stream *add_stream(struct pfs_scan *scan, pfs_lsn lsn)
{
    if (pfs_array_grow(&scan->streams, scan->n, 1, sizeof(*scan->streams)))
        return NULL;
    scan->streams[scan->n] = (struct stream){.lsn = lsn};
    return &scan->streams[scan->n++];
}

struct layers_of {
    struct pfs_scan *scan;
    pfs_lsn lsn;
};

static int add_layers(void *ctx, struct pfs_layers_stream *layers)
{
    const struct layers_of *of = ctx;
    struct stream *st = add_stream(of->scan, of->lsn);

    if (!st) {
        layers->ops->end(layers);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    st->layers = layers;
    return 0;
}

/* Add streams for the store's own sources. The scan takes over the reference to the source set. */
static int add_store(struct pfs_scan *scan, struct pfs_source_set *sources, pfs_lsn lsn)
{
    if (pfs_array_grow(&scan->sources, scan->n_sources, 1, sizeof(sources))) {
        pfs_source_set_put(sources);
        return PFS_ENOMEM;
    }
    scan->sources[scan->n_sources++] = sources;
    for (unsigned i = 0; i < sources->n_memtables; i++) {
        struct stream *st = add_stream(scan, lsn);

        if (!st)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        st->memtable = sources->memtables[i]->mt;
    }
    return sources->layers->ops->scan(sources->layers, scan->lsn_from, lsn, &scan->to, add_layers,
                                      &(struct layers_of){.scan = scan, .lsn = lsn});
}

static int add_line(struct pfs_scan *scan, struct pfs_store *store, uint8_t key_type, pfs_lsn lsn)
{
    struct pfs_walk walk;
    bool more = true;
    int err = 0;

    for (pfs_walk_begin(&walk, store, lsn); more && !err; more = pfs_walk_up(&walk)) {
        struct pfs_source_set *sources = pfs_walk_sources(&walk);

        if (walk.lsn <= scan->lsn_from)
            break;
        err = pfs_walk_check(&walk, key_type);
        if (!err && sources)
            err = add_store(scan, pfs_source_set_get(sources), walk.lsn);
    }
    pfs_walk_end(&walk);
    return !err && pfs_walk_is_outdated(&walk) ? OUTDATED : err;
}

static int begin(struct pfs_store *store, const struct pfs_key *from, const struct pfs_key *to,
                 const struct pfs_scan *how, pfs_lsn lsn, struct pfs_scan **out)
{
    struct pfs_scan *scan = malloc(sizeof(*scan));
    int err;

    if (!scan)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *scan = *how;
    scan->to = *to;
    err = add_line(scan, store, from->type, lsn);
    for (unsigned i = 0; i < scan->n && !err; i++) {
        err = seek(&scan->streams[i], *from, PFS_LSN_MAX);
        if (!err)
            err = to_visible(scan, &scan->streams[i]);
    }
    if (err)
        pfs_scan_end(scan);
    else
        *out = scan;
    return err == OUTDATED ? begin(store, from, to, how, lsn, out) : err;
}

int pfs_scan_begin(struct pfs_store *store, const struct pfs_key *from, const struct pfs_key *to,
                   pfs_lsn lsn, struct pfs_scan **out)
{
    const struct pfs_scan how = {0};

    return begin(store, from, to, &how, lsn, out);
}

int pfs_scan_changes_begin(struct pfs_store *store, const struct pfs_key *from,
                           const struct pfs_key *to, pfs_lsn lsn_from, pfs_lsn lsn_to,
                           struct pfs_scan **out)
{
    const struct pfs_scan how = {.changes = true, .lsn_from = lsn_from};

    return begin(store, from, to, &how, lsn_to, out);
}

/* --- moving to the next key ------------------------------------------------------------------- */

/* Move all streams past the versions of the key that was yielded last. */
static int leave_last(struct pfs_scan *scan)
{
    int err = 0;

    for (unsigned i = 0; i < scan->n && !err; i++) {
        struct stream *st = &scan->streams[i];

        if (!st->valid || pfs_key_cmp(&st->at.key, &scan->last) > 0)
            continue;
        err = leave_key(st);
        if (!err)
            err = to_visible(scan, st);
    }
    return err;
}

int pfs_scan_next(struct pfs_scan *scan, struct pfs_version *v)
{
    for (;;) {
        struct stream *best = NULL;

        if (scan->started) {
            int err = leave_last(scan);

            if (err)
                return err;
        }
        /* A store's versions are newer than what it sees of its ancestors, and the LSNs of a
         * store's sources don't overlap. So among equal keys, the first stream has the newest
         * version. */
        for (unsigned i = 0; i < scan->n; i++) {
            struct stream *st = &scan->streams[i];

            if (st->valid && (!best || pfs_key_cmp(&st->at.key, &best->at.key) < 0))
                best = st;
        }
        if (!best || pfs_key_cmp(&best->at.key, &scan->to) > 0)
            return PFS_ENOENT;
        scan->last = best->at.key;
        scan->started = true;
        if (scan->changes || best->at.kind != PFS_KIND_DELETE) {
            *v = best->at;
            return 0;
        }
    }
}

void pfs_scan_end(struct pfs_scan *scan)
{
    for (unsigned i = 0; i < scan->n; i++)
        if (scan->streams[i].layers)
            scan->streams[i].layers->ops->end(scan->streams[i].layers);
    for (unsigned i = 0; i < scan->n_sources; i++)
        pfs_source_set_put(scan->sources[i]);
    free(scan->sources);
    free(scan->streams);
    free(scan);
}
