#include "fs/api/follower_report.h"

#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/path.h"
#include "base/problems.h"
#include "fs/node/node.h"

#define NAME     "follower"
#define STALE_NS (120 * PFS_NS_PER_S) /* longer than an agent waits for its source */

void pfs_follow_report_write(const char *volume, const json_t *report)
{
    const struct pfs_path path = pfs_path("%s/" NAME, volume), draft = pfs_path("%s.new", path.s);
    FILE *f;

    (void)unlink(report ? draft.s : path.s);
    if (report && (f = fopen(draft.s, "wxe"))) {
        const bool is_written = json_dumpf(report, f, 0) == 0;

        if (fclose(f) == 0 && is_written)
            (void)rename(draft.s, path.s);
    }
}

json_t *pfs_follow_report_read(const char *volume)
{
    FILE *f = fopen(pfs_path("%s/" NAME, volume).s, "re");
    json_t *report;

    if (!f)
        return NULL;
    report = json_loadf(f, 0, NULL);
    fclose(f);
    return report ? report : json_object(); /* it isn't synced, so a crash may have emptied it */
}

bool pfs_follow_report_is_live(const json_t *report)
{
    return pfs_json_uint(report, "checked_ns") + STALE_NS > pfs_wall_ns() &&
           getsid((pid_t)pfs_json_uint(report, "pid")) >= 0;
}

struct pfs_path pfs_follow_age_warning(const char *volume)
{
    json_t *report = pfs_follow_report_read(volume);
    const bool has_stopped =
        report && (!pfs_follow_report_is_live(report) || *pfs_json_string(report, "problem"));
    const bool lags = report && pfs_json_uint(report, "fresh_ns") + STALE_NS < pfs_wall_ns();
    const uint64_t as_of_ns = pfs_json_uint(report, "as_of_ns");

    json_decref(report);
    if (!has_stopped && !lags)
        return (struct pfs_path){""};
    return pfs_path("its data may be old: the volume %s production, and is current as of %s",
                    has_stopped ? "has stopped following" : "lags behind",
                    as_of_ns > 1 ? pfs_time(as_of_ns).s : "its first copy");
}

json_t *pfs_follow_status(struct pfs_node *node)
{
    json_t *report = node->volume_dir
                         ? pfs_follow_report_read(pfs_volume_dir_path(node->volume_dir))
                         : NULL,
           *j;
    const char *source = pfs_json_string(report, "source");
    const uint64_t now_ns = pfs_wall_ns(), fresh_ns = pfs_json_uint(report, "fresh_ns");
    const struct pfs_path problem =
        !report || pfs_follow_report_is_live(report)
            ? pfs_path("%s", pfs_json_string(report, "problem"))
            : pfs_path("its agent doesn't report; start it with: pagefs follow %s",
                       pfs_json_string(report, "dir"));

    if (*problem.s)
        pfs_problem_set(node->problems, PFS_PROBLEM_FOLLOWER, node, 0, "not following %s: %s",
                        source, problem.s);
    else
        pfs_problem_clear(node->problems, PFS_PROBLEM_FOLLOWER, node);
    if (!report)
        return NULL;
    j = json_pack("{s:s, s:s, s:b}", "kind", pfs_json_string(report, "kind"), "source", source,
                  "following", !*problem.s);
    if (fresh_ns > PFS_NS_PER_S) {
        pfs_json_set_uint(j, "as_of_ns", pfs_json_uint(report, "as_of_ns"));
        pfs_json_set_uint(j, "lag_seconds", (now_ns - pfs_min64(now_ns, fresh_ns)) / PFS_NS_PER_S);
    }
    json_decref(report);
    return j;
}
