#include "objstore/bucket_url.h"

#include <stdio.h>
#include <string.h>

#include "objstore/objstore_impl.h"
#include "objstore/store_variables.h"

#define LOWER_AND_DIGITS "abcdefghijklmnopqrstuvwxyz0123456789"

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* The domain after "ACCOUNT.blob." or "ACCOUNT.dfs."; NULL if the text doesn't begin so. */
static const char *azure_domain(const char *host)
{
    const char *service = host + strspn(host, LOWER_AND_DIGITS);

    if (service == host)
        return NULL;
    if (begins_with(service, PFS_AZURE_SECONDARY))
        service += strlen(PFS_AZURE_SECONDARY);
    if (!begins_with(service, ".blob.core.") && !begins_with(service, ".dfs.core."))
        return NULL;
    return strchr(service + 1, '.') + 1;
}

enum pfs_cloud pfs_cloud_of(const char *url)
{
    static const struct {
        const char *scheme;
        enum pfs_cloud cloud;
    } schemes[] = {
        {"s3://", PFS_CLOUD_S3},       {"gs://", PFS_CLOUD_GOOGLE},  {"az://", PFS_CLOUD_AZURE},
        {"azure://", PFS_CLOUD_AZURE}, {"abfs://", PFS_CLOUD_AZURE}, {"abfss://", PFS_CLOUD_AZURE},
    };

    for (size_t i = 0; i < sizeof(schemes) / sizeof(*schemes); i++)
        if (begins_with(url, schemes[i].scheme))
            return schemes[i].cloud;
    if (begins_with(url, "https://") && azure_domain(url + strlen("https://")))
        return PFS_CLOUD_AZURE;
    return PFS_CLOUD_NONE;
}

int pfs_bucket_url_check_token(const char *url)
{
    if (pfs_cloud_of(url) != PFS_CLOUD_AZURE || !strchr(url, '?'))
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "%.*s: a store's URL is shown and stored, so it can't have a SAS token. Put "
                    "what follows the '?' into $AZURE_STORAGE_SAS_TOKEN",
                    (int)strcspn(url, "?"), url);
}

int pfs_bucket_url_check_words(int argc, char *const *argv)
{
    int err = 0;

    for (int i = 1; i < argc && !err; i++) {
        const char *value = begins_with(argv[i], "--") ? strchr(argv[i], '=') : NULL;

        err = pfs_bucket_url_check_token(value ? value + 1 : argv[i]);
    }
    return err;
}

/* Data Lake's host (dfs) shows the same objects as that of the blob service. */
static int set_host(const char *host, struct pfs_bucket_url *out)
{
    const size_t len = strcspn(host, "/");
    const char *domain = azure_domain(host);

    if (!domain || strspn(host, LOWER_AND_DIGITS ".-") != len || len + 1 >= sizeof(out->host))
        return pfs_fail(PFS_EINVAL, "the host must be like ACCOUNT.blob.core.windows.net");
    snprintf(out->host, sizeof(out->host), "%.*s.blob.%.*s", (int)strcspn(host, "."), host,
             (int)strcspn(domain, "/"), domain);
    return 0;
}

static int set_bucket(enum pfs_cloud cloud, const char *name, size_t len,
                      struct pfs_bucket_url *out)
{
    static const struct {
        const char *letters;
        size_t most;
        const char *rule;
    } rules[] = {
        [PFS_CLOUD_S3] = {LOWER_AND_DIGITS ".-_ABCDEFGHIJKLMNOPQRSTUVWXYZ", 63,
                          "a bucket's name must have 3 to 63 letters, digits, '.' and '-'"},
        [PFS_CLOUD_AZURE] = {LOWER_AND_DIGITS "-", 63,
                             "a container's name must have 3 to 63 small letters, digits and '-'"},
        [PFS_CLOUD_GOOGLE] = {LOWER_AND_DIGITS ".-_", 222,
                              "a bucket's name must have 3 to 222 small letters, digits and ._-"},
    };

    if (len < 3 || len > rules[cloud].most || strspn(name, rules[cloud].letters) < len)
        return pfs_fail(PFS_EINVAL, "%s", rules[cloud].rule);
    memcpy(out->bucket, name, len);
    return 0;
}

/* path: "", or what follows the bucket from its slash on. */
static int set_prefix(const char *path, struct pfs_bucket_url *out)
{
    size_t n = *path ? strlen(path + 1) : 0;
    int err;

    while (n > 0 && path[n] == '/')
        n--;
    if (n == 0)
        return 0;
    if (n > PFS_OBJ_NAME_MAX)
        return pfs_fail(PFS_EINVAL, "the prefix is too long");
    memcpy(out->prefix, path + 1, n);
    err = pfs_obj_name_check(out->prefix);
    out->prefix[n] = '/';
    return err ? pfs_context(err, "the prefix") : 0;
}

int pfs_bucket_url_parse(const char *url, struct pfs_bucket_url *out)
{
    const enum pfs_cloud cloud = pfs_cloud_of(url);
    const char *bucket, *path;
    size_t len;
    int err = pfs_bucket_url_check_token(url);

    *out = (struct pfs_bucket_url){.host = ""};
    if (err || cloud == PFS_CLOUD_NONE)
        return err ? err : pfs_fail(PFS_EINVAL, "%s isn't the URL of a bucket", url);
    bucket = strstr(url, "://") + 3;
    if (cloud == PFS_CLOUD_AZURE && azure_domain(bucket)) {
        err = set_host(bucket, out);
        bucket += strcspn(bucket, "/");
        bucket += *bucket == '/';
    }
    len = strcspn(bucket, "/");
    path = bucket + len;
    if (cloud == PFS_CLOUD_AZURE && !*out->host && memchr(bucket, '@', len)) {
        len = strcspn(bucket, "@");
        err = set_host(bucket + len + 1, out);
    }
    if (!err)
        err = set_bucket(cloud, bucket, len, out);
    if (!err)
        err = set_prefix(path, out);
    if (!err && cloud == PFS_CLOUD_AZURE && strstr(out->prefix, "./"))
        err = pfs_fail(PFS_EINVAL, "Azure drops a dot at the end of a name, so this would be the "
                                   "place of another volume: choose a name without that dot");
    return err ? pfs_context(err, "%s", url) : 0;
}

bool pfs_endpoint_is_in(const char *endpoint, const char *domain)
{
    const char *host, *rest;
    size_t len;

    if (strncasecmp(endpoint, "https://", strlen("https://")) != 0)
        return false;
    host = endpoint + strlen("https://");
    len = strspn(host, LOWER_AND_DIGITS ".-ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    rest = host + len + (begins_with(host + len, ":443") ? strlen(":443") : 0);
    if (*rest && *rest != '/')
        return false;
    return len > strlen(domain) &&
           strncasecmp(host + len - strlen(domain), domain, strlen(domain)) == 0;
}

struct pfs_path pfs_google_named_endpoint(void)
{
    const char *host = pfs_store_variable("STORAGE_EMULATOR_HOST");

    if (!host)
        return (struct pfs_path){""};
    return pfs_path("%s%s", strstr(host, "://") ? "" : "http://", host);
}
