#include "fs/volume/time_spans.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/store/marks/marks.h"
#include "fs/volume/volume_impl.h"

/* The time of the last mark before the horizon stands for the state before the next mark. That
 * state is usually kept, and otherwise the next mark's is. */
static int first_kept_time(struct pfs_store *store, pfs_lsn horizon, uint64_t *out)
{
    struct pfs_time_mark mark, first;
    pfs_lsn lsn = 0;
    int err = pfs_marks_corrected_at_lsn(store, horizon, &mark);

    if (!err)
        err = pfs_marks_lsn_of_time(store, mark.time_ns, &lsn, &first);
    if (err == PFS_ENOENT || (!err && lsn < horizon))
        err = pfs_marks_corrected_after(store, horizon, &mark);
    *out = err ? UINT64_MAX : mark.time_ns;
    return err == PFS_ENOENT ? 0 : err;
}

/* *out is UINT64_MAX if the branch has no times. */
static int find_beginning(struct pfs_volume *vol, const struct pfs_branch_ref *branch,
                          uint64_t *out)
{
    struct pfs_store *store;
    pfs_lsn horizon;
    int err = pfs_volume_horizon(vol, branch->id, &horizon);

    if (!err)
        err = vol->role->open_marks(vol, branch, &store);
    if (err)
        return err;
    err = first_kept_time(store, horizon, out);
    pfs_volume_put(vol, store);
    return err;
}

/* When the parent first wrote something that the branch lacks, or else the branch's creation. */
static uint64_t find_gap(struct pfs_volume *vol, const struct pfs_catalog *c,
                         const struct pfs_branch_ref *branch)
{
    const struct pfs_branch_ref *parent = pfs_catalog_branch(c, branch->parent);
    uint64_t gap_ns = branch->created_ns;
    struct pfs_time_mark mark;
    struct pfs_store *store;

    if (!parent || vol->role->open_marks(vol, parent, &store))
        return gap_ns;
    if (pfs_marks_corrected_after(store, branch->fork, &mark) == 0)
        gap_ns = pfs_min64(gap_ns, mark.time_ns);
    pfs_volume_put(vol, store);
    return gap_ns;
}

/* Add a span that is older than all others, if it isn't empty. */
static void add_span(struct pfs_time_spans *all, uint64_t first_ns, uint64_t last_ns)
{
    if (first_ns > last_ns)
        return;
    if (all->n > 0 && last_ns + 1 == all->at[all->n - 1].first_ns)
        all->at[all->n - 1].first_ns = first_ns;
    else if (all->n < PFS_TIME_SPANS_MAX)
        all->at[all->n++] = (struct pfs_time_span){first_ns, last_ns};
}

int pfs_branch_time_spans(struct pfs_volume *vol, const struct pfs_catalog *c,
                          const struct pfs_branch_ref *branch, struct pfs_time_spans *out)
{
    uint64_t last_ns = pfs_wall_ns();

    out->n = 0;
    for (; branch && *branch->name; branch = pfs_catalog_branch(c, branch->replaced)) {
        uint64_t first_ns;
        const int err = find_beginning(vol, branch, &first_ns);

        if (err)
            return err;
        if (branch->replaced)
            first_ns = pfs_max64(first_ns, branch->replaced_ns);
        add_span(out, pfs_max64(first_ns, branch->created_ns), last_ns);
        if (first_ns < branch->created_ns)
            add_span(out, first_ns, pfs_min64(last_ns, find_gap(vol, c, branch) - 1));
        last_ns = pfs_min64(last_ns, branch->replaced_ns - 1);
    }
    return 0;
}
