/* Implements the parts of the bucket client that are specific to Azure Blob Storage (struct
 * pfs_dialect in bucket_impl.h). Objects are block blobs.
 * Source: "Azure Blob Storage REST API", and its page "Authorize with Shared Key". */
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/path.h"
#include "base/text_builder.h"
#include "objstore/auth/azure_account.h"
#include "objstore/cloud/bucket_impl.h"

#define VERSION     "2021-12-02" /* the first with the tier Cold */
#define TO_SIGN_MAX 32768

static int locate(struct pfs_bucket *b)
{
    struct pfs_azure_account account;
    int err = pfs_azure_account_find(&b->options, b->url.host, &account);

    if (!err)
        err = pfs_bucket_set_endpoint(b, account.endpoint);
    strcpy(b->named_endpoint, account.endpoint);
    b->takes_tokens = account.takes_tokens;
    b->store.seeks_slowly = true;
    /* The search for keys sees only the options. */
    if (!err && *account.name) {
        free(b->options.account);
        b->options.account = strdup(account.name);
        err = b->options.account ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    }
    explicit_bzero(&account, sizeof(account));
    return err;
}

/* --- signatures ------------------------------------------------------------------------------- */

/* The names are English, since no program sets LC_TIME. */
static void print_date(uint64_t time_ns, char *out, size_t size)
{
    const time_t t = (time_t)(time_ns / PFS_NS_PER_S);
    struct tm tm;

    strftime(out, size, "%a, %d %b %Y %T GMT", gmtime_r(&t, &tm));
}

static const char *header(const struct pfs_bucket_draft *d, const char *name)
{
    for (unsigned i = 0; i < d->sign.n_headers; i++)
        if (strcmp(d->sign.headers[i].name, name) == 0)
            return d->sign.headers[i].value;
    return "";
}

/* Each parameter is a line "name:value", with the value decoded. */
static void add_query(struct pfs_text_builder *text, const char *query)
{
    while (*query && !text->err) {
        const size_t len = strcspn(query, "&");
        struct pfs_path line = pfs_path("\n%.*s", (int)len, query);

        line.s[strcspn(line.s, "=")] = ':';
        text->err = pfs_s3_decode_key(line.s, line.s, sizeof(line.s));
        pfs_text_builder_add(text, line.s);
        query += len + (query[len] == '&');
    }
}

/* The method, a line for each of eleven standard headers, Azure's own headers, and the resource. */
static int write_to_sign(const char *account, const struct pfs_bucket_request *r,
                         const struct pfs_bucket_draft *d, struct pfs_buf *out)
{
    static const char *const after_length[] = {
        "content-md5",   "content-type",        "date", "if-modified-since", "if-match",
        "if-none-match", "if-unmodified-since", "range"};
    struct pfs_text_builder text = {.buf = out};

    pfs_text_builder_printf(&text, "%s\n\n\n", r->method); /* no encoding, and no language */
    if (r->body_len > 0)
        pfs_text_builder_printf(&text, "%zu", r->body_len);
    for (size_t i = 0; i < sizeof(after_length) / sizeof(*after_length); i++) {
        pfs_text_builder_add(&text, "\n");
        pfs_text_builder_add(&text, header(d, after_length[i]));
    }
    for (unsigned i = 0; i < d->sign.n_headers; i++) {
        if (strncmp(d->sign.headers[i].name, "x-ms-", 5) != 0)
            continue;
        pfs_text_builder_printf(&text, "\n%s:", d->sign.headers[i].name);
        pfs_text_builder_add(&text, d->sign.headers[i].value);
    }
    pfs_text_builder_printf(&text, "\n/%s", account);
    pfs_text_builder_add(&text, d->path);
    add_query(&text, r->query);
    return text.err ? text.err : pfs_buf_add(out, "", 1);
}

/* The key is the account's secret in Base64. */
static int decode_key(const char *text, unsigned char *out, size_t *len)
{
    const size_t text_len = strlen(text);
    const size_t padding = text_len - strcspn(text, "=");
    const int n = EVP_DecodeBlock(out, (const unsigned char *)text, (int)text_len);

    if (n < 3 || padding > 2)
        return pfs_fail(PFS_EACCES, "the account's key isn't in Base64; copy it whole from: az "
                                    "storage account keys list");
    *len = (size_t)n - padding;
    return 0;
}

