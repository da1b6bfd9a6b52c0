/* A rehearsal's report for programs. pagefs(5) describes its fields. */
#ifndef PFS_TOOLS_CLI_REHEARSAL_JSON_H
#define PFS_TOOLS_CLI_REHEARSAL_JSON_H

#include "base/json.h"
#include "pg/rehearse/verdict.h"

/* Ownership: the caller's. */
json_t *cmd_rehearsal_json(const struct pfs_rehearsal_report *report);

#endif
