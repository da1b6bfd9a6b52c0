/* Signs and sends a request to a bucket, and repeats it as long as that may help:
 *
 *   no answer, 5xx, 429, 408, 409          repeat after a pause
 *   the clocks differ (403 of that name)   repeat at once, using the server's clock
 *   the keys have expired (400, 401, 403)  repeat at once, if there may be new ones
 *   damaged on the way (400, 403)          repeat twice: the server's checksum or signature failed
 *   not from the store (a proxy's 404)     repeat twice
 *   2xx with invalid contents              repeat: it may come from a proxy
 *   anything else                          final */
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/path.h"
#include "base/problems.h"
#include "base/waiting.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/cloud/xml.h"

#define PAUSE_FIRST_NS  (50 * UINT64_C(1000000))
#define PAUSE_MOST_NS   (2 * PFS_NS_PER_S)
#define PAUSE_SLICE_NS  (20 * UINT64_C(1000000))
#define DAMAGED_TRIES   2
#define SILENT_NS       (3 * PFS_NS_PER_S) /* a call that takes longer is a problem, */
#define BYTE_NS         1000               /* with this much more for each byte that it sends */
#define UNTRUSTED_TRIES 2
#define SKEWED_TRIES    2
#define EXPIRED_TRIES   1
#define SKEW_NS         (60 * PFS_NS_PER_S)

/* --- one attempt ------------------------------------------------------------------------------ */

int pfs_bucket_add_headers(struct pfs_bucket_draft *d, const struct pfs_sign_header *headers,
                           size_t n)
{
    for (const struct pfs_sign_header *h = headers; h < headers + n; h++) {
        char *line = d->lines[d->http.n_headers];

        if (!h->value)
            continue;
        if (snprintf(line, sizeof(*d->lines), "%s: %s", h->name, h->value) >=
            (int)sizeof(*d->lines))
            return pfs_fail(PFS_EINVAL, "a header is too long");
        if (strpbrk(h->value, "\r\n"))
            return pfs_fail(PFS_EINVAL, "the value of %s has a line break", h->name);
        d->http.headers[d->http.n_headers++] = line;
        d->sign.headers[d->sign.n_headers++] = *h;
    }
    return 0;
}

const char *pfs_bucket_body_sha256(const struct pfs_bucket_request *r, struct pfs_bucket_draft *d)
{
    if (!d->sha256[0])
        pfs_sign_sha256(r->body, r->body_len, d->sha256);
    return d->sha256;
}

/* Stores check a body by its MD5 checksum, which S3 requires for removals and with object lock.
 * "" if OpenSSL has none, as in FIPS mode: the store complains if it needs it. */
static void md5_of(const void *data, size_t len, char out[32])
{
    unsigned char sum[EVP_MAX_MD_SIZE];
    unsigned n = 0;

    out[0] = '\0';
    if (EVP_Digest(data, len, sum, &n, EVP_md5(), NULL) == 1 && n == 16)
        EVP_EncodeBlock((unsigned char *)out, sum, 16);
}

/* Unlike a signature, a token is valid for any request. An endpoint may come from a root, or from
 * a client that asks for a clone, and neither must be able to collect this machine's tokens. */
static int check_endpoint(const struct pfs_bucket *b, const struct pfs_auth_keys *keys)
{
    if (keys->kind == PFS_AUTH_SIGNING || b->takes_tokens)
        return 0;
    return pfs_fail(PFS_EACCES,
                    "%s isn't an address of %s, so it gets no token. If you trust it, name it in "
                    "$%s instead",
                    b->endpoint, b->dialect->store, b->dialect->endpoint_variable);
}

