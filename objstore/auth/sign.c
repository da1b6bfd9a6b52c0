#include "objstore/auth/sign.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/percent_code.h"

#define CANONICAL_MAX 8192

void pfs_sign_date(uint64_t time_ns, char text[17])
{
    const time_t t = (time_t)(time_ns / PFS_NS_PER_S);
    struct tm tm;

    gmtime_r(&t, &tm);
    strftime(text, 17, "%Y%m%dT%H%M%SZ", &tm);
}

static void hex_of(const unsigned char *bytes, size_t len, char *hex)
{
    static const char digits[] = "0123456789abcdef";

    for (size_t i = 0; i < len; i++) {
        hex[2 * i] = digits[bytes[i] >> 4];
        hex[2 * i + 1] = digits[bytes[i] & 15];
    }
    hex[2 * len] = '\0';
}

void pfs_sign_sha256(const void *data, size_t len, char hex[65])
{
    unsigned char sum[EVP_MAX_MD_SIZE] = {0};
    unsigned n = 0;

    EVP_Digest(data, len, sum, &n, EVP_sha256(), NULL);
    hex_of(sum, 32, hex);
}

static bool is_plain_in_path(unsigned char c)
{
    return c == '/' || pfs_percent_is_unreserved(c);
}

int pfs_sign_encode(const char *text, int keep_slash, char *out, size_t size)
{
    if (!pfs_percent_encode(text, keep_slash ? is_plain_in_path : pfs_percent_is_unreserved, out,
                            size))
        return pfs_fail(PFS_ERANGE, "a name is too long");
    return 0;
}

/* A string that grows within a fixed buffer. */
struct text {
    char s[CANONICAL_MAX];
    size_t len;
};

__attribute__((format(printf, 2, 3))) static void add(struct text *t, const char *fmt, ...)
{
    va_list ap;
    int n;

    va_start(ap, fmt);
    n = vsnprintf(t->s + t->len, sizeof(t->s) - t->len, fmt, ap);
    va_end(ap);
    t->len += n > 0 ? (size_t)n : 0;
    if (t->len >= sizeof(t->s))
        t->len = sizeof(t->s); /* too long; the caller checks that */
}

int pfs_sign_hmac(const void *key, size_t key_len, const char *text, unsigned char out[32])
{
    unsigned n = 0;

    if (HMAC(EVP_sha256(), key, (int)key_len, (const unsigned char *)text, strlen(text), out, &n) &&
        n == 32)
        return 0;
    return pfs_fail(PFS_EINTERNAL, "OpenSSL has no HMAC-SHA-256");
}

static const char *version_of(const struct pfs_sign_key *k)
{
    return k->is_googles ? "GOOG4" : "AWS4";
}

static const char *scope_end(const struct pfs_sign_key *k)
{
    return k->is_googles ? "goog4_request" : "aws4_request";
}

static int signing_key(const struct pfs_sign_key *k, const char *day, unsigned char out[32])
{
    const char *steps[] = {day, k->region, k->service, scope_end(k)};
    char first[512];
    int err, n = snprintf(first, sizeof(first), "%s%s", version_of(k), k->secret_access_key);

    if (n < 0 || (size_t)n >= sizeof(first))
        return pfs_fail(PFS_ERANGE, "the secret key is too long");
    err = pfs_sign_hmac(first, (size_t)n, steps[0], out);
    OPENSSL_cleanse(first, sizeof(first));
    for (unsigned i = 1; i < 4 && !err; i++) {
        unsigned char before[32];

        memcpy(before, out, sizeof(before));
        err = pfs_sign_hmac(before, sizeof(before), steps[i], out);
        OPENSSL_cleanse(before, sizeof(before));
    }
    return err;
}

static void signed_headers(const struct pfs_sign_request *r, char *out, size_t size)
{
    size_t n = 0;

    out[0] = '\0';
    for (unsigned i = 0; i < r->n_headers && n < size; i++)
        n += (size_t)snprintf(out + n, size - n, "%s%s", i ? ";" : "", r->headers[i].name);
}

int pfs_sign(const struct pfs_sign_key *k, const struct pfs_sign_request *r, char *out, size_t size)
{
    char names[256], date[17], day[9], hex[65], to_sign[512];
    struct text canonical = {.len = 0};
    unsigned char key[32], mac[32];
    int err, n;

    signed_headers(r, names, sizeof(names));
    add(&canonical, "%s\n%s\n%s\n", r->method, r->path, r->query);
    for (unsigned i = 0; i < r->n_headers; i++)
        add(&canonical, "%s:%s\n", r->headers[i].name, r->headers[i].value);
    add(&canonical, "\n%s\n%s", names, r->body_sha256);
    if (canonical.len == sizeof(canonical.s))
        return pfs_fail(PFS_ERANGE, "a request's headers are too long");
    pfs_sign_date(r->time_ns, date);
    snprintf(day, sizeof(day), "%.8s", date);
    pfs_sign_sha256(canonical.s, canonical.len, hex);
    n = snprintf(to_sign, sizeof(to_sign), "%s-HMAC-SHA256\n%s\n%s/%s/%s/%s\n%s", version_of(k),
                 date, day, k->region, k->service, scope_end(k), hex);
    if (n < 0 || (size_t)n >= sizeof(to_sign))
        return pfs_fail(PFS_ERANGE, "the region's name is too long");
    err = signing_key(k, day, key);
    if (!err)
        err = pfs_sign_hmac(key, sizeof(key), to_sign, mac);
    OPENSSL_cleanse(key, sizeof(key));
    if (err)
        return err;
    hex_of(mac, sizeof(mac), hex);
    n = snprintf(
        out, size, "%s-HMAC-SHA256 Credential=%s/%s/%s/%s/%s, SignedHeaders=%s, Signature=%s",
        version_of(k), k->access_key_id, day, k->region, k->service, scope_end(k), names, hex);
    if (n < 0 || (size_t)n >= size)
        return pfs_fail(PFS_ERANGE, "the signature is too long");
    return 0;
}
