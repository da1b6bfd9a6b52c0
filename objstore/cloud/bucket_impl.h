/* Internals of a store that is reached by HTTP. Private to objstore. Retries, ranges, conditions
 * and the renewal of credentials ("keys") are the same for all clouds; a *dialect* implements what
 * is specific to one cloud. */
#ifndef PFS_OBJSTORE_CLOUD_BUCKET_IMPL_H
#define PFS_OBJSTORE_CLOUD_BUCKET_IMPL_H

#include "net/http_client.h"
#include "objstore/auth/auth.h"
#include "objstore/auth/sign.h"
#include "objstore/bucket_url.h"
#include "objstore/objstore_impl.h"

#define PFS_BUCKET_PATH_MAX (PFS_OBJ_NAME_MAX * 2 + 80)

struct pfs_bucket {
    struct pfs_objstore store;
    struct pfs_objstore_ops ops;
    const struct pfs_dialect *dialect;
    struct pfs_obj_options options; /* owned */
    struct pfs_http *http;
    struct pfs_auth *auth;
    struct pfs_bucket_url url;
    char endpoint[200];       /* the configured or default endpoint, without the bucket */
    char named_endpoint[200]; /* the endpoint that the user configured; "": none */
    char base[512];           /* "https://host:port" */
    char host[256];           /* value of the Host header */
    char root[440];           /* prefix of each path: "", "/bucket" or "/account/bucket" */
    char region[64];          /* only for S3 */
    bool names_region;        /* `region` was configured, and isn't just the default */
    bool is_virtual;          /* the bucket is in the host's name */
    /* Tokens may be sent to the endpoint: it is the cloud's own, or the environment names it. */
    bool takes_tokens;
    _Atomic int64_t skew_ns;   /* the server's clock minus ours */
    _Atomic bool quoted_etags; /* a condition on an etag last worked with quotes around it */
    _Atomic bool has_answered; /* the server has answered at least once */
    _Atomic uint64_t puts, gets, heads, lists, deletes, retries, sent, received;
    struct pfs_s3_past *past; /* the earlier state that the option as_of= selects; else NULL */
};

/* One call, with as many attempts as it takes. */
struct pfs_bucket_request {
    const char *method;
    const char *name;  /* of an object; NULL: the request is for the bucket */
    const char *query; /* encoded, parameters in order, each with '='; "" if none */
    const void *body;
    size_t body_len;
    struct pfs_buf *into;
    const char *if_match, *if_none_match, *range; /* headers, or NULL */
    bool creates;              /* creates an object: send storage class, encryption and checksum */
    _Atomic uint64_t *counter; /* counts the attempts */
    /* Checks that a 2xx response is valid; if not, the request is repeated. NULL: every 2xx
     * response is accepted. */
    int (*check)(void *ctx, const struct pfs_http_answer *answer);
    void *ctx;
};

struct pfs_bucket_reply {
    struct pfs_http_answer http;
    char code[80];      /* error code of a response other than 2xx; "" if it has none */
    char message[512];  /* its message */
    char region[64];    /* the bucket's region, if the response names it */
    unsigned meaning;   /* what `code` means: PFS_CODE_… bits */
    const char *advice; /* a hint to the user about `code`, or NULL */
    bool unknown;       /* a failed attempt may have taken effect */
};

/* The strings of a request while it is being sent. */
struct pfs_bucket_draft {
    char path[PFS_BUCKET_PATH_MAX * 3];
    char url[PFS_BUCKET_PATH_MAX * 12 + PFS_AUTH_BEARER_MAX];
    char sha256[65], xxh3[17], md5[32]; /* of the body */
    char signature[1024]; /* value of the Authorization header, for PFS_AUTH_SIGNING */
    char authorization[PFS_AUTH_BEARER_MAX + 32];
    char lines[PFS_SIGN_HEADERS_MAX][PFS_AUTH_TOKEN_MAX + 64]; /* "name: value" */
    struct pfs_sign_request sign;
    struct pfs_http_request http;
};

/* What an error code may mean. */
enum {
    PFS_CODE_SKEWED = 1 << 0,  /* the clocks differ */
    PFS_CODE_EXPIRED = 1 << 1, /* other keys may work */
    PFS_CODE_SPOILED = 1 << 2, /* the body that arrived isn't the one that was sent */
    PFS_CODE_DAMAGED = 1 << 3, /* the request was either damaged in transit, or can never succeed */
    PFS_CODE_UNMET = 1 << 4,   /* a condition doesn't hold, although the status isn't 412 */
    PFS_CODE_DENIED = 1 << 5,  /* access is denied, although the status isn't 403 */
    PFS_CODE_NO_OBJECT = 1 << 6,
    PFS_CODE_NO_BUCKET = 1 << 7,
    PFS_CODE_FULL = 1 << 8,
};

struct pfs_error_code {
    const char *name;
    unsigned meaning;
    const char *advice; /* a hint that is added to the error message, or NULL */
};

