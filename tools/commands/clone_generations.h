/* The generations of a backup, which is that of a volume or of a prefix. */
#ifndef PFS_TOOLS_COMMANDS_CLONE_GENERATIONS_H
#define PFS_TOOLS_COMMANDS_CLONE_GENERATIONS_H

#include <stdbool.h>
#include <stdint.h>

/* `pagefs clone --generations`. Returns the exit code. */
int cmd_generations_list(char **argv, const char *url, const char *options, bool json);

/* Tell on standard error that a generation was held, unless its number is 0. */
void cmd_generations_tell_held(const char *url, uint64_t number);

#endif