static int sign(const struct pfs_bucket_request *r, const struct pfs_auth_keys *keys,
                struct pfs_bucket_draft *d)
{
    unsigned char key[sizeof(keys->secret_access_key)], mac[32], signature[48];
    struct pfs_buf text;
    size_t key_len = 0;
    int err = decode_key(keys->secret_access_key, key, &key_len);

    pfs_buf_init(&text, TO_SIGN_MAX);
    if (!err)
        err = write_to_sign(keys->access_key_id, r, d, &text);
    if (!err)
        err = pfs_sign_hmac(key, key_len, (const char *)text.data, mac);
    if (!err) {
        EVP_EncodeBlock(signature, mac, sizeof(mac));
        snprintf(d->signature, sizeof(d->signature), "SharedKey %s:%s", keys->access_key_id,
                 signature);
    }
    explicit_bzero(key, sizeof(key));
    pfs_buf_release(&text);
    return err;
}

/* --- requests --------------------------------------------------------------------------------- */

static int draw_up(const struct pfs_bucket *b, const struct pfs_bucket_request *r,
                   const struct pfs_auth_keys *keys, struct pfs_bucket_draft *d)
{
    char date[80], etag[PFS_OBJ_ETAG_MAX + 2];
    const struct pfs_sign_header headers[] = {
        {"content-md5", d->md5[0] ? d->md5 : NULL},
        {"if-match", r->if_match ? etag : NULL},
        {"if-none-match", r->if_none_match},
        {"range", r->range},
        {"x-ms-access-tier", r->creates ? b->options.storage_class : NULL},
        {"x-ms-blob-type", r->creates ? "BlockBlob" : NULL},
        {"x-ms-date", date},
        {"x-ms-encryption-scope", r->creates ? b->options.sse_kms_key_id : NULL},
        {"x-ms-meta-xxh3", r->creates ? d->xxh3 : NULL},
        {"x-ms-version", VERSION},
    };
    int err;

    if (!r->name) /* a container's path has no slash at its end */
        d->path[strlen(d->path) - 1] = '\0';
    print_date(d->sign.time_ns, date, sizeof(date));
    snprintf(etag, sizeof(etag), "\"%s\"", r->if_match ? r->if_match : "");
    err = pfs_bucket_add_headers(d, headers, sizeof(headers) / sizeof(*headers));
    return err || keys->kind != PFS_AUTH_SIGNING ? err : sign(r, keys, d);
}

static const struct pfs_error_code codes[] = {
    {"BlobAlreadyExists", PFS_CODE_UNMET, NULL},
    {"BlobNotFound", PFS_CODE_NO_OBJECT, NULL},
    {"ContainerNotFound", PFS_CODE_NO_BUCKET, NULL},
    {"Md5Mismatch", PFS_CODE_SPOILED, NULL},
    {"InvalidOperation", PFS_CODE_SPOILED, NULL}, /* Azurite's name for that */
    {"AuthenticationFailed", PFS_CODE_SKEWED | PFS_CODE_EXPIRED | PFS_CODE_DAMAGED,
     "the key or token is wrong, or has expired; a mount takes a new one from ~/.azure/config"},
    {"AuthorizationFailure", PFS_CODE_EXPIRED,
     "the key or token is wrong, or a firewall keeps this machine out"},
    {"AuthorizationPermissionMismatch", 0,
     "an identity needs the role Storage Blob Data Contributor, a SAS the permissions rcwdl"},
    {"BlobArchived", PFS_CODE_DENIED, "rehydrate it first"},
    {"BlobBeingRehydrated", PFS_CODE_DENIED, NULL},
    {"BlobImmutableDueToLegalHold", PFS_CODE_DENIED, NULL},
    {"BlobImmutableDueToPolicy", PFS_CODE_DENIED,
     "pagefs replaces objects, so it needs a version-level policy, not one of the container: see "
     "docs/guides/backups.md"},
    {"LeaseIdMissing", PFS_CODE_DENIED, NULL},
    {"SnapshotsPresent", PFS_CODE_DENIED, NULL},
    {NULL, 0, NULL},
};

const struct pfs_dialect pfs_azure_dialect = {
    .store = "Azure Blob Storage",
    .bucket = "container",
    .endpoint_variable = "AZURE_STORAGE_SERVICE_ENDPOINT",
    .version_parameter = "versionid",
    .codes = codes,
    .locate = locate,
    .find_keys = pfs_auth_find_azure,
    .draw_up = draw_up,
    .list = pfs_azure_list,
    .remove = pfs_bucket_remove_each,
};
