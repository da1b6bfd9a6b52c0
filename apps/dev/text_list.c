#include "apps/dev/text_list.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

int pfs_text_list_add(struct pfs_text_list *list, const char *text)
{
    const int err = pfs_array_grow(&list->items, list->n, 1, sizeof(*list->items));

    if (err)
        return err;
    list->items[list->n] = strdup(text);
    if (!list->items[list->n])
        return pfs_fail(PFS_ENOMEM, "out of memory");
    list->n++;
    return 0;
}

int pfs_text_list_add_once(struct pfs_text_list *list, const char *text)
{
    return pfs_text_list_has(list, text) ? 0 : pfs_text_list_add(list, text);
}

bool pfs_text_list_has(const struct pfs_text_list *list, const char *text)
{
    for (size_t i = 0; i < list->n; i++)
        if (strcmp(list->items[i], text) == 0)
            return true;
    return false;
}

const char *pfs_text_list_at(const struct pfs_text_list *list, size_t i)
{
    return i < list->n ? list->items[i] : "";
}

void pfs_text_list_release(struct pfs_text_list *list)
{
    for (size_t i = 0; i < list->n; i++)
        free(list->items[i]);
    free(list->items);
    *list = (struct pfs_text_list){0};
}
