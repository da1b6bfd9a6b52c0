/* Runs a user's query on a temporary server at a point in history, and returns its *answer*.
 *
 * An answer is a set of rows of any size, in any order, or an error that follows from what the
 * database contains: a missing table or database, a division by zero, an exception that a function
 * raises. Any other error means that the answer couldn't be determined. Threads: only the main
 * thread (pg/history/side.h). */
#ifndef PFS_APPS_MISTAKES_BISECT_ANSWER_H
#define PFS_APPS_MISTAKES_BISECT_ANSWER_H

#include <jansson.h>

#include "pg/process/server.h"

struct pfs_bisect_question {
    const char *volume; /* from pfs_find_volume() */
    const char *database, *sql;
    const struct pfs_pg_options *options;
};

struct pfs_bisect_answer {
    uint64_t digest; /* of the whole answer */
    json_t *shown;   /* the start of the answer, as pagefs(5) describes it */
};

/* Run the query at `point`.
 * Ownership: the caller releases out->shown, which is NULL after an error.
 * Errors: those of side.h; PFS_EIO the answer couldn't be determined. */
int pfs_bisect_ask(const struct pfs_bisect_question *q, const char *point,
                   struct pfs_bisect_answer *out) PFS_MUST_USE;

#endif
