/* What `pagefs web` offers in a repository with `pagefs dev`: the checked-out database, its URL,
 * and read-only queries. Starting servers requires a single-threaded process, so a child process
 * handles each call. */
#ifndef PFS_TOOLS_WEB_WEB_PROJECT_H
#define PFS_TOOLS_WEB_WEB_PROJECT_H

#include <jansson.h>

#include "base/err.h"

/* Carry out the request dev.project, dev.url or dev.query. Call this in the child process. */
int web_project_answer(const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