static int draw_up(const struct pfs_bucket *b, const struct pfs_bucket_request *r,
                   const struct pfs_auth_keys *keys, struct pfs_bucket_draft *d)
{
    const bool is_bearer = keys->kind == PFS_AUTH_BEARER;
    const char *sas = keys->kind == PFS_AUTH_SAS ? keys->token : "";
    char plain[PFS_BUCKET_PATH_MAX + sizeof(b->root)];
    int err = check_endpoint(b, keys);

    memset(&d->http, 0, sizeof(d->http));
    d->sign = (struct pfs_sign_request){.method = r->method,
                                        .path = d->path,
                                        .query = r->query,
                                        .body_sha256 = d->sha256,
                                        .time_ns = pfs_wall_ns() + (uint64_t)b->skew_ns};
    snprintf(plain, sizeof(plain), "%s/%s%s", b->root, r->name ? b->url.prefix : "",
             r->name ? r->name : "");
    if (!err)
        err = pfs_sign_encode(plain, 1, d->path, sizeof(d->path));
    if (!err)
        err = b->dialect->draw_up(b, r, keys, d);
    if (err)
        return err;
    snprintf(d->url, sizeof(d->url), "%s%s%s%s%s%s", b->base, d->path, *r->query || *sas ? "?" : "",
             r->query, *r->query && *sas ? "&" : "", sas);
    if (*sas)
        return 0;
    snprintf(d->authorization, sizeof(d->authorization), "authorization: %s%s",
             is_bearer ? "Bearer " : "", is_bearer ? keys->token : d->signature);
    d->http.headers[d->http.n_headers++] = d->authorization;
    return 0;
}

static int on_error(void *ctx, const char *path, const char *text)
{
    struct pfs_bucket_reply *reply = ctx;

    if (strcmp(path, "Error/Code") == 0)
        snprintf(reply->code, sizeof(reply->code), "%s", text);
    else if (strcmp(path, "Error/Message") == 0 || (*text && strcmp(path, "Error/Details") == 0))
        snprintf(reply->message, sizeof(reply->message), "%s", text);
    else if (strcmp(path, "Error/Region") == 0)
        snprintf(reply->region, sizeof(reply->region), "%s", text);
    return 0;
}

/* Google's Details say more than its Message. Azure's Message ends with lines for its support. */
static void read_error(const struct pfs_bucket *b, struct pfs_bucket_reply *reply)
{
    char *lines;

    (void)!pfs_xml_parse(reply->http.error, strlen(reply->http.error), on_error, reply);
    lines = strstr(reply->message, "\nRequestId:");
    if (lines)
        *lines = '\0';
    for (const struct pfs_error_code *c = b->dialect->codes; c->name; c++) {
        if (strcmp(reply->code, c->name) != 0)
            continue;
        reply->meaning = c->meaning;
        reply->advice = c->advice;
    }
}

/* Whether the response really contains an object, and not some proxy's text. Called when the
 * response has overflowed `into`. */
static bool is_object(const struct pfs_bucket_request *r, const struct pfs_http_answer *a)
{
    return !r->name || (a->etag[0] && (!r->range || a->content_range[0]));
}

static int attempt(struct pfs_bucket *b, const struct pfs_bucket_request *r,
                   const struct pfs_auth_keys *keys, struct pfs_bucket_draft *d,
                   struct pfs_http_progress *limit, const atomic_bool *cancel,
                   struct pfs_bucket_reply *reply)
{
    const size_t before = r->into ? r->into->len : 0;
    int err = draw_up(b, r, keys, d);

    if (err)
        return err;
    d->http.method = r->method;
    d->http.url = d->url;
    d->http.body = r->body;
    d->http.body_len = r->body_len;
    d->http.into = r->into;
    d->http.deadline_ns = limit->deadline_ns;
    d->http.progress = limit->patience_ns ? limit : NULL;
    d->http.cancel = cancel;
    reply->code[0] = reply->message[0] = '\0';
    reply->meaning = 0;
    reply->advice = NULL;
    if (r->counter)
        ++*r->counter;
    b->sent += r->body_len;
    err = pfs_http_exchange(b->http, &d->http, &reply->http);
    if (!err)
        b->has_answered = true;
    if (b->dialect->has_generations)
        strcpy(reply->http.etag, reply->http.generation);
    if (err == PFS_ENOMEM && !is_object(r, &reply->http))
        err = pfs_fail(PFS_EIO, "the response isn't what was requested");
    b->received += r->into ? r->into->len - before : 0;
    if (!err && pfs_http_is_2xx(&reply->http) && r->check)
        err = r->check(r->ctx, &reply->http);
    if ((err || !pfs_http_is_2xx(&reply->http)) && r->into)
        r->into->len = before;
    snprintf(reply->region, sizeof(reply->region), "%s", reply->http.bucket_region);
    if (!err && !pfs_http_is_2xx(&reply->http) && reply->http.error[0])
        read_error(b, reply);
    return err;
}

