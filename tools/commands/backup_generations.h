/* Prints the *generations* of a volume's or a prefix's backup: its numbered earlier states
 * (fs/layout/generations.h). */
#ifndef PFS_TOOLS_COMMANDS_BACKUP_GENERATIONS_H
#define PFS_TOOLS_COMMANDS_BACKUP_GENERATIONS_H

#include <stdbool.h>
#include <stdint.h>

/* `pagefs backup list STORE`. Returns the exit code. */
int cmd_generations_list(char **argv, const char *url, const char *options, bool json);

/* Report on standard error that a generation is held (kept until the user removes it). Does nothing
 * if `number` is 0. */
void cmd_generations_tell_held(const char *url, uint64_t number);

#endif
