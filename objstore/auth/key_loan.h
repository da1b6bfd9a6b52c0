/* Lets another process use a store as this one would: a mount that makes a backup for
 * a command. The search for keys runs here, where its variables, files and logins are, and the
 * other process gets the result as options. Threads: any. */
#ifndef PFS_OBJSTORE_AUTH_KEY_LOAN_H
#define PFS_OBJSTORE_AUTH_KEY_LOAN_H

#include "base/err.h"

/* Have the other process do its work, with these options. They have secrets. */
typedef int pfs_key_loan_fn(void *ctx, const char *options);

/* Call `work` with the options, to which the store's address and this process' keys are added. It
 * must be able to continue after a failure, since it is called again:
 *
 *   - with new keys, if the others have expired or were replaced meanwhile;
 *   - without keys, so that the other process uses its own, if ours are missing or refused, and the
 *     environment hasn't chosen any.
 *
 * Errors: those of its last call; those of opening the store, and of the search. */
int pfs_key_loan(const char *url, const char *options, pfs_key_loan_fn *work,
                 void *ctx) PFS_MUST_USE;

/* The same for a process on another machine, or of another user. Nothing is searched for: it gets
 * only what the options and the environment spell out, and of a profile or a file only the name.
 * `work` is called once. Errors: its own; PFS_EINVAL. */
int pfs_key_loan_explicit(const char *url, const char *options, pfs_key_loan_fn *work,
                          void *ctx) PFS_MUST_USE;

#endif
