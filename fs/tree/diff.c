#include "fs/tree/diff.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/tree/diff_impl.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/name.h"

const char *pfs_diff_kind_name(enum pfs_diff_kind kind)
{
    static const char *const names[] = {"added", "removed", "changed", "renamed", "meta"};

    return names[kind];
}

/* --- changes on either side ------------------------------------------------------------------- */

/* The keys of a type that changed on one side after the common LSN. */
struct changes {
    struct pfs_scan *scan;
    struct pfs_version v; /* the next one */
    bool valid;
};

static int step(struct changes *c)
{
    const int err = pfs_scan_next(c->scan, &c->v);

    c->valid = err == 0;
    return err == PFS_ENOENT ? 0 : err;
}

typedef int change_fn(struct diff *d, const struct pfs_key *key);

/* Call fn once for each key that changed on either side, in order. */
static int for_changes(struct diff *d, enum pfs_key_type type, change_fn *fn)
{
    const struct pfs_key from = pfs_key(type, 0, 0), to = pfs_key(type, UINT64_MAX, UINT64_MAX);
    struct changes c[2] = {0};
    int err = 0;

    for (int i = 0; i < 2 && !err; i++) {
        err = pfs_scan_changes_begin(d->side[i].store, &from, &to, d->common, d->side[i].lsn,
                                     &c[i].scan);
        if (!err)
            err = step(&c[i]);
    }
    while (!err && (c[0].valid || c[1].valid)) {
        const bool first = !c[1].valid || (c[0].valid && pfs_key_cmp(&c[0].v.key, &c[1].v.key) < 0);
        const struct pfs_key key = c[first ? 0 : 1].v.key;

        for (int i = 0; i < 2 && !err; i++)
            if (c[i].valid && pfs_key_cmp(&c[i].v.key, &key) == 0)
                err = step(&c[i]);
        if (!err)
            err = fn(d, &key);
    }
    for (int i = 0; i < 2; i++)
        if (c[i].scan)
            pfs_scan_end(c[i].scan);
    return err;
}

static int add_node(struct diff *d, uint64_t ino, bool xattrs)
{
    if (pfs_array_grow(&d->nodes, d->n_nodes, 1, sizeof(*d->nodes)))
        return PFS_ENOMEM;
    d->nodes[d->n_nodes++] = (struct diff_node){.ino = ino, .xattrs = xattrs};
    return 0;
}

static int on_inode(struct diff *d, const struct pfs_key *key)
{
    return add_node(d, key->a, false);
}

static int on_xattr(struct diff *d, const struct pfs_key *key)
{
    return add_node(d, key->a, true);
}

static int on_page(struct diff *d, const struct pfs_key *key)
{
    struct pfs_diff_run *last = d->n_runs ? &d->runs[d->n_runs - 1] : NULL;
    int err = 0;

    if (last && last->ino == key->a && last->block + last->count == key->b) {
        last->count++;
        return 0;
    }
    if (!last || last->ino != key->a)
        err = add_node(d, key->a, false);
    if (!err)
        err = pfs_array_grow(&d->runs, d->n_runs, 1, sizeof(*d->runs));
    if (err)
        return err;
    d->runs[d->n_runs++] = (struct pfs_diff_run){.ino = key->a, .block = key->b, .count = 1};
    return 0;
}

/* Add the inodes that are, and were, in this slot. */
static int on_dentry(struct diff *d, const struct pfs_key *key)
{
    struct pfs_buf value;
    int err = 0;

    pfs_buf_init(&value, PFS_RECORD_MAX);
    for (int i = 0; i < 2 && !err; i++) {
        struct pfs_dentry entry;

        err = pfs_store_get(d->side[i].store, key, d->side[i].lsn, &value, NULL);
        if (err == PFS_ENOENT) {
            err = 0;
            continue;
        }
        if (!err)
            err = pfs_dentry_decode(value.data, value.len, &entry);
        if (!err && entry.child)
            err = add_node(d, entry.child, false);
    }
    pfs_buf_release(&value);
    return err;
}

/* --- states of the inodes --------------------------------------------------------------------- */

static int cmp_nodes(const void *x, const void *y)
{
    uint64_t a = ((const struct diff_node *)x)->ino, b = ((const struct diff_node *)y)->ino;

    return a < b ? -1 : a > b;
}

/* Sort the nodes and runs, and remove duplicates. */
static void settle_nodes(struct diff *d)
{
    size_t n = 0, run = 0;

    if (d->n_nodes)
        qsort(d->nodes, d->n_nodes, sizeof(*d->nodes), cmp_nodes);
    for (size_t i = 0; i < d->n_nodes; i++) {
        if (n > 0 && d->nodes[n - 1].ino == d->nodes[i].ino)
            d->nodes[n - 1].xattrs |= d->nodes[i].xattrs;
        else
            d->nodes[n++] = d->nodes[i];
    }
    d->n_nodes = n;
    for (size_t i = 0; i < n; i++) {
        d->nodes[i].first_run = run;
        while (run < d->n_runs && d->runs[run].ino == d->nodes[i].ino)
            run++;
        d->nodes[i].n_runs = run - d->nodes[i].first_run;
    }
}

