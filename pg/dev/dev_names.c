#include "pg/dev/dev_names.h"

#include <stdio.h>
#include <string.h>

#include "base/checksum.h"
#include "fs/volume/catalog.h"

#define NAME_PART 180 /* bytes that are kept of a long name */

static struct pfs_path escape(const char *name, bool is_strict)
{
    struct pfs_path out = {""};

    for (const unsigned char *at = (const unsigned char *)name; *at; at++) {
        const bool is_taken = !*out.s && strcmp(name, PFS_DEV_IMPORTED) == 0;
        const bool is_odd = is_strict && (*at >= 0x7f || *at <= ' ' || strchr("-.", *at));

        out = pfs_path(is_taken || is_odd || strchr("/@:%", *at) ? "%s%%%02X" : "%s%c", out.s, *at);
    }
    return out;
}

/* git allows names that a volume doesn't: longer ones, and those that aren't UTF-8. */
struct pfs_path pfs_dev_branch_of(const char *name)
{
    const struct pfs_error before = pfs_err_save();
    struct pfs_path branch = escape(name, false);
    size_t len = strlen(name);

    if (pfs_ref_name_check(branch.s) && strlen(branch.s) <= PFS_REF_NAME_MAX)
        branch = escape(name, true);
    if (strlen(branch.s) > PFS_REF_NAME_MAX) {
        const unsigned hash = (unsigned)pfs_checksum(name, len);

        for (len = 0; name[len] > ' ' && name[len] < 0x7f && len < NAME_PART / 3;)
            len++;
        branch = escape(pfs_path("%.*s_%08x", (int)len, name, hash).s, false);
    }
    (void)pfs_err_restore(0, &before);
    return branch;
}

struct pfs_path pfs_dev_name_of(const char *branch)
{
    struct pfs_path name = {""};

    for (size_t n = 0; *branch; n++) {
        unsigned code = (unsigned char)*branch;
        int len = 1;

        if (*branch == '%')
            (void)sscanf(branch, "%%%2x%n", &code, &len);
        name.s[n] = (char)code;
        branch += len;
    }
    return name;
}
