/* Implements the parts of the bucket client that are specific to Google Cloud Storage (struct
 * pfs_dialect in bucket_impl.h). Google's XML API lists objects as S3 does, but a write's condition
 * is on the object's generation, which therefore serves as its etag.
 * Source: "Cloud Storage XML API", and the pages "Request preconditions" and "Signatures". */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "objstore/cloud/bucket_impl.h"

#define ENDPOINT "https://storage.googleapis.com"

static int locate(struct pfs_bucket *b)
{
    const struct pfs_path named = pfs_google_named_endpoint();
    const char *usual = *named.s ? named.s : ENDPOINT;
    const char *endpoint = b->options.endpoint ? b->options.endpoint : usual;

    if (b->options.endpoint || *named.s)
        snprintf(b->named_endpoint, sizeof(b->named_endpoint), "%.199s", endpoint);
    b->store.pace_ns = PFS_NS_PER_S;
    b->takes_tokens =
        pfs_endpoint_is_in(endpoint, ".googleapis.com") || strcmp(endpoint, usual) == 0;
    return pfs_bucket_set_endpoint(b, endpoint);
}

/* Generation 0 means that there is no object. So an etag that is no generation must become one that
 * no object has. */
static const char *generation_of(const struct pfs_bucket_request *r)
{
    const char *etag = r->if_match;

    if (!etag)
        return r->if_none_match ? "0" : NULL;
    return *etag == '0' || etag[strspn(etag, "0123456789")] ? "1" : etag;
}

static int draw_up(const struct pfs_bucket *b, const struct pfs_bucket_request *r,
                   const struct pfs_auth_keys *keys, struct pfs_bucket_draft *d)
{
    const bool signs = keys->kind == PFS_AUTH_SIGNING;
    const struct pfs_sign_key key = {.access_key_id = keys->access_key_id,
                                     .secret_access_key = keys->secret_access_key,
                                     .region = "auto",
                                     .service = "storage",
                                     .is_googles = true};
    char date[17];
    const struct pfs_sign_header headers[] = {
        /* By default, caches may answer with an old version of a public object for an hour. */
        {"cache-control", r->creates ? "no-store" : NULL},
        {"content-md5", d->md5[0] ? d->md5 : NULL},
        {"host", b->host},
        {"range", r->range},
        {"x-goog-content-sha256", signs ? pfs_bucket_body_sha256(r, d) : NULL},
        {"x-goog-date", signs ? date : NULL},
        {"x-goog-encryption-kms-key-name", r->creates ? b->options.sse_kms_key_id : NULL},
        {"x-goog-if-generation-match", generation_of(r)},
        {"x-goog-meta-xxh3", r->creates ? d->xxh3 : NULL},
        {"x-goog-storage-class", r->creates ? b->options.storage_class : NULL},
    };
    int err;

    pfs_sign_date(d->sign.time_ns, date);
    err = pfs_bucket_add_headers(d, headers, sizeof(headers) / sizeof(*headers));
    return err || !signs ? err : pfs_sign(&key, &d->sign, d->signature, sizeof(d->signature));
}

static const struct pfs_error_code codes[] = {
    {"NoSuchKey", PFS_CODE_NO_OBJECT, NULL},
    {"NoSuchBucket", PFS_CODE_NO_BUCKET, NULL},
    {"BadDigest", PFS_CODE_SPOILED, NULL},
    {"IncompleteBody", PFS_CODE_SPOILED, NULL},
    {"RequestTimeout", PFS_CODE_SPOILED, NULL},
    {"InvalidDigest", PFS_CODE_DAMAGED, NULL},
    {"ExpiredToken", PFS_CODE_SKEWED | PFS_CODE_EXPIRED, NULL},
    {"RequestTimeTooSkewed", PFS_CODE_SKEWED, "the clock of this machine is wrong"},
    {"SignatureDoesNotMatch", PFS_CODE_DAMAGED, "the secret of the HMAC key is wrong"},
    {"AuthenticationRequired", 0, "the token is wrong, or has expired"},
    {"AccessDenied", 0, "pagefs needs the role roles/storage.objectUser on the bucket"},
    {"RetentionPolicyNotMet", 0,
     "pagefs replaces objects, so a bucket with a retention policy needs versioning: see "
     "docs/guides/backups.md"},
    {NULL, 0, NULL},
};

const struct pfs_dialect pfs_google_dialect = {
    .store = "Google Cloud Storage",
    .bucket = "bucket",
    .endpoint_variable = "STORAGE_EMULATOR_HOST",
    .has_generations = true,
    .version_parameter = "generation",
    .codes = codes,
    .locate = locate,
    .find_keys = pfs_auth_find_google,
    .draw_up = draw_up,
    .list = pfs_s3_list,
    .remove = pfs_bucket_remove_each,
};
