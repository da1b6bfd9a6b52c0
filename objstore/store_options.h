/* Parses a store's options, "key=value,key=value". Private to objstore. */
#ifndef PFS_OBJSTORE_STORE_OPTIONS_H
#define PFS_OBJSTORE_STORE_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Strings are owned, and NULL if not given. */
struct pfs_obj_options {
    char *endpoint, *region, *profile;
    char *access_key_id, *secret_access_key, *session_token;
    char *sse, *sse_kms_key_id, *storage_class;
    char *ca;
    char *key_file, *passphrase_file; /* not both */
    char *style;                      /* "path", "virtual" or NULL */
    uint64_t timeout_ns;              /* 0: default */
    uint64_t as_of_ns;                /* 0: now */
    uint64_t max_send, max_receive;   /* per request, in bytes per second; 0: no limit */
};

/* text may be NULL. Errors: PFS_EINVAL (the message lists what is understood), PFS_ENOMEM; *out
 * needn't be released then. */
int pfs_obj_options_parse(const char *text, struct pfs_obj_options *out) PFS_MUST_USE;
void pfs_obj_options_release(struct pfs_obj_options *o);

#endif
