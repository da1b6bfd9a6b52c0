/* What `pagefs pg du` shares with `pagefs diff`. */
#ifndef PFS_APPS_MISTAKES_COMMANDS_CMD_PG_DU_H
#define PFS_APPS_MISTAKES_COMMANDS_CMD_PG_DU_H

#include "base/json.h"
#include "base/path.h"

/* Build a qualified name, such as "public.orders", from the object's fields "schema" and
 * "table". */
struct pfs_path cmd_pg_table_name(const json_t *object);

#endif