struct pfs_dialect {
    const char *store, *bucket, *endpoint_variable; /* for messages */
    const char *version_parameter; /* the query parameter that selects an earlier version */
    /* Servers differ in whether an etag needs quotes, so both forms are tried. */
    bool guesses_quotes;
    bool has_generations;               /* generation numbers are used as etags */
    const struct pfs_error_code *codes; /* ends with an entry without a name */
    /* Choose the endpoint by b->url, b->options and the environment, and set it. */
    int (*locate)(struct pfs_bucket *b);
    pfs_auth_find *find_keys;
    /* Add the request's headers to `d`. If the keys are of the kind PFS_AUTH_SIGNING, also set
     * d->signature. */
    int (*draw_up)(const struct pfs_bucket *b, const struct pfs_bucket_request *request,
                   const struct pfs_auth_keys *keys, struct pfs_bucket_draft *d);
    int (*list)(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                const char *after, pfs_obj_list_cb *cb, void *ctx);
    int (*remove)(struct pfs_objstore *store, const struct pfs_obj_call *call,
                  const char *const *names, unsigned n);
};

extern const struct pfs_dialect pfs_s3_dialect, pfs_azure_dialect, pfs_google_dialect;

static inline struct pfs_bucket *pfs_bucket_of(struct pfs_objstore *store)
{
    return (struct pfs_bucket *)(void *)store;
}

/* Set the dialect and the address by the URL, b->options and the environment. Errors: PFS_ENOENT no
 * Azure storage account is configured; PFS_EINVAL; PFS_EACCES a configuration file can't be
 * read. */
int pfs_bucket_locate(struct pfs_bucket *b, const char *url) PFS_MUST_USE;
/* Set where requests go. Errors: PFS_EINVAL. */
int pfs_bucket_set_endpoint(struct pfs_bucket *b, const char *endpoint) PFS_MUST_USE;
/* Add each header that has a value to the request, to be sent and signed. `headers` must be sorted
 * by name; the values are borrowed until the request is signed. Errors: PFS_EINVAL. */
int pfs_bucket_add_headers(struct pfs_bucket_draft *d, const struct pfs_sign_header *headers,
                           size_t n) PFS_MUST_USE;
/* The SHA-256 of the request's body. It is computed once for all attempts, and only if a signature
 * needs it. */
const char *pfs_bucket_body_sha256(const struct pfs_bucket_request *r, struct pfs_bucket_draft *d);

/* Send a request, with retries. Returns 0 if the server has responded with 2xx, or with a status
 * that retrying doesn't change: see reply->http.status. Errors: PFS_EIO the deadline has passed;
 * PFS_EACCES no keys; PFS_ECANCELED; PFS_ENOMEM. reply->unknown is valid even after an error. */
int pfs_bucket_call(struct pfs_bucket *b, const struct pfs_obj_call *call,
                    const struct pfs_bucket_request *request,
                    struct pfs_bucket_reply *reply) PFS_MUST_USE;
/* Convert a status other than 2xx to an error with a message. Not for HEAD, whose response has no
 * body with the reason. */
int pfs_bucket_fail(const struct pfs_bucket *b, const struct pfs_bucket_reply *reply);
/* Adjust the error of a call that changes something: PFS_EUNKNOWN, with the same message, if an
 * attempt may have taken effect. PFS_ECANCELED stays. */
int pfs_bucket_unsure(const struct pfs_bucket_reply *reply, int err) PFS_MUST_USE;

/* Convert a time of the server's clock to ours. 0 stays 0. */
uint64_t pfs_bucket_our_time(const struct pfs_bucket *b, uint64_t theirs_ns);

/* Store one XML element of a listed object, such as "Size", in *info. Unknown elements are
 * ignored. */
void pfs_s3_set_listed(struct pfs_obj_info *info, const char *field, const char *text);
void pfs_azure_set_listed(struct pfs_obj_info *info, const char *property, const char *text);
/* Decode an object key from a listing; `out` may be `text`. Keys are requested in URL encoding;
 * otherwise anybody who can put an object could break the listing with a character that XML doesn't
 * allow. */
int pfs_s3_decode_key(const char *text, char *out, size_t size) PFS_MUST_USE;

/* Turn the store into a view of an earlier time (s3_as_of.c). After an error it can only be
 * destroyed. Errors: PFS_ENOENT it had no objects; PFS_EINVAL; those of pfs_s3_list_versions(). */
int pfs_s3_open_as_of(struct pfs_bucket *b, uint64_t time_ns) PFS_MUST_USE;
/* Like pfs_obj_get(), with a query string: "" for the current object, or a query that selects a
 * version. For a version, the range must include at least one byte of the object. */
int pfs_bucket_get_version(struct pfs_objstore *store, const struct pfs_obj_call *call,
                           const char *name, const char *query, uint64_t off, uint64_t len,
                           struct pfs_buf *out, struct pfs_obj_info *info) PFS_MUST_USE;

/* Members of struct pfs_objstore_ops, with the errors that objstore.h names. */
int pfs_s3_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                const char *after, pfs_obj_list_cb *cb, void *ctx);
int pfs_azure_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                   const char *after, pfs_obj_list_cb *cb, void *ctx);
/* Implementations of pfs_objstore_ops.remove. pfs_bucket_remove_each() sends one request per
 * object, several at a time; pfs_s3_remove() sends one request per 1,000 objects. */
int pfs_bucket_remove_each(struct pfs_objstore *store, const struct pfs_obj_call *call,
                           const char *const *names, unsigned n);
int pfs_s3_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                  const char *const *names, unsigned n);

#endif