/* --- retries ---------------------------------------------------------------------------------- */

enum verdict { FINAL, AT_ONCE, LATER };

/* Learn the server's clock from its response. Returns true if the request was signed with a very
 * different time. */
static bool learn_skew(struct pfs_bucket *b, const struct pfs_http_answer *a, uint64_t signed_ns)
{
    const uint64_t theirs = pfs_http_date_ns(a->date);
    const int64_t off = (int64_t)(theirs - signed_ns);

    if (!theirs || (off < (int64_t)SKEW_NS && off > -(int64_t)SKEW_NS))
        return false;
    b->skew_ns = (int64_t)(theirs - pfs_wall_ns());
    return true;
}

uint64_t pfs_bucket_our_time(const struct pfs_bucket *b, uint64_t theirs_ns)
{
    return theirs_ns ? theirs_ns - (uint64_t)b->skew_ns : 0;
}

/* How often a call was repeated for reasons that soon turn out to be permanent or not. */
struct tries {
    unsigned skewed, expired, damaged;
};

static enum verdict judge(struct pfs_bucket *b, const struct pfs_bucket_reply *reply, bool head,
                          uint64_t signed_ns, const struct pfs_auth_keys *keys, struct tries *tries)
{
    const int status = reply->http.status;
    /* A running volume can't be given other options or variables, as a check or a backup can. */
    const bool is_in_service = b->store.problems != NULL;
    const bool is_token_refused = status == 401 && keys->kind == PFS_AUTH_BEARER;
    const unsigned meaning = reply->meaning | (is_token_refused ? PFS_CODE_EXPIRED : 0);

    if (pfs_http_is_2xx(&reply->http)) /* not every store checks the time of a signature */
        (void)learn_skew(b, &reply->http, signed_ns);
    if (status == 412 || status == 501 || status == 505 || status == 507)
        return FINAL;
    if (meaning & (PFS_CODE_UNMET | PFS_CODE_DENIED)) /* Azure says these with 409 */
        return FINAL;
    if (status >= 500 || status == 429 || status == 408 || status == 409)
        return LATER;
    if (pfs_http_is_2xx(&reply->http) ||
        head) /* a HEAD can't give a reason; its caller finds out */
        return FINAL;
    if (!reply->code[0] && !is_token_refused) /* from a proxy, or damaged */
        return tries->damaged++ < DAMAGED_TRIES ? LATER : FINAL;
    if (meaning & PFS_CODE_SPOILED)
        return LATER;
    if (status != 400 && status != 403 && !is_token_refused)
        return FINAL;
    if ((meaning & PFS_CODE_SKEWED) && learn_skew(b, &reply->http, signed_ns))
        return tries->skewed++ < SKEWED_TRIES ? AT_ONCE : FINAL;
    if ((meaning & PFS_CODE_EXPIRED) && tries->expired < EXPIRED_TRIES &&
        pfs_auth_refused(b->auth, keys, is_in_service)) {
        tries->expired++;
        return AT_ONCE;
    }
    if (meaning & PFS_CODE_DAMAGED)
        return tries->damaged++ < DAMAGED_TRIES ? LATER : FINAL;
    return FINAL;
}

/* Wait for a random time, whose maximum doubles with each attempt. Returns PFS_ERANGE if the
 * deadline comes first. */
