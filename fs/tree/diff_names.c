/* Finds the names of the inodes in a diff. An inode doesn't store its names, only the directory of
 * its newest name. These directories are read first; if names are still missing, all directories
 * are read. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/buf.h"
#include "fs/tree/diff_impl.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/name.h"

#define DEPTH_MAX 10000 /* deeper directories must be a loop */

void diff_names_release(struct diff_side *side)
{
    for (size_t i = 0; i < side->n_names; i++)
        free(side->names[i].name);
    for (size_t i = 0; i < side->cap_dirs; i++) {
        free(side->dirs[i].name);
        free(side->dirs[i].path);
    }
    free(side->names);
    free(side->dirs);
}

/* --- names ------------------------------------------------------------------------------------ */

static int add_name(struct diff_side *side, uint64_t parent, const struct pfs_dentry *entry)
{
    char *name = pfs_text_of(entry->name, entry->name_len);

    if (!name || pfs_array_grow(&side->names, side->n_names, 1, sizeof(*side->names))) {
        free(name);
        return pfs_fail(PFS_ENOMEM, "out of memory for names");
    }
    side->names[side->n_names++] =
        (struct diff_name){.ino = entry->child, .parent = parent, .name = name};
    return 0;
}

typedef int entry_fn(struct diff *d, struct diff_side *side, uint64_t parent,
                     const struct pfs_dentry *entry);

/* Call fn for the entries of the directories from `first` to `last`. */
static int for_entries(struct diff *d, struct diff_side *side, uint64_t first, uint64_t last,
                       entry_fn *fn)
{
    struct pfs_key from = pfs_key(PFS_KEY_DENTRY, first, 0);
    struct pfs_key to = pfs_key(PFS_KEY_DENTRY, last, UINT64_MAX);
    struct pfs_version v;
    struct pfs_scan *scan;
    int err = pfs_scan_begin(side->store, &from, &to, side->lsn, &scan);

    if (err)
        return err;
    while ((err = pfs_scan_next(scan, &v)) == 0) {
        struct pfs_dentry entry;

        err = pfs_dentry_decode(v.data, v.len, &entry);
        if (!err && entry.child)
            err = fn(d, side, v.key.a, &entry);
        if (err)
            break;
    }
    pfs_scan_end(scan);
    return err == PFS_ENOENT ? 0 : err;
}

static int name_if_node(struct diff *d, struct diff_side *side, uint64_t parent,
                        const struct pfs_dentry *entry)
{
    return diff_find(d, entry->child) ? add_name(side, parent, entry) : 0;
}

int diff_name_cmp(const void *x, const void *y)
{
    const struct diff_name *a = x, *b = y;

    if (a->ino != b->ino)
        return a->ino < b->ino ? -1 : 1;
    if (a->parent != b->parent)
        return a->parent < b->parent ? -1 : 1;
    return strcmp(a->name, b->name);
}

static int cmp_numbers(const void *x, const void *y)
{
    uint64_t a = *(const uint64_t *)x, b = *(const uint64_t *)y;

    return a < b ? -1 : a > b;
}

/* Whether a name must be found for the node. */
static bool has_name(const struct diff_node *node, int i)
{
    return node->s[i].there && node->ino != PFS_ROOT_INO;
}

/* Read the directories to which the nodes refer. *all: that isn't enough. */
static int read_parents(struct diff *d, int i, bool *all)
{
    uint64_t *dirs = malloc((d->n_nodes + 1) * sizeof(*dirs));
    size_t n = 0;
    int err = 0;

    if (!dirs)
        return pfs_fail(PFS_ENOMEM, "out of memory for names");
    for (size_t k = 0; k < d->n_nodes; k++) {
        const struct diff_state *s = &d->nodes[k].s[i];

        if (!has_name(&d->nodes[k], i))
            continue;
        *all |= s->parent == 0 || (!S_ISDIR(s->mode) && s->nlink > 1);
        dirs[n++] = s->parent;
    }
    qsort(dirs, n, sizeof(*dirs), cmp_numbers);
    for (size_t k = 0; k < n && !err && !*all; k++)
        if (k == 0 || dirs[k] != dirs[k - 1])
            err = for_entries(d, &d->side[i], dirs[k], dirs[k], name_if_node);
    free(dirs);
    return err;
}

static void sort_names(struct diff_side *side)
{
    if (side->n_names)
        qsort(side->names, side->n_names, sizeof(*side->names), diff_name_cmp);
}

/* Whether every node has a name. */
static bool complete(const struct diff *d, int i)
{
    const struct diff_side *side = &d->side[i];
    size_t at = 0;

    for (size_t k = 0; k < d->n_nodes; k++) {
        while (at < side->n_names && side->names[at].ino < d->nodes[k].ino)
            at++;
        if (has_name(&d->nodes[k], i) &&
            (at == side->n_names || side->names[at].ino != d->nodes[k].ino))
            return false;
    }
    return true;
}

