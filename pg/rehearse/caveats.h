/* Says what a rehearsal's report doesn't know. A pure function of the facts. */
#ifndef PFS_PG_REHEARSE_CAVEATS_H
#define PFS_PG_REHEARSE_CAVEATS_H

#include "base/json.h"

/* An array of sentences, which the caller releases. */
json_t *pfs_rehearsal_caveats(const json_t *report);

#endif
