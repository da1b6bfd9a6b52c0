/* Reads the current state of a backup, with the note that the last clone has left about it.
 * fs/backup/clone_lineage.h writes the note, and lists its fields. Also saves a state as a
 * generation (generations.h).
 * Errors: those of the store. Threads: any. */
#ifndef PFS_LAYOUT_CLONE_STATE_H
#define PFS_LAYOUT_CLONE_STATE_H

#include <jansson.h>

#include "base/path.h"
#include "fs/layout/root.h"
#include "fs/volume/catalog/catalog.h"
#include "objstore/bundle.h"

#define PFS_CLONE_STATE_NOTE "last"

/* The current state of a backup. A zeroed struct may safely be released. */
struct pfs_clone_state {
    const struct pfs_root *root; /* borrowed */
    uint64_t number, time_ns;
    struct pfs_path source;
    json_t *note;               /* NULL: there is no note about this state */
    struct pfs_catalog catalog; /* empty if it can't be read */
};

/* The caller releases *out, also after an error. */
int pfs_clone_state_read(struct pfs_objstore *store, const struct pfs_root *root,
                         struct pfs_clone_state *out) PFS_MUST_USE;
void pfs_clone_state_release(struct pfs_clone_state *state);
/* A hash of a root's contents. */
uint64_t pfs_clone_state_hash(const struct pfs_root *root);
/* Whether `root` has the same contents as state->root, according to pfs_clone_state_hash(). */
bool pfs_clone_state_equals(const struct pfs_clone_state *state, const struct pfs_root *root);

/* Describe a state as the member `about` of its generation does. The caller releases the result. */
json_t *pfs_clone_state_about(const struct pfs_clone_state *state);
/* Add a state's root, catalog and manifests to a bundle. *is_whole: none of them was lost. */
int pfs_clone_state_bundle(struct pfs_objstore *store, const struct pfs_clone_state *state,
                           struct pfs_bundle *bundle, bool *is_whole) PFS_MUST_USE;
/* Save the state of any root of this store as a held generation, unless that was done before. */
int pfs_clone_state_hold(struct pfs_objstore *store, const struct pfs_root *root,
                         uint64_t *number_out) PFS_MUST_USE;

#define PFS_CLONE_TEXT_MAX 1024

/* Find out what the source volume lacked when the clone with this root was made: whether it had
 * lost pages, and the sentence that names a part of a cluster outside the volume, or "". */
int pfs_clone_lacks_data(struct pfs_objstore *store, const struct pfs_root *root, bool *has_lost,
                         char outside[PFS_CLONE_TEXT_MAX]) PFS_MUST_USE;

/* Returns err, or 0 for a missing or damaged object: what a backup has lost must not prevent the
 * next one. */
int pfs_unless_lost(int err) PFS_MUST_USE;

#endif
