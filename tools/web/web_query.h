/* The read-only queries of `pagefs web`. */
#ifndef PFS_TOOLS_WEB_WEB_QUERY_H
#define PFS_TOOLS_WEB_WEB_QUERY_H

#include <jansson.h>

#include "pg/sql/sql.h"

/* Run one statement of the user's in a read-only transaction, which stays open. Sets the fields
 * "columns", "rows" and "more" (the result was cut) of the answer. */
int web_query_run(struct pfs_pg_session *s, const char *sql, json_t *answer) PFS_MUST_USE;

/* Carry out the request pg.query, on a temporary copy of its point. Threads: only in a process that
 * has no other thread. */
int web_query_answer(const char *volume, const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
