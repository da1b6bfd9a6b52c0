/* What the agent of `pagefs follow` reports to the volume's mount: a JSON file in the volume's
 * local directory. It outlasts both processes, so an agent that is gone shows as a problem. */
#ifndef PFS_FS_API_FOLLOWER_REPORT_H
#define PFS_FS_API_FOLLOWER_REPORT_H

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"
#include "base/path.h"

struct pfs_node;

/* A string without a value is "". Times are by the agent's clock, except for as_of_ns. */
struct pfs_follow_report {
    bool exists;
    char kind[16], dir[PATH_MAX], branch[256], source[1024];
    char problem[1024];
    uint64_t pid;
    uint64_t turn_ns, checked_ns; /* when the agent's last iteration began, and when it reported */
    uint64_t as_of_ns;            /* the branch has the source's commits until then */
    uint64_t fresh_ns;            /* like as_of_ns, but by the agent's clock */
    uint64_t source_lsn;
    char logical_slots[512]; /* of a streaming follower's source: their names, with commas */
    char gaps[1024];         /* what may differ from the source (pg/policy/follower_gaps.h) */
    uint64_t n_gaps;         /* number of gaps, excluding objects that are only copied once */
    bool has_begun, has_seen_primary, is_streaming;
    bool is_copying;   /* the agent is copying, and doesn't report until it has finished */
    bool needs_resync; /* the problem persists until the user acts */
};

/* Replace the stored report, or remove it if `report` is NULL. If this fails, the old report goes
 * stale. */
void pfs_follow_report_write(const char *volume, const struct pfs_follow_report *report);
/* Read the report. Returns zeros if there is none. */
struct pfs_follow_report pfs_follow_report_read(const char *volume);
/* Whether the agent that wrote the report is still running and reporting. */
bool pfs_follow_report_is_live(const struct pfs_follow_report *report);
/* If the volume has stopped following its source, a sentence that says why, and how far it has got;
 * otherwise "". */
struct pfs_path pfs_follow_why_stale(const struct pfs_follow_report *report);
/* Refuse the head of a follower that has stopped: the user would take old data for the present. An
 * empty `point` is the default branch. Errors: PFS_EAGAIN, and the message names the point that the
 * follower has reached. */
int pfs_follow_check_head(const char *volume, const char *point) PFS_MUST_USE;
/* A warning for the users of new copies that says how old the data is, if the follower has stopped
 * or lags; otherwise "". */
struct pfs_path pfs_follow_age_warning(const char *volume);

/* Update the node's problems, and return the field "follower" of its status, or NULL. */
json_t *pfs_follow_status(struct pfs_node *node);

#endif
