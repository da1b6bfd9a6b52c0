/* Implements objstore.h for a bucket in any cloud: opens the bucket, and has the operations on
 * single objects. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "base/parallel.h"
#include "base/timetext.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/cloud/ca_bundle.h"
#include "objstore/cloud/endpoint_text.h"

#define TIMEOUT_NS (60 * PFS_NS_PER_S)
#define HEAD_TRIES 3

static void info_of(const struct pfs_bucket *b, const struct pfs_http_answer *a, uint64_t size,
                    struct pfs_obj_info *info)
{
    *info = (struct pfs_obj_info){.size_bytes = size,
                                  .modified_ns =
                                      pfs_bucket_our_time(b, pfs_http_date_ns(a->last_modified))};
    snprintf(info->etag, sizeof(info->etag), "%s", a->etag);
}

/* A store always returns an etag with an object, ... */
static int check_etag(void *ctx, const struct pfs_http_answer *a)
{
    (void)ctx;
    return a->etag[0] ? 0 : pfs_fail(PFS_EIO, "the answer isn't from an object store");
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
static int ask_why(struct pfs_bucket *b, const struct pfs_obj_call *call, const char *name)
{
    const struct pfs_bucket_request r = {
        .method = "GET", .name = name, .query = "", .range = "bytes=0-0", .counter = &b->gets};
    struct pfs_bucket_reply reply;
    int err = pfs_bucket_call(b, call, &r, &reply);

    if (err || pfs_http_is_2xx(&reply.http) ||
        reply.http.status == 416) /* the object exists, and is empty */
        return err;
    return pfs_bucket_fail(b, &reply);
}

/* A failed HEAD is repeated after a GET, which has corrected the clock or the keys. */
static int bucket_head(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *name, struct pfs_obj_info *info)
{
    struct pfs_bucket *b = pfs_bucket_of(store);
    const struct pfs_bucket_request r = {
        .method = "HEAD", .name = name, .query = "", .counter = &b->heads, .check = check_head};
    struct pfs_bucket_reply reply;
    int err = 0;

    for (unsigned i = 0; i < HEAD_TRIES && !err; i++) {
        err = pfs_bucket_call(b, call, &r, &reply);
        if (!err && pfs_http_is_2xx(&reply.http)) {
            info_of(b, &reply.http, reply.http.length, info);
            return 0;
        }
        /* An answer of the store, not of a proxy. */
        if (!err && reply.http.status == 404 && reply.http.request_id[0])
            err = pfs_bucket_fail(b, &reply);
        if (!err)
            err = ask_why(b, call, name);
    }
    return err ? err
               : pfs_fail(PFS_EIO, "%s answers HEAD with %d, but GET correctly", b->base,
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
    /* A range that covers the object may be answered with 200. The checksum proves it whole. */
    if (r->whole || (a->status == 200 && r->off == 0 && got <= r->len && a->xxh3[0])) {
        r->size = got;
        if (a->status != 200 || (a->length != UINT64_MAX && a->length != got))
            return pfs_fail(PFS_EIO, "the answer isn't the whole object");
        return a->xxh3[0] ? check_bytes(a->xxh3, r->into->data + r->before, got) : 0;
    }
    if (a->status != 206 || sscanf(a->content_range, "bytes %" SCNu64 "-%" SCNu64 "/%" SCNu64,
                                   &first, &last, &r->size) != 3)
        return pfs_fail(PFS_EIO, "the answer isn't the requested range");
    if (got == 0 && first == r->off && first == r->size) /* Azurite says that instead of 416 */
        return 0;
    if (first != r->off || last < first || last - first + 1 != got || last >= r->size ||
        (got != r->len && last + 1 != r->size))
        return pfs_fail(PFS_EIO, "the answer has the wrong range (%s)", a->content_range);
    return 0;
}

int pfs_bucket_get_version(struct pfs_objstore *store, const struct pfs_obj_call *call,
                           const char *name, const char *query, uint64_t off, uint64_t len,
                           struct pfs_buf *out, struct pfs_obj_info *info)
{
    struct pfs_bucket *b = pfs_bucket_of(store);
    struct range range = {.into = out,
                          .before = out->len,
                          .off = off,
                          .len = len,
                          .whole = off == 0 && len == UINT64_MAX};
    struct pfs_bucket_request r = {.method = "GET",
                                   .name = name,
                                   .query = query,
                                   .into = out,
                                   .counter = &b->gets,
                                   .check = check_range,
                                   .ctx = &range};
    struct pfs_bucket_reply reply;
    char text[80];
    int err;

    if (len == 0) /* HTTP has no empty ranges */
        return bucket_head(store, call, name, info);
    if (!range.whole) {
        if (len > UINT64_MAX - off)
            snprintf(text, sizeof(text), "bytes=%" PRIu64 "-", off);
        else
            snprintf(text, sizeof(text), "bytes=%" PRIu64 "-%" PRIu64, off, off + len - 1);
        r.range = text;
    }
    err = pfs_bucket_call(b, call, &r, &reply);
    if (err)
        return err;
    if (reply.http.status == 416) /* the object ends before the range */
        return bucket_head(store, call, name, info);
    if (!pfs_http_is_2xx(&reply.http))
        return pfs_bucket_fail(b, &reply);
    info_of(b, &reply.http, range.size, info);
    return 0;
}

static int bucket_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                      uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info)
{
    return pfs_bucket_get_version(store, call, name, "", off, len, out, info);
}

/* --- remove ----------------------------------------------------------------------------------- */

struct removals {
    struct pfs_bucket *b;
    const struct pfs_obj_call *call;
    const char *const *names;
};

/* Azure confirms a removal with 202 and Google with 204. A 200 comes from a proxy. */
static int check_removed(void *ctx, const struct pfs_http_answer *a)
{
    (void)ctx;
    return a->status != 200 ? 0 : pfs_fail(PFS_EIO, "the answer isn't from an object store");
}

static int remove_one(void *ctx, unsigned i)
{
    const struct removals *all = ctx;
    struct pfs_bucket *b = all->b;
    const struct pfs_bucket_request r = {.method = "DELETE",
                                         .name = all->names[i],
                                         .query = "",
                                         .counter = &b->deletes,
                                         .check = check_removed};
    struct pfs_bucket_reply reply;
    int err = pfs_bucket_call(b, all->call, &r, &reply);

    if (!err && !pfs_http_is_2xx(&reply.http) && !(reply.meaning & PFS_CODE_NO_OBJECT))
        err = pfs_bucket_fail(b, &reply);
    err = pfs_bucket_unsure(&reply, err);
    return err ? pfs_context(err, "'%s' can't be removed", r.name) : 0;
}

int pfs_bucket_remove_each(struct pfs_objstore *store, const struct pfs_obj_call *call,
                           const char *const *names, unsigned n)
{
    struct removals all = {pfs_bucket_of(store), call, names};

    return pfs_parallel(PFS_PARALLEL_MAX, n, remove_one, &all);
}

/* --- put -------------------------------------------------------------------------------------- */

/* Whether the object has exactly these bytes. Then a put of them has taken effect, whoever made it.
 * If there is no object, info is {0}. */
static int is_there(struct pfs_bucket *b, const struct pfs_obj_call *call, const char *name,
                    const void *data, size_t len, struct pfs_obj_info *info, bool *same)
{
    struct pfs_buf found;
    int err = bucket_head(&b->store, call, name, info);

    *same = false;
    if (err)
        *info = (struct pfs_obj_info){0};
    if (err || info->size_bytes != len)
        return err == PFS_ENOENT ? 0 : err;
    pfs_buf_init(&found, len + 1);
    err = bucket_get(&b->store, call, name, 0, UINT64_MAX, &found, info);
    if (!err)
        *same = found.len == len && (len == 0 || memcmp(found.data, data, len) == 0);
    pfs_buf_release(&found);
    return err == PFS_ENOENT || err == PFS_ENOMEM ? 0 : err;
}

/* A condition didn't hold. Find out whether that is because our own earlier attempt succeeded and
 * its response was lost. If another writer has put something since, nobody can tell. */
static int lost(struct pfs_bucket *b, const struct pfs_obj_call *call, const char *name,
                const void *data, size_t len, enum pfs_obj_if cond,
                const struct pfs_bucket_reply *reply, struct pfs_obj_info *info)
{
    bool same;
    int err = is_there(b, call, name, data, len, info, &same);

    if (err || same)
        return err;
    if (reply->unknown)
        return pfs_fail(PFS_EUNKNOWN, "a response was lost, and another writer has replaced the "
                                      "object: it isn't known whether this put took effect first");
    return cond == PFS_OBJ_IF_ABSENT
               ? pfs_fail(PFS_EEXIST, "it exists already")
               : pfs_fail(PFS_ECHANGED, "it has been changed in the meantime");
}

/* Azure also answers 412 for an object that somebody has locked. */
static bool is_unmet(const struct pfs_bucket_reply *reply)
{
    if (reply->meaning & PFS_CODE_DENIED)
        return false;
    return reply->http.status == 412 || (reply->meaning & (PFS_CODE_UNMET | PFS_CODE_NO_OBJECT));
}

/* Send one put, with the etag in quotes or not. */
static int put_once(struct pfs_bucket *b, const struct pfs_obj_call *call, const char *name,
                    const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                    bool quoted, struct pfs_bucket_reply *reply, struct pfs_obj_info *info)
{
    char quotes[PFS_OBJ_ETAG_MAX + 2];
    const struct pfs_bucket_request r = {.method = "PUT",
                                         .name = name,
                                         .query = "",
                                         .body = data,
                                         .body_len = len,
                                         .creates = true,
                                         .if_none_match = cond == PFS_OBJ_IF_ABSENT ? "*" : NULL,
                                         .if_match = quoted ? quotes : etag,
                                         .counter = &b->puts,
                                         .check = check_etag};
    int err;

    if (quoted)
        snprintf(quotes, sizeof(quotes), "\"%s\"", etag);
    err = pfs_bucket_call(b, call, &r, reply);
    if (err)
        return err;
    if (cond != PFS_OBJ_ALWAYS && is_unmet(reply))
        return lost(b, call, name, data, len, cond, reply, info);
    if (!pfs_http_is_2xx(&reply->http))
        return pfs_bucket_fail(b, reply);
    info_of(b, &reply->http, len, info);
    info->modified_ns = pfs_bucket_our_time(b, pfs_http_date_ns(reply->http.date));
    return 0;
}

/* Some S3 stores treat quotes as a part of the etag, others refuse an etag without them. So if a
 * condition fails although the object still has the expected etag, try the other form, and keep
 * using it if it works. */
static int bucket_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                      const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                      struct pfs_obj_info *info)
{
    struct pfs_bucket *b = pfs_bucket_of(store);
    const bool quoted = etag && b->quoted_etags;
    struct pfs_bucket_reply reply;
    struct pfs_obj_call once = *call; /* one deadline for all attempts */
    int err;

    if (!once.deadline_ns && !once.patience_ns)
        once.deadline_ns = pfs_mono_ns() + store->timeout_ns;
    *info = (struct pfs_obj_info){0};
    err = put_once(b, &once, name, data, len, cond, etag, quoted, &reply, info);
    if (err && etag && b->dialect->guesses_quotes &&
        (reply.http.status == 400 || strcmp(info->etag, etag) == 0)) {
        const bool unknown = reply.unknown;

        err = put_once(b, &once, name, data, len, cond, etag, !quoted, &reply, info);
        reply.unknown |= unknown;
        if (!err)
            b->quoted_etags = !quoted;
    }
    return pfs_bucket_unsure(&reply, err);
}

