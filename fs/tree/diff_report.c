/* Turns the inodes that differ between two trees into a report, sorted by path, of added, removed,
 * renamed and changed files. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/tree/diff_impl.h"
#include "fs/tree/tree.h"

/* A line of the report; it owns its strings. */
struct line {
    struct pfs_diff_file f;
    const struct diff_node *node;
    char *path, *from;
};

struct report {
    struct diff *d;
    struct line *lines;
    size_t n;
    size_t at[2]; /* position in each side's names; earlier ones belong to finished inodes */
};

/* --- pages ------------------------------------------------------------------------------------ */

static uint64_t pages_of(const struct diff *d, const struct diff_state *s)
{
    return s->there && S_ISREG(s->mode) ? (s->size + d->page_size - 1) / d->page_size : 0;
}

/* The number of pages that hold data. */
static uint64_t held_pages(const struct diff *d, const struct diff_state *s)
{
    return pfs_min64(s->pages, pages_of(d, s));
}

/* How many blocks of [from, to) are in the run. */
static uint64_t overlap(const struct pfs_diff_run *run, uint64_t from, uint64_t to)
{
    uint64_t start = pfs_max64(run->block, from), end = pfs_min64(run->block + run->count, to);

    return start < end ? end - start : 0;
}

/* Count the pages that were written, up to the end of the longer file, and those that a truncation
 * removed. */
static uint64_t count_pages(const struct diff *d, const struct diff_node *node)
{
    uint64_t reach[2] = {pages_of(d, &node->s[0]), pages_of(d, &node->s[1])};
    uint64_t from = UINT64_MAX, to = 0, n = 0;

    for (int i = 0; i < 2; i++) /* it was added or removed with all its pages */
        if (!node->s[1 - i].there)
            return held_pages(d, &node->s[i]);
    for (int i = 0; i < 2; i++) {
        uint64_t cut = node->s[i].cut;

        if (node->s[i].size < node->s[1 - i].size) /* the truncation itself may be gone */
            cut = i == 1 ? pfs_min64(cut, node->s[i].size) : cut;
        if (cut / d->page_size >= reach[1 - i])
            continue;
        from = pfs_min64(from, cut / d->page_size);
        to = pfs_max64(to, reach[1 - i]);
    }
    if (from < to)
        n = to - from;
    for (size_t k = 0; k < node->n_runs; k++) {
        const struct pfs_diff_run *run = &d->runs[node->first_run + k];

        n += overlap(run, 0, pfs_max64(reach[0], reach[1]));
        if (from < to)
            n -= overlap(run, from, to);
    }
    return n;
}

/* --- reporting -------------------------------------------------------------------------------- */

static bool owner_differs(const struct diff_state *a, const struct diff_state *b)
{
    return a->mode != b->mode || a->uid != b->uid || a->gid != b->gid;
}

/* Report a node under one of its names: that in a, in b, or, if it was renamed, both. */
static int add_line(struct report *r, const struct diff_node *node, enum pfs_diff_kind kind,
                    const struct diff_name *a, const struct diff_name *b)
{
    static const struct diff_state nothing;
    const struct diff_state *s[2] = {&node->s[0], &node->s[1]};
    struct line *one;
    bool again;
    int err = pfs_array_grow(&r->lines, r->n, 1, sizeof(*r->lines));

    if (err)
        return err;
    /* A node's names are reported one after the other. */
    again = r->n > 0 && r->lines[r->n - 1].node == node;
    if (kind == PFS_DIFF_ADDED)
        s[0] = &nothing;
    if (kind == PFS_DIFF_REMOVED)
        s[1] = &nothing;
    one = &r->lines[r->n];
    *one = (struct line){.node = node,
                         .f = {.kind = kind,
                               .ino = node->ino,
                               .mode = kind == PFS_DIFF_REMOVED ? s[0]->mode : s[1]->mode,
                               .size_a = s[0]->there ? s[0]->size : 0,
                               .size_b = s[1]->there ? s[1]->size : 0,
                               .pages = count_pages(r->d, node),
                               .again = again,
                               .runs = r->d->runs + node->first_run,
                               .n_runs = s[1]->there ? node->n_runs : 0}};
    one->f.only_time = kind == PFS_DIFF_META && !owner_differs(s[0], s[1]) && !node->xattrs;
    one->f.cut_offset =
        pfs_min64(pfs_min64(one->f.size_a, one->f.size_b), pfs_min64(s[0]->cut, s[1]->cut));
    if (node->ino == PFS_ROOT_INO) {
        one->path = strdup(".");
        if (!one->path)
            err = pfs_fail(PFS_ENOMEM, "out of memory for a path");
    } else {
        err = diff_path(&r->d->side[b ? 1 : 0], b ? b : a, &one->path);
    }
    if (!err && kind == PFS_DIFF_RENAMED)
        err = diff_path(&r->d->side[0], a, &one->from);
    if (err)
        free(one->path);
    else
        r->n++;
    return err;
}

/* Find a node's names on one side: [*from, *to). */
static void names_of(struct report *r, const struct diff_node *node, int i, size_t *from,
                     size_t *to)
{
    const struct diff_side *side = &r->d->side[i];
    size_t at = r->at[i];

    while (at < side->n_names && side->names[at].ino < node->ino)
        at++;
    *from = at;
    while (node->s[i].there && at < side->n_names && side->names[at].ino == node->ino)
        at++;
    *to = r->at[i] = at;
}

/* Whether the other side has the same name. It doesn't count if the directory there only happens to
 * have the same number. */
