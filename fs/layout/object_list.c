#include "fs/layout/object_list.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cancel.h"

static int add_listed(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct pfs_object_list *list = ctx;

    if (pfs_array_grow(&list->at, list->n, 1, sizeof(*list->at)))
        return PFS_ENOMEM;
    list->at[list->n].name = strdup(name);
    list->at[list->n].info = *info;
    return list->at[list->n++].name ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_object_list_load(struct pfs_objstore *store, struct pfs_object_list *list)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};

    pfs_object_list_release(list);
    return pfs_obj_list(store, &call, "", "", add_listed, list);
}

void pfs_object_list_release(struct pfs_object_list *list)
{
    for (size_t i = 0; i < list->n; i++)
        free(list->at[i].name);
    free(list->at);
    *list = (struct pfs_object_list){0};
}

static int compare_with_listed(const void *name, const void *object)
{
    return strcmp(name, ((const struct pfs_listed_object *)object)->name);
}

const struct pfs_obj_info *pfs_object_list_find(const struct pfs_object_list *list,
                                                const char *name)
{
    const struct pfs_listed_object *found =
        list->n ? bsearch(name, list->at, list->n, sizeof(*found), compare_with_listed) : NULL;

    return found ? &found->info : NULL;
}
