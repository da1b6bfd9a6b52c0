/* Object storage: one interface to a directory, or a bucket of S3, Azure or Google.
 *
 * pagefs relies on these properties, and `pagefs objstore check` tests them: an object appears as a
 * whole or not at all; after a put has returned, every get, head and list sees its effect; of
 * several concurrent puts with PFS_OBJ_IF_ABSENT for one name, or with PFS_OBJ_IF_MATCH for one
 * version, exactly one wins.
 *
 * A call retries (with backoff and jitter) as long as that may help and its deadline allows. If an
 * attempt may or may not have taken effect, a conditional put reads the object back, and succeeds
 * if it has the bytes that it was to put. So writers that compete for a name must put distinct
 * bytes. If other bytes are there, they may have replaced ours: PFS_EUNKNOWN. Some proxies deliver
 * a request twice. Then a put that took effect and was replaced looks like one that lost, so
 * PFS_ECHANGED says only that our bytes aren't there now.
 *
 * An abandoned attempt may still take effect at any later time. So names are never reused, and an
 * object that changes is replaced only with PFS_OBJ_IF_MATCH, by bytes that it never had before.
 *
 * Names: up to 512 bytes; parts of [A-Za-z0-9._-] separated by '/', none of them "." or "..".
 *
 * Errors of all calls, besides those named: PFS_EIO the store couldn't be reached, or gave invalid
 * answers, until the deadline; PFS_EACCES; PFS_ECANCELED; PFS_ENOMEM; PFS_EINVAL a bad name;
 * PFS_ENOENT the bucket or directory itself is missing. Puts and removals also return PFS_EUNKNOWN:
 * it failed, but may have taken effect, or may still do so (which is also true after
 * PFS_ECANCELED). The message names store, object and reason. Threads: any, with any number of
 * concurrent calls. */
#ifndef PFS_OBJSTORE_OBJSTORE_H
#define PFS_OBJSTORE_OBJSTORE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

#define PFS_OBJ_NAME_MAX 512
#define PFS_OBJ_ETAG_MAX 80
#define PFS_OBJ_SCRATCH  ".pagefs-check/" /* name prefix of the objects that test the store */

struct pfs_objstore;

struct pfs_obj_info {
    uint64_t size_bytes;
    /* Converted to this machine's clock, even if that is wrong; 0: not known. */
    uint64_t modified_ns;
    /* Changes with each put of different bytes, and may change with a put of the same bytes. "":
     * the store doesn't report the etag in this call. */
    char etag[PFS_OBJ_ETAG_MAX];
    /* Set only by a list: the object is in an archive storage class, such as Glacier, and can't be
     * read until it is restored. */
    bool is_cold;
};

/* Limits for a call. NULL means {0}. */
struct pfs_obj_call {
    /* Monotonic. 0: the deadline is the store's timeout from now on; a list or a bulk removal gets
     * that timeout for each 1,000 objects. */
    uint64_t deadline_ns;
    /* An idle timeout, used instead of a deadline: a call to a bucket may take any time, but fails
     * after this long without progress. */
    uint64_t patience_ns;
    /* NULL, or a flag: the call fails with PFS_ECANCELED soon after the flag is set. */
    const atomic_bool *cancel;
};

enum pfs_obj_if {
    PFS_OBJ_ALWAYS,
    PFS_OBJ_IF_ABSENT, /* PFS_EEXIST: the object exists with other bytes */
    PFS_OBJ_IF_MATCH,  /* PFS_ECHANGED: the object has another etag, or doesn't exist */
};

/* What was requested from a store, including retries. */
struct pfs_obj_stats {
    uint64_t puts, gets, heads, lists, deletes; /* requests */
    uint64_t retries;                           /* requests that weren't the first of their call */
    uint64_t sent_bytes, received_bytes;        /* of objects */
};

typedef int pfs_obj_list_cb(void *ctx, const char *name, const struct pfs_obj_info *info);

struct pfs_objstore_ops {
    int (*put)(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
               const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
               struct pfs_obj_info *info_out);
    int (*get)(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
               uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info_out);
    int (*head)(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                struct pfs_obj_info *info_out);
    int (*list)(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                const char *after, pfs_obj_list_cb *cb, void *ctx);
    int (*remove)(struct pfs_objstore *store, const struct pfs_obj_call *call,
                  const char *const *names, unsigned n);
    void (*stats)(struct pfs_objstore *store, struct pfs_obj_stats *out);
    void (*destroy)(struct pfs_objstore *store);
};

