/* A mount makes a clone for the command, but has another working directory. This
 * function makes the command's path mean the same there. */
#ifndef PFS_TOOLS_COMMANDS_CLONE_OPTIONS_H
#define PFS_TOOLS_COMMANDS_CLONE_OPTIONS_H

#include "base/path.h"

/* Make the path in a directory's URL absolute; "": the working directory is gone. */
struct pfs_path cmd_clone_full_path(const char *to);

#endif