/* --- life ------------------------------------------------------------------------------------- */

static void bucket_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    const struct pfs_bucket *b = pfs_bucket_of(store);

    *out = (struct pfs_obj_stats){.puts = b->puts,
                                  .gets = b->gets,
                                  .heads = b->heads,
                                  .lists = b->lists,
                                  .deletes = b->deletes,
                                  .retries = b->retries,
                                  .sent_bytes = b->sent,
                                  .received_bytes = b->received};
}

static void bucket_destroy(struct pfs_objstore *store)
{
    struct pfs_bucket *b = pfs_bucket_of(store);

    pfs_auth_destroy(b->auth);
    pfs_http_destroy(b->http);
    pfs_obj_options_release(&b->options);
    free(b);
}

/* Check the path of an endpoint, which has no slash at its end, and return how much of it goes in
 * front of each request's path. Azure's emulator has the account there. */
static int check_path(const struct pfs_bucket *b, const char *path, int *len)
{
    *len = (int)strlen(path);
    if (!*path || b->dialect == &pfs_azure_dialect)
        return 0;
    if (b->dialect ==
        &pfs_google_dialect) { /* its libraries name their JSON API, on the same host */
        *len = 0;
        return strcmp(path, "/storage/v1") == 0 ? 0 : pfs_fail(PFS_EINVAL, "must not have a path");
    }
    if (strcmp(strrchr(path, '/') + 1, b->url.bucket) == 0)
        return pfs_fail(PFS_EINVAL, "leave out the bucket's name, which pagefs adds itself");
    return 0;
}

