/* Validates credentials from any source, and stores them in a struct pfs_auth_keys. Private to
 * objstore (auth.h). */
#ifndef PFS_OBJSTORE_AUTH_AUTH_KEYS_H
#define PFS_OBJSTORE_AUTH_AUTH_KEYS_H

#include "objstore/auth/auth.h"

/* Validate signing keys and store them in *keys. `where` describes the source in messages. token
 * may be NULL. Errors: PFS_ENOENT, without a message, neither id nor secret is set; PFS_EACCES one
 * of them is missing, or isn't a valid key. */
int pfs_auth_keys_set(const char *where, const char *id, const char *secret, const char *token,
                      struct pfs_auth_keys *keys) PFS_MUST_USE;
/* Like pfs_auth_keys_set(), for a token of the given kind. Errors: PFS_ENOENT, without a message,
 * `token` is NULL; PFS_EACCES. */
int pfs_auth_keys_set_token(const char *where, enum pfs_auth_kind kind, const char *token,
                            struct pfs_auth_keys *keys) PFS_MUST_USE;
/* Read the keys from a JSON object with AccessKeyId, SecretAccessKey and Expiration; token_key is
 * the name of the session token's field. Errors: PFS_EACCES. */
int pfs_auth_keys_parse(const char *where, const char *text, const char *token_key,
                        struct pfs_auth_keys *keys) PFS_MUST_USE;

/* Whether a store would treat `a` and `b` as the same keys. */
bool pfs_auth_keys_equal(const struct pfs_auth_keys *a, const struct pfs_auth_keys *b);

#endif