struct pfs_objstore {
    const struct pfs_objstore_ops *ops;
    char *url; /* for messages: the URL it was opened with */
    /* A hash of the store's location and of whether its objects are encrypted. It is the same each
     * time the store is opened, and different for any store in which a name means other bytes. A
     * volume's root object records the hash (fs/layout/binding.h), so it must never be computed
     * differently. */
    uint64_t place;
    /* The bucket's endpoint, in the form of the option endpoint=; NULL for a directory. */
    const char *endpoint;
    uint64_t born_us;  /* the directory's birth time, which a copy doesn't inherit; 0: not known */
    bool is_past;      /* it was opened with as_of= */
    bool is_directory; /* on this machine, and not encrypted */
    bool seeks_slowly; /* a list has to fetch and skip the names up to `after` */
    uint64_t timeout_ns; /* the option `timeout`, or its default */
    /* After a put, the store may refuse another put to the same name for this long. */
    uint64_t pace_ns;
    /* The list to which calls that get no response are reported (base/problems.h); borrowed, or
     * NULL. */
    struct pfs_problems *problems;
};

/* Open a bucket (bucket_url.h) or a directory (a path, or file://PATH). options is NULL or
 * "key=value,…". pagefs-objstore(8) describes the options for a bucket's address and credentials.
 * The other options are:
 *
 *   storage_class=, sse=, sse_kms_key_id=   of new objects
 *   ca=FILE                 certificates that sign the endpoint's, else the system's
 *   timeout=SPAN            how long a call retries
 *   max_send=, max_receive= MiB per second, for each request
 *   as_of=TIME              a bucket with versioning as it was then, read-only (s3_as_of.c)
 *   key_file=FILE           encrypt objects (crypt.h); this file opens the store's key ring
 *   passphrase_file=FILE    the same with the passphrase in this file's first line (key_secret.h)
 *
 * A directory must exist. No request is sent to a bucket yet, unless the key ring must be read
 * or the versions must be listed (with the errors in s3_versions.h).
 * Errors: PFS_EINVAL (the message lists what is understood); PFS_ENOENT, also if the store has no
 * key ring; PFS_ENOTDIR; PFS_EACCES, also if the secret doesn't open the key ring, or others may
 * read its file; PFS_ENOMEM; for the key ring also those of a get, PFS_ECORRUPT, PFS_EVERSION,
 * PFS_EINTERNAL. */
int pfs_objstore_open(const char *url, const char *options, struct pfs_objstore **out) PFS_MUST_USE;
/* Like pfs_objstore_open(), but report problems to the list `problems` (base/problems.h). A list
 * also marks the store as belonging to a running volume. Such a store may switch to other
 * credentials if the server refuses the configured ones (auth_azure.c). */
int pfs_objstore_open_watched(const char *url, const char *options, struct pfs_problems *problems,
                              struct pfs_objstore **out) PFS_MUST_USE;
/* Check that a store that was opened without an encryption key isn't encrypted. Call this before
 * using such a store. Errors: PFS_EPERM the store has a key ring, so unencrypted objects would end
 * up among encrypted ones; those of a get. */
int pfs_objstore_check_plain(struct pfs_objstore *store,
                             const struct pfs_obj_call *call) PFS_MUST_USE;
void pfs_objstore_close(struct pfs_objstore *store);
/* Whether text looks like a URL rather than a path. */
bool pfs_objstore_is_url(const char *text);

/* Store len bytes under a name, atomically. etag is for PFS_OBJ_IF_MATCH. info_out may be NULL.
 * Durable on return. Errors: PFS_EEXIST, PFS_ECHANGED, PFS_ENOSPC. */
int pfs_obj_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                struct pfs_obj_info *info_out) PFS_MUST_USE;
/* Append bytes [off, off + len) of an object to out, or fewer if it ends before; len UINT64_MAX: up
 * to its end. info_out may be NULL; its size_bytes is that of the whole object. Errors: PFS_ENOENT;
 * PFS_ENOMEM out's maximum would be exceeded. After an error out is unchanged. */
int pfs_obj_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                uint64_t off, uint64_t len, struct pfs_buf *out,
                struct pfs_obj_info *info_out) PFS_MUST_USE;
/* Get an object's size, modification time and etag. Errors: PFS_ENOENT. */
int pfs_obj_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                 struct pfs_obj_info *info_out) PFS_MUST_USE;
/* List the objects whose names begin with prefix (which may end within a part) and come after
 * `after` ("": all), sorted by bytes. A nonzero result of cb ends the list and is returned. Lists
 * have no checksums: without TLS, a name may be damaged or missing, and callers must tolerate
 * that. */
int pfs_obj_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                 const char *after, pfs_obj_list_cb *cb, void *ctx) PFS_MUST_USE;
/* Remove objects; a missing object isn't an error. After an error some of them may have been
 * removed. */
int pfs_obj_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                   const char *const *names, unsigned n) PFS_MUST_USE;
/* Whether this error from pfs_obj_remove() means that the credentials lack the permission to
 * delete. */
bool pfs_obj_is_denied(int err);
void pfs_obj_stats(struct pfs_objstore *store, struct pfs_obj_stats *out);

#endif
