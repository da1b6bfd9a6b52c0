/* Keeps passwords and signatures out of messages. Users put URLs and connection strings in the
 * wrong places, so any error that repeats its input may contain one. Errors, usage errors and the
 * log therefore all pass through here. Threads: any. */
#ifndef PFS_BASE_HIDE_SECRETS_H
#define PFS_BASE_HIDE_SECRETS_H

#include <stdbool.h>

/* Replace each secret by asterisks: the password in SCHEME://USER:PASSWORD@HOST, and the values of
 * password=, sig= and the like. The text never grows. Returns whether it had a secret. */
bool pfs_hide_secrets(char *text);

#endif
