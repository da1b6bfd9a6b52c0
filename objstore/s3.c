/* An S3 bucket as an object store: calls for one object. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "base/timetext.h"
#include "objstore/aws_host.h"
#include "objstore/s3_impl.h"

#define TIMEOUT_NS (60 * PFS_NS_PER_S)
#define HEAD_TRIES 3

static struct pfs_s3 *of(struct pfs_objstore *store)
{
    return (struct pfs_s3 *)(void *)store;
}

static void info_of(const struct pfs_s3 *s3, const struct pfs_http_answer *a, uint64_t size,
                    struct pfs_obj_info *info)
{
    *info = (struct pfs_obj_info){
        .size_bytes = size, .modified_ns = pfs_s3_our_time(s3, pfs_http_date_ns(a->last_modified))};
    snprintf(info->etag, sizeof(info->etag), "%s", a->etag);
}

/* S3 always returns an etag with an object, ... */
static int check_etag(void *ctx, const struct pfs_http_answer *a)
{
    (void)ctx;
    return a->etag[0] ? 0 : pfs_fail(PFS_EIO, "the answer isn't from an S3 store");
}

/* --- get and head ----------------------------------------------------------------------------- */

/* ... and a size. */
static int check_head(void *ctx, const struct pfs_http_answer *a)
{
    const int err = check_etag(ctx, a);

    return err || a->length != UINT64_MAX
               ? err
               : pfs_fail(PFS_EIO, "the answer doesn't include its size");
}

/* Find out why a HEAD was refused: its response has no body with a reason, but a GET is refused for
 * the same one. Returns 0 if the GET succeeds. */
static int ask_why(struct pfs_s3 *s3, const struct pfs_obj_call *call, const char *name)
{
    const struct pfs_s3_request r = {
        .method = "GET", .name = name, .query = "", .range = "bytes=0-0", .counter = &s3->gets};
    struct pfs_s3_reply reply;
    int err = pfs_s3_call(s3, call, &r, &reply);

    if (err || pfs_http_is_2xx(&reply.http) ||
        reply.http.status == 416) /* the object exists, and is empty */
        return err;
    return pfs_s3_fail(s3, &reply);
}

/* A failed HEAD is repeated after a GET, which has corrected the clock or the keys. */
static int s3_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                   struct pfs_obj_info *info)
{
    struct pfs_s3 *s3 = of(store);
    const struct pfs_s3_request r = {
        .method = "HEAD", .name = name, .query = "", .counter = &s3->heads, .check = check_head};
    struct pfs_s3_reply reply;
    int err = 0;

    for (unsigned i = 0; i < HEAD_TRIES && !err; i++) {
        err = pfs_s3_call(s3, call, &r, &reply);
        if (!err && pfs_http_is_2xx(&reply.http)) {
            info_of(s3, &reply.http, reply.http.length, info);
            return 0;
        }
        /* An answer of the store, not of a proxy. */
        if (!err && reply.http.status == 404 && reply.http.request_id[0])
            err = pfs_s3_fail(s3, &reply);
        if (!err)
            err = ask_why(s3, call, name);
    }
    return err ? err
               : pfs_fail(PFS_EIO, "%s answers HEAD with %d, but GET correctly", s3->base,
                          reply.http.status);
}

struct range {
    struct pfs_buf *into;
    size_t before;
    uint64_t off, len; /* requested */
    uint64_t size;     /* result: size of the whole object */
    bool whole;
};

static int check_bytes(const char *xxh3, const void *data, size_t len)
{
    char text[17];

    snprintf(text, sizeof(text), "%016llx", (unsigned long long)pfs_checksum(data, len));
    return strcmp(text, xxh3) == 0 ? 0 : pfs_fail(PFS_EIO, "it was damaged in transit");
}

/* Check that the response has exactly the requested range, and for a whole object, the checksum
 * that was stored with it. */
static int check_range(void *ctx, const struct pfs_http_answer *a)
{
    struct range *r = ctx;
    const uint64_t got = r->into->len - r->before;
    uint64_t first, last;
    int err = check_etag(NULL, a);

    if (err)
        return err;
    if (r->whole) {
        r->size = got;
        if (a->status != 200 || (a->length != UINT64_MAX && a->length != got))
            return pfs_fail(PFS_EIO, "the answer isn't the whole object");
        return a->xxh3[0] ? check_bytes(a->xxh3, r->into->data + r->before, got) : 0;
    }
    if (a->status != 206 || sscanf(a->content_range, "bytes %" SCNu64 "-%" SCNu64 "/%" SCNu64,
                                   &first, &last, &r->size) != 3)
        return pfs_fail(PFS_EIO, "the answer isn't the requested range");
    if (first != r->off || last < first || last - first + 1 != got || last >= r->size ||
        (got != r->len && last + 1 != r->size))
        return pfs_fail(PFS_EIO, "the answer has the wrong range (%s)", a->content_range);
    return 0;
}

