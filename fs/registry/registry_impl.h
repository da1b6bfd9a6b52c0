/* Internals of registry.h. Backups and repairs of a whole prefix use them, too. "The copy" is the
 * in-memory cache of the stored list of volumes, and a *draft* is a private duplicate of it that is
 * being edited. A volume's *place* is its location below the prefix. */
#ifndef PFS_REGISTRY_REGISTRY_IMPL_H
#define PFS_REGISTRY_REGISTRY_IMPL_H

#include <pthread.h>

#include "fs/registry/registry_text.h"
#include "fs/volume/volume_dir.h"

struct pfs_registry {
    char *prefix;    /* an absolute path, or a URL; without a trailing '/' */
    const char *dir; /* the prefix as a local path; NULL: the prefix is in a bucket */
    bool is_store;   /* the prefix is a URL, so its volumes consist of objects */
    char *options;   /* may be NULL */
    struct pfs_problems *problems;
    struct pfs_objstore *store;

    /* One thread at a time has the *turn*: the exclusive right to read or replace the stored list.
     * Only that thread writes `list`, under mu, and it may read `list` without mu. */
    pthread_mutex_t mu; /* a leaf lock */
    pthread_cond_t turn_over;
    bool has_turn;                   /* guarded by mu, like the next four */
    struct pfs_list_change *waiting; /* changes that wait for the turn, oldest first */
    uint64_t turns;                  /* number of turns that have begun */
    uint64_t fresh_turn;             /* the last turn in which the copy was found to be current */
    struct pfs_volume_list list;     /* the copy */
    /* The stored list's etag; "": nothing is stored. Guarded by the turn, like `checked`. */
    char etag[PFS_OBJ_ETAG_MAX];
    bool checked; /* the store is known to honour conditional writes */
};

/* Alter a draft of the list, which has capacity for one more entry, and may be reallocated. The
 * function may be called several times. It must then recognize its own earlier change in the draft,
 * in case the earlier attempt was stored after all. */
typedef int pfs_registry_edit_fn(void *ctx, struct pfs_volume_list *draft);
/* Apply `edit` to the current list, and store the result. `edit` may run in another thread, and may
 * see other changes that are stored in the same write. Errors: those of `edit`. */
int pfs_registry_change(struct pfs_registry *r, pfs_registry_edit_fn *edit, void *ctx) PFS_MUST_USE;

/* Copy a list, with room for one more entry. The caller frees draft->entries. */
int pfs_registry_draft(const struct pfs_volume_list *list,
                       struct pfs_volume_list *draft) PFS_MUST_USE;
/* Replace the stored list, and swap the draft with the copy. The caller has the turn. Errors:
 * PFS_ECHANGED. */
int pfs_registry_replace(struct pfs_registry *r, struct pfs_volume_list *draft) PFS_MUST_USE;
/* Read the stored list into the copy, unless the copy is current; *is_new is false in that case.
 * The caller has the turn. */
int pfs_registry_load(struct pfs_registry *r, bool *is_new) PFS_MUST_USE;
/* Give up the turn. is_fresh: the copy was found to be current. */
void pfs_registry_end_turn(struct pfs_registry *r, bool is_fresh);

/* Add the unlisted volumes below the prefix to a draft, as pfs_registry_scan() would. The caller
 * has the turn. */
int pfs_registry_add_all(struct pfs_registry *r, struct pfs_volume_list *draft) PFS_MUST_USE;

/* Repair `stored`, a list read from a store that was rolled back: add or undelete each volume that
 * is live in `copy`. A volume is skipped if it is being purged, its name or place is taken, or the
 * list is full (registry_rollback.c). stored->entries may be reallocated. Errors: PFS_ENOMEM. */
int pfs_registry_revive(const struct pfs_volume_list *copy, struct pfs_volume_list *stored,
                        bool *is_changed) PFS_MUST_USE;

/* --- the marks of deletions (registry_deletion.c) --------------------------------------------- */

/* Store a volume's deletion mark, unless it exists; or remove the mark. The mark is an object whose
 * age shows, by the store's clock, how long the volume has been deleted. */
int pfs_deletion_mark(struct pfs_registry *r, const struct pfs_registry_entry *entry) PFS_MUST_USE;
int pfs_deletion_unmark(struct pfs_registry *r,
                        const struct pfs_registry_entry *entry) PFS_MUST_USE;
/* Find out when a volume was deleted, according to its mark; 0: it has none. */
int pfs_deletion_find(struct pfs_registry *r, const uint8_t uuid[16],
                      uint64_t *deleted_ns) PFS_MUST_USE;
/* Check that the deletion mark is as old as the deleted volume's retention period, with a tolerance
 * of 60 s. A missing mark is created, which restarts the period. Errors: PFS_EAGAIN the mark is too
 * young. */
int pfs_deletion_check_age(struct pfs_registry *r,
                           const struct pfs_registry_entry *entry) PFS_MUST_USE;

/* --- what lies at a place (registry_place.c, registry_format.c) ------------------------------- */

enum pfs_place_content {
    PFS_HOLDS_NOTHING,
    PFS_HOLDS_VOLUME,
    PFS_HOLDS_TOMBSTONE, /* a volume there was purged, or is about to be */
    PFS_HOLDS_OTHER,     /* such as a volume that isn't complete */
};

/* An entry's place, below the prefix. */
struct pfs_path pfs_place_name(const struct pfs_registry_entry *entry);
/* Parse the name of a place into an entry that has only its name, and its uuid if the place
 * includes one. Returns false if the text isn't the name of a place. */
bool pfs_place_parse(const char *place, struct pfs_registry_entry *out);
/* Fill in an entry for a live volume from its volume file. */
void pfs_place_describe(struct pfs_registry_entry *entry, const struct pfs_volume_info *info);
/* Read the volume file in a store. */
int pfs_place_info(struct pfs_objstore *store, struct pfs_volume_info *info) PFS_MUST_USE;
/* Open the store at a URL with the registry's options. make: create its directory and key ring, if
 * it needs them. */
int pfs_place_open(const struct pfs_registry *r, const char *url, bool make,
                   struct pfs_objstore **out) PFS_MUST_USE;
/* Find out what an entry's place holds. info is set if that is a volume. */
int pfs_place_inspect(const struct pfs_registry *r, const struct pfs_registry_entry *entry,
                      enum pfs_place_content *out, struct pfs_volume_info *info) PFS_MUST_USE;
/* Create the entry's volume, unless it exists. Other processes may do the same concurrently, or may
 * have begun.
 * Errors: PFS_EEXIST something else is there. */
int pfs_place_fill(struct pfs_registry *r, const struct pfs_registry_entry *entry) PFS_MUST_USE;
/* Remove the volume's branches, but not its catalog. With `all`, remove the whole volume; that
 * leaves a tombstone if its place is PREFIX/NAME, but not if it is PREFIX/NAME.UUID. Errors:
 * PFS_EBUSY its directory is in use. */
int pfs_place_remove(const struct pfs_registry *r, const struct pfs_registry_entry *entry,
                     bool all) PFS_MUST_USE;
/* Open a directory, and wait for its lock, which lasts until the caller destroys *out. */
int pfs_place_lock(const char *path, struct pfs_io **out) PFS_MUST_USE;
/* Like pfs_io_remove_tree(), but succeeds if `name` doesn't exist. */
int pfs_place_remove_tree(struct pfs_io *io, const char *name) PFS_MUST_USE;
/* Call cb for the names of all places below the prefix, and perhaps for other names. */
int pfs_place_each(const struct pfs_registry *r, pfs_io_list_cb *cb, void *ctx) PFS_MUST_USE;

#endif
