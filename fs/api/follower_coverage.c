#include "fs/api/follower_coverage.h"

#include <string.h>

#include "base/clock.h"
#include "base/timetext.h"
#include "fs/api/follower_report.h"
#include "fs/api/scope.h"

/* A point is refused if the follower doesn't have its source's state at that time. */
static int check_time(struct pfs_node *node, const struct pfs_listed_period *p, uint64_t time_ns)
{
    const struct pfs_path text = pfs_path("%s@%s", p->branch, pfs_time_print(time_ns).s);
    struct pfs_point point;

    return pfs_scope_resolve(node->volume, p->request, text.s, &point);
}

/* A period without an end means "until now", which a follower that has stopped doesn't reach. */
static int check_is_following(struct pfs_node *node, const struct pfs_listed_period *p,
                              const struct pfs_follow_mark *mark)
{
    const char *until = pfs_arg_text(p->request, "until");
    const bool is_head = !until || !*until || strcmp(until, p->branch) == 0;

    if (!node->volume_dir || !is_head || mark->branch != p->branch_id)
        return 0;
    const struct pfs_follow_report report =
        pfs_follow_report_read(pfs_volume_dir_path(node->volume_dir));

    if (!report.exists || (pfs_follow_report_is_live(&report) && !*report.problem))
        return 0;
    return pfs_fail(PFS_ERANGE,
                    "the follower has stopped, and the source's commits have arrived only up to "
                    "%s: give that time with --until, or see `pagefs status`",
                    pfs_time_print(mark->as_of_ns).s);
}

/* A missed period begins and ends with a marker, which passes every filter. If none was listed, the
 * period can only lie entirely within a missed one, or reach beyond what the follower has. */
int pfs_follower_check_coverage(struct pfs_node *node, const struct pfs_listed_period *p)
{
    const uint64_t since_ns = p->span->since_ns, until_ns = p->span->until_ns;
    const uint64_t now_ns = pfs_wall_ns();
    struct pfs_follow_mark mark;
    bool follows;
    int err;

    if (p->has_marker)
        return pfs_fail(
            PFS_ERANGE,
            "the follower has missed a part of that time, which is marked in `pagefs pg log`");
    err = pfs_pg_cluster_state_follows(p->last, &follows, &mark);
    if (err || !mark.as_of_ns || !*p->branch)
        return err;
    if (until_ns < mark.since_ns)
        return pfs_fail(PFS_ERANGE,
                        "the follower's cluster has the source's commits only from %s on",
                        pfs_time_print(mark.since_ns).s);
    /* Only later times can be in a gap. A physical follower has none before its mark's time. */
    const uint64_t sure_until_ns = mark.is_logical ? mark.since_ns : mark.as_of_ns;

    if (!p->has_commits && since_ns > sure_until_ns && since_ns < now_ns)
        err = check_time(node, p, since_ns);
    if (err || until_ns <= sure_until_ns)
        return err;
    return until_ns < now_ns ? check_time(node, p, until_ns) : check_is_following(node, p, &mark);
}
