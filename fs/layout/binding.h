/* Binds a volume's journals to one *place*: the location of the volume's objects. The root object
 * (root.h) records that place, so the same objects anywhere else are known to be a copy, whatever
 * tool has made it. docs/design/object-storage.md has the rules.
 *
 * Safekeepers keep the journals of a volume by its uuid and an *incarnation* (base/uuid.h). A copy
 * gets a new incarnation before it is written to, and so does a volume that has lost its
 * safekeepers (recover.h). Threads: any. */
#ifndef PFS_LAYOUT_BINDING_H
#define PFS_LAYOUT_BINDING_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "objstore/objstore.h"

#define PFS_BINDING_IDS_MAX    8
#define PFS_BINDING_SEALED_MAX 8

struct pfs_binding {
    /* A place may have several *names*, each a URL with an endpoint. `ids` has the
     * pfs_objstore.place of each known name. If there are none, the root is *unbound*, because an
     * older program has written it. */
    unsigned n_ids;
    uint64_t ids[PFS_BINDING_IDS_MAX];
    char url[1024], endpoint[200]; /* the last of these names; "": too long, or a directory */
    /* For a directory: its creation time. A new directory at the same path is a different place. */
    uint64_t born_us;
    /* The incarnation for the journals that are created when the volume gets safekeepers. From then
     * on, the catalog records the incarnation. */
    uint32_t incarnation;
    /* The last incarnations that a recovery at this place has sealed (fenced permanently). Their
     * journals belong to this place, and are deleted when the volume is purged. */
    unsigned n_sealed;
    uint32_t sealed[PFS_BINDING_SEALED_MAX];
};

/* Generate a random incarnation. It is never 0, which is the incarnation of a volume that was never
 * copied. */
uint32_t pfs_incarnation_make(void);

/* A binding to this store. */
struct pfs_binding pfs_binding_make(const struct pfs_objstore *store, uint32_t incarnation);
/* Add an incarnation to binding->sealed. */
void pfs_binding_note_sealed(struct pfs_binding *binding, uint32_t incarnation);
/* Whether the binding includes the name by which this store was opened. */
bool pfs_binding_has(const struct pfs_binding *binding, const struct pfs_objstore *store);

/* Find out whether a store is the binding's place, perhaps under another name. Puts an object into
 * `store`, opens the recorded name with `options`, and checks whether the object is there. An error
 * means that the answer is unknown. Errors: those of both stores. */
int pfs_binding_probe(const struct pfs_binding *binding, struct pfs_objstore *store,
                      const char *options, bool *same) PFS_MUST_USE;

/* Add the name by which the store was opened to the binding in its root. The volume's writer isn't
 * disturbed.
 * Errors: those of pfs_root_get() and pfs_root_put(). */
int pfs_binding_add_name(struct pfs_objstore *store) PFS_MUST_USE;

/* Encode a binding as JSON. Returns NULL if out of memory. */
json_t *pfs_binding_to_json(const struct pfs_binding *binding);
/* Decode a binding. A NULL `doc` gives an unbound one. Errors: PFS_ECORRUPT. */
int pfs_binding_from_json(const json_t *doc, struct pfs_binding *out) PFS_MUST_USE;

#endif