int pfs_s3_get_version(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *name, const char *query, uint64_t off, uint64_t len,
                       struct pfs_buf *out, struct pfs_obj_info *info)
{
    struct pfs_s3 *s3 = of(store);
    struct range range = {.into = out,
                          .before = out->len,
                          .off = off,
                          .len = len,
                          .whole = off == 0 && len == UINT64_MAX};
    struct pfs_s3_request r = {.method = "GET",
                               .name = name,
                               .query = query,
                               .into = out,
                               .counter = &s3->gets,
                               .check = check_range,
                               .ctx = &range};
    struct pfs_s3_reply reply;
    char text[80];
    int err;

    if (len == 0) /* S3 has no empty ranges */
        return s3_head(store, call, name, info);
    if (!range.whole) {
        if (len > UINT64_MAX - off)
            snprintf(text, sizeof(text), "bytes=%" PRIu64 "-", off);
        else
            snprintf(text, sizeof(text), "bytes=%" PRIu64 "-%" PRIu64, off, off + len - 1);
        r.range = text;
    }
    err = pfs_s3_call(s3, call, &r, &reply);
    if (err)
        return err;
    if (reply.http.status == 416) /* the object ends before the range */
        return s3_head(store, call, name, info);
    if (!pfs_http_is_2xx(&reply.http))
        return pfs_s3_fail(s3, &reply);
    info_of(s3, &reply.http, range.size, info);
    return 0;
}

static int s3_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                  uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info)
{
    return pfs_s3_get_version(store, call, name, "", off, len, out, info);
}

/* --- put -------------------------------------------------------------------------------------- */

/* Whether the object has exactly these bytes. Then a put of them has taken effect, whoever made it.
 * If there is no object, info is {0}. */
static int is_there(struct pfs_s3 *s3, const struct pfs_obj_call *call, const char *name,
                    const void *data, size_t len, struct pfs_obj_info *info, bool *same)
{
    struct pfs_buf found;
    int err = s3_head(&s3->store, call, name, info);

    *same = false;
    if (err)
        *info = (struct pfs_obj_info){0};
    if (err || info->size_bytes != len)
        return err == PFS_ENOENT ? 0 : err;
    pfs_buf_init(&found, len + 1);
    err = s3_get(&s3->store, call, name, 0, UINT64_MAX, &found, info);
    if (!err)
        *same = found.len == len && (len == 0 || memcmp(found.data, data, len) == 0);
    pfs_buf_release(&found);
    return err == PFS_ENOENT || err == PFS_ENOMEM ? 0 : err;
}

/* A condition didn't hold. Find out whether that is because our own earlier attempt succeeded and
 * its response was lost. If another writer has put something since, nobody can tell. */
static int lost(struct pfs_s3 *s3, const struct pfs_obj_call *call, const char *name,
                const void *data, size_t len, enum pfs_obj_if cond,
                const struct pfs_s3_reply *reply, struct pfs_obj_info *info)
{
    bool same;
    int err = is_there(s3, call, name, data, len, info, &same);

    if (err || same)
        return err;
    if (reply->unknown)
        return pfs_fail(PFS_EUNKNOWN, "a response was lost, and another writer has replaced the "
                                      "object: it isn't known whether this put took effect first");
    return cond == PFS_OBJ_IF_ABSENT
               ? pfs_fail(PFS_EEXIST, "it exists already")
               : pfs_fail(PFS_ECHANGED, "it has been changed in the meantime");
}

/* Send one put, with the etag in quotes or not. */
static int put_once(struct pfs_s3 *s3, const struct pfs_obj_call *call, const char *name,
                    const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                    bool quoted, struct pfs_s3_reply *reply, struct pfs_obj_info *info)
{
    char quotes[PFS_OBJ_ETAG_MAX + 2];
    const struct pfs_s3_request r = {.method = "PUT",
                                     .name = name,
                                     .query = "",
                                     .body = data,
                                     .body_len = len,
                                     .creates = true,
                                     .if_none_match = cond == PFS_OBJ_IF_ABSENT ? "*" : NULL,
                                     .if_match = quoted ? quotes : etag,
                                     .counter = &s3->puts,
                                     .check = check_etag};
    int err;

    if (quoted)
        snprintf(quotes, sizeof(quotes), "\"%s\"", etag);
    err = pfs_s3_call(s3, call, &r, reply);
    if (err)
        return err;
    if (cond != PFS_OBJ_ALWAYS &&
        (reply->http.status == 412 || strcmp(reply->code, "NoSuchKey") == 0))
        return lost(s3, call, name, data, len, cond, reply, info);
    if (!pfs_http_is_2xx(&reply->http))
        return pfs_s3_fail(s3, reply);
    info_of(s3, &reply->http, len, info);
    info->modified_ns = pfs_s3_our_time(s3, pfs_http_date_ns(reply->http.date));
    return 0;
}

