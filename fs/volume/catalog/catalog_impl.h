/* Shared by the catalog's files. Private to fs/volume. */
#ifndef PFS_FS_VOLUME_CATALOG_CATALOG_IMPL_H
#define PFS_FS_VOLUME_CATALOG_CATALOG_IMPL_H

#include "fs/volume/catalog/catalog_change.h"
#include "fs/volume/catalog/catalog_check.h"

#define PFS_FIRST_INO UINT64_C(2) /* 1 is the root */

/* Iterate over the LSNs in branch `id` to which a fork or a snapshot refers, in no particular
 * order. *at is the cursor, and must be 0 at first. Returns false if there are no more. */
bool pfs_catalog_next_state(const struct pfs_catalog *c, uint32_t id, unsigned *at, pfs_lsn *lsn);

/* --- the index (catalog_index.c) --- */

/* Build the index of a valid catalog, or update the index with the touched entries (see below). If
 * memory runs out, the catalog is left without an index. */
void pfs_catalog_index(struct pfs_catalog *c);
void pfs_catalog_unindex(struct pfs_catalog *c);
/* Mark an entry as *touched*. Call this before the entry is added, altered or removed. */
void pfs_catalog_touch_branch(struct pfs_catalog *c, uint32_t id);
void pfs_catalog_touch_snapshot(struct pfs_catalog *c, const char *name);
/* The entries that were touched since pfs_catalog_index(), borrowed. NULL: any may have been. */
const struct pfs_catalog_keys *pfs_catalog_touched(const struct pfs_catalog *c);
/* Find a branch with this name, other than the one with id `except`. */
const struct pfs_branch_ref *pfs_catalog_find_same_name(const struct pfs_catalog *c,
                                                        const char *name, uint32_t except);

/* --- JSON (catalog_json.c) --- */

#define PFS_REFS_NAME  "refs"
#define PFS_REFS_MAGIC "pagefs-refs"
/* A whole catalog has version 1, 2, or 4 and up (catalog_json.c). Version 3 marks a change, so
 * programs that don't support changes refuse it. */
#define PFS_REFS_VERSION         6
#define PFS_REFS_VERSION_CHANGES 3

/* Encode the volume-wide fields, and the entries named by `keys`, or all entries if `keys` is NULL.
 * Returns NULL if out of memory. */
json_t *pfs_catalog_to_json(const struct pfs_catalog *c, const struct pfs_catalog_keys *keys);
/* Decode the output of pfs_catalog_to_json(), without checking the invariants. The caller releases
 * *c after success. */
int pfs_catalog_from_json(const json_t *doc, struct pfs_catalog *c) PFS_MUST_USE;
/* Decode exactly one whole catalog. */
int pfs_catalog_parse_whole(const void *text, size_t len, struct pfs_catalog *c) PFS_MUST_USE;

/* Check that no two branches have the same slot (wal/branch_id.h). Errors: PFS_ECORRUPT. */
int pfs_catalog_check_slots(const struct pfs_catalog *c) PFS_MUST_USE;

#endif
