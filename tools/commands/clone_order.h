/* What `pagefs clone` can do, for `pagefs backup`, too. Each function returns the exit code. */
#ifndef PFS_TOOLS_COMMANDS_CLONE_ORDER_H
#define PFS_TOOLS_COMMANDS_CLONE_ORDER_H

#include "apps/cli/cmd.h"
#include "tools/commands/volume_send.h"

enum clone_purpose { CLONE_ANY, CLONE_BACKUP, CLONE_RESTORE }; /* by the command's name */

struct clone_order {
    enum clone_purpose purpose;
    char **argv;
    struct cmd_send send;
    uint64_t generation; /* of the source; 0: its current state */
    bool json, quiet;
    json_t *results; /* of a prefix's volumes */
    bool has_lost;
};

#define CLONE_ORDER(args, its_purpose)                                                             \
    {                                                                                              \
        .argv = (args), .purpose = (its_purpose), .send.keep.keep_ns = UINT64_MAX,                 \
        .send.consent.names = PFS_BACKUP_OBSTACLES                                                 \
    }

#define CLONE_EXIT_CODES "0 done; 1 it failed; 2 wrong usage; 4 done, but the backup lacks data"

/* Copy a volume or a prefix. At least one of the two places must be a store. */
int cmd_clone_copy(const struct cmd *cmd, struct clone_order *o, const char *from, const char *to);
/* Read the generations of the backup at `url`. */
int cmd_clone_verify(const struct cmd *cmd, struct clone_order *o, const char *url);
/* List the places of a volume's backups. `option` is the value of --volume, or NULL. */
int cmd_clone_list_places(const struct cmd *cmd, int argc, char **argv, const char *option,
                          enum clone_purpose purpose, bool json);

#endif
