/* Checks the consistency of a tree. Each kind of key is read once, in order. Inodes come sorted and
 * are kept in an array, in which the later passes count what they find. */
#include "fs/tree/check.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/array.h"
#include "fs/store/merge/store_prune.h"

#define STEPS_PER_PROGRESS 4096

void check_fault(struct check *c, const char *fmt, ...)
{
    char text[1024];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    c->stats->faults++;
    c->cb->fault(c->cb->ctx, text);
}

int check_judge(struct check *c, int err, const char *fmt, ...)
{
    char what[256];
    va_list ap;

    if (err != PFS_ECORRUPT)
        return err;
    va_start(ap, fmt);
    vsnprintf(what, sizeof(what), fmt, ap);
    va_end(ap);
    check_fault(c, "%s: %s", what, pfs_err_message());
    return 0;
}

void check_step(struct check *c)
{
    if (++c->steps % STEPS_PER_PROGRESS == 0 && c->cb->progress)
        c->cb->progress(c->cb->ctx, c->stats);
}

struct check_node *check_find(struct check *c, uint64_t ino)
{
    size_t from = 0, to = c->n_nodes;

    while (from < to) {
        size_t middle = from + (to - from) / 2;

        if (c->nodes[middle].ino < ino)
            from = middle + 1;
        else
            to = middle;
    }
    return from < c->n_nodes && c->nodes[from].ino == ino ? &c->nodes[from] : NULL;
}

/* --- inodes ----------------------------------------------------------------------------------- */

static void check_value(struct check *c, uint64_t ino, const struct pfs_ivalue *v)
{
    size_t target_len = v->target ? strlen(v->target) : 0;

    switch (v->mode & S_IFMT) {
    case S_IFREG:
    case S_IFDIR:
    case S_IFLNK:
    case S_IFIFO:
    case S_IFSOCK:
    case S_IFCHR:
    case S_IFBLK:
        break;
    default:
        check_fault(c, "inode %" PRIu64 ": mode %o has no valid file type", ino, (unsigned)v->mode);
    }
    if (S_ISLNK(v->mode) ? target_len == 0 || target_len != v->size : target_len != 0)
        check_fault(c, "inode %" PRIu64 ": a target of %zu bytes, with mode %o and size %" PRIu64,
                    ino, target_len, (unsigned)v->mode, v->size);
    if (S_ISREG(v->mode) && v->size > PFS_FILE_MAX)
        check_fault(c, "inode %" PRIu64 ": size %" PRIu64 " exceeds the maximum file size", ino,
                    v->size);
    for (unsigned i = 0; i < v->n_truncations; i++)
        if (!S_ISREG(v->mode) || v->truncations[i].size > v->size || v->truncations[i].lsn > c->lsn)
            check_fault(
                c, "inode %" PRIu64 ": a truncation mark (LSN %s, size %" PRIu64 ") past its end",
                ino, pfs_lsn_print(v->truncations[i].lsn).s, v->truncations[i].size);
}

static int add_inode(void *ctx, const struct pfs_version *v)
{
    struct check *c = ctx;
    struct check_node node = {.ino = v->key.a};
    struct pfs_ivalue value;
    int err = pfs_ivalue_decode(v->data, v->len, v->lsn, &value);

    check_step(c);
    if (v->key.b != 0 || node.ino == 0 || node.ino >> PFS_INO_BITS)
        check_fault(c, "inode %" PRIu64 ": its number is invalid (part %" PRIu64 ")", node.ino,
                    v->key.b);
    if (node.ino >= c->next_ino && node.ino != PFS_ROOT_INO)
        check_fault(
            c, "inode %" PRIu64 ": its number is too high, the next new inode would be %" PRIu64,
            node.ino, c->next_ino);
    if (err)
        return check_judge(c, err, "inode %" PRIu64, node.ino);
    check_value(c, node.ino, &value);
    node.nlink = value.nlink;
    node.type = (uint8_t)(value.mode >> 12);
    node.xattrs_left = (int32_t)value.n_xattrs;
    c->stats->inodes++;
    if (S_ISDIR(value.mode)) {
        node.parent = value.parent;
        node.entries_left = (int64_t)value.size;
        node.links = 2;
        c->stats->directories++;
    } else if (S_ISREG(value.mode)) {
        c->stats->bytes += value.size;
    }
    pfs_ivalue_release(&value);
    err = pfs_array_grow(&c->nodes, c->n_nodes, 1, sizeof(*c->nodes));
    if (!err)
        c->nodes[c->n_nodes++] = node;
    return err;
}

static int add_orphan(void *ctx, const struct pfs_version *v)
{
    struct check *c = ctx;
    struct check_node *node = check_find(c, v->key.a);

    if (!node) {
        check_fault(c, "orphan %" PRIu64 ": there is no such inode", v->key.a);
        return 0;
    }
    node->orphan = true;
    c->stats->orphans++;
    check_step(c);
    return 0;
}

/* --- the whole check -------------------------------------------------------------------------- */

static bool is_empty(const struct check *c)
{
    return c->n_nodes == 0 && c->stats->entries == 0 && c->stats->faults == 0;
}

static int run(struct check *c)
{
    int err = pfs_key_walk(c->store, PFS_KEY_INODE, 0, UINT64_MAX, c->lsn, add_inode, c);

    if (err) /* the rest can't be checked */
        return check_judge(c, err, "inodes can't be read, so the rest isn't checked");
    err = pfs_key_walk(c->store, PFS_KEY_ORPHAN, 0, UINT64_MAX, c->lsn, add_orphan, c);
    err = check_judge(c, err, "orphans");
    if (!err)
        err = check_dentries(c);
    if (err || is_empty(c)) /* empty: it was never mounted */
        return err;
    err = check_xattrs(c);
    if (!err && pfs_store_is_complete(c->store, c->lsn)) /* else its descendants check the pages */
        err = check_pages(c);
    if (!err)
        check_links(c);
    return !err && c->stats->faults > 0 && c->cb && c->cb->unreadable ? check_files(c) : err;
}

int pfs_tree_check(struct pfs_store *store, uint64_t name_seed, const struct pfs_tree_check_cb *cb,
                   struct pfs_tree_check_stats *stats)
{
    struct check c = {.store = store,
                      .lsn = pfs_store_last_kept(store),
                      .cb = cb,
                      .stats = stats,
                      .name_seed = name_seed};
    struct pfs_store_stats now;
    int err;

    pfs_store_stats(store, &now);
    c.next_ino = now.next_ino;
    memset(stats, 0, sizeof(*stats));
    err = run(&c);
    free(c.nodes);
    if (!err && stats->faults > 0)
        err = pfs_fail(PFS_ECORRUPT, "the tree has %" PRIu64 " faults", stats->faults);
    return err;
}
