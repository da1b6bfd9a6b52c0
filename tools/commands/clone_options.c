#include "tools/commands/clone_options.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

struct pfs_path cmd_clone_full_path(const char *to)
{
    char here[PATH_MAX];

    if (strncmp(to, "file://", 7) != 0 || to[7] == '/')
        return pfs_path("%s", to);
    return getcwd(here, sizeof(here)) ? pfs_path("file://%s/%s", here, to + 7)
                                      : (struct pfs_path){""};
}
