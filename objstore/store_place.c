#include "objstore/store_place.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "objstore/auth/aws_host.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/crypt/crypt.h"
#include "objstore/store_variables.h"

#define LOOPBACK "127.0.0.1"

struct endpoint_parts {
    struct pfs_path host; /* in lower case */
    struct pfs_path rest; /* the port, unless it is the default, and the path */
};

static struct endpoint_parts split_endpoint(const char *endpoint)
{
    const bool is_https = strncmp(endpoint, "https:", strlen("https:")) == 0;
    const char *start = endpoint + strlen(is_https ? "https://" : "http://");
    const size_t len = strcspn(start, "/");
    struct endpoint_parts parts = {.host = pfs_path("%.*s", (int)len, start)};
    char *port;

    for (char *c = parts.host.s; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    port = strrchr(parts.host.s, ':');
    if (!port || strchr(port, ']'))
        port = strchr(parts.host.s, '\0');
    parts.rest = pfs_path("%s%s", strcmp(port, is_https ? ":443" : ":80") ? port : "", start + len);
    *port = '\0';
    return parts;
}

struct pfs_path pfs_store_endpoint_name(const char *endpoint)
{
    struct endpoint_parts parts;
    const char *partition;

    if (!endpoint || !*endpoint)
        return (struct pfs_path){""};
    parts = split_endpoint(endpoint);
    partition = pfs_aws_s3_partition(parts.host.s);
    if (partition)
        return pfs_path("s3.%s%s", partition, parts.rest.s);
    return pfs_path("%s%s", strcmp(parts.host.s, "localhost") ? parts.host.s : LOOPBACK,
                    parts.rest.s);
}

bool pfs_store_endpoints_differ(const char *a, const char *b)
{
    return *a && *b && strcmp(a, b) != 0;
}

/* The other common name of a host, or the same one. */
static struct pfs_path alias_of(const char *host, const char *region)
{
    const char *partition = pfs_aws_s3_partition(host);

    if (strcmp(host, "localhost") == 0)
        return pfs_path(LOOPBACK);
    if (strcmp(host, LOOPBACK) == 0)
        return pfs_path("localhost");
    if (strcmp(host, "s3.amazonaws.com") == 0)
        return pfs_path("s3.%s.amazonaws.com", region);
    if (partition && strcmp(partition, "amazonaws.com") == 0)
        return pfs_path("s3.amazonaws.com");
    return pfs_path("%s", host);
}

/* Older versions have recorded only a hash, which depends on the spelling. This changes *b. */
static void hash_spellings(struct pfs_bucket *b, const char *url, uint64_t *hashes)
{
    const struct endpoint_parts parts = split_endpoint(b->endpoint);
    const struct pfs_path alias = alias_of(parts.host.s, b->region);
    struct pfs_path spellings[PFS_PLACE_HASHES - 1] = {
        pfs_path("http://%s%s", parts.host.s, parts.rest.s),
        pfs_path("https://%s%s", parts.host.s, parts.rest.s),
        pfs_path("http://%s%s", alias.s, parts.rest.s),
        pfs_path("https://%s%s", alias.s, parts.rest.s),
    };
    char *given = b->options.endpoint;

    hashes[0] = b->store.place;
    for (unsigned i = 1; i < PFS_PLACE_HASHES; i++) {
        b->options.endpoint = spellings[i - 1].s;
        hashes[i] = pfs_bucket_locate(b, url) == 0 ? b->store.place : hashes[0];
    }
    b->options.endpoint = given;
}

/* It would override a profile's endpoint_url. */
static bool has_endpoint_variable(void)
{
    return pfs_store_variable("AWS_ENDPOINT_URL_S3") || pfs_store_variable("AWS_ENDPOINT_URL");
}

int pfs_store_place_resolve(const char *url, const char *options, struct pfs_store_place *out)
{
    struct pfs_bucket b = {0};
    int err = pfs_obj_options_parse(options, &b.options);

    *out = (struct pfs_store_place){.is_in_options = b.options.endpoint || b.options.account};
    if (!err)
        err = pfs_bucket_locate(&b, url);
    if (!err) {
        snprintf(out->name, sizeof(out->name), "%.200s/%s/%s",
                 pfs_store_endpoint_name(b.endpoint).s, b.url.bucket, b.url.prefix);
        out->name[strlen(out->name) - 1] = '\0'; /* the last slash */
        snprintf(out->endpoint, sizeof(out->endpoint), "%.199s", b.endpoint);
        out->is_named = *b.named_endpoint != '\0';
        out->is_in_options |= out->is_named && b.options.profile && !has_endpoint_variable();
        hash_spellings(&b, url, out->hashes);
    }
    pfs_obj_options_release(&b.options);
    return err == PFS_ENOENT ? 0 : err;
}

bool pfs_store_place_has_hash(const struct pfs_store_place *place, uint64_t hash)
{
    for (unsigned i = 0; i < PFS_PLACE_HASHES && *place->name; i++)
        if (hash == place->hashes[i] || hash == pfs_obj_crypt_place(place->hashes[i]))
            return true;
    return false;
}
