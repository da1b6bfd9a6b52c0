/* A listing of a whole object store, cached in memory, so that looking up an object costs no
 * request. Threads: any, once it is loaded. */
#ifndef PFS_LAYOUT_OBJECT_LIST_H
#define PFS_LAYOUT_OBJECT_LIST_H

#include "objstore/objstore.h"

struct pfs_listed_object {
    char *name; /* heap */
    struct pfs_obj_info info;
};

/* Zeros: empty. */
struct pfs_object_list {
    struct pfs_listed_object *at; /* heap; sorted by name */
    size_t n;
};

/* List the store, replacing the contents of `list`. The caller releases `list`, also after an
 * error. Errors: those of the store. */
int pfs_object_list_load(struct pfs_objstore *store, struct pfs_object_list *list) PFS_MUST_USE;
void pfs_object_list_release(struct pfs_object_list *list);
/* Find an object by name; NULL if there is none. */
const struct pfs_obj_info *pfs_object_list_find(const struct pfs_object_list *list,
                                                const char *name);

#endif
