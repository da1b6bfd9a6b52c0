#include "fs/store/layer/run.h"

#include <stdlib.h>
#include <string.h>

struct pfs_run *pfs_run_create(pfs_lsn from, pfs_lsn to, unsigned n)
{
    struct pfs_run *run = calloc(1, sizeof(*run) + n * sizeof(run->layers[0]));

    if (run) {
        run->refs = 1;
        run->from = from;
        run->to = to;
    }
    return run;
}

struct pfs_run *pfs_run_get(struct pfs_run *run)
{
    atomic_fetch_add(&run->refs, 1);
    return run;
}

void pfs_run_put(struct pfs_run *run)
{
    if (!run || atomic_fetch_sub(&run->refs, 1) > 1)
        return;
    for (unsigned i = 0; i < run->n; i++)
        pfs_layer_close(run->layers[i].layer);
    free(run);
}

unsigned pfs_run_seek(const struct pfs_run *run, const struct pfs_key *key)
{
    unsigned low = 0, high = run->n;

    while (low < high) {
        unsigned mid = low + (high - low) / 2;

        if (pfs_key_cmp(&run->layers[mid].last, key) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

const struct pfs_run_layer *pfs_run_layer_of(const struct pfs_run *run, const struct pfs_key *key)
{
    const unsigned i = pfs_run_seek(run, key);

    return i < run->n && pfs_key_cmp(&run->layers[i].first, key) <= 0 ? &run->layers[i] : NULL;
}

struct pfs_layer *pfs_run_find(const struct pfs_run *run, const struct pfs_key *key)
{
    const struct pfs_run_layer *l = pfs_run_layer_of(run, key);

    return l ? l->layer : NULL;
}

int pfs_run_has_keys(const struct pfs_run *run, const struct pfs_key *first,
                     const struct pfs_key *end, bool *out)
{
    const unsigned i = pfs_run_seek(run, first);
    struct pfs_run_cursor cur;
    int err;

    *out = i < run->n && pfs_key_cmp(&run->layers[i].first, end) < 0;
    if (!*out || pfs_key_cmp(&run->layers[i].first, first) >= 0)
        return 0;
    pfs_run_cursor_init(&cur, run, false);
    err = pfs_run_cursor_seek(&cur, first, PFS_LSN_MAX);
    if (!err)
        *out = pfs_run_cursor_valid(&cur) && pfs_key_cmp(&cur.in.at.key, end) < 0;
    pfs_run_cursor_release(&cur);
    return err;
}

void pfs_run_add_up(struct pfs_run *run)
{
    for (unsigned i = 0; i < run->n; i++) {
        const struct pfs_layer_info *info = pfs_layer_info(run->layers[i].layer);

        run->raw_bytes += info->raw_bytes;
        run->versions += info->entries;
        run->size_bytes += info->size_bytes;
    }
}

void pfs_run_cursor_init(struct pfs_run_cursor *cur, const struct pfs_run *run, bool uncached)
{
    memset(cur, 0, sizeof(*cur));
    cur->run = run;
    cur->uncached = uncached;
}

/* Move to where (key, lsn) is or would be, starting at layer i and skipping layers that end before
 * it. */
static int seek_from(struct pfs_run_cursor *cur, unsigned i, const struct pfs_key *key, pfs_lsn lsn)
{
    int err = 0;

    cur->in.valid = false;
    for (; i < cur->run->n && !err && !cur->in.valid; i++) {
        struct pfs_layer *layer = cur->run->layers[i].layer;

        if (cur->limit.type && pfs_key_cmp(&cur->run->layers[i].first, &cur->limit) > 0)
            break;
        if (cur->in.layer != layer) {
            pfs_layer_cursor_release(&cur->in);
            pfs_layer_cursor_init(&cur->in, layer);
            cur->in.uncached = cur->uncached;
            cur->in.extents = cur->extents;
            cur->in.last = &cur->run->layers[i].last;
            cur->in.run_from = cur->run->from;
            cur->in.run_to = cur->run->to;
        }
        cur->i = i;
        err = pfs_layer_cursor_seek(&cur->in, key, lsn);
    }
    return err;
}

int pfs_run_cursor_seek(struct pfs_run_cursor *cur, const struct pfs_key *key, pfs_lsn lsn)
{
    return seek_from(cur, pfs_run_seek(cur->run, key), key, lsn);
}

int pfs_run_cursor_next(struct pfs_run_cursor *cur)
{
    int err = pfs_layer_cursor_next(&cur->in);

    if (err || cur->in.valid || cur->i + 1 >= cur->run->n)
        return err;
    return seek_from(cur, cur->i + 1, &cur->run->layers[cur->i + 1].first, PFS_LSN_MAX);
}

void pfs_run_cursor_release(struct pfs_run_cursor *cur)
{
    if (cur->in.layer)
        pfs_layer_cursor_release(&cur->in);
}