/* Some stores treat quotes as a part of the etag, others refuse an etag without them. So if a
 * condition fails although the object still has the expected etag, try the other form, and keep
 * using it if it works. */
static int s3_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                  const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                  struct pfs_obj_info *info)
{
    struct pfs_s3 *s3 = of(store);
    const bool quoted = etag && s3->quoted_etags;
    struct pfs_s3_reply reply;
    struct pfs_obj_call once = *call; /* one deadline for all attempts */
    int err;

    if (!once.deadline_ns)
        once.deadline_ns = pfs_mono_ns() + s3->timeout_ns;
    *info = (struct pfs_obj_info){0};
    err = put_once(s3, &once, name, data, len, cond, etag, quoted, &reply, info);
    if (err && etag && (reply.http.status == 400 || strcmp(info->etag, etag) == 0)) {
        const bool unknown = reply.unknown;

        err = put_once(s3, &once, name, data, len, cond, etag, !quoted, &reply, info);
        reply.unknown |= unknown;
        if (!err)
            s3->quoted_etags = !quoted;
    }
    return pfs_s3_unsure(&reply, err);
}

/* --- life ------------------------------------------------------------------------------------- */

static void s3_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    const struct pfs_s3 *s3 = of(store);

    *out = (struct pfs_obj_stats){.puts = s3->puts,
                                  .gets = s3->gets,
                                  .heads = s3->heads,
                                  .lists = s3->lists,
                                  .deletes = s3->deletes,
                                  .retries = s3->retries,
                                  .sent_bytes = s3->sent,
                                  .received_bytes = s3->received};
}

static void s3_destroy(struct pfs_objstore *store)
{
    struct pfs_s3 *s3 = of(store);

    pfs_auth_destroy(s3->auth);
    pfs_http_destroy(s3->http);
    pfs_obj_options_release(&s3->options);
    free(s3);
}

static const struct pfs_objstore_ops s3_ops = {
    .put = s3_put,
    .get = s3_get,
    .head = s3_head,
    .list = pfs_s3_list,
    .remove = pfs_s3_remove,
    .stats = s3_stats,
    .destroy = s3_destroy,
};

static int parse_url(struct pfs_s3 *s3, const char *url)
{
    const char *bucket = url + strlen("s3://"), *slash = strchr(bucket, '/');
    const size_t len = slash ? (size_t)(slash - bucket) : strlen(bucket);
    size_t n;
    int err;

    if (len < 3 || len >= sizeof(s3->bucket) ||
        strspn(bucket, "abcdefghijklmnopqrstuvwxyz0123456789.-ABCDEFGHIJKLMNOPQRSTUVWXYZ_") < len)
        return pfs_fail(PFS_EINVAL,
                        "%s: a bucket's name must have 3 to 63 letters, digits, '.' and '-'", url);
    memcpy(s3->bucket, bucket, len);
    if (!slash || !slash[1])
        return 0;
    n = strlen(slash + 1);
    while (n > 0 && slash[n] == '/')
        n--;
    if (n == 0)
        return 0;
    if (n > PFS_OBJ_NAME_MAX)
        return pfs_fail(PFS_EINVAL, "%s: the prefix is too long", url);
    memcpy(s3->prefix, slash + 1, n);
    err = pfs_obj_name_check(s3->prefix);
    strcat(s3->prefix, "/");
    return err ? pfs_context(err, "%s: the prefix", url) : 0;
}

static int is_set(const struct pfs_s3 *s3, const char *variable, const char *key, bool *out)
{
    const char *const variables[] = {variable, NULL};
    char *value;
    int err = pfs_auth_setting(&s3->options, NULL, variables, key, &value);

    *out = !err && value && strcasecmp(value, "true") == 0;
    free(value);
    return err;
}