struct diff_node *diff_find(const struct diff *d, uint64_t ino)
{
    const struct diff_node key = {.ino = ino};

    return d->n_nodes ? bsearch(&key, d->nodes, d->n_nodes, sizeof(*d->nodes), cmp_nodes) : NULL;
}

static int load(struct diff *d, int i, uint64_t ino)
{
    struct diff_state *s = &diff_find(d, ino)->s[i];
    struct pfs_ivalue v;
    const int err = pfs_ivalue_get(d->side[i].store, ino, d->side[i].lsn, &v, NULL);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    *s = (struct diff_state){.there = v.nlink > 0,
                             .mode = v.mode,
                             .uid = v.uid,
                             .gid = v.gid,
                             .nlink = v.nlink,
                             .size = v.size,
                             .pages = v.pages,
                             .mtime_ns = v.mtime_ns,
                             .parent = v.parent,
                             .cut = UINT64_MAX};
    for (unsigned k = 0; k < v.n_truncations; k++)
        if (v.truncations[k].lsn > d->common)
            s->cut = pfs_min64(s->cut, v.truncations[k].size);
    pfs_ivalue_release(&v);
    return 0;
}

/* Branches of the same parent give the same numbers to new inodes. Find out whether both sides have
 * the same file. */
static int check_same_file(struct diff *d, struct diff_node *node, struct pfs_buf *value)
{
    struct pfs_key key = pfs_key(PFS_KEY_INODE, node->ino, 0);
    int err;

    if (!node->s[0].there || !node->s[1].there || d->common >= d->side[0].lsn ||
        d->common >= d->side[1].lsn)
        return 0;
    err = pfs_store_get(d->side[0].store, &key, d->common, value, NULL);
    if (err != PFS_ENOENT)
        return err;
    node->two_files = true;
    return 0;
}

/* Split each node that stands for two files. Their runs of pages aren't separated. */
static int split_nodes(struct diff *d)
{
    size_t n = 0, to;

    for (size_t i = 0; i < d->n_nodes; i++)
        n += d->nodes[i].two_files;
    if (n == 0)
        return 0;
    if (pfs_array_grow(&d->nodes, d->n_nodes, n, sizeof(*d->nodes)))
        return PFS_ENOMEM;
    to = d->n_nodes + n;
    for (size_t i = d->n_nodes; i-- > 0;) {
        struct diff_node node = d->nodes[i];

        if (!node.two_files) {
            d->nodes[--to] = node;
            continue;
        }
        node.n_runs = 0;
        d->nodes[--to] = node;
        d->nodes[to].s[0].there = false;
        d->nodes[--to] = node;
        d->nodes[to].s[1].there = false;
    }
    d->n_nodes += n;
    return 0;
}

static int load_nodes(struct diff *d)
{
    struct pfs_buf value;
    int err = 0;

    pfs_buf_init(&value, PFS_RECORD_MAX);
    for (size_t k = 0; k < d->n_nodes && !err; k++) {
        for (int i = 0; i < 2 && !err; i++)
            err = load(d, i, d->nodes[k].ino);
        if (!err)
            err = check_same_file(d, &d->nodes[k], &value);
    }
    pfs_buf_release(&value);
    return err ? err : split_nodes(d);
}

static int run(struct diff *d, pfs_diff_cb *cb, void *ctx)
{
    int err = for_changes(d, PFS_KEY_INODE, on_inode);

    if (!err)
        err = for_changes(d, PFS_KEY_DENTRY, on_dentry);
    if (!err)
        err = for_changes(d, PFS_KEY_XATTR, on_xattr);
    if (!err)
        err = for_changes(d, PFS_KEY_PAGE, on_page);
    if (err)
        return err;
    settle_nodes(d);
    err = load_nodes(d);
    if (!err)
        err = diff_names(d);
    return err ? err : diff_report(d, cb, ctx);
}

int pfs_tree_diff(struct pfs_store *a, struct pfs_store *b, pfs_lsn common, pfs_diff_cb *cb,
                  void *ctx)
{
    struct diff d = {
        .side = {{.store = a, .lsn = pfs_store_head(a)}, {.store = b, .lsn = pfs_store_head(b)}},
        .common = common,
        .page_size = pfs_store_page_size(a)};
    int err = run(&d, cb, ctx);

    for (int i = 0; i < 2; i++)
        diff_names_release(&d.side[i]);
    free(d.nodes);
    free(d.runs);
    return err;
}
