/* HTTP requests through libcurl, with persistent connections. No other file includes curl's
 * headers. Redirects are never followed. */
#ifndef PFS_NET_HTTP_CLIENT_H
#define PFS_NET_HTTP_CLIENT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

struct pfs_http;

#define PFS_HTTP_HEADERS_MAX 16

/* A deadline that is extended whenever a transfer makes progress. All attempts of one request share
 * it, and only an attempt that gets further than the earlier ones extends it. An attempt that has
 * already begun may continue past the deadline for as long as it keeps transferring data. */
struct pfs_http_progress {
    uint64_t patience_ns;
    uint64_t deadline_ns;    /* monotonic: patience_ns after the last progress */
    uint64_t furthest_bytes; /* the most that an attempt has sent and received */
    unsigned timeouts;       /* number of attempts that have timed out */
};

struct pfs_http_request {
    const char *method; /* "GET", "HEAD", "PUT", "POST", "DELETE" */
    const char *url;
    const char *headers[PFS_HTTP_HEADERS_MAX]; /* "name: value" */
    unsigned n_headers;
    const void *body; /* of PUT and POST */
    size_t body_len;
    /* The body of a 2xx response is appended here; NULL: it is dropped. */
    struct pfs_buf *into;
    uint64_t deadline_ns; /* monotonic */
    /* If not NULL, replaces `deadline_ns`; accurate to a second. */
    struct pfs_http_progress *progress;
    const atomic_bool *cancel; /* or NULL */
    bool direct;               /* use no proxy, whatever the environment says */
    bool patient;              /* the server may be silent until the deadline */
};

/* Strings are "" if the response didn't have them. */
struct pfs_http_answer {
    int status;
    uint64_t length; /* of the body, from the header; UINT64_MAX: not given */
    char etag[80];   /* without quotes and weakness marker */
    char content_type[64];
    char content_range[64];
    char last_modified[40];
    char date[40];
    char request_id[80];    /* of S3, Azure or Google */
    char bucket_region[64]; /* x-amz-bucket-region */
    char generation[32];    /* x-goog-generation */
    char xxh3[32];          /* the object's "xxh3" metadata */
    char error[4096];       /* beginning of the body of a response other than 2xx */
    bool sent;              /* at least a part of the request may have reached the server */
    bool untrusted;         /* the server's certificate couldn't be verified */
};

static inline bool pfs_http_is_2xx(const struct pfs_http_answer *a)
{
    return a->status >= 200 && a->status <= 299;
}

/* Create a client. `place` identifies the server to which most requests go. All clients in the
 * process with the same `place` and `ca` share their connections. ca: a file of certificates, their
 * PEM text, or NULL for the system's. max_send and max_receive limit each request, in bytes per
 * second; 0: no limit. */
int pfs_http_create(const char *place, const char *ca, uint64_t max_send, uint64_t max_receive,
                    struct pfs_http **out) PFS_MUST_USE;
void pfs_http_destroy(struct pfs_http *http);
/* Also trust the CA certificates in `bundle`, a file or a directory; "": none. Call this before the
 * first request. Errors: PFS_ENOMEM. */
int pfs_http_also_trust(struct pfs_http *http, const char *bundle) PFS_MUST_USE;
/* Whether the latest request of any thread has failed because of the server's certificate. */
bool pfs_http_distrusts(const struct pfs_http *http);

/* Send a request. Returns 0 if a complete response came, whatever its status. A request that
 * changes something is sent at most once. Errors: PFS_EIO no connection, or it was cut or too slow
 * (see the message, and answer->sent); PFS_ECANCELED; PFS_ENOMEM `into` is full. Threads: any. */
int pfs_http_exchange(struct pfs_http *http, const struct pfs_http_request *request,
                      struct pfs_http_answer *answer) PFS_MUST_USE;

/* Parse a date such as "Sun, 06 Nov 1994 08:49:37 GMT". Returns 0 if it isn't one. */
uint64_t pfs_http_date_ns(const char *text);

#endif
