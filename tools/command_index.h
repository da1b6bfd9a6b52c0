/* The commands of cmd_list.h and those that are derived from operations, as one table. */
#ifndef PFS_TOOLS_COMMAND_INDEX_H
#define PFS_TOOLS_COMMAND_INDEX_H

#include "apps/cli/cmd.h"

struct cmd_section {
    const char *title;
    const char *page; /* "pg" for pagefs-pg(8); NULL: pagefs(5) */
};

struct cmd_entry {
    const struct cmd_section *section;
    const struct cmd *cmd;
};

/* All commands, up to the first entry without a `cmd`. Threads: one. */
const struct cmd_entry *cmd_entries(void);

/* Whether help lists the command with its section. */
static inline bool cmd_is_listed(const struct cmd *cmd)
{
    return !cmd->is_internal && !cmd->same_as;
}

/* Find the command with which argv begins, or return NULL. *words: how many words name it. */
const struct cmd *cmd_find(int argc, char **argv, int *words);
/* The command with exactly this name, or NULL. */
const struct cmd *cmd_named(const char *name);

#endif
