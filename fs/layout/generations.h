/* The generations of a backup: its earlier states, each with the number of the clone (one run of
 * the backup) that made it. root.h describes a state's root and its other objects. A volume's store
 * and a prefix's registry (prefix_backup.h) use the same layout:
 *
 *     .generations/N        a bundle (objstore/bundle.h). Its member `about` is JSON for listings.
 *                           A volume's bundle contains its root, catalog and manifests
 *     .generations/N.held   generation N is *held*: it stays until it is removed by hand
 *     .generations/N.time-STATE-REPLACED
 *                           its stamp: the time of its state (0: not known), and when the state
 *                           was replaced, in ns by the wall clock. The times are in the name, so
 *                           that one listing returns all, and a copy of the bucket has them, too
 *     .generations/rule     sealed JSON: keep_ns, as it was last given
 *     .generations/last     a note on the current state (clone_lineage.h)
 *     .generations/whole    sealed JSON: the number of the last state that a clone has found
 *                           complete; 0: there is none
 *     .generations/needed   sealed JSON: the numbers that the generations of its prefix refer to
 *     .generations/incomplete/OBJECT.note
 *                           a mark: that object lacks blocks, or was found damaged or missing, so
 *                           each clone tries to repair it. With credentials that can't delete, a
 *                           mark is cleared by making it empty
 *     .generations/sent-ID  in the store of a clone's source: a receipt (clone_receipt.h)
 *
 * Rules:
 *  1. A state is stored as a generation before its root is replaced, and stamped afterwards.
 *  2. If the new state isn't known to descend from the old state, the old state is also held
 *     before its root is replaced. So is the last complete state, if that is a different one.
 *  3. No object that a generation needs is removed, and no object at all while a generation can't
 *     be read. Programs that are unaware of generations are kept from writing (root.h).
 *  4. expiry_rule.h says when a generation expires, and expiry.h how it is removed.
 *
 * The store of a volume in use gets a held generation when it has gone back in time, before that
 * state is replaced (fs/publish/publish_resend.c). Its `about` has the field `state`, a hash in
 * hex, by which a repeated attempt recognizes the generation.
 *
 * Errors of all functions: those of the store. Threads: any; they can be canceled. */
#ifndef PFS_LAYOUT_GENERATIONS_H
#define PFS_LAYOUT_GENERATIONS_H

#include <jansson.h>

#include "fs/layout/object_list.h"
#include "fs/layout/root.h"
#include "objstore/bundle.h"

struct pfs_generation {
    uint64_t number;
    uint64_t state_ns, replaced_ns; /* as in its stamp; 0: not known */
    bool held;
    bool is_cold; /* its bundle is in cold storage */
    /* is_read: a reader is using the generation. is_needed: a generation of the prefix's backup
     * refers to it. Only expiry sets these two. */
    bool is_read, is_needed;
};

struct pfs_generations {
    struct pfs_generation *at; /* heap; oldest first */
    size_t n;
    bool is_being_removed; /* a stamp has no bundle: see expiry.h */
};

/* List a store's generations, or extract them from an existing listing. The caller frees out->at,
 * also after an error. */
int pfs_generations_list(struct pfs_objstore *store, struct pfs_generations *out) PFS_MUST_USE;
int pfs_generations_in(const struct pfs_object_list *objects,
                       struct pfs_generations *out) PFS_MUST_USE;
/* Find a generation by its number; NULL if there is none. */
struct pfs_generation *pfs_generations_find(const struct pfs_generations *all, uint64_t number);
/* Append each generation's JSON summary (`about`) to the array `list`, with the added fields
 * `number`, `held`, `damaged` and `cold`. */
int pfs_generations_describe(struct pfs_objstore *store, json_t *list) PFS_MUST_USE;

/* Add `about` to the bundle, and store it. */
int pfs_generation_put(struct pfs_objstore *store, uint64_t number, const json_t *about,
                       struct pfs_bundle *bundle) PFS_MUST_USE;
/* Read a generation's bundle. Errors: those of pfs_bundle_get(); PFS_ECORRUPT also if the bundle is
 * in cold storage. */
int pfs_generation_get(struct pfs_objstore *store, const struct pfs_generation *g,
                       struct pfs_bundle *out) PFS_MUST_USE;
/* Decode a bundle's member `about`. The caller releases the result; NULL: the bundle has no such
 * member. */
