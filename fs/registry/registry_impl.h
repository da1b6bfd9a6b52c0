/* Internals of registry.h. Backups and repairs of a whole prefix use them, too. */
#ifndef PFS_REGISTRY_REGISTRY_IMPL_H
#define PFS_REGISTRY_REGISTRY_IMPL_H

#include <pthread.h>

#include "fs/registry/registry_text.h"
#include "fs/volume/volume_dir.h"

struct pfs_registry {
    char *prefix;    /* an absolute path, or a URL; without a trailing '/' */
    const char *dir; /* the same as a path; NULL: it is in a bucket */
    bool is_store;   /* it is a URL, so its volumes consist of objects */
    char *options;   /* may be NULL */
    struct pfs_problems *problems;
    struct pfs_objstore *store;

    /* One thread at a time has the turn to read or replace the stored list. Only that one writes
     * `list`, under mu, and may read it without. */
    pthread_mutex_t mu; /* a leaf */
    pthread_cond_t turn_over;
    bool has_turn;                   /* guarded by mu, like the next four */
    struct pfs_list_change *waiting; /* for the turn, oldest first */
    uint64_t turns;                  /* that have begun */
    uint64_t fresh_turn;             /* the last one in which the copy was found to be current */
    struct pfs_volume_list list;     /* the copy */
    char etag[PFS_OBJ_ETAG_MAX];     /* only with the turn, like the next; "": nothing is stored */
    bool checked;                    /* the store honours conditions */
};

/* Alter a draft of the list, which has room for one more entry. It may be reallocated.
 * The function may be called several times, and must then find what an earlier draft has changed,
 * in case that was stored after all. */
typedef int pfs_registry_edit_fn(void *ctx, struct pfs_volume_list *draft);
/* Store what `edit` makes of the current list. It may run in another thread, and see other changes
 * that are stored with it. Errors: those of edit. */
int pfs_registry_change(struct pfs_registry *r, pfs_registry_edit_fn *edit, void *ctx) PFS_MUST_USE;

/* Copy a list, with room for one more entry. The caller frees draft->entries. */
int pfs_registry_draft(const struct pfs_volume_list *list,
                       struct pfs_volume_list *draft) PFS_MUST_USE;
/* With the turn: replace the stored list, and swap the draft with the copy. Errors:
 * PFS_ECHANGED. */
int pfs_registry_replace(struct pfs_registry *r, struct pfs_volume_list *draft) PFS_MUST_USE;
/* With the turn: read the list unless it is that of the copy. */
int pfs_registry_load(struct pfs_registry *r, bool *is_new) PFS_MUST_USE;
/* is_fresh: the copy was found to be current. */
void pfs_registry_end_turn(struct pfs_registry *r, bool is_fresh);

/* Add to a draft of the copy what pfs_registry_scan() would. The caller has the turn. */
int pfs_registry_add_all(struct pfs_registry *r, struct pfs_volume_list *draft) PFS_MUST_USE;

/* Make the volumes that are live in the copy live in a stored list, too (registry_rollback.c).
 * stored->entries may be reallocated. Errors: PFS_ENOMEM. */
int pfs_registry_revive(const struct pfs_volume_list *copy, struct pfs_volume_list *stored,
                        bool *is_changed) PFS_MUST_USE;

/* --- the marks of deletions (registry_deletion.c) --------------------------------------------- */

/* Store the mark of a deleted entry, unless it is there; or remove it. */
int pfs_deletion_mark(struct pfs_registry *r, const struct pfs_registry_entry *entry) PFS_MUST_USE;
int pfs_deletion_unmark(struct pfs_registry *r,
                        const struct pfs_registry_entry *entry) PFS_MUST_USE;
/* Find out when a volume was deleted, according to its mark; 0: it has none. */
int pfs_deletion_find(struct pfs_registry *r, const uint8_t uuid[16],
                      uint64_t *deleted_ns) PFS_MUST_USE;
/* Check that the mark is as old as the entry is to be kept. Errors: PFS_EAGAIN it isn't. */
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
/* The reverse: an entry with only its name, and its uuid if the place has that. Returns false if it
 * isn't the name of a place. */
bool pfs_place_parse(const char *place, struct pfs_registry_entry *out);
/* Make an entry that of a live volume with this volume file. */
void pfs_place_describe(struct pfs_registry_entry *entry, const struct pfs_volume_info *info);
/* Read the volume file in a store. */
int pfs_place_info(struct pfs_objstore *store, struct pfs_volume_info *info) PFS_MUST_USE;
/* Open the store at a URL with the registry's options. make: create its directory and key ring, if
 * it needs them. */
int pfs_place_open(const struct pfs_registry *r, const char *url, bool make,
                   struct pfs_objstore **out) PFS_MUST_USE;
/* Find out what an entry's place holds. info is set if that is a volume. */
int pfs_place_look(const struct pfs_registry *r, const struct pfs_registry_entry *entry,
                   enum pfs_place_content *out, struct pfs_volume_info *info) PFS_MUST_USE;
/* Make the entry's volume, unless it is there. Others may do the same at once, or may have begun.
 * Errors: PFS_EEXIST something else is there. */
int pfs_place_fill(struct pfs_registry *r, const struct pfs_registry_entry *entry) PFS_MUST_USE;
/* Remove the volume's branches, which leaves its catalog; or all of it, which leaves a tombstone at
 * PREFIX/NAME. Errors: PFS_EBUSY its directory is in use. */
int pfs_place_remove(const struct pfs_registry *r, const struct pfs_registry_entry *entry,
                     bool all) PFS_MUST_USE;
/* Open a directory, and wait for its lock, which lasts until the caller destroys *out. */
int pfs_place_lock(const char *path, struct pfs_io **out) PFS_MUST_USE;
/* pfs_io_remove_tree() of something that may be missing. */
int pfs_place_remove_tree(struct pfs_io *io, const char *name) PFS_MUST_USE;
/* Call cb for the names of all places below the prefix, and perhaps for other names. */
int pfs_place_each(const struct pfs_registry *r, pfs_io_list_cb *cb, void *ctx) PFS_MUST_USE;

#endif
