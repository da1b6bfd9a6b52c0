/* Internals of the S3 store. Private to objstore/s3*.c. */
#ifndef PFS_OBJSTORE_S3_IMPL_H
#define PFS_OBJSTORE_S3_IMPL_H

#include "net/http_client.h"
#include "objstore/auth.h"
#include "objstore/objstore_impl.h"

#define PFS_S3_PATH_MAX (PFS_OBJ_NAME_MAX * 2 + 80)

struct pfs_s3 {
    struct pfs_objstore store;
    struct pfs_obj_options options; /* owned */
    struct pfs_http *http;
    struct pfs_auth *auth;
    char endpoint[200]; /* as given, or Amazon's: without the bucket */
    char base[512];     /* "https://host:port" */
    char host[256];     /* value of the Host header */
    char bucket[64], region[64];
    char root[80];                     /* prefix of each path: "" or "/bucket" */
    char prefix[PFS_OBJ_NAME_MAX + 2]; /* "" or "a/b/" */
    uint64_t timeout_ns;
    _Atomic int64_t skew_ns;   /* the server's clock minus ours */
    _Atomic bool quoted_etags; /* a condition on an etag last worked with quotes around it */
    _Atomic uint64_t puts, gets, heads, lists, deletes, retries, sent, received;
    struct pfs_s3_past *past; /* with as_of=; else NULL */
};

/* One call, with as many attempts as it takes. */
struct pfs_s3_request {
    const char *method;
    const char *name;  /* of an object; NULL: the request is for the bucket */
    const char *query; /* encoded, parameters in order, each with '='; "" if none */
    const void *body;
    size_t body_len;
    struct pfs_buf *into;
    const char *if_match, *if_none_match, *range; /* headers, or NULL */
    bool creates;              /* creates an object: send storage class, encryption and checksum */
    _Atomic uint64_t *counter; /* counts the attempts */
    /* Whether a 2xx response is valid; if not, the request is repeated. NULL: it always is. */
    int (*check)(void *ctx, const struct pfs_http_answer *answer);
    void *ctx;
};

struct pfs_s3_reply {
    struct pfs_http_answer http;
    char code[80];     /* error code of a response other than 2xx; "" if it has none */
    char message[512]; /* its message */
    char region[64];   /* the bucket's region, if the response names it */
    bool unknown;      /* a failed attempt may have taken effect */
};

/* Returns 0 if the server has answered with 2xx, or with a status that retrying doesn't change: see
 * reply->http.status. Errors: PFS_EIO the deadline has passed; PFS_EACCES no keys; PFS_ECANCELED;
 * PFS_ENOMEM. reply->unknown is always set. */
int pfs_s3_call(struct pfs_s3 *s3, const struct pfs_obj_call *call,
                const struct pfs_s3_request *request, struct pfs_s3_reply *reply) PFS_MUST_USE;
/* Convert a status other than 2xx to an error with a message. Not for HEAD, whose response has no
 * body with the reason. */
int pfs_s3_fail(const struct pfs_s3 *s3, const struct pfs_s3_reply *reply);
/* Adjust the error of a call that changes something: PFS_EUNKNOWN, with the same message, if an
 * attempt may have taken effect. PFS_ECANCELED stays. */
int pfs_s3_unsure(const struct pfs_s3_reply *reply, int err) PFS_MUST_USE;

/* Convert a time of the server's clock to ours. 0 stays 0. */
uint64_t pfs_s3_our_time(const struct pfs_s3 *s3, uint64_t theirs_ns);

/* Set what an element of a list's entry says, such as "Size". Others are ignored. */
void pfs_s3_set_listed(struct pfs_obj_info *info, const char *field, const char *text);
/* Decode a key of a list; `out` may be `text`. Keys are requested in URL encoding, or anybody who
 * can put an object could spoil the list with a character that XML doesn't allow. */
int pfs_s3_decode_key(const char *text, char *out, size_t size) PFS_MUST_USE;

/* Turn the store into a view of an earlier time (s3_as_of.c). After an error it can only be
 * destroyed. Errors: PFS_ENOENT it had no objects; PFS_EINVAL; those of pfs_s3_list_versions(). */
int pfs_s3_go_back(struct pfs_s3 *s3, uint64_t time_ns) PFS_MUST_USE;
/* A get with a query: "", or one for a version, of which the range must then have some bytes. */
int pfs_s3_get_version(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const char *name, const char *query, uint64_t off, uint64_t len,
                       struct pfs_buf *out, struct pfs_obj_info *info) PFS_MUST_USE;

/* Members of struct pfs_objstore_ops, with the errors that objstore.h names. */
int pfs_s3_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                const char *after, pfs_obj_list_cb *cb, void *ctx);
/* As above. */
int pfs_s3_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                  const char *const *names, unsigned n);

#endif