json_t *pfs_generation_about(const struct pfs_bundle *bundle);
int pfs_generation_hold(struct pfs_objstore *store, uint64_t number, bool held) PFS_MUST_USE;

/* --- stamps ----------------------------------------------------------------------------------- */

/* Store the stamp for a generation's number and times. pfs_generation_stamp_name() returns the name
 * of that object. */
int pfs_generation_stamp(struct pfs_objstore *store, const struct pfs_generation *g) PFS_MUST_USE;
struct pfs_path pfs_generation_stamp_name(const struct pfs_generation *g);
/* If an object is a stamp, the number of its generation; otherwise 0. */
uint64_t pfs_generation_of_stamp(const char *name);
/* Estimate replaced_ns for generations without stamps, which older programs and interrupted clones
 * leave. Such a generation, if older than the current state, was replaced no later than the next
 * state was created, so it gets that time. If `stamps` is set, its stamp is also stored. `current`
 * has the number and state_ns of the current state. */
int pfs_generations_date(struct pfs_objstore *store, struct pfs_generations *all,
                         const struct pfs_generation *current, bool stamps) PFS_MUST_USE;

/* --- notes and marks -------------------------------------------------------------------------- */

/* Store or read a *note*: the JSON document .generations/NAME, sealed with a checksum
 * (fs/store/sealed.h). Errors: PFS_ENOENT, PFS_ECORRUPT. */
int pfs_generations_put_note(struct pfs_objstore *store, const char *name,
                             const json_t *doc) PFS_MUST_USE;
int pfs_generations_get_note(struct pfs_objstore *store, const char *name,
                             json_t **doc) PFS_MUST_USE;

/* Set or clear the mark that says that an object is incomplete and needs repair. */
int pfs_generations_mark_incomplete(struct pfs_objstore *store, const char *object,
                                    bool incomplete) PFS_MUST_USE;
bool pfs_generations_is_marked(const struct pfs_object_list *objects, const char *object);
/* If `name` is the name of a mark, returns the name of the marked object; otherwise "". */
struct pfs_path pfs_generations_marked_object(const char *name);

/* --- the objects that a volume's states need (generation_needs.c) ----------------------------- */

struct pfs_manifest_layer;
struct pfs_needed_object {
    char name[PFS_OBJ_NAME_SIZE];
    uint32_t branch;
    const struct pfs_manifest_layer *layer; /* or NULL */
    const struct pfs_piece_ref *piece;      /* or NULL */
};

struct pfs_needs_walk {
    /* Called for each needed object; or NULL. */
    int (*use)(void *ctx, const struct pfs_needed_object *object);
    void *ctx;
    json_t *names;     /* NULL, or a JSON object that receives the needed objects' names as keys */
    bool is_partial;   /* is set if a manifest or the catalog is lost */
    uint64_t sequence; /* is set to the root's sequence */
};

/* Visit the layers and journal pieces of a generation. Errors: those of pfs_generation_get(). */
int pfs_generation_walk(struct pfs_objstore *store, const struct pfs_generation *g,
                        struct pfs_needs_walk *walk) PFS_MUST_USE;
/* Like pfs_generation_walk(), but for a root whose manifests are separate objects in the store. The
 * manifests and the catalog are visited, too. */
int pfs_root_walk(struct pfs_objstore *store, const struct pfs_root *root,
                  struct pfs_needs_walk *walk) PFS_MUST_USE;

/* The set of objects that any generation needs. All zeros: not loaded. */
struct pfs_generation_needs {
    json_t *names; /* a JSON object whose keys are the names of layers and pieces */
    bool unknown;  /* a generation can't be read, so all objects count as needed */
};

/* Load `needs`, unless it is loaded already. The caller releases it, also after an error. */
int pfs_generation_needs_load(struct pfs_objstore *store,
                              struct pfs_generation_needs *needs) PFS_MUST_USE;
void pfs_generation_needs_release(struct pfs_generation_needs *needs);
bool pfs_generation_needs_has(const struct pfs_generation_needs *needs, const char *name);

/* Annotate each element of a volume's list of generations: set `cold` if the generation needs an
 * object in cold storage, and `incomplete` if it needs a missing or marked object. The element with
 * `current` stands for the root's state. */
int pfs_generations_assess(struct pfs_objstore *store, json_t *list) PFS_MUST_USE;

#endif
