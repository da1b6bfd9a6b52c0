/* A bundle is one object that holds a snapshot of several small objects, its members.
 *
 *     0   8  magic "pfsbndl1", whose last character is the version
 *     8      members, each: its name and a NUL; its length, 8 bytes, little-endian; its bytes
 *         8  pfs_checksum() of all that
 *
 * The URL STORE/.generations/N opens a read-only view of a store, in which the members of the
 * bundle of that name replace the store's objects. Backups use bundles to preserve their earlier
 * states (fs/layout/generations.h). Threads: any. */
#ifndef PFS_OBJSTORE_BUNDLE_H
#define PFS_OBJSTORE_BUNDLE_H

#include "base/path.h"
#include "objstore/objstore.h"

#define PFS_BUNDLE_DIR ".generations/"

struct pfs_bundle_member {
    char *name; /* heap; `data` is in the same allocation */
    const unsigned char *data;
    size_t len;
};

/* A zeroed struct is an empty bundle. */
struct pfs_bundle {
    struct pfs_bundle_member *members; /* sorted by name */
    size_t n;
};

/* Add a member with a copy of the data, unless a member has this name already. Errors:
 * PFS_ENOMEM. */
int pfs_bundle_add(struct pfs_bundle *b, const char *name, const void *data,
                   size_t len) PFS_MUST_USE;
/* Add an object of a store. Errors: those of a get. */
int pfs_bundle_add_object(struct pfs_bundle *b, struct pfs_objstore *store,
                          const char *name) PFS_MUST_USE;
/* Find a member by name. Returns NULL if there is none. */
const struct pfs_bundle_member *pfs_bundle_find(const struct pfs_bundle *b, const char *name);
void pfs_bundle_release(struct pfs_bundle *b);

/* The name of the object that stores the bundle with this number. */
struct pfs_path pfs_bundle_name(uint64_t number);

/* Store or read a bundle; *out is empty after an error. Errors: PFS_ENOENT, PFS_ECORRUPT,
 * PFS_EVERSION; those of the store. */
int pfs_bundle_put(struct pfs_objstore *store, uint64_t number,
                   const struct pfs_bundle *b) PFS_MUST_USE;
int pfs_bundle_get(struct pfs_objstore *store, uint64_t number,
                   struct pfs_bundle *out) PFS_MUST_USE;

/* Parse the URL of a view: return the bundle's number, and set *store_url to the URL of the
 * underlying store. Returns 0 if `url` doesn't name a view. */
uint64_t pfs_bundle_parse_url(const char *url, struct pfs_path *store_url);
/* Open the view of bundle `number`. Takes ownership of `store`, also after an error. */
int pfs_bundle_view_open(struct pfs_objstore *store, uint64_t number,
                         struct pfs_objstore **out) PFS_MUST_USE;
/* Return the number of the bundle that a view shows, and set *below to the underlying store, which
 * is writable. If `store` isn't a view, return 0 and set *below to `store`. */
uint64_t pfs_bundle_view_number(struct pfs_objstore *store, struct pfs_objstore **below);
/* The underlying store of a view, or `store` itself if it isn't a view. */
const struct pfs_objstore *pfs_bundle_view_base(const struct pfs_objstore *store);

#endif
