#include "objstore/auth/auth_token.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/textfile.h"
#include "base/timetext.h"
#include "objstore/auth/auth_keys.h"
#include "objstore/auth/sign.h"

#define BODY_MAX       ((size_t)128 << 10)
#define METADATA_NS    (10 * PFS_NS_PER_S) /* it may have to ask the cloud's token service first */
#define PAUSE_FIRST_NS (PFS_NS_PER_S / 2)
#define PAUSE_MOST_NS  (4 * PFS_NS_PER_S)
#define SECONDS_MAX    UINT64_C(8000000000)

static int write_form(const char *const *form, struct pfs_buf *out)
{
    int err = pfs_buf_reserve(out, BODY_MAX); /* growing would leave secrets in freed memory */

    for (unsigned i = 0; !err && form[i]; i++) {
        char *end = (char *)out->data + out->len;

        if (i > 0)
            *end++ = i % 2 ? '=' : '&';
        if (pfs_sign_encode(form[i], 0, end, BODY_MAX - out->len - 1))
            return pfs_fail(PFS_EACCES, "a secret is too long");
        out->len += (i > 0) + strlen(end);
    }
    return err;
}

/* Only the fields that explain are shown: a whole page might repeat the request's secret. */
static int refusal(const struct pfs_token_request *r, const struct pfs_http_answer *a)
{
    json_t *doc = json_loads(a->error, 0, NULL);
    const char *why = pfs_json_string(doc, "error_description");
    const bool is_passing = a->status >= 500 || a->status == 429 || a->status == 408 ||
                            (a->status == 410 && r->is_metadata); /* Azure's is being updated */
    int err;

    if (!*why)
        why = pfs_json_string(json_object_get(doc, "error"), "message");
    err = pfs_fail(is_passing ? PFS_EIO : PFS_EACCES, "it answers %d %.60s %.*s", a->status,
                   pfs_json_string(doc, "error"), (int)pfs_min64(strcspn(why, "\r\n"), 300), why);
    json_decref(doc);
    return err;
}

/* After an error, *retry_ns is for how long it may only mean that the service is starting. */
static int exchange(const struct pfs_auth_search *s, const struct pfs_token_request *r,
                    const struct pfs_buf *form, struct pfs_buf *out, uint64_t *retry_ns)
{
    struct pfs_http_request request = {.method = r->form || r->json ? "POST" : "GET",
                                       .url = r->url,
                                       .body = r->json ? (const void *)r->json : form->data,
                                       .body_len = r->json ? strlen(r->json) : form->len,
                                       .into = out,
                                       .deadline_ns = s->deadline_ns,
                                       .cancel = pfs_cancel_flag(),
                                       .direct = r->is_metadata};
    struct pfs_http_answer answer;
    int err;

    for (unsigned i = 0; i < PFS_TOKEN_HEADERS_MAX && r->headers[i]; i++) {
        if (strpbrk(r->headers[i], "\r\n"))
            return pfs_fail(PFS_EACCES, "a header has a line break");
        request.headers[request.n_headers++] = r->headers[i];
    }
    if (r->form)
        request.headers[request.n_headers++] = "Content-Type: application/x-www-form-urlencoded";
    if (r->json)
        request.headers[request.n_headers++] = "Content-Type: application/json";
    if (r->is_metadata)
        request.deadline_ns = pfs_min64(s->deadline_ns, pfs_mono_ns() + METADATA_NS);
    err = pfs_http_exchange(s->http, &request, &answer);
    if (err == PFS_EIO && r->is_metadata && !answer.sent) {
        *retry_ns = r->retry_unreachable_ns;
        return PFS_ENOENT;
    }
    if (err)
        return err;
    if (answer.status == 404)
        *retry_ns = r->retry_not_found_ns;
    return answer.status == 200 ? pfs_buf_add(out, "", 1) : refusal(r, &answer);
}