int pfs_bucket_set_endpoint(struct pfs_bucket *b, const char *endpoint)
{
    const char *scheme = strncasecmp(endpoint, "https://", 8) == 0 ? "https://" : "http://";
    struct pfs_path host;
    const char *path;
    int host_len, path_len;

    /* These may have a token or a key, so they aren't shown. */
    if (strpbrk(endpoint, "?#"))
        return pfs_fail(PFS_EINVAL, "an endpoint must not have a '?' or '#'");
    if (strchr(endpoint, ';'))
        return pfs_fail(PFS_EINVAL, "an endpoint must not have a ';'. A connection string of Azure "
                                    "belongs in $AZURE_STORAGE_CONNECTION_STRING");
    if (strncasecmp(endpoint, scheme, strlen(scheme)) != 0)
        return pfs_fail(PFS_EINVAL, "endpoint=%s: must begin with http:// or https://", endpoint);
    host = pfs_endpoint_trim(endpoint + strlen(scheme));
    host_len = (int)strcspn(host.s, "/");
    path = host.s + host_len;
    if (check_path(b, path, &path_len))
        return pfs_context(PFS_EINVAL, "endpoint=%s", endpoint);
    if (host_len == 0 || host_len > 180)
        return pfs_fail(PFS_EINVAL, "endpoint=%s: it has no host", endpoint);
    if (strlen(endpoint) >= sizeof(b->endpoint))
        return pfs_fail(PFS_EINVAL, "the endpoint is too long");
    snprintf(b->host, sizeof(b->host), "%.63s%s%.*s", b->is_virtual ? b->url.bucket : "",
             b->is_virtual ? "." : "", host_len, host.s);
    snprintf(b->base, sizeof(b->base), "%s%s", scheme, b->host);
    snprintf(b->endpoint, sizeof(b->endpoint), "%s%.*s", scheme, host_len + path_len, host.s);
    b->store.endpoint = b->endpoint;
    snprintf(b->root, sizeof(b->root), "%.*s%s%s", path_len, path, b->is_virtual ? "" : "/",
             b->is_virtual ? "" : b->url.bucket);
    return 0;
}

