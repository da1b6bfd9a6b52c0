/* Works out what a migration has destroyed. The tables at its end say what is missing; the
 * statements only say how it went. A pure function of the facts. */
#ifndef PFS_PG_REHEARSE_LOSSES_H
#define PFS_PG_REHEARSE_LOSSES_H

#include "base/json.h"

/* The name under which limits apply to a table: its own, or that of its partitioned table. */
const char *pfs_rehearsal_whole_table(const json_t *report, const char *table);

/* An object whose values are the losses, with those of a table's partitions summed up:
 *
 *   kind       drop, truncate, delete or column
 *   table      the only one that has it, or else the partitioned table
 *   tables     how many have it
 *   column     its name, for that kind
 *   count      rows or values; null: unknown
 *   statement  the last that has caused it; missing if none was seen to
 *
 * A routine's effect "rewritten" becomes "truncated" where that turns out.
 * Ownership: the caller releases it. */
json_t *pfs_rehearsal_losses(json_t *report);

#endif
