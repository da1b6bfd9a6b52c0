/* Prevents rows from being written into a masked database, unless they come from a state with the
 * same *masking id*, a random number that identifies one run of the masking. A command that writes
 * the rows itself compares the two ids. Printed SQL can be run anywhere, so it carries the id of
 * its rows, and asks the server for the server's id. */
#ifndef PFS_PG_HISTORY_MASK_GUARD_H
#define PFS_PG_HISTORY_MASK_GUARD_H

#include <stdint.h>

#include "base/path.h"

/* The setting by which a gateway's server shows its masking id to roles that can't read files. */
#define PFS_MASKING_SETTING "pagefs.masking"

/* The id of a data directory's last masking (PFS_PG_MASKED_MARK); 0 if none can be read. */
uint64_t pfs_masking_read(const char *data);

/* Return PFS_MASKING_SETTING as NAME=VALUE. On a server whose id is 0, the statements of
 * pfs_masking_guard_sql() always fail. */
struct pfs_path pfs_masking_setting(uint64_t id);

/* Return statements that make their transaction fail on a masked server, unless the server has the
 * same masking id as the data directory `data`. */
struct pfs_path pfs_masking_guard_sql(const char *data);

#endif
