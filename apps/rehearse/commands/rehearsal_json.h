/* A rehearsal's report for programs. pagefs(5) describes its fields. */
#ifndef PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_JSON_H
#define PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_JSON_H

#include "apps/rehearse/verdict.h"
#include "base/json.h"

/* Ownership: the caller's. */
json_t *cmd_rehearsal_json(const struct pfs_rehearsal_report *report);

#endif
