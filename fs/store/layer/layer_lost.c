/* Lists the keys that a damaged block may have held, and creates a placeholder (a lost version,
 * layer_damage.h) for each. */
#include <assert.h>
#include <string.h>

#include "base/buf.h"
#include "base/path.h"
#include "fs/store/layer/bloom.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/marks/marks.h"

#define PROBES_MAX (UINT64_C(1) << 28) /* a sparse file may have any number of pages */
#define MARK_BYTES (PFS_LAYER_ENTRY_BYTES + 8)
#define RAW_MAX    ((size_t)256 << 20)

struct listing {
    const struct pfs_layer *layer;
    const struct pfs_extents *extents;
    struct pfs_key first,
        last;         /* the block's first key, and the next block's or the layer's last */
    pfs_lsn from, to; /* of the layer's run */
    uint64_t probes;
    struct pfs_buf raw;
};

/* The key may have had versions in (from, to]. */
static int add_range(struct listing *l, struct pfs_key key, pfs_lsn from, pfs_lsn to)
{
    const struct pfs_version v = {.key = key, .lsn = from + 1, .kind = PFS_KIND_LOST, .len = 8};
    unsigned char entry[MARK_BYTES];

    pfs_layer_entry_encode(&v, entry);
    pfs_put64(entry + PFS_LAYER_ENTRY_BYTES, to);
    return to > from ? pfs_buf_add(&l->raw, entry, sizeof(entry)) : 0;
}

/* Add a key that lies strictly between the first and the last, unless the filter rules it out. */
static int probe(struct listing *l, struct pfs_key key)
{
    const struct pfs_layer *layer = l->layer;

    if (++l->probes > PROBES_MAX)
        return PFS_ECORRUPT;
    if (pfs_key_cmp(&key, &l->first) <= 0 || pfs_key_cmp(&key, &l->last) >= 0 ||
        !pfs_bloom_may_have(layer->filter, layer->footer.filter_len, pfs_bloom_hash(&key)))
        return 0;
    return add_range(l, key, l->from, l->to);
}

static int probe_file(struct listing *l, uint64_t ino, uint64_t pages)
{
    int err = 0;

    for (uint64_t b = ino == l->first.a ? l->first.b : 0; b < pages && !err; b++)
        err = probe(l, pfs_key(PFS_KEY_PAGE, ino, b));
    return err;
}

static int probe_pid_file(struct listing *l, uint64_t ino, uint64_t pages)
{
    (void)pages;
    return probe(l, pfs_key(PFS_KEY_MARK, PFS_MARK_PIDFILE, ino));
}

/* Visit the inodes in [ino, end). */
static int each_inode(struct listing *l, uint64_t ino, uint64_t end,
                      int (*visit)(struct listing *l, uint64_t ino, uint64_t pages))
{
    int err = 0;

    for (; ino < end && !err; ino++) {
        uint64_t pages;

        err = l->extents->next(l->extents->ctx, l->from, &ino, &pages);
        if (!err && ino < end)
            err = visit(l, ino, pages);
    }
    return err == PFS_ENOENT ? 0 : err;
}

static int probe_between(struct listing *l)
{
    const bool only_pages = l->last.type == PFS_KEY_PAGE;
    int err = 0;

    if (l->first.type == PFS_KEY_PAGE)
        err = each_inode(l, l->first.a, only_pages ? l->last.a : UINT64_MAX, probe_file);
    if (err || only_pages)
        return err ? err : probe_file(l, l->last.a, l->last.b);
    err = probe(l, pfs_key(PFS_KEY_MARK, PFS_MARK_TIME, 0));
    /* The ends of records have the largest key of all, so they are never in between. */
    return err ? err : each_inode(l, 0, UINT64_MAX, probe_pid_file);
}

/* next: the following block, or NULL. The LSN in the index doesn't limit the first key's range: it
 * may be that of a lost version, which stands for later ones. */
static int add_keys(struct listing *l, const struct pfs_layer_index *next)
{
    const pfs_lsn last_from = next ? next->lsn : l->from;
    int err;

    if (l->first.type < PFS_KEY_PAGE || l->last.type > PFS_KEY_MARK)
        return PFS_ECORRUPT;
    if (pfs_key_cmp(&l->first, &l->last) == 0)
        return add_range(l, l->first, last_from, l->to);
    err = add_range(l, l->first, l->from, l->to);
    if (!err)
        err = probe_between(l);
    if (err || (next && next->begins_key))
        return err;
    return add_range(l, l->last, last_from, l->to);
}

static int add_offsets(struct pfs_buf *raw)
{
    const uint32_t n = (uint32_t)(raw->len / MARK_BYTES);
    unsigned char *table = pfs_buf_extend(raw, 4 * (size_t)n + 4);

    assert(n > 0);
    if (!table)
        return PFS_ENOMEM;
    for (uint32_t i = 0; i < n; i++, table += 4)
        pfs_put32(table, i * MARK_BYTES);
    pfs_put32(table, n);
    return 0;
}

int pfs_layer_lost_block(const struct pfs_layer_cursor *cur, uint32_t block_no,
                         unsigned char **data_out, uint32_t *len_out)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const struct pfs_layer_index *e = &cur->layer->index[block_no];
    const struct pfs_layer_index *next = block_no + 1 < cur->layer->footer.blocks ? e + 1 : NULL;
    struct listing l = {.layer = cur->layer,
                        .extents = cur->extents,
                        .from = cur->run_from,
                        .to = cur->run_to,
                        .first = pfs_layer_index_key(e),
                        .last = next ? pfs_layer_index_key(next) : *cur->last};
    int err;

    pfs_buf_init(&l.raw, RAW_MAX);
    err = add_keys(&l, next);
    if (!err)
        err = add_offsets(&l.raw);
    if (err) {
        pfs_buf_release(&l.raw);
        return err == PFS_ECORRUPT ? pfs_fail(err, "%s", why.s) : err;
    }
    *data_out = l.raw.data;
    *len_out = (uint32_t)l.raw.len;
    return 0;
}
