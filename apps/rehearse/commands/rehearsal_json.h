/* Encodes a rehearsal's report as JSON. pagefs(5) describes its fields. */
#ifndef PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_JSON_H
#define PFS_APPS_REHEARSE_COMMANDS_REHEARSAL_JSON_H

#include "apps/rehearse/verdict.h"
#include "base/json.h"

/* Encode the report. Ownership: the caller releases the result. */
json_t *cmd_rehearsal_json(const struct pfs_rehearsal_report *report);

#endif
