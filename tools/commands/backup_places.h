/* Maintains the file VOLUME/clones, which lists where and when a volume was backed up from this
 * machine. */
#ifndef PFS_TOOLS_COMMANDS_BACKUP_PLACES_H
#define PFS_TOOLS_COMMANDS_BACKUP_PLACES_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Record a backup to `store` that contains everything written before began_ns. reply: the response
 * to the request "clone". */
int cmd_backup_places_note(const char *volume, const char *store, const char *options,
                           uint64_t began_ns, const json_t *reply) PFS_MUST_USE;

/* `pagefs backup list` without a store. Returns the exit code. */
int cmd_backup_places_print(char **argv, const char *volume, bool json);

#endif
