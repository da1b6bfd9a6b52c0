/* The help of pagefs as a whole. A single command prints its own (base/options.h). */
#ifndef PFS_TOOLS_HELP_H
#define PFS_TOOLS_HELP_H

#include <stdbool.h>

/* One screen with the usual commands, by task. */
void help_print_tasks(void);
/* One page with the core commands, by task. */
void help_print_core(void);
/* All commands, by manual page. */
void help_print_all(void);
/* To standard error: a few commands that suit the working directory. */
void help_print_first_steps(void);

/* argv doesn't name a command. If it names a group of commands, print that and return true.
 * is_asked: the user has asked for help, so argv may also name a topic, and go on after it.
 * Otherwise the group is printed to standard error. */
bool help_print_topic(int argc, char **argv, bool is_asked);

/* To standard error: that argv names no command, and which ones may be meant. */
void help_print_unknown(int argc, char **argv);

#endif