static bool is_among(const struct diff *d, const struct diff_name *name,
                     const struct diff_name *names, size_t n)
{
    const struct diff_node *dir;

    if (n == 0 || !bsearch(name, names, n, sizeof(*names), diff_name_cmp))
        return false;
    dir = diff_find(d, name->parent);
    return !dir || !dir->two_files;
}

static bool meta_differs(const struct diff_node *node)
{
    const struct diff_state *a = &node->s[0], *b = &node->s[1];

    return owner_differs(a, b) || node->xattrs || (!S_ISDIR(a->mode) && a->mtime_ns != b->mtime_ns);
}

/* Report a node that exists on both sides: first under names that stayed, then under added and
 * removed ones, in pairs as far as possible. */
static int report_both(struct report *r, const struct diff_node *node, const struct diff_name *a,
                       size_t n_a, const struct diff_name *b, size_t n_b)
{
    bool changed = !S_ISDIR(node->s[0].mode) &&
                   (node->s[0].size != node->s[1].size || count_pages(r->d, node) > 0);
    bool differs = changed || meta_differs(node);
    size_t gone = 0;
    int err = 0;

    if (node->ino == PFS_ROOT_INO)
        return differs ? add_line(r, node, PFS_DIFF_META, NULL, NULL) : 0;
    for (size_t i = 0; i < n_b && differs && !err; i++)
        if (is_among(r->d, &b[i], a, n_a))
            err = add_line(r, node, changed ? PFS_DIFF_CHANGED : PFS_DIFF_META, &b[i], &b[i]);
    for (size_t i = 0; i < n_b && !err; i++) {
        if (is_among(r->d, &b[i], a, n_a))
            continue;
        while (gone < n_a && is_among(r->d, &a[gone], b, n_b))
            gone++;
        err = gone < n_a ? add_line(r, node, PFS_DIFF_RENAMED, &a[gone], &b[i])
                         : add_line(r, node, PFS_DIFF_ADDED, NULL, &b[i]);
        gone += gone < n_a;
    }
    for (; gone < n_a && !err; gone++)
        if (!is_among(r->d, &a[gone], b, n_b))
            err = add_line(r, node, PFS_DIFF_REMOVED, &a[gone], NULL);
    return err;
}

static int report_node(struct report *r, const struct diff_node *node)
{
    const struct diff_name *a = r->d->side[0].names, *b = r->d->side[1].names;
    size_t from[2], to[2];
    int err = 0;

    for (int i = 0; i < 2; i++)
        names_of(r, node, i, &from[i], &to[i]);
    if (node->s[0].there && node->s[1].there)
        return report_both(r, node, a ? a + from[0] : a, to[0] - from[0], b ? b + from[1] : b,
                           to[1] - from[1]);
    for (size_t i = from[0]; i < to[0] && !err; i++)
        err = add_line(r, node, PFS_DIFF_REMOVED, &a[i], NULL);
    for (size_t i = from[1]; i < to[1] && !err; i++)
        err = add_line(r, node, PFS_DIFF_ADDED, NULL, &b[i]);
    return err;
}

static int cmp_lines(const void *x, const void *y)
{
    const struct line *a = x, *b = y;
    int c = strcmp(a->path, b->path);

    return c ? c : (b->f.kind == PFS_DIFF_REMOVED) - (a->f.kind == PFS_DIFF_REMOVED);
}

/* If a file was replaced by another one of the same type and name, report it as changed. Returns
 * false if there is nothing to report. */
static bool merge(struct report *r, const struct line *removed, struct line *added)
{
    const struct diff_state *a = &removed->node->s[0], *b = &added->node->s[1];
    struct pfs_diff_file *f = &added->f;

    f->kind = PFS_DIFF_CHANGED;
    if (S_ISDIR(f->mode)) {
        f->kind = PFS_DIFF_META;
        return owner_differs(a, b);
    }
    f->size_a = a->size;
    f->pages = pfs_max64(held_pages(r->d, a), held_pages(r->d, b));
    f->again = false;
    f->n_runs = 0;
    return true;
}

static bool is_replaced(const struct line *x, const struct line *y)
{
    return x->f.kind == PFS_DIFF_REMOVED && y->f.kind == PFS_DIFF_ADDED &&
           ((x->f.mode ^ y->f.mode) & S_IFMT) == 0 && strcmp(x->path, y->path) == 0;
}

static int call(struct report *r, pfs_diff_cb *cb, void *ctx)
{
    int err = 0;

    for (size_t i = 0; i < r->n && !err; i++) {
        struct line *one = &r->lines[i];

        if (i + 1 < r->n && is_replaced(one, one + 1)) {
            i++;
            if (!merge(r, one, one + 1))
                continue;
            one++;
        }
        one->f.path = one->path;
        one->f.from = one->from;
        err = cb(ctx, &one->f);
    }
    return err;
}

int diff_report(struct diff *d, pfs_diff_cb *cb, void *ctx)
{
    struct report r = {.d = d};
    int err = 0;

    for (size_t i = 0; i < d->n_nodes && !err; i++)
        err = report_node(&r, &d->nodes[i]);
    if (r.n && !err)
        qsort(r.lines, r.n, sizeof(*r.lines), cmp_lines);
    if (!err)
        err = call(&r, cb, ctx);
    for (size_t i = 0; i < r.n; i++) {
        free(r.lines[i].path);
        free(r.lines[i].from);
    }
    free(r.lines);
    return err < 0 ? err : 0;
}