/* The URL of Amazon's endpoint in the region. */
static int amazons(const struct pfs_s3 *s3, char *out, size_t size)
{
    static const char scheme[] = "https://";
    bool dualstack, fips;
    int err = is_set(s3, "AWS_USE_DUALSTACK_ENDPOINT", "use_dualstack_endpoint", &dualstack);

    if (!err)
        err = is_set(s3, "AWS_USE_FIPS_ENDPOINT", "use_fips_endpoint", &fips);
    if (err)
        return err;
    strcpy(out, scheme);
    pfs_aws_s3_host(s3->region, dualstack, fips, out + strlen(scheme), size - strlen(scheme));
    return 0;
}

/* Determine the endpoint that requests go to. */
static int set_endpoint(struct pfs_s3 *s3, const char *endpoint)
{
    const char *scheme_end = strstr(endpoint, "://"), *style = s3->options.style;
    bool path = style ? strcmp(style, "path") == 0 : *endpoint || strchr(s3->bucket, '.');
    char made[160], scheme[8] = "";
    int err, n;

    if (!*endpoint) {
        err = amazons(s3, made, sizeof(made));
        if (err)
            return err;
        endpoint = made;
        scheme_end = strstr(made, "://");
    }
    if (scheme_end && scheme_end - endpoint < (ptrdiff_t)sizeof(scheme))
        memcpy(scheme, endpoint, (size_t)(scheme_end - endpoint));
    if (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0)
        return pfs_fail(PFS_EINVAL, "endpoint=%s: must begin with http:// or https://", endpoint);
    n = (int)strcspn(scheme_end + 3, "/");
    if (scheme_end[3 + n] && strcmp(scheme_end + 3 + n, "/") != 0)
        return pfs_fail(PFS_EINVAL, "endpoint=%s: must not have a path", endpoint);
    if (n == 0 || n > 180)
        return pfs_fail(PFS_EINVAL, "endpoint=%s: it has no host", endpoint);
    snprintf(s3->host, sizeof(s3->host), "%s%s%.*s", path ? "" : s3->bucket, path ? "" : ".", n,
             scheme_end + 3);
    snprintf(s3->base, sizeof(s3->base), "%s://%s", scheme, s3->host);
    snprintf(s3->endpoint, sizeof(s3->endpoint), "%s://%.*s", scheme, n, scheme_end + 3);
    s3->store.endpoint = s3->endpoint;
    if (path)
        snprintf(s3->root, sizeof(s3->root), "/%s", s3->bucket);
    return 0;
}

static uint64_t hash_place(const struct pfs_s3 *s3)
{
    char all[sizeof(s3->base) + sizeof(s3->root) + sizeof(s3->prefix)];
    const int n = snprintf(all, sizeof(all), "%s%s/%s", s3->base, s3->root, s3->prefix);

    return pfs_checksum(all, (size_t)n);
}

static int find_place(struct pfs_s3 *s3)
{
    static const char *const endpoints[] = {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", NULL};
    char *endpoint = NULL, *region = NULL;
    int err =
        pfs_auth_setting(&s3->options, s3->options.endpoint, endpoints, "endpoint_url", &endpoint);

    if (!err)
        err = pfs_auth_region(&s3->options, &region);
    if (!err && region &&
        (strlen(region) >= sizeof(s3->region) ||
         strspn(region, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") !=
             strlen(region)))
        err = pfs_fail(PFS_EINVAL, "region=%s: must be at most 63 letters, digits and '-'", region);
    if (!err) {
        snprintf(s3->region, sizeof(s3->region), "%s", region ? region : "us-east-1");
        err = set_endpoint(s3, endpoint ? endpoint : "");
    }
    free(endpoint);
    free(region);
    return err;
}

int pfs_obj_s3_open(const char *url, struct pfs_obj_options *options, struct pfs_objstore **out)
{
    struct pfs_s3 *s3 = calloc(1, sizeof(*s3));
    int err;

    if (!s3)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s3->store.ops = &s3_ops;
    s3->timeout_ns = options->timeout_ns ? options->timeout_ns : TIMEOUT_NS;
    s3->options = *options;
    *options = (struct pfs_obj_options){0};
    err = parse_url(s3, url);
    if (!err)
        err = find_place(s3);
    if (!err)
        err = pfs_http_create(s3->base, s3->options.ca, s3->options.max_send,
                              s3->options.max_receive, &s3->http);
    if (!err)
        err = pfs_auth_create(&s3->options, s3->http, &s3->auth);
    s3->store.place = hash_place(s3);
    if (!err && s3->options.as_of_ns && (err = pfs_s3_go_back(s3, s3->options.as_of_ns)))
        err = pfs_context(err, "%s as of %s", url, pfs_time_print(s3->options.as_of_ns).s);
    if (err) {
        s3->store.ops->destroy(&s3->store);
        return err;
    }
    *out = &s3->store;
    return 0;
}
