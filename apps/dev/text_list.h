/* A list that owns its strings, such as lines of git's output or names of branches or roles. */
#ifndef PFS_APPS_DEV_TEXT_LIST_H
#define PFS_APPS_DEV_TEXT_LIST_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

/* A zeroed list is empty. */
struct pfs_text_list {
    char **items;
    size_t n;
};

/* Append a copy of the text. Errors: PFS_ENOMEM; the list is unchanged. */
int pfs_text_list_add(struct pfs_text_list *list, const char *text) PFS_MUST_USE;
/* Like pfs_text_list_add(), but does nothing if the list already contains the text. */
int pfs_text_list_add_once(struct pfs_text_list *list, const char *text) PFS_MUST_USE;
/* Whether one of the items equals the text. */
bool pfs_text_list_has(const struct pfs_text_list *list, const char *text);
/* Item i; "" if there is no such item. */
const char *pfs_text_list_at(const struct pfs_text_list *list, size_t i);
/* Free the items, and leave the list empty. */
void pfs_text_list_release(struct pfs_text_list *list);

#endif
