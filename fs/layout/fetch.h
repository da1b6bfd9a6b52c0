/* Fetches branches and metadata of a volume from object storage into a local directory. root.h
 * describes the objects: the root lists the current ones, and a *tag* is the unique suffix of an
 * object's name. */
#ifndef PFS_LAYOUT_FETCH_H
#define PFS_LAYOUT_FETCH_H

#include "fs/layout/root.h"
#include "fs/store/manifest.h"
#include "fs/volume/catalog/catalog.h"

/* Fetch a text object to which the root refers. Initializes `out`; the caller releases it, except
 * after an error. Errors: PFS_ENOENT the object is missing. */
int pfs_fetch_text(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                   struct pfs_buf *out) PFS_MUST_USE;

/* Fetch the catalog object refs-TAG, as pfs_fetch_text() does. If the object holds only a change
 * (catalog_change.h), `base` is set to the tag of the whole catalog to which the change applies,
 * otherwise to "". Errors: PFS_ENOENT, PFS_ECORRUPT. */
int pfs_fetch_refs(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *tag,
                   struct pfs_buf *out, char base[PFS_TAG_MAX]) PFS_MUST_USE;
/* Like pfs_fetch_refs(), but if the object is a change, its base catalog is put before it, as
 * pfs_catalog_parse() expects. */
int pfs_fetch_chain(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *tag,
                    struct pfs_buf *out, char base[PFS_TAG_MAX]) PFS_MUST_USE;
/* Fetch the catalog. Ownership: the caller releases *out. Errors: PFS_ENOENT, PFS_ECORRUPT. */
int pfs_fetch_catalog(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const struct pfs_root *root, struct pfs_catalog *out) PFS_MUST_USE;
/* Fetch a branch's manifest. Ownership: the caller releases *out. Errors: PFS_ENOENT,
 * PFS_ECORRUPT. */
int pfs_fetch_manifest(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const struct pfs_root_branch *branch, struct pfs_manifest *out) PFS_MUST_USE;

/* Create the directory branches/ID below io: the journal, then the manifest. Layers aren't fetched.
 * If `with_layers` is set, existing layer files are kept; otherwise everything in the directory is
 * removed first. Durable on return, except for the directory's entry in branches/. `segment_bytes`:
 * the journal's segment size; 0 except in tests. Errors: also PFS_ECORRUPT its tail has a gap. */
int pfs_fetch_branch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const struct pfs_root_branch *branch, const struct pfs_manifest *manifest,
                     bool with_layers, uint32_t segment_bytes, struct pfs_io *io) PFS_MUST_USE;

/* Fetch the catalog, then the volume file. A directory that contains a volume file is complete. */
int pfs_fetch_volume(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const struct pfs_root *root, struct pfs_io *io) PFS_MUST_USE;
/* Like pfs_fetch_volume(), but writes the given catalog instead of fetching one. */
int pfs_fetch_volume_with(struct pfs_objstore *store, const struct pfs_obj_call *call,
                          const struct pfs_catalog *catalog, struct pfs_io *io) PFS_MUST_USE;

/* Create a directory, unless it exists. */
int pfs_fetch_make_dir(struct pfs_io *io, const char *name) PFS_MUST_USE;

#endif