int diff_names(struct diff *d)
{
    int err = 0;

    for (int i = 0; i < 2 && !err; i++) {
        struct diff_side *side = &d->side[i];
        bool all = false;

        err = read_parents(d, i, &all);
        sort_names(side);
        if (err || (!all && complete(d, i)))
            continue;
        while (side->n_names > 0)
            free(side->names[--side->n_names].name);
        err = for_entries(d, side, 0, UINT64_MAX, name_if_node);
        sort_names(side);
    }
    return err;
}

/* --- paths ------------------------------------------------------------------------------------ */

static struct diff_dir *dir_place(struct diff_side *side, uint64_t ino)
{
    size_t at = (size_t)(ino * UINT64_C(0x9E3779B97F4A7C15) >> 20) & (side->cap_dirs - 1);

    while (side->dirs[at].ino && side->dirs[at].ino != ino)
        at = (at + 1) & (side->cap_dirs - 1);
    return &side->dirs[at];
}

static int grow_dirs(struct diff_side *side)
{
    struct diff_side bigger = {.cap_dirs = side->cap_dirs ? side->cap_dirs * 2 : 256};

    if (side->n_dirs * 2 < side->cap_dirs)
        return 0;
    bigger.dirs = calloc(bigger.cap_dirs, sizeof(*bigger.dirs));
    if (!bigger.dirs)
        return pfs_fail(PFS_ENOMEM, "out of memory for directories");
    for (size_t i = 0; i < side->cap_dirs; i++)
        if (side->dirs[i].ino)
            *dir_place(&bigger, side->dirs[i].ino) = side->dirs[i];
    free(side->dirs);
    side->dirs = bigger.dirs;
    side->cap_dirs = bigger.cap_dirs;
    return 0;
}

/* Remember all subdirectories found while reading a directory, not just the one that was needed. */
static int note_dir(struct diff *d, struct diff_side *side, uint64_t parent,
                    const struct pfs_dentry *entry)
{
    struct diff_dir *dir;
    int err = entry->type == S_IFDIR >> 12 ? grow_dirs(side) : 0;

    (void)d;
    if (err || entry->type != S_IFDIR >> 12)
        return err;
    dir = dir_place(side, entry->child);
    if (dir->ino)
        return 0;
    *dir = (struct diff_dir){
        .ino = entry->child, .parent = parent, .name = pfs_text_of(entry->name, entry->name_len)};
    side->n_dirs++;
    return dir->name ? 0 : pfs_fail(PFS_ENOMEM, "out of memory for directories");
}

/* If a directory isn't known yet, find it by reading its parent. */
static int know_dir(struct diff_side *side, uint64_t ino)
{
    struct pfs_ivalue v = {0};
    int err = grow_dirs(side);

    if (err || dir_place(side, ino)->ino)
        return err;
    err = pfs_ivalue_get(side->store, ino, side->lsn, &v, NULL);
    pfs_ivalue_release(&v);
    if (!err)
        err = for_entries(NULL, side, v.parent, v.parent, note_dir);
    if (err == PFS_ENOENT || (!err && !dir_place(side, ino)->ino))
        return pfs_fail(PFS_ECORRUPT, "directory %" PRIu64 " can't be found at LSN %s", ino,
                        pfs_lsn_print(side->lsn).s);
    return err;
}

static int join(const char *dir, const char *name, char **out)
{
    if (asprintf(out, "%s%s%s", dir, *dir ? "/" : "", name) >= 0)
        return 0;
    *out = NULL;
    return pfs_fail(PFS_ENOMEM, "out of memory for a path");
}

/* *out is borrowed until the next call. */
static int dir_path(struct diff_side *side, uint64_t ino, unsigned depth, const char **out)
{
    const char *above;
    char *path;
    int err;

    if (ino == PFS_ROOT_INO) {
        *out = "";
        return 0;
    }
    if (depth == DEPTH_MAX)
        return pfs_fail(PFS_ECORRUPT, "directory %" PRIu64 " is its own ancestor", ino);
    err = know_dir(side, ino);
    if (err)
        return err;
    if (!dir_place(side, ino)->path) {
        err = dir_path(side, dir_place(side, ino)->parent, depth + 1, &above);
        if (!err)
            err = join(above, dir_place(side, ino)->name, &path);
        if (err)
            return err;
        dir_place(side, ino)->path = path;
    }
    *out = dir_place(side, ino)->path;
    return 0;
}

int diff_path(struct diff_side *side, const struct diff_name *name, char **out)
{
    const char *dir;
    int err = dir_path(side, name->parent, 0, &dir);

    return err ? err : join(dir, name->name, out);
}
