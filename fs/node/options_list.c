#include "fs/node/options_list.h"

#include <stdbool.h>
#include <string.h>

#include "base/start_dir.h"
#include "fs/node/mount_options.h"
#include "objstore/option_files.h"

static bool is_blank(char c)
{
    return c && strchr(" \t\r\n", c);
}

int pfs_options_next(const char **list, char *text, char **value)
{
    const char *from = *list;
    char *to = text, *end = text; /* end: after the last character that counts */
    bool quoted = false;

    *value = NULL;
    for (; *from && (*from != ',' || quoted); from++) {
        if (*from == '"') {
            quoted = !quoted;
        } else if (*from == '=' && !*value) {
            *end = '\0';
            *value = to = ++end;
        } else if (*from == '\\' && from[1]) {
            *to++ = *++from;
            end = to;
        } else if (quoted || !is_blank(*from)) {
            *to++ = *from;
            end = to;
        } else if (end > (*value ? *value : text)) {
            *to++ = *from; /* a blank counts only if something follows */
        }
    }
    *end = '\0';
    if (quoted)
        return pfs_fail(PFS_EINVAL, "the quote in '%.200s' isn't closed", *list);
    *list = *from ? from + 1 : NULL;
    return 0;
}

bool pfs_options_is_path(const char *name, const char *value)
{
    static const char *const names[] = {"ca", "cert", "key", "cache_dir", "local", "log"};
    static const char store[] = "store_";

    if (strncmp(name, store, strlen(store)) == 0)
        return pfs_obj_option_names_file(name + strlen(store), value);
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
        if (strcmp(name, names[i]) == 0)
            return true;
    return false;
}

static struct pfs_path escape(const char *value)
{
    struct pfs_path out = {""};

    for (; *value; value++)
        out = pfs_path("%s%s%c", out.s, strchr(",\"\\", *value) ? "\\" : "", *value);
    return out;
}

struct pfs_path pfs_options_absolute(const char *list)
{
    struct pfs_path out = {""}, name;
    char *value;

    if (strlen(list) >= sizeof(name.s))
        return pfs_path("%s", list);
    for (const char *next = list; next;) {
        const char *option = next;

        if (pfs_options_next(&next, name.s, &value))
            return pfs_path("%s", list);
        if (value && *value && *value != '/' && pfs_options_is_path(name.s, value))
            out = pfs_path("%s%s=%s%s", out.s, name.s, escape(pfs_absolute(value).s).s,
                           next ? "," : "");
        else
            out = pfs_path("%s%.*s", out.s, next ? (int)(next - option) : PATH_MAX, option);
    }
    return out;
}

int pfs_mount_options_address(const char **next, char address[PFS_ADDRESS_MAX])
{
    size_t len = strcspn(*next, "+,; \t");

    if (!**next)
        return 0;
    if (len == 0 || len >= PFS_ADDRESS_MAX)
        return -1;
    memcpy(address, *next, len);
    address[len] = '\0';
    *next += len;
    *next += strspn(*next, " \t");
    if (!**next || !strchr("+,;", **next))
        return 1;
    ++*next;
    *next += strspn(*next, " \t");
    return **next ? 1 : -1; /* one must follow */
}
