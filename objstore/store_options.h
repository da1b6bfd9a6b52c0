/* Parses a store's options, "key=value,key=value". */
#ifndef PFS_OBJSTORE_STORE_OPTIONS_H
#define PFS_OBJSTORE_STORE_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "objstore/bucket_url.h"

/* Strings are owned, and NULL if not given. */
struct pfs_obj_options {
    char *endpoint, *region, *profile;
    char *access_key_id, *secret_access_key, *session_token;
    char *account, *account_key, *sas_token, *tenant_id, *client_id, *client_secret; /* Azure's */
    char *access_token;     /* Azure's or Google's */
    char *credentials_file; /* Google's */
    char *sse, *sse_kms_key_id, *storage_class;
    char *ca;
    char *key_file, *passphrase_file; /* at most one of the two is set */
    char *style;                      /* "path", "virtual" or NULL */
    uint64_t timeout_ns;              /* 0: default */
    uint64_t as_of_ns;                /* 0: now */
    uint64_t max_send, max_receive;   /* per request, in bytes per second; 0: no limit */
};

/* Parse `text`, which may be NULL. Errors: PFS_EINVAL (the message lists the valid options),
 * PFS_ENOMEM; *out needn't be released after an error. */
int pfs_obj_options_parse(const char *text, struct pfs_obj_options *out) PFS_MUST_USE;
void pfs_obj_options_release(struct pfs_obj_options *o);
/* Check that no option is set that only applies to a cloud other than `cloud`. Errors:
 * PFS_EINVAL. */
int pfs_obj_options_check(const struct pfs_obj_options *o, enum pfs_cloud cloud) PFS_MUST_USE;

/* Whether any secret option is set. Secret options must be neither stored nor shown. */
bool pfs_obj_options_have_secret(const struct pfs_obj_options *o);
/* Whether the text is the name of a secret option, or begins with that name and '='. */
bool pfs_obj_option_is_secret(const char *text);

#endif
