#include "fs/serve/served_url.h"

#include <string.h>

#include "base/uuid.h"

#define SCHEME_LEN (sizeof(PFS_SERVED_SCHEME) - 1)

bool pfs_served_is_url(const char *text)
{
    return strncmp(text, PFS_SERVED_SCHEME, SCHEME_LEN) == 0;
}

struct pfs_path pfs_served_url_hosts(const char *url)
{
    return pfs_path("%.*s", (int)(SCHEME_LEN + strcspn(url + SCHEME_LEN, "/")), url);
}

int pfs_served_url_parse(const char *url, struct pfs_served_url *out)
{
    const char *at = url + SCHEME_LEN;
    size_t len;

    *out = (struct pfs_served_url){0};
    for (; *at && *at != '/'; at += len + (at[len] == '+' || at[len] == ',')) {
        len = strcspn(at, "+,/");
        if (len > 0)
            out->addresses =
                pfs_path("%s%s%.*s%s", out->addresses.s, *out->addresses.s ? "+" : "", (int)len, at,
                         at[len - 1] == ']' || !memchr(at, ':', len) ? ":" PFS_SERVED_PORT : "");
    }
    if (!*out->addresses.s || pfs_path_check(out->addresses.s))
        return pfs_fail(PFS_EINVAL, "%s: it names no pageserver; use pagefs://HOST:PORT/VOLUME",
                        url);
    at += *at == '/';
    for (len = strlen(at); len > 0 && at[len - 1] == '/';)
        len--;
    out->name = pfs_path("%.*s", (int)(len < NAME_MAX ? len : NAME_MAX), at);
    if (len > 0 && pfs_uuid_parse(out->name.s, out->uuid) == 0)
        out->name.s[0] = '\0';
    else
        memset(out->uuid, 0, 16);
    return 0;
}

bool pfs_served_url_same(const char *a, const char *b)
{
    static const uint8_t none[16];
    struct pfs_served_url x, y;
    char *save = NULL;

    if (strcmp(a, b) == 0)
        return true;
    if (!pfs_served_is_url(a) || !pfs_served_is_url(b) || pfs_served_url_parse(a, &x) ||
        pfs_served_url_parse(b, &y) || strcmp(x.name.s, y.name.s) != 0 ||
        memcmp(x.uuid, y.uuid, 16) != 0 || (!*x.name.s && memcmp(x.uuid, none, 16) == 0))
        return false;
    for (char *at = strtok_r(x.addresses.s, "+", &save); at; at = strtok_r(NULL, "+", &save))
        if (strstr(pfs_path("+%s+", y.addresses.s).s, pfs_path("+%s+", at).s))
            return true;
    return false;
}
