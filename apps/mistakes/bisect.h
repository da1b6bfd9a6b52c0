/* Finds a transaction that has changed the result (the *answer*) of a query.
 *
 * The search (bisect_search.h) looks for a commit after which the answer differs from the initial
 * answer. The query is then also run just before that commit. So a transaction is reported only if
 * the answer was seen to differ between two states that differ by that transaction alone.
 * Threads: only the main thread (pg/history/side.h). */
#ifndef PFS_APPS_MISTAKES_BISECT_H
#define PFS_APPS_MISTAKES_BISECT_H

#include "apps/mistakes/bisect_answer.h"
#include "base/progress.h"

/* Search between the points `since` and `until`, which come from cmd_point().
 * Ownership: the caller releases *out, which is described in pagefs(5), and NULL after an error.
 *            Its "transaction" is null if the answer is the same at both ends.
 * Errors:    PFS_EINVAL the answer changes without a commit; those of pfs_bisect_ask(), and of the
 *            operation pg.log. */
int pfs_bisect(const struct pfs_bisect_question *q, const char *since, const char *until,
               struct pfs_progress *progress, json_t **out) PFS_MUST_USE;

#endif
