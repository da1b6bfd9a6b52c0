#include "apps/dev/dev_names.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/checksum.h"
#include "base/percent_code.h"
#include "fs/volume/catalog/catalog.h"

#define PREFIX_BYTES 60 /* are kept of a long name; escaping may triple them */

static bool is_plain(unsigned char c)
{
    return !strchr("/@:%", c);
}

/* Without the bytes for which a volume could refuse a name. */
static bool is_always_allowed(unsigned char c)
{
    return is_plain(c) && c > ' ' && c < 0x7f && !strchr("-.", c);
}

static struct pfs_path escape(const char *name, pfs_percent_plain_fn *stays)
{
    struct pfs_path out = {""};

    if (strcmp(name, PFS_DEV_IMPORTED) == 0) /* reserved, so its first letter is escaped */
        (void)pfs_percent_encode((const char[]){*name++, '\0'}, NULL, out.s, sizeof(out.s));
    const size_t len = strlen(out.s);

    (void)pfs_percent_encode(name, stays, out.s + len, sizeof(out.s) - len);
    return out;
}

/* Only ASCII is kept, so no character is cut in two. The hash is that of the whole name. */
static struct pfs_path shorten(const char *name)
{
    const unsigned hash = (unsigned)pfs_checksum(name, strlen(name));
    int len = 0;

    while (len < PREFIX_BYTES && name[len] > ' ' && name[len] < 0x7f)
        len++;
    return pfs_path("%.*s_%08x", len, name, hash);
}

struct pfs_path pfs_dev_branch_of(const char *name)
{
    const struct pfs_error before = pfs_err_save();
    struct pfs_path branch = escape(name, is_plain);

    if (strlen(branch.s) <= PFS_REF_NAME_MAX && pfs_ref_name_check(branch.s) != 0)
        branch = escape(name, is_always_allowed);
    if (strlen(branch.s) > PFS_REF_NAME_MAX)
        branch = escape(shorten(name).s, is_plain);
    assert(strlen(branch.s) <= PFS_REF_NAME_MAX);
    (void)pfs_err_restore(0, &before);
    return branch;
}

struct pfs_path pfs_dev_name_of(const char *branch)
{
    struct pfs_path name;

    (void)pfs_percent_decode(branch, false, name.s, sizeof(name.s));
    return name;
}

struct pfs_path pfs_dev_names_in(const char *text)
{
    struct pfs_path out = {""};

    while (*text) {
        const size_t word_len = strcspn(text, " \n");
        const size_t len = text[word_len] ? word_len + 1 : word_len; /* with its separator */
        const struct pfs_path word = pfs_path("%.*s", (int)len, text);
        const bool has_escape = strstr(word.s, "%2F") || strstr(word.s, "%40");
        /* A message may also speak of an escape itself, as in "write / as %2F". */
        const bool is_name = has_escape && *word.s != '%' && !strchr(word.s, '/');

        out = pfs_path("%s%s", out.s, is_name ? pfs_dev_name_of(word.s).s : word.s);
        text += len;
    }
    return out;
}
