/* The list of current problems in background work, for `pagefs status` and for metrics. The log
 * says when a problem begins and ends; this list says which problems still exist. Threads: any;
 * takes no other lock. */
#ifndef PFS_BASE_PROBLEMS_H
#define PFS_BASE_PROBLEMS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

enum pfs_problem_kind {
    PFS_PROBLEM_JOURNAL,
    PFS_PROBLEM_FLUSH,
    PFS_PROBLEM_MERGE,
    PFS_PROBLEM_STORE,
    PFS_PROBLEM_QUORUM,
    PFS_PROBLEM_PAGESERVER,
    PFS_PROBLEM_INGEST,
    PFS_PROBLEM_FENCED,
    PFS_PROBLEM_DAMAGE,
    PFS_PROBLEM_SUPERVISOR,
    PFS_PROBLEM_SCHEDULE,
    PFS_PROBLEM_FOLLOWER,
    PFS_PROBLEM_UNSEEN,
    PFS_PROBLEM_SPACE,
    PFS_PROBLEM_COPIES,
    PFS_PROBLEM_HISTORY,
    PFS_PROBLEM_UPLOAD,
    PFS_PROBLEM_PRODUCTION,
    PFS_PROBLEM_RESTART,
    PFS_PROBLEM_REPLICA,
    PFS_PROBLEM_OUTSIDE,
    PFS_PROBLEM_UNPROTECTED,
    PFS_PROBLEM_LIMIT
};

/* The name of each kind, and what an operator can do about it. */
extern const struct pfs_problem_help {
    const char *name, *advice;
} pfs_problem_help[PFS_PROBLEM_LIMIT];

/* Each node has one list, which it passes to its components. The functions that set, clear and
 * iterate over problems accept NULL, and treat it as a list that stays empty. */
struct pfs_problems;
int pfs_problems_create(struct pfs_problems **out) PFS_MUST_USE;
void pfs_problems_destroy(struct pfs_problems *list);
/* Clear all problems, including permanent ones such as a failed journal. `kept` is a bit mask of
 * the kinds that aren't cleared. */
void pfs_problems_clear_all(struct pfs_problems *list, unsigned kept);
/* From now on, also set *flag, which is borrowed, when a problem of this kind begins. */
void pfs_problems_raise(struct pfs_problems *list, enum pfs_problem_kind kind, atomic_bool *flag);

/* Add a problem, or update its text. A problem is identified by `kind` and the arbitrary pointer
 * `whose`. It is reported only once it has lasted for `grace_ns`. A new problem is dropped if there
 * are too many of its kind. */
void pfs_problem_set(struct pfs_problems *list, enum pfs_problem_kind kind, const void *whose,
                     uint64_t grace_ns, const char *fmt, ...) __attribute__((format(printf, 5, 6)));
/* Remove a problem, if it exists. */
void pfs_problem_clear(struct pfs_problems *list, enum pfs_problem_kind kind, const void *whose);
/* Whether the problem exists, even if it is still in its grace period. If `whose` is NULL, any
 * problem of this kind matches. */
bool pfs_problem_exists(struct pfs_problems *list, enum pfs_problem_kind kind, const void *whose);
/* Whether any problem of this kind has outlasted its grace period. */
bool pfs_problem_counts(struct pfs_problems *list, enum pfs_problem_kind kind);

/* Call `cb` once for each kind that has problems past their grace period, with the number of these
 * problems, and the age and text of the oldest. */
typedef void pfs_problem_cb(void *ctx, enum pfs_problem_kind kind, unsigned count,
                            uint64_t lasts_ns, const char *text);
void pfs_problems_each(struct pfs_problems *list, pfs_problem_cb *cb, void *ctx);
/* Return what pfs_problems_each() reports, as a JSON array of { "kind", "count", "lasts_s", "text",
 * "advice" }. */
struct json_t *pfs_problems_json(struct pfs_problems *list);

#endif
