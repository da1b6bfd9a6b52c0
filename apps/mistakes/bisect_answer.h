/* The answer of a user's query at a point in history, from a temporary server.
 *
 * An answer is a set of rows of any size, in any order, or an error that follows from what the
 * database contains: a missing table or database, a division by zero, an exception that a function
 * raises. Any other error is a failure to find out. Threads: as in side.h. */
#ifndef PFS_APPS_MISTAKES_BISECT_ANSWER_H
#define PFS_APPS_MISTAKES_BISECT_ANSWER_H

#include <jansson.h>

#include "pg/cluster/server.h"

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
 * Errors: those of side.h; PFS_EIO the query has no answer. */
int pfs_bisect_ask(const struct pfs_bisect_question *q, const char *point,
                   struct pfs_bisect_answer *out) PFS_MUST_USE;

#endif