static uint64_t hash_place(const struct pfs_bucket *b)
{
    char all[sizeof(b->base) + sizeof(b->root) + sizeof(b->url.prefix)];
    const int n = snprintf(all, sizeof(all), "%s%s/%s", b->base, b->root, b->url.prefix);

    return pfs_checksum(all, (size_t)n);
}

int pfs_bucket_locate(struct pfs_bucket *b, const char *url)
{
    static const struct pfs_dialect *const dialects[] = {[PFS_CLOUD_S3] = &pfs_s3_dialect,
                                                         [PFS_CLOUD_AZURE] = &pfs_azure_dialect,
                                                         [PFS_CLOUD_GOOGLE] = &pfs_google_dialect};
    const enum pfs_cloud cloud = pfs_cloud_of(url);
    int err = pfs_bucket_url_parse(url, &b->url);

    b->dialect = dialects[cloud];
    if (!err)
        err = pfs_obj_options_check(&b->options, cloud);
    if (!err)
        err = b->dialect->locate(b);
    b->store.place = hash_place(b);
    return err;
}

int pfs_obj_bucket_open(const char *url, struct pfs_obj_options *options, struct pfs_objstore **out)
{
    struct pfs_bucket *b = calloc(1, sizeof(*b));
    int err;

    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->options = *options;
    *options = (struct pfs_obj_options){0};
    err = pfs_bucket_locate(b, url);
    if (err == PFS_ENOENT) /* to callers, that would mean that the store is empty */
        err = PFS_EINVAL;
    b->ops = (struct pfs_objstore_ops){.put = bucket_put,
                                       .get = bucket_get,
                                       .head = bucket_head,
                                       .list = b->dialect->list,
                                       .remove = b->dialect->remove,
                                       .stats = bucket_stats,
                                       .destroy = bucket_destroy};
    b->store.ops = &b->ops;
    b->store.timeout_ns = b->options.timeout_ns ? b->options.timeout_ns : TIMEOUT_NS;
    if (!err)
        err = pfs_http_create(b->base, b->options.ca, b->options.max_send, b->options.max_receive,
                              &b->http);
    if (!err && !b->options.ca)
        err = pfs_http_also_trust(b->http, pfs_ca_bundle_find(pfs_cloud_of(url), &b->options).s);
    if (!err)
        err = pfs_auth_create(b->dialect->find_keys, &b->options, b->http, &b->auth);
    if (!err && b->options.as_of_ns && (err = pfs_s3_open_as_of(b, b->options.as_of_ns)))
        err = pfs_context(err, "%s as of %s", url, pfs_time_print(b->options.as_of_ns).s);
    if (err) {
        b->store.ops->destroy(&b->store);
        return err;
    }
    *out = &b->store;
    return 0;
}
