/* The options --volumes and -o of servers that use the volumes of a prefix. */
#ifndef PFS_CLIENT_PREFIX_OPTIONS_H
#define PFS_CLIENT_PREFIX_OPTIONS_H

#include "base/path.h"

/* Check pagefs://HOSTS, and return it without a final slash. Errors: PFS_EINVAL. */
int pfs_prefix_options_url(const char *given, struct pfs_path *url) PFS_MUST_USE;

/* Check a list of mount options. If they name a certificate, put it into the environment, so that
 * this process asks the pageservers with it too. Call this before starting threads. */
int pfs_prefix_options_use(const char *mount_options) PFS_MUST_USE;

#endif
