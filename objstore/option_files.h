/* The options of a store that name files. Their paths must be absolute before they are stored, or
 * sent to another process. Threads: any. */
#ifndef PFS_OBJSTORE_OPTION_FILES_H
#define PFS_OBJSTORE_OPTION_FILES_H

#include <stdbool.h>

#include "base/err.h"

/* Whether the value of this option is a path. */
bool pfs_obj_option_names_file(const char *key, const char *value);

/* Copy a comma-separated list of options, and make its paths absolute. The caller frees *out.
 * Errors: PFS_EINVAL an absolute path would contain a comma; PFS_ENOMEM. */
int pfs_obj_options_absolute(const char *options, char **out) PFS_MUST_USE;

#endif
