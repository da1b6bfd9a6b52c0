/* Resolves a bucket's URL to the location of its objects. The URL alone is ambiguous:
 * az://data/shop exists in any number of storage accounts and s3://data/shop at any number of
 * endpoints, while one container has several URLs. A *place* is the endpoint, which includes
 * Azure's account, with the bucket and the prefix.
 * Threads: any. */
#ifndef PFS_OBJSTORE_STORE_PLACE_H
#define PFS_OBJSTORE_STORE_PLACE_H

#include "base/path.h"
#include "objstore/objstore.h"

#define PFS_PLACE_NAME_MAX 1024
#define PFS_PLACE_HASHES   5

struct pfs_store_place {
    /* Such as "me.blob.core.windows.net/data/shop". Local directories record it, so it must never
     * be spelled differently. "": no Azure storage account is configured. */
    char name[PFS_PLACE_NAME_MAX];
    char endpoint[200]; /* same as pfs_objstore.endpoint */
    /* pfs_objstore.place without encryption, for this and other spellings of the endpoint. */
    uint64_t hashes[PFS_PLACE_HASHES];
    bool is_named; /* its endpoint or account was chosen, and isn't just the default */
    /* The options, or a profile that they name, chose the endpoint or account. */
    bool is_in_options;
};

/* Resolve a bucket's URL with these options (or NULL) and the environment, as opening it would. No
 * request is sent. Errors: PFS_EINVAL; PFS_EACCES a configuration file can't be read. */
int pfs_store_place_resolve(const char *url, const char *options,
                            struct pfs_store_place *out) PFS_MUST_USE;

/* Whether a store at this place, encrypted or not, has this pfs_objstore.place. */
bool pfs_store_place_has_hash(const struct pfs_store_place *place, uint64_t hash);

/* Normalize an endpoint to the form that a place's name uses, which is the same for all of its
 * spellings. Backups record the result. Returns "" for NULL or "". */
struct pfs_path pfs_store_endpoint_name(const char *endpoint);

/* Whether two normalized endpoints are both known, and differ. */
bool pfs_store_endpoints_differ(const char *a, const char *b);

#endif