static int pause_before(unsigned n, uint64_t deadline_ns, const struct pfs_obj_call *call)
{
    uint64_t now = pfs_mono_ns();
    const uint64_t until = now + pfs_random_below(pfs_backoff(n, PAUSE_FIRST_NS, PAUSE_MOST_NS));

    if (until >= deadline_ns)
        return PFS_ERANGE;
    for (; now < until; now = pfs_mono_ns()) {
        const uint64_t slice = pfs_min64(until - now, PAUSE_SLICE_NS);

        if (pfs_obj_canceled(call))
            return PFS_ECANCELED;
        nanosleep(&(struct timespec){.tv_nsec = (long)slice}, NULL);
    }
    return 0;
}

/* Describe why the last attempt failed. */
static void say_why(const struct pfs_bucket_reply *reply, int err, char *why, size_t size)
{
    if (err)
        snprintf(why, size, "%s", pfs_err_message());
    else
        snprintf(why, size, "it answers %d %s %.400s", reply->http.status, reply->code,
                 reply->message);
}

/* A certificate that was never accepted won't be on the next attempt either. If the store has
 * answered before, its certificate may only be in the middle of a renewal. */
static bool was_never_trusted(const struct pfs_bucket *b)
{
    return !b->has_answered && pfs_http_distrusts(b->http);
}

/* A store from which nothing has ever come may not be one. */
static struct pfs_path endpoint_hint(const struct pfs_bucket *b, int err)
{
    if (err && pfs_http_distrusts(b->http))
        return pfs_path("; if a private authority has signed it, name that authority's certificate "
                        "with ca=FILE (for a mount: store_ca=FILE)");
    if (!err || b->received > 0)
        return (struct pfs_path){""};
    return pfs_path("; is that the right endpoint? It is set by endpoint= (for a mount: "
                    "store_endpoint=) or $%s",
                    b->dialect->endpoint_variable);
}

/* Report that the deadline has passed. */
static int give_up(const struct pfs_bucket *b, const struct pfs_bucket_reply *reply, int err,
                   unsigned n)
{
    char why[600];

    say_why(reply, err, why, sizeof(why));
    return pfs_fail(PFS_EIO, "%s: %s (%u attempts)%s", b->base, why, n, endpoint_hint(b, err).s);
}

static void say_again(const struct pfs_bucket *b, const struct pfs_bucket_reply *reply, int err,
                      uint64_t began_ns, uint64_t deadline_ns)
{
    char why[600];

    say_why(reply, err, why, sizeof(why));
    pfs_waiting_for(began_ns, deadline_ns, "%s: %s%s", b->base, why, endpoint_hint(b, err).s);
    pfs_problem_set(b->store.problems, PFS_PROBLEM_STORE, reply, PFS_NS_PER_S, "%s: %s", b->base,
                    why);
}

int pfs_bucket_call(struct pfs_bucket *b, const struct pfs_obj_call *call,
                    const struct pfs_bucket_request *r, struct pfs_bucket_reply *reply)
{
    const uint64_t began_ns = pfs_mono_ns();
    const uint64_t timeout_ns = call->patience_ns ? call->patience_ns : b->store.timeout_ns;
    struct pfs_http_progress limit = {.patience_ns = call->patience_ns,
                                      .deadline_ns = call->deadline_ns ? call->deadline_ns
                                                                       : began_ns + timeout_ns};
    const bool head = strcmp(r->method, "HEAD") == 0;
    struct pfs_bucket_draft *d = malloc(sizeof(*d));
    struct tries tries = {0, 0, 0};
    struct pfs_auth_keys keys;
    enum verdict verdict = LATER;
    unsigned n = 0;
    int err = 0;

    memset(reply, 0, sizeof(*reply));
    if (!d)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    d->sha256[0] = d->md5[0] = '\0';
    if (r->body || r->creates)
        md5_of(r->body, r->body_len, d->md5);
    snprintf(d->xxh3, sizeof(d->xxh3), "%016llx",
             (unsigned long long)pfs_checksum(r->body, r->body_len));
    if (!call->patience_ns) /* otherwise a long transfer is expected */
        pfs_waiting_for(began_ns, limit.deadline_ns, "%s: no answer yet", b->base);
    pfs_problem_set(b->store.problems, PFS_PROBLEM_STORE, reply, SILENT_NS + r->body_len * BYTE_NS,
                    "%s doesn't answer", b->base);
    while (verdict != FINAL) {
        if (n > 0) {
            int stop = verdict == LATER ? pause_before(n, limit.deadline_ns, call) : 0;

            if (stop == PFS_ERANGE)
                err = give_up(b, reply, err, n);
            else if (stop)
                err = stop;
            if (stop)
                break;
            b->retries++;
        }
        reply->http.sent = false;
        err = pfs_auth_get(b->auth, limit.deadline_ns, call->cancel, &keys);
        if (!err)
            err = attempt(b, r, &keys, d, &limit, call->cancel, reply);
        n++;
        if (err == PFS_EIO && n >= UNTRUSTED_TRIES && was_never_trusted(b)) {
            err = give_up(b, reply, err, n);
            break;
        }
        if (err && err != PFS_EIO)
            break;
        verdict = err ? LATER : judge(b, reply, head, d->sign.time_ns, &keys, &tries);
        if (verdict != FINAL && (err ? reply->http.sent : reply->http.status >= 500))
            reply->unknown = true;
        if (verdict != FINAL)
            say_again(b, reply, err, began_ns, limit.deadline_ns);
    }
    pfs_waiting_over();
    pfs_problem_clear(b->store.problems, PFS_PROBLEM_STORE, reply);
    explicit_bzero(&keys, sizeof(keys));
    explicit_bzero(d, sizeof(*d));
    free(d);
    return err;
}

