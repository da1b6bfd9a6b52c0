/* Encodes and applies *changes*: the differences between one generation (version) of a catalog and
 * a later one. Changes are stored and sent instead of whole catalogs, so that the cost of a change
 * doesn't depend on the size of the catalog.
 *
 * In memory, a change is only the set of keys of the changed branches and snapshots; their values
 * are in the later catalog. As text it is sealed JSON like that of a whole catalog
 * (catalog_json.c), with version 3 and these differences:
 *
 *     since                 the generation that it leads from
 *     branches, snapshots   only those that were added or altered
 *     removed               ids of branches, and names of snapshots
 *
 * A change sets values regardless of the old values, so it can also be applied to each generation
 * in between. */
#ifndef PFS_FS_VOLUME_CATALOG_CATALOG_CHANGE_H
#define PFS_FS_VOLUME_CATALOG_CATALOG_CHANGE_H

#include "fs/volume/catalog/catalog.h"

struct pfs_catalog_key {
    uint32_t id;                     /* a branch's id; 0: the key is a snapshot's */
    char name[PFS_REF_NAME_MAX + 1]; /* a snapshot's name; "": the key is a branch's */
    uint32_t parent;                 /* in a draft: the branch's parent before the change */
    uint64_t generation; /* in struct pfs_catalog_past: the generation that changed the entry */
};

struct pfs_catalog_keys {
    struct pfs_catalog_key *at; /* heap */
    unsigned n;
};

/* Append a key, with either an id or a name. NULL: out of memory. */
struct pfs_catalog_key *pfs_catalog_keys_add(struct pfs_catalog_keys *keys, uint32_t id,
                                             const char *name);
/* Sort the keys, and remove duplicates. */
void pfs_catalog_keys_sort(struct pfs_catalog_keys *keys);

/* Callbacks that receive the old and the new version of an entry; one of the two versions may be
 * NULL. Each callback may be NULL, too. */
struct pfs_catalog_visitor {
    void (*branch)(void *ctx, const struct pfs_branch_ref *was, const struct pfs_branch_ref *is);
    void (*snapshot)(void *ctx, const struct pfs_snapshot_ref *was,
                     const struct pfs_snapshot_ref *is);
    void *ctx;
};
/* Visit the entries that differ, among these keys or, if that is NULL, among all. */
void pfs_catalog_compare(const struct pfs_catalog *old, const struct pfs_catalog *new,
                         const struct pfs_catalog_keys *keys,
                         const struct pfs_catalog_visitor *visitor);

/* Make c equal to `model`, from which it differs only in its volume-wide fields and in the entries
 * named by `keys`. Errors: PFS_ENOMEM, PFS_ENOSPC; c can then only be released. */
int pfs_catalog_follow(struct pfs_catalog *c, const struct pfs_catalog *model,
                       const struct pfs_catalog_keys *keys) PFS_MUST_USE;

/* Encode the change from generation `since` to c. `keys` names the changed entries. The caller
 * frees the text. Errors: PFS_ENOMEM. */
int pfs_catalog_change_text(const struct pfs_catalog *c, uint64_t since,
                            const struct pfs_catalog_keys *keys, char **text_out,
                            size_t *len_out) PFS_MUST_USE;
/* Whether a text is a change, and not a whole catalog. */
bool pfs_catalog_is_change(const void *text, size_t len);
/* Apply one or more changes, except those that c has already. The caller checks the invariants.
 * Errors: PFS_ESTALE a change is for a later generation; PFS_ECORRUPT, PFS_EVERSION, PFS_ENOMEM; c
 * may then be changed in part. */
int pfs_catalog_apply(struct pfs_catalog *c, const void *text, size_t len) PFS_MUST_USE;
/* Update a catalog that doesn't belong to an open volume from a text, which is a whole catalog or a
 * change. Errors: those of pfs_catalog_apply(); c is then unchanged. */
int pfs_catalog_take(struct pfs_catalog *c, const void *text, size_t len) PFS_MUST_USE;

#endif
