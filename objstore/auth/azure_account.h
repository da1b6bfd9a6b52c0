/* Finds a storage account of Azure: its name, its endpoint, and the keys that the environment has
 * for it. This sends no request.
 *
 * The environment describes one account, by $AZURE_STORAGE_CONNECTION_STRING or by a variable for
 * each setting. If the URL or the options name another account, these variables are ignored: their
 * endpoint would lead to the wrong objects. The same holds for az's configuration file, which names
 * the account if nothing else does.
 *
 * ACCOUNT-secondary is the account's read-only replica in another region. It has an endpoint of its
 * own, but the account's name and keys.
 * Source: validate_client_parameters() in the storage module of Azure's CLI. */
#ifndef PFS_OBJSTORE_AUTH_AZURE_ACCOUNT_H
#define PFS_OBJSTORE_AUTH_AZURE_ACCOUNT_H

#include "objstore/store_options.h"

/* Strings are "" if they aren't set. */
struct pfs_azure_account {
    char name[64];
    char endpoint[200];
    char key[256], sas[2048];
    /* Tokens may be sent to the endpoint: it is Azure's own, or the environment names it. */
    bool takes_tokens;
};

/* Find the account. `host` is the host in the store's URL, or "". The caller wipes *out. Errors:
 * PFS_ENOENT nothing names an account or an endpoint; PFS_EINVAL a setting isn't valid;
 * PFS_EACCES. */
int pfs_azure_account_find(const struct pfs_obj_options *options, const char *host,
                           struct pfs_azure_account *out) PFS_MUST_USE;

/* Read the current settings from the configuration file of `az`, unless they are for an account
 * other than `name`. `name` may be NULL. The caller wipes *out. Errors: PFS_EINVAL; PFS_EACCES the
 * file can't be read. */
int pfs_azure_account_saved(const char *name, struct pfs_azure_account *out) PFS_MUST_USE;

#endif
