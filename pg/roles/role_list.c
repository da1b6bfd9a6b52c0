#include "pg/roles/role_list.h"

#include <string.h>

#include "base/quote.h"

bool pfs_role_list_next(const char **list, struct pfs_path *role)
{
    const size_t len = strcspn(*list, ",");

    if (!**list)
        return false;
    *role = pfs_path("%.*s", (int)len, *list);
    *list += len + ((*list)[len] == ',');
    return true;
}

bool pfs_role_list_has(const char *list, const char *role)
{
    struct pfs_path name;

    while (pfs_role_list_next(&list, &name))
        if (strcmp(name.s, role) == 0)
            return true;
    return false;
}

int pfs_role_list_add(struct pfs_path *list, const char *role)
{
    struct pfs_path name;
    unsigned n = 0;

    if (!*role || *role == '/' || strlen(role) > 63 || strpbrk(role, ",\"") ||
        pfs_has_control(role))
        return pfs_fail(PFS_EINVAL, "a role's name must have 1 to 63 bytes, without commas, double "
                                    "quotes, control characters or a leading slash");
    for (const char *rest = list->s; pfs_role_list_next(&rest, &name); n++)
        if (strcmp(name.s, role) == 0)
            return 0;
    if (n == PFS_ROLE_LIST_MAX)
        return pfs_fail(PFS_EINVAL, "a database or a token can have URLs for at most %u roles", n);
    *list = pfs_path("%s%s%s", list->s, n ? "," : "", role);
    return 0;
}
