#include "tools/cluster_init/plan_store.h"

#include <string.h>

#include "base/settings.h"
#include "objstore/objstore.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define URL          "store"
#define OPTIONS      "pageserver-options"

static int set_plain(struct pfs_path *to, const char *text, const char *more)
{
    const struct pfs_path allowed = pfs_path(ALPHANUMERIC "%s", more);

    if (text[strspn(text, allowed.s)] || strlen(text) > 1024)
        return pfs_fail(PFS_EINVAL, "'%.200s' may contain only letters, digits and %s", text, more);
    *to = pfs_path("%s", text);
    return 0;
}

static int set_url(struct cmd_store *store, const char *given)
{
    struct pfs_path url;
    const int err = set_plain(&url, given, ":/._-+=@");

    if (err)
        return err;
    for (size_t len = strlen(url.s); len > 0 && url.s[len - 1] == '/'; len--)
        url.s[len - 1] = '\0';
    if (!pfs_objstore_is_url(url.s))
        return pfs_fail(PFS_EINVAL,
                        "the store must be like s3://BUCKET/PREFIX (or az://, gs://), not '%s'",
                        given);
    if (*store->url.s && strcmp(store->url.s, url.s) != 0)
        return pfs_fail(PFS_EINVAL,
                        "this cluster has its volumes in %s; for another cluster, give another "
                        "directory",
                        store->url.s);
    store->url = url;
    return 0;
}

int cmd_store_set(struct cmd_store *store, const char *url, const char *options)
{
    const int err = url ? set_url(store, url) : 0;

    return err || !options ? err : set_plain(&store->options, options, ":/._-+=@,*");
}

bool cmd_store_has_setting(const char *name)
{
    return pfs_settings_is_named(name, URL) || pfs_settings_is_named(name, OPTIONS);
}

int cmd_store_take_setting(struct cmd_store *store, const char *name, const char *value)
{
    return pfs_settings_is_named(name, URL) ? cmd_store_set(store, value, NULL)
                                            : cmd_store_set(store, NULL, value);
}

struct pfs_path cmd_store_settings(const struct cmd_store *store)
{
    if (!*store->options.s)
        return pfs_path(URL " = %s\n", store->url.s);
    return pfs_path(URL " = %s\n" OPTIONS " = %s\n", store->url.s, store->options.s);
}
