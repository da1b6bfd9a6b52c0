/* Finds the keys with which requests to S3 are signed. Private to objstore (auth.h).
 * Sources, in this order:
 *
 *   1. the options access_key_id and secret_access_key (session_token)
 *   2. $AWS_ACCESS_KEY_ID, $AWS_SECRET_ACCESS_KEY, $AWS_SESSION_TOKEN, unless a profile was named
 *   3. $AWS_WEB_IDENTITY_TOKEN_FILE and $AWS_ROLE_ARN, with a token service (auth_remote.h)
 *   4. the profile in Amazon's files (auth_profile.h): keys, a web identity, credential_process
 *   5. a container's credentials service, if $AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or …_FULL_URI
 *      is set
 *   6. the machine's metadata service (version 2), unless $AWS_EC2_METADATA_DISABLED is "true" */
#ifndef PFS_OBJSTORE_AUTH_AUTH_AWS_H
#define PFS_OBJSTORE_AUTH_AUTH_AWS_H

#include "objstore/auth/auth.h"

/* Look up a setting. The result is the value `option` unless that is NULL, else the first
 * environment variable that is set (`variables` ends with NULL), else the entry `key` of the AWS
 * profile. The caller frees *out, which is NULL if none of these is set. */
int pfs_auth_setting(const struct pfs_obj_options *options, const char *option,
                     const char *const *variables, const char *key, char **out) PFS_MUST_USE;
int pfs_auth_region(const struct pfs_obj_options *options, char **out) PFS_MUST_USE;

#endif
