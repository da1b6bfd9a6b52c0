/* Gets keys from a profile in Amazon's files (aws_config.h). Private to objstore (auth.h). */
#ifndef PFS_OBJSTORE_AUTH_AUTH_PROFILE_H
#define PFS_OBJSTORE_AUTH_AUTH_PROFILE_H

#include "objstore/auth/auth.h"

/* `named`: the user asked for this profile, so it must exist. region: NULL if not set. Errors:
 * PFS_ENOENT, without a message, the profile has no settings about keys; PFS_EACCES the profile is
 * missing, or gets its keys in a way that pagefs doesn't support, or there are none for it; PFS_EIO
 * the service that has them doesn't answer; PFS_EINVAL a file can't be parsed. */
int pfs_auth_profile(struct pfs_http *http, const char *name, bool named, const char *region,
                     uint64_t deadline_ns, struct pfs_auth_keys *keys) PFS_MUST_USE;

#endif
