/* Resolves the destination of `pagefs clone`. The mount creates the clone on behalf of the command,
 * but has another working directory, so it needs an absolute path. */
#ifndef PFS_TOOLS_COMMANDS_CLONE_OPTIONS_H
#define PFS_TOOLS_COMMANDS_CLONE_OPTIONS_H

#include "base/path.h"

/* Make the path in a directory's URL absolute; "": the working directory is gone. */
struct pfs_path cmd_clone_full_path(const char *to);

#endif
