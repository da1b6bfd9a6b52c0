/* Finds the keys with which requests to S3 are signed. Private to objstore. Sources, in this order:
 *
 *   1. the options access_key_id and secret_access_key (session_token)
 *   2. $AWS_ACCESS_KEY_ID, $AWS_SECRET_ACCESS_KEY, $AWS_SESSION_TOKEN, unless a profile was named
 *   3. $AWS_WEB_IDENTITY_TOKEN_FILE and $AWS_ROLE_ARN, with Amazon's token service or
 *      $AWS_ENDPOINT_URL_STS
 *   4. the profile in Amazon's files (auth_profile.h): keys, a web identity, credential_process
 *   5. a container's credentials service, if $AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or …_FULL_URI
 *      is set
 *   6. the machine's metadata service (version 2), unless $AWS_EC2_METADATA_DISABLED is "true"
 *
 * If a source is configured but fails, that is an error: the next source's keys may belong to
 * somebody else.
 *
 * Keys that expire are renewed five minutes before that. Stores of one process that have the same
 * profile and region share their keys, so that each doesn't ask the source. Threads: any. */
#ifndef PFS_OBJSTORE_AUTH_H
#define PFS_OBJSTORE_AUTH_H

#include <stdbool.h>
#include <stdint.h>

#include "net/http_client.h"
#include "objstore/store_options.h"

#define PFS_AUTH_TOKEN_MAX 4096

struct pfs_auth;

struct pfs_auth_keys {
    char access_key_id[256];
    char secret_access_key[256];
    char session_token[PFS_AUTH_TOKEN_MAX]; /* "" if there is none */
    uint64_t expires_ns;                    /* wall clock; 0: never */
};

/* Borrows options and http until pfs_auth_destroy(). Errors: PFS_ENOMEM. */
int pfs_auth_create(const struct pfs_obj_options *options, struct pfs_http *http,
                    struct pfs_auth **out) PFS_MUST_USE;
void pfs_auth_destroy(struct pfs_auth *auth);

/* Copy the keys that are valid now. Errors: PFS_EACCES there are none (the message lists the
 * sources that were tried); PFS_EIO the source doesn't answer. */
int pfs_auth_get(struct pfs_auth *auth, uint64_t deadline_ns,
                 struct pfs_auth_keys *out) PFS_MUST_USE;
/* Report that the server has refused these keys. If they are still the current ones, the next
 * pfs_auth_get() asks the source again. Returns false if that can't bring other keys. */
bool pfs_auth_refused(struct pfs_auth *auth, const struct pfs_auth_keys *keys);

/* Look up a setting: the option, else the first environment variable that is set (`variables` ends
 * with NULL), else the profile's key. The caller frees *out, which is NULL if the setting is
 * nowhere. */
int pfs_auth_setting(const struct pfs_obj_options *options, const char *option,
                     const char *const *variables, const char *key, char **out) PFS_MUST_USE;
int pfs_auth_region(const struct pfs_obj_options *options, char **out) PFS_MUST_USE;

#endif
