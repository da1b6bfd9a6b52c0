/* The object `garbage` tells the next writer since when some objects have been garbage. Without it,
 * writers that each last only a moment could never know that an object's waiting time is over. It
 * is sealed JSON (fs/store/sealed.h):
 *
 *     written_ns  by the writer's clock
 *     objects     for each name, an array: for how many milliseconds no root had named the object
 *                 by then, and the sequence of a root that no longer named it
 *
 * The list never decides whether an object is garbage; only the current root does. So it may be
 * missing or out of date. */
#ifndef PFS_LAYOUT_GARBAGE_LIST_H
#define PFS_LAYOUT_GARBAGE_LIST_H

#include <jansson.h>

#include "objstore/objstore.h"

#define PFS_OBJECT_GARBAGE "garbage"

/* Initialize with zeros. */
struct pfs_garbage_list {
    json_t *objects;
    uint64_t age_ns; /* of the list itself, when it was read */
};

struct pfs_garbage_entry {
    uint64_t age_ns;   /* no root has named the object for at least this long, */
    uint64_t sequence; /* beginning with this root or an earlier one */
};

/* Read the list; a missing or damaged one counts as empty. now_ns: the wall clock. The caller
 * releases *out. Errors: those of the store. */
int pfs_garbage_list_get(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         uint64_t now_ns, struct pfs_garbage_list *out) PFS_MUST_USE;
/* Look an object up. *out is set only if it is in the list. */
bool pfs_garbage_list_find(const struct pfs_garbage_list *list, const char *name,
                           struct pfs_garbage_entry *out);
/* Add an object. If memory is short, it is left out. */
void pfs_garbage_list_add(struct pfs_garbage_list *list, const char *name,
                          const struct pfs_garbage_entry *entry);
/* Replace the stored list. now_ns: the wall clock. Errors: PFS_ENOMEM; those of the store. */
int pfs_garbage_list_put(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         uint64_t now_ns, const struct pfs_garbage_list *list) PFS_MUST_USE;
void pfs_garbage_list_release(struct pfs_garbage_list *list);

/* For how long an object has certainly existed at now_ns, if the store dates it to modified_ns (0:
 * not known). */
uint64_t pfs_object_age_ns(uint64_t modified_ns, uint64_t now_ns);

#endif