int pfs_bucket_unsure(const struct pfs_bucket_reply *reply, int err)
{
    return !err || !reply->unknown || err == PFS_ECANCELED ? err : PFS_EUNKNOWN;
}

/* Whether the request was refused because the bucket is in another region than the one that was
 * signed. */
static bool is_elsewhere(const struct pfs_bucket *b, const struct pfs_bucket_reply *reply)
{
    const int status = reply->http.status;

    return reply->region[0] && strcmp(reply->region, b->region) != 0 &&
           (status == 400 || (status >= 300 && status <= 399));
}

int pfs_bucket_fail(const struct pfs_bucket *b, const struct pfs_bucket_reply *reply)
{
    const struct pfs_http_answer *a = &reply->http;

    if (!reply->code[0] && !a->request_id[0])
        return pfs_fail(PFS_EIO, "%s answers %d%s: is that the endpoint of %s?", b->base, a->status,
                        strstr(a->content_type, "html") ? " with a web page" : "",
                        b->dialect->store);
    if (is_elsewhere(b, reply))
        return pfs_fail(PFS_EACCES,
                        "bucket '%s' is in region %s, but the request was for %s: give region=%s "
                        "(for a mount: store_region=%s), or set it in $AWS_REGION or ~/.aws/config",
                        b->url.bucket, reply->region, b->region, reply->region, reply->region);
    if (a->status >= 300 && a->status <= 399)
        return pfs_fail(PFS_EIO,
                        "%s answers %d: bucket '%s' is elsewhere; give its region or "
                        "endpoint",
                        b->base, a->status, b->url.bucket);
    if (reply->meaning & PFS_CODE_NO_BUCKET)
        return pfs_fail(PFS_ENOENT, "%s has no %s '%s'", b->base, b->dialect->bucket,
                        b->url.bucket);
    if (a->status == 404)
        return pfs_fail(PFS_ENOENT, "no such object");
    if ((reply->meaning & PFS_CODE_FULL) || a->status == 507)
        return pfs_fail(PFS_ENOSPC, "%s: the bucket's quota is used up", b->base);
    if (a->status == 501)
        return pfs_fail(PFS_ENOTSUP, "%s can't do that: %s %s", b->base, reply->code,
                        reply->message);
    if (a->status == 401 || a->status == 403 || (reply->meaning & PFS_CODE_DENIED))
        return pfs_fail(PFS_EACCES, "%s refuses: %d %s %s%s%s", b->base, a->status, reply->code,
                        reply->message, reply->advice ? "; " : "",
                        reply->advice ? reply->advice : "");
    return pfs_fail(PFS_EIO, "%s answers %d %s %s", b->base, a->status, reply->code,
                    reply->message);
}
