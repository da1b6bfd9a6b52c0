/* Finds a storage account of Azure: its name, its endpoint, and the keys that the environment has
 * for it. This sends no request.
 *
 * The environment describes one account, by $AZURE_STORAGE_CONNECTION_STRING or by a variable for
 * each setting. If the URL or the options name another account, nothing of that is used: its
 * endpoint would lead to the wrong objects. */
#ifndef PFS_OBJSTORE_AZURE_ACCOUNT_H
#define PFS_OBJSTORE_AZURE_ACCOUNT_H

#include "objstore/store_options.h"

/* Strings are "" if they aren't set. */
struct pfs_azure_account {
    char name[64];
    char endpoint[200];
    char key[256], sas[2048];
    bool takes_tokens; /* the endpoint is Azure's own, or the one that the environment names */
};

/* host: that of the store's URL, or "". The caller wipes *out. Errors: PFS_EINVAL nothing names an
 * account or an endpoint, or a setting isn't valid. */
int pfs_azure_account_find(const struct pfs_obj_options *options, const char *host,
                           struct pfs_azure_account *out) PFS_MUST_USE;

#endif