/* Later searches know that the service exists, and their callers repeat them. */
static int exchange_with_retries(const struct pfs_auth_search *s, const struct pfs_token_request *r,
                                 const struct pfs_buf *form, struct pfs_buf *out)
{
    const uint64_t began_ns = pfs_mono_ns();

    for (unsigned n = 0;; n++) {
        const uint64_t pause_ns = pfs_backoff(n, PAUSE_FIRST_NS, PAUSE_MOST_NS);
        uint64_t retry_ns = 0;
        const int err = exchange(s, r, form, out, &retry_ns);

        if (!err || s->previous)
            return err;
        if (pfs_mono_ns() + pause_ns >= pfs_min64(began_ns + retry_ns, s->deadline_ns))
            return err;
        if (pfs_cancel_sleep(pause_ns))
            return PFS_ECANCELED;
    }
}

static int context(const struct pfs_token_request *r, int err)
{
    return err ? pfs_context(err, "a token from %.*s", (int)strcspn(r->url, "?"), r->url) : 0;
}

int pfs_auth_token_fetch(const struct pfs_auth_search *s, const struct pfs_token_request *r,
                         struct pfs_buf *out)
{
    struct pfs_buf form;
    int err;

    pfs_buf_init(&form, BODY_MAX);
    err = r->form ? write_form(r->form, &form) : 0;
    if (!err)
        err = exchange_with_retries(s, r, &form, out);
    pfs_textfile_wipe(&form);
    return context(r, err);
}

/* Azure's metadata service has its numbers in strings. */
static uint64_t seconds_as_ns(const json_t *doc, const char *field)
{
    const char *text = pfs_json_string(doc, field);
    const uint64_t seconds = *text ? strtoull(text, NULL, 10) : pfs_json_uint(doc, field);

    return pfs_min64(seconds, SECONDS_MAX) * PFS_NS_PER_S;
}

/* Older versions of az print only a local time, such as "2020-11-12 13:50:47.114324".
 * Source: get_raw_token() in azure/cli/core/_profile.py. */
static uint64_t local_time_ns(const char *text)
{
    struct tm tm = {.tm_isdst = -1};
    const time_t seconds = strptime(text, "%Y-%m-%d %H:%M:%S", &tm) ? mktime(&tm) : 0;

    return seconds > 0 ? pfs_min64((uint64_t)seconds, SECONDS_MAX) * PFS_NS_PER_S : 0;
}

/* The earliest end that the answer names, or 0. A date that has passed only shows that our clock is
 * wrong: then the token is used until the store refuses it. */
static uint64_t expiry_of(const json_t *doc, uint64_t now_ns)
{
    const char *date = pfs_json_string(doc, "expireTime");
    uint64_t ends[] = {now_ns + seconds_as_ns(doc, "expires_in"), seconds_as_ns(doc, "expires_on"),
                       0};
    uint64_t earliest = 0;

    if (!ends[1])
        ends[1] = local_time_ns(pfs_json_string(doc, "expiresOn"));
    if (*date && pfs_time_parse(date, &ends[2]))
        ends[2] = 0;
    for (size_t i = 0; i < sizeof(ends) / sizeof(*ends); i++)
        if (ends[i] > now_ns && (!earliest || ends[i] < earliest))
            earliest = ends[i];
    return earliest;
}

int pfs_auth_token_parse(const char *text, uint64_t asked_ns, struct pfs_auth_keys *keys)
{
    json_t *doc = json_loads(text, 0, NULL);
    const char *token = pfs_json_string(doc, "access_token");
    int err;

    if (!*token)
        token = pfs_json_string(doc, "accessToken");
    if (*token)
        err = pfs_auth_keys_set_token("its answer", PFS_AUTH_BEARER, token, keys);
    else
        err = pfs_fail(PFS_EIO, "its answer has no token");
    keys->expires_ns = expiry_of(doc, asked_ns);
    json_decref(doc);
    return err;
}

int pfs_auth_token_get(const struct pfs_auth_search *s, const struct pfs_token_request *r,
                       struct pfs_auth_keys *keys)
{
    const uint64_t asked_ns = pfs_wall_ns();
    struct pfs_buf body;
    int err;

    pfs_buf_init(&body, BODY_MAX);
    err = pfs_auth_token_fetch(s, r, &body);
    if (!err)
        err = context(r, pfs_auth_token_parse((const char *)body.data, asked_ns, keys));
    pfs_textfile_wipe(&body);
    return err;
}
