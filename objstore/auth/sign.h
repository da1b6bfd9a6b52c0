/* Signs requests with AWS Signature Version 4, which Google also uses, under other names.
 * Source: "Authenticating Requests (AWS Signature Version 4)", Amazon S3 API Reference. */
#ifndef PFS_OBJSTORE_AUTH_SIGN_H
#define PFS_OBJSTORE_AUTH_SIGN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* The signer's keys and their scope. */
struct pfs_sign_key {
    const char *access_key_id, *secret_access_key;
    const char *region, *service; /* "s3" */
    bool is_googles;
};

#define PFS_SIGN_HEADERS_MAX 12

/* The signed parts of a request. Header names are in lower case and sorted; values have no blanks
 * around them. */
struct pfs_sign_request {
    const char *method;
    const char *path;  /* as it is sent, encoded */
    const char *query; /* encoded, parameters in order, each with '='; "" if none */
    struct pfs_sign_header {
        const char *name, *value;
    } headers[PFS_SIGN_HEADERS_MAX];
    unsigned n_headers;
    const char *body_sha256; /* in hexadecimal */
    uint64_t time_ns;
};

/* Format a time as "20130524T000000Z". */
void pfs_sign_date(uint64_t time_ns, char text[17]);
/* The SHA-256 of data in hexadecimal. */
void pfs_sign_sha256(const void *data, size_t len, char hex[65]);
/* The HMAC-SHA-256 of a text. Errors: PFS_EINTERNAL. */
int pfs_sign_hmac(const void *key, size_t key_len, const char *text,
                  unsigned char out[32]) PFS_MUST_USE;
/* Compute the value of the Authorization header. Errors: PFS_ERANGE it doesn't fit; PFS_EINTERNAL
 * (OpenSSL). */
int pfs_sign(const struct pfs_sign_key *key, const struct pfs_sign_request *request, char *out,
             size_t size) PFS_MUST_USE;
/* Encode text for a path or a query: every byte except [A-Za-z0-9._~-], and '/' if keep_slash is
 * set, becomes %XX. Errors: PFS_ERANGE. */
int pfs_sign_encode(const char *text, int keep_slash, char *out, size_t size) PFS_MUST_USE;

#endif
