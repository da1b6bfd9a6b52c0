/* What `pagefs web` offers in a repository with `pagefs dev`: the checked-out database, its URL,
 * and read-only queries. Starting servers takes a process without threads, so a child answers each
 * call. */
#ifndef PFS_TOOLS_WEB_WEB_PROJECT_H
#define PFS_TOOLS_WEB_WEB_PROJECT_H

#include <jansson.h>

#include "base/err.h"

/* Answer dev.project, dev.url or dev.query, in such a child. */
int web_project_answer(const json_t *request, json_t *answer) PFS_MUST_USE;

#endif
