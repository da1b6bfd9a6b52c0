/* Gets OAuth 2.0 access tokens from the services of Azure and Google. Private to objstore. */
#ifndef PFS_OBJSTORE_AUTH_AUTH_TOKEN_H
#define PFS_OBJSTORE_AUTH_AUTH_TOKEN_H

#include "objstore/auth/auth.h"

#define PFS_TOKEN_HEADERS_MAX 8

/* A request to a token service. It is a POST if `form` or `json` is set, else a GET. */
struct pfs_token_request {
    const char *url;
    const char *const *form; /* names and values in turn, then NULL */
    const char *json;
    const char *headers[PFS_TOKEN_HEADERS_MAX]; /* "name: value"; unused ones are NULL */
    /* The URL is that of this machine's metadata service, which may not exist. No proxy is used. */
    bool is_metadata;
    /* A service that is starting looks like one that doesn't exist. So the first search for
     * credentials (auth.h) retries the request: for `retry_unreachable_ns` while it gets no
     * connection, and for `retry_not_found_ns` while it gets the status 404. */
    uint64_t retry_unreachable_ns, retry_not_found_ns;
};

/* Send the request, and append the response body and a NUL to `out`. Errors: PFS_EIO a temporary
 * failure; PFS_EACCES the request was refused; PFS_ENOENT there is no such metadata service. */
int pfs_auth_token_fetch(const struct pfs_auth_search *search,
                         const struct pfs_token_request *request, struct pfs_buf *out) PFS_MUST_USE;
/* Like pfs_auth_token_fetch(), but parse the token and its lifetime from the response into
 * *keys. */
int pfs_auth_token_get(const struct pfs_auth_search *search,
                       const struct pfs_token_request *request,
                       struct pfs_auth_keys *keys) PFS_MUST_USE;

/* Parse the token and its lifetime from a JSON response, which was requested at `asked_ns` (wall
 * clock). Errors: PFS_EIO the response has no token; PFS_EACCES. */
int pfs_auth_token_parse(const char *text, uint64_t asked_ns,
                         struct pfs_auth_keys *keys) PFS_MUST_USE;

#endif
