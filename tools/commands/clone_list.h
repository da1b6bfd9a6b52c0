/* Maintains the file VOLUME/clones, which lists where and when `pagefs clone` has copied a volume
 * from this machine. */
#ifndef PFS_TOOLS_COMMANDS_CLONE_LIST_H
#define PFS_TOOLS_COMMANDS_CLONE_LIST_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Record a clone to `store` that contains everything written before began_ns. reply: the response
 * to the request "clone". */
int cmd_clone_note(const char *volume, const char *store, const char *options, uint64_t began_ns,
                   const json_t *reply) PFS_MUST_USE;

/* `pagefs clone --list`; with `as_backups`, `pagefs backup list`. Returns the exit code. */
int cmd_clone_list(char **argv, const char *volume, bool as_backups, bool json);

#endif
