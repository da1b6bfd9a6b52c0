/* Implements the parts of the bucket client that are specific to Amazon S3 and compatible stores
 * (struct pfs_dialect in bucket_impl.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "objstore/auth/auth_aws.h"
#include "objstore/auth/aws_host.h"
#include "objstore/cloud/bucket_impl.h"

static int is_set(const struct pfs_bucket *s3, const char *variable, const char *key, bool *out)
{
    const char *const variables[] = {variable, NULL};
    char *value;
    int err = pfs_auth_setting(&s3->options, NULL, variables, key, &value);

    *out = !err && value && strcasecmp(value, "true") == 0;
    free(value);
    return err;
}

/* The URL of Amazon's endpoint in the region. */
static int aws_endpoint(const struct pfs_bucket *s3, char *out, size_t size)
{
    static const char scheme[] = "https://";
    bool dualstack, fips;
    int err = is_set(s3, "AWS_USE_DUALSTACK_ENDPOINT", "use_dualstack_endpoint", &dualstack);

    if (!err)
        err = is_set(s3, "AWS_USE_FIPS_ENDPOINT", "use_fips_endpoint", &fips);
    if (err)
        return err;
    strcpy(out, scheme);
    pfs_aws_s3_host(s3->region, dualstack, fips, out + strlen(scheme), size - strlen(scheme));
    return 0;
}

/* Determine the endpoint that requests go to. */
static int set_endpoint(struct pfs_bucket *s3, const char *endpoint)
{
    const char *style = s3->options.style;
    char made[160];
    const int err = *endpoint ? 0 : aws_endpoint(s3, made, sizeof(made));

    s3->is_virtual =
        style ? strcmp(style, "path") != 0 : !*endpoint && !strchr(s3->url.bucket, '.');
    return err ? err : pfs_bucket_set_endpoint(s3, *endpoint ? endpoint : made);
}

static int locate(struct pfs_bucket *s3)
{
    static const char *const endpoints[] = {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", NULL};
    char *endpoint = NULL, *region = NULL;
    int err =
        pfs_auth_setting(&s3->options, s3->options.endpoint, endpoints, "endpoint_url", &endpoint);

    if (!err)
        err = pfs_auth_region(&s3->options, &region);
    if (!err && region &&
        (strlen(region) >= sizeof(s3->region) ||
         strspn(region, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") !=
             strlen(region)))
        err = pfs_fail(PFS_EINVAL, "region=%s: must be at most 63 letters, digits and '-'", region);
    if (!err) {
        snprintf(s3->region, sizeof(s3->region), "%s", region ? region : "us-east-1");
        snprintf(s3->named_endpoint, sizeof(s3->named_endpoint), "%s", endpoint ? endpoint : "");
        s3->names_region = region != NULL;
        err = set_endpoint(s3, endpoint ? endpoint : "");
    }
    free(endpoint);
    free(region);
    return err;
}

/* All headers are signed: otherwise a flipped bit in a condition could turn the put into an
 * unconditional one. */
static int draw_up(const struct pfs_bucket *s3, const struct pfs_bucket_request *r,
                   const struct pfs_auth_keys *keys, struct pfs_bucket_draft *d)
{
    static const struct pfs_obj_options none;
    const struct pfs_obj_options *o = r->creates ? &s3->options : &none;
    const struct pfs_sign_key key = {.access_key_id = keys->access_key_id,
                                     .secret_access_key = keys->secret_access_key,
                                     .region = s3->region,
                                     .service = "s3"};
    char date[17];
    const struct pfs_sign_header headers[] = {
        {"content-md5", d->md5[0] ? d->md5 : NULL},
        {"host", s3->host},
        {"if-match", r->if_match},
        {"if-none-match", r->if_none_match},
        {"range", r->range},
        {"x-amz-content-sha256", pfs_bucket_body_sha256(r, d)},
        {"x-amz-date", date},
        {"x-amz-meta-xxh3", r->creates ? d->xxh3 : NULL},
        {"x-amz-security-token", keys->session_token[0] ? keys->session_token : NULL},
        {"x-amz-server-side-encryption", o->sse},
        {"x-amz-server-side-encryption-aws-kms-key-id", o->sse_kms_key_id},
        {"x-amz-storage-class", o->storage_class},
    };
    int err;

    pfs_sign_date(d->sign.time_ns, date);
    err = pfs_bucket_add_headers(d, headers, sizeof(headers) / sizeof(*headers));
    return err ? err : pfs_sign(&key, &d->sign, d->signature, sizeof(d->signature));
}

static const struct pfs_error_code codes[] = {
    {"NoSuchKey", PFS_CODE_NO_OBJECT, NULL},
    {"NoSuchBucket", PFS_CODE_NO_BUCKET, NULL},
    {"QuotaExceeded", PFS_CODE_FULL, NULL},
    {"XMinioAdminBucketQuotaExceeded", PFS_CODE_FULL, NULL},
    {"RequestExpired", PFS_CODE_SKEWED, NULL},
    {"RequestTimeTooSkewed", PFS_CODE_SKEWED, "the clock of this machine or of the store is wrong"},
    {"ExpiredToken", PFS_CODE_EXPIRED, NULL},
    {"ExpiredTokenException", PFS_CODE_EXPIRED, NULL},
    {"TokenRefreshRequired", PFS_CODE_EXPIRED, NULL},
    {"InvalidToken", PFS_CODE_EXPIRED, NULL},
    {"InvalidAccessKeyId", PFS_CODE_EXPIRED,
     "the access key is wrong, or belongs to another endpoint: see $AWS_ACCESS_KEY_ID or "
     "~/.aws/credentials"},
    {"XAmzContentSHA256Mismatch", PFS_CODE_SPOILED, NULL},
    {"BadDigest", PFS_CODE_SPOILED, NULL},
    {"IncompleteBody", PFS_CODE_SPOILED, NULL},
    {"RequestTimeout", PFS_CODE_SPOILED, NULL},
    {"InvalidDigest", PFS_CODE_DAMAGED, NULL},
    {"InvalidRequest", PFS_CODE_DAMAGED, NULL},
    {"SignatureDoesNotMatch", PFS_CODE_EXPIRED | PFS_CODE_DAMAGED,
     "the secret key is wrong: see $AWS_SECRET_ACCESS_KEY or ~/.aws/credentials"},
    {"AccessDenied", 0, "these keys lack permission for that: see the bucket's policy"},
    {NULL, 0, NULL},
};

const struct pfs_dialect pfs_s3_dialect = {
    .store = "an S3 store",
    .bucket = "bucket",
    .endpoint_variable = "AWS_ENDPOINT_URL",
    .guesses_quotes = true,
    .version_parameter = "versionId",
    .codes = codes,
    .locate = locate,
    .find_keys = pfs_auth_find_aws,
    .draw_up = draw_up,
    .list = pfs_s3_list,
    .remove = pfs_s3_remove,
};
