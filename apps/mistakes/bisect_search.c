#include "apps/mistakes/bisect_search.h"

#include <stdlib.h>

static int search_list(const struct pfs_bisect_source *source, const struct pfs_bisect_commit *all,
                       size_t n, struct pfs_bisect_commit *out)
{
    size_t low = 0, high = n;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        bool is_changed;
        const int err = source->is_changed(source->ctx, &all[middle], high - low, &is_changed);

        if (err)
            return err;
        if (is_changed) {
            *out = all[middle];
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return 0;
}

/* page: the first commits of the range, which has more. */
static int halve_range(const struct pfs_bisect_source *source, const struct pfs_bisect_commit *page,
                       pfs_lsn *from, pfs_lsn *to, struct pfs_bisect_commit *out)
{
    const pfs_lsn first = page[0].lsn, middle = first + (*to - first) / 2;
    const uint64_t bytes_each = (page[PFS_BISECT_PAGE - 1].lsn - first) / PFS_BISECT_PAGE + 1;
    struct pfs_bisect_commit commit;
    bool is_changed;
    size_t n;
    int err = source->list(source->ctx, middle, *to, &commit, 1, &n);

    if (err)
        return err;
    if (n &&
        (err = source->is_changed(source->ctx, &commit, (*to - first) / bytes_each, &is_changed)))
        return err;
    if (n && is_changed)
        *out = commit;
    *from = n && !is_changed ? commit.lsn + 1 : first;
    if (!n || is_changed)
        *to = middle;
    return 0;
}

int pfs_bisect_search(const struct pfs_bisect_source *source, pfs_lsn to,
                      struct pfs_bisect_commit *out)
{
    struct pfs_bisect_commit *page = calloc(PFS_BISECT_PAGE, sizeof(*page));
    pfs_lsn from = 0;
    size_t n = 0;
    int err = 0;

    *out = (struct pfs_bisect_commit){0};
    if (!page)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    while (!err && from < to) {
        err = source->list(source->ctx, from, to, page, PFS_BISECT_PAGE, &n);
        if (!err && n < PFS_BISECT_PAGE) {
            err = search_list(source, page, n, out);
            break;
        }
        if (!err)
            err = halve_range(source, page, &from, &to, out);
    }
    free(page);
    return err;
}
