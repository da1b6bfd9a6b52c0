/* Parses an HTTP request into a validated request for the table of operations, and maps errors to
 * HTTP status codes. Nothing here does I/O. */
#ifndef PFS_APPS_GATEWAY_HTTP_REQUEST_H
#define PFS_APPS_GATEWAY_HTTP_REQUEST_H

#include "apps/gateway/token.h"

#define PFS_HTTP_BODY_MAX ((size_t)256 << 10)
/* The limit for a body that may contain a masking script. */
#define PFS_HTTP_MASK_MAX ((size_t)8 << 20)
#define PFS_HTTP_KEY_MAX  128 /* bytes of an Idempotency-Key */

/* A path is [/VOLUME][/v1]/NAME. */
struct pfs_http_route {
    char volume[PFS_GATEWAY_NAME_MAX + 1]; /* or "" */
    bool is_api;                           /* it has /v1 */
    const char *name;                      /* borrowed from the path; may be "" */
};

/* Split a decoded path. Errors: PFS_ENOENT. */
int pfs_http_route_parse(const char *path, struct pfs_http_route *out) PFS_MUST_USE;

/* Find an operation of the API by its number, from 0, or the first with a name; NULL if there is
 * none. The API consists of the rows of `tables` (NULL-terminated), followed by the rows of fs/api.
 * Only rows that name a token's right are included. */
const struct pfs_operation *pfs_http_operation_at(const struct pfs_operation *const *tables,
                                                  unsigned number);
const struct pfs_operation *pfs_http_operation_find(const struct pfs_operation *const *tables,
                                                    const char *name);
/* Whether an HTTP client may send this field of the operation. */
bool pfs_http_takes_field(const struct pfs_operation *op, const char *field);
/* Whether sending a request twice has no other effect than sending it once. */
bool pfs_http_is_repeatable(const struct pfs_operation *op);

/* Parse a body into a request. Durations, sizes and expiry times may be text, and become numbers.
 * Ownership: the caller releases *request, which is NULL after an error. Errors: PFS_EINVAL. */
int pfs_http_request_read(const struct pfs_operation *op, const void *body, size_t len,
                          uint64_t now_ns, json_t **request) PFS_MUST_USE;

/* The token in the value of an Authorization header, borrowed; "" if there is none. */
const char *pfs_http_bearer(const char *value);
/* Check an Idempotency-Key. Errors: PFS_EINVAL. */
int pfs_http_check_key(const char *key) PFS_MUST_USE;

/* The HTTP status for an operation's result, which is 0 or an error. */
unsigned pfs_http_status(int err);

#endif
