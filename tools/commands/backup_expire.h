/* `pagefs backup expire`, which removes generations (saved earlier states) from a backup. Also
 * reports the expiry that runs at the end of `backup create`. */
#ifndef PFS_TOOLS_COMMANDS_BACKUP_EXPIRE_H
#define PFS_TOOLS_COMMANDS_BACKUP_EXPIRE_H

#include "fs/backup/expiry.h"

struct cmd_expire_order {
    char **argv;
    const char *url, *options; /* of a volume's or a prefix's backup */
    struct pfs_expiry how;
    bool json, quiet;
};

/* Remove the generations that `order` selects. Returns the exit code. */
int cmd_backup_expire(const struct cmd_expire_order *order);

/* Report on standard error what the expiry at the end of a backup has done; if quiet, only what is
 * wrong. `what` names the backup. */
void cmd_backup_tell_expiry(const char *what, const json_t *report, bool quiet);

#endif
