/* Carries out `pagefs backup create`, `restore` and `verify`. Each function returns the exit
 * code. */
#ifndef PFS_TOOLS_COMMANDS_BACKUP_ORDER_H
#define PFS_TOOLS_COMMANDS_BACKUP_ORDER_H

#include "apps/cli/cmd.h"
#include "tools/commands/volume_send.h"

struct backup_order {
    bool is_restore;
    char **argv;
    struct cmd_send send;
    uint64_t generation; /* of the source; 0: its current state */
    bool json, quiet;
    json_t *results; /* of a prefix's volumes */
    bool has_lost;
};

#define BACKUP_ORDER(args)                                                                         \
    {                                                                                              \
        .argv = (args), .send.keep.keep_ns = UINT64_MAX,                                           \
        .send.consent.names = PFS_BACKUP_OBSTACLES                                                 \
    }

#define BACKUP_EXIT_CODES "0 done; 1 it failed; 2 wrong usage; 4 done, but the backup lacks data"

/* Copy a volume or a prefix. At least one of the two places must be a store. */
int cmd_backup_copy(const struct cmd *cmd, struct backup_order *o, const char *from,
                    const char *to);
/* Read the generations of the backup at `url`. */
int cmd_backup_verify(const struct cmd *cmd, struct backup_order *o, const char *url);

#endif
