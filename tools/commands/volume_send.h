/* Copies a volume to a store once, for a backup or a move. The process that has the volume open
 * makes the copy (fs/backup/clone.h); if there is none, this process does. */
#ifndef PFS_TOOLS_COMMANDS_VOLUME_SEND_H
#define PFS_TOOLS_COMMANDS_VOLUME_SEND_H

#include "base/progress.h"
#include "fs/api/volume_backup.h"

struct cmd_send {
    const char *options, *from_options; /* of the two stores; or NULL */
    unsigned flags;                     /* enum pfs_clone_flags */
    struct pfs_keep_rule keep;
    struct pfs_consent consent;
    struct pfs_progress progress;
};

/* Copy the volume `from`, which may be in use, to the store `to`. *volume is set to its directory
 * on this machine, to its pagefs:// URL, or to NULL. *reply is an empty object at first, and is
 * replaced by the answer to the request "clone". The caller frees both, also after an error. */
int cmd_send_volume(struct cmd_send *o, const char *from, const char *to, char **volume,
                    json_t **reply) PFS_MUST_USE;
/* Copy in this process. from: the directory of a volume that isn't mounted, or a store. */
int cmd_send_unmounted(struct cmd_send *o, const char *from, const char *to,
                       const struct pfs_keep_rule *keep,
                       struct pfs_clone_stats *stats) PFS_MUST_USE;

#endif
