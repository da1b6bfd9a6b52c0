/* Gets credentials ("keys") from a profile in the AWS configuration files (aws_config.h). Private
 * to objstore (auth.h). */
#ifndef PFS_OBJSTORE_AUTH_AUTH_PROFILE_H
#define PFS_OBJSTORE_AUTH_AUTH_PROFILE_H

#include "objstore/auth/auth.h"

/* Get the keys of the profile `name`. `named`: the user selected this profile, so it must exist.
 * `region` is NULL if not set. Errors: PFS_ENOENT, without a message, the profile has no settings
 * about keys; PFS_EACCES the profile is missing, uses a source of keys that pagefs doesn't support,
 * or its source provides no keys; PFS_EIO the credentials service doesn't respond; PFS_EINVAL a
 * file can't be parsed. */
int pfs_auth_profile(struct pfs_http *http, const char *name, bool named, const char *region,
                     uint64_t deadline_ns, struct pfs_auth_keys *keys) PFS_MUST_USE;

#endif
