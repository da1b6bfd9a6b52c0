/* Lends this process's credentials for a store to another process, for example when a command asks
 * a mount to create a backup. This process searches for the keys, because it has the user's
 * environment variables, files and logins. The other process receives the result as store options.
 * Threads: any. */
#ifndef PFS_OBJSTORE_AUTH_KEY_LOAN_H
#define PFS_OBJSTORE_AUTH_KEY_LOAN_H

#include "base/err.h"

/* Ask the other process to do its work with these store options, which contain secrets. */
typedef int pfs_key_loan_fn(void *ctx, const char *options);

/* Call `work` with the options, to which the store's address and this process's keys are added.
 * `work` must be able to continue after a failure, since it is called again:
 *
 *   - with new keys, if the previous keys have expired or were replaced meanwhile;
 *   - without keys, so that the other process uses its own, if ours are missing or refused, and
 *     the environment doesn't select any.
 *
 * Errors: those of the last call of `work`, of opening the store, and of the search for keys. */
int pfs_key_loan(const char *url, const char *options, pfs_key_loan_fn *work,
                 void *ctx) PFS_MUST_USE;

/* Like pfs_key_loan(), for a process on another machine or of another user. There is no search for
 * keys: that process gets only the values that are set in the options and the environment, and only
 * the name of a profile or a file. `work` is called once. Errors: those of `work`; PFS_EINVAL. */
int pfs_key_loan_explicit(const char *url, const char *options, pfs_key_loan_fn *work,
                          void *ctx) PFS_MUST_USE;

#endif
