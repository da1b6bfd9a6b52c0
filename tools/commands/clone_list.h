/* Where a volume was cloned to from this machine, and when: the file VOLUME/clones. */
#ifndef PFS_TOOLS_COMMANDS_CLONE_LIST_H
#define PFS_TOOLS_COMMANDS_CLONE_LIST_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Note a clone that has all that was written before began_ns. reply: what cloning has answered. */
int cmd_clone_note(const char *volume, const char *store, const char *options, uint64_t began_ns,
                   const json_t *reply) PFS_MUST_USE;

/* `pagefs clone --list`. Returns the exit code. */
int cmd_clone_list(char **argv, const char *volume, bool json);

#endif
