#include "fs/api/follower_report.h"

#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/path.h"
#include "base/problems.h"
#include "base/replace_file.h"
#include "base/timetext.h"
#include "fs/node/node.h"

#define NAME     "follower"
#define STALE_NS (120 * PFS_NS_PER_S) /* longer than an agent waits for its source */

#define FIELD(member) PFS_JSON_FIELD(struct pfs_follow_report, member)
static const struct pfs_json_field fields[] = {FIELD(kind),         FIELD(dir),
                                               FIELD(branch),       FIELD(source),
                                               FIELD(problem),      FIELD(pid),
                                               FIELD(turn_ns),      FIELD(checked_ns),
                                               FIELD(as_of_ns),     FIELD(fresh_ns),
                                               FIELD(source_lsn),   FIELD(logical_slots),
                                               FIELD(has_begun),    FIELD(has_seen_primary),
                                               FIELD(needs_resync), FIELD(gaps),
                                               FIELD(n_gaps),       FIELD(is_streaming),
                                               FIELD(is_copying),   {0}};

void pfs_follow_report_write(const char *volume, const struct pfs_follow_report *report)
{
    /* The agent rewrites the report continually, so it needs no sync, and a failure no retry. */
    const struct pfs_replace_options options = {.access.mode = 0666, .skips_sync = true};
    json_t *j;

    if (!report) {
        (void)unlink(pfs_path("%s/" NAME, volume).s);
        return;
    }
    j = pfs_json_fields_write(fields, report);
    (void)!pfs_replace_json_file(volume, NAME, j, 0, &options);
    json_decref(j);
}

/* The file isn't synced, so a crash may have emptied it. It then reads as a stale report. */
struct pfs_follow_report pfs_follow_report_read(const char *volume)
{
    FILE *f = fopen(pfs_path("%s/" NAME, volume).s, "re");
    struct pfs_follow_report report = {.exists = f != NULL};

    if (f) {
        json_t *j = json_loadf(f, 0, NULL);

        pfs_json_fields_read(fields, j, &report);
        json_decref(j);
        fclose(f);
    }
    return report;
}

bool pfs_follow_report_is_live(const struct pfs_follow_report *report)
{
    return (report->is_copying || report->checked_ns + STALE_NS > pfs_wall_ns()) &&
           getsid((pid_t)report->pid) >= 0;
}

static struct pfs_path problem_of(const struct pfs_follow_report *r)
{
    if (!r->exists || pfs_follow_report_is_live(r))
        return pfs_path("%s", r->problem);
    return pfs_path("its agent doesn't report; start it with: pagefs follow %s",
                    pfs_shell_word(r->dir).s);
}

struct pfs_path pfs_follow_why_stale(const struct pfs_follow_report *report)
{
    const struct pfs_path problem = problem_of(report);

    if (!*problem.s)
        return problem;
    return pfs_path("the follower is current only as of %s (%s)",
                    report->as_of_ns > 1 ? pfs_time(report->as_of_ns).s : "its first copy",
                    problem.s);
}

int pfs_follow_check_head(const char *volume, const char *point)
{
    const struct pfs_follow_report report = pfs_follow_report_read(volume);
    const struct pfs_path why = pfs_follow_why_stale(&report);

    if (!*why.s || (*point && strcmp(point, report.branch) != 0))
        return 0;
    if (report.as_of_ns <= 1)
        return pfs_fail(PFS_EAGAIN, "%s", why.s);
    return pfs_fail(
        PFS_EAGAIN, "%s. To use that state, name it: %s", why.s,
        pfs_shell_word(pfs_path("%s@%s", report.branch, pfs_time_print(report.as_of_ns).s).s).s);
}

struct pfs_path pfs_follow_age_warning(const char *volume)
{
    const struct pfs_follow_report r = pfs_follow_report_read(volume);
    const bool has_stopped = *problem_of(&r).s;
    const bool lags = r.fresh_ns + STALE_NS < pfs_wall_ns();

    if (!r.exists || (!has_stopped && !lags))
        return (struct pfs_path){""};
    return pfs_path("its data may be old: the volume %s production, and is current as of %s",
                    has_stopped ? "has stopped following" : "lags behind",
                    r.as_of_ns > 1 ? pfs_time(r.as_of_ns).s : "its first copy");
}

json_t *pfs_follow_status(struct pfs_node *node)
{
    const struct pfs_follow_report r =
        node->volume_dir ? pfs_follow_report_read(pfs_volume_dir_path(node->volume_dir))
                         : (struct pfs_follow_report){0};
    const uint64_t now_ns = pfs_wall_ns();
    const struct pfs_path problem = problem_of(&r);
    json_t *j;

    if (*problem.s)
        pfs_problem_set(node->problems, PFS_PROBLEM_FOLLOWER, node, 0, "not following %s: %s",
                        r.source, problem.s);
    else
        pfs_problem_clear(node->problems, PFS_PROBLEM_FOLLOWER, node);
    if (!r.exists)
        return NULL;
    j = json_pack("{s:s, s:s, s:s, s:b}", "kind", r.kind, "source", r.source, "branch", r.branch,
                  "following", !*problem.s);
    pfs_json_set_uint(j, "gaps", r.n_gaps);
    pfs_json_set_text(j, "gaps_text", *r.gaps ? r.gaps : NULL);
    if (r.fresh_ns > PFS_NS_PER_S) {
        pfs_json_set_uint(j, "as_of_ns", r.as_of_ns);
        pfs_json_set_uint(j, "lag_seconds",
                          (now_ns - pfs_min64(now_ns, r.fresh_ns)) / PFS_NS_PER_S);
    }
    return j;
}
