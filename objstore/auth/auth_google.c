/* Finds credentials for Google Cloud Storage. Sources, in this order:
 *
 *   1. the options: an HMAC key (access_key_id, secret_access_key), access_token, credentials_file
 *   2. the same in the environment
 *   3. the file that `gcloud auth application-default login` writes
 *   4. the metadata server of Compute Engine, GKE or Cloud Run
 *
 * Source: Google's AIPs 4110 to 4117. */
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/path.h"
#include "base/start_dir.h"
#include "base/textfile.h"
#include "objstore/auth/auth_keys.h"
#include "objstore/auth/auth_token.h"
#include "objstore/store_variables.h"

#define TOKEN_URL     "https://oauth2.googleapis.com/token"
#define METADATA_HOST "169.254.169.254"
#define STORAGE_SCOPE "https://www.googleapis.com/auth/devstorage.read_write"
#define ALL_SCOPE     "https://www.googleapis.com/auth/cloud-platform"
#define GCLOUD_FILE   "application_default_credentials.json"
#define FILE_MAX      65536
/* Bytes in one part of a JWT, before encoding; enough for an RSA key of 8192 bits. */
#define PART_MAX 1024
#define JWT_SIZE (5 * PART_MAX)

static const char *token_url(const json_t *file)
{
    const char *url = pfs_json_string(file, "token_uri");

    return *url ? url : TOKEN_URL;
}

/* --- a service account's key ------------------------------------------------------------------ */

/* Append a part in Base64 for URLs, without padding. */
static void add_part(char jwt[JWT_SIZE], const void *data, size_t len)
{
    char *c = jwt + strlen(jwt);

    if (*jwt)
        *c++ = '.';
    EVP_EncodeBlock((unsigned char *)c, data, (int)len);
    for (; *c && *c != '='; c++)
        if (*c == '+' || *c == '/')
            *c = *c == '+' ? '-' : '_';
    *c = '\0';
}

/* Takes the object, which may be NULL. */
static int add_json(char jwt[JWT_SIZE], json_t *object)
{
    char text[PART_MAX];
    const size_t len = object ? json_dumpb(object, text, sizeof(text), JSON_COMPACT) : 0;

    json_decref(object);
    if (len == 0 || len > sizeof(text))
        return pfs_fail(PFS_EACCES, "a field is too long");
    add_part(jwt, text, len);
    return 0;
}

static int add_signature(char jwt[JWT_SIZE], const char *pem)
{
    char no_passphrase[] = ""; /* or OpenSSL would ask for one on the terminal */
    BIO *bio = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = bio ? PEM_read_bio_PrivateKey(bio, NULL, NULL, no_passphrase) : NULL;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    unsigned char signature[PART_MAX];
    size_t len = sizeof(signature);
    bool is_signed = key && ctx && EVP_DigestSignInit(ctx, NULL, EVP_sha256(), NULL, key) == 1;

    if (is_signed)
        is_signed = EVP_DigestSign(ctx, signature, &len, (unsigned char *)jwt, strlen(jwt)) == 1;
    if (is_signed)
        add_part(jwt, signature, len);
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(key);
    BIO_free(bio);
    ERR_clear_error();
    return is_signed ? 0 : pfs_fail(PFS_EACCES, "its private_key isn't a valid key");
}

static int from_service_account(const struct pfs_auth_search *s, const json_t *file,
                                const char *scope, struct pfs_auth_keys *keys)
{
    const json_int_t now = (json_int_t)(pfs_wall_ns() / PFS_NS_PER_S);
    char jwt[JWT_SIZE] = "";
    const char *const form[] = {"grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer",
                                "assertion", jwt, NULL};
    const struct pfs_token_request request = {.url = token_url(file), .form = form};
    int err = add_json(jwt, json_pack("{s:s, s:s, s:s}", "alg", "RS256", "typ", "JWT", "kid",
                                      pfs_json_string(file, "private_key_id")));

    if (!err)
        err = add_json(jwt, json_pack("{s:s, s:s, s:s, s:I, s:I}", "iss",
                                      pfs_json_string(file, "client_email"), "scope", scope, "aud",
                                      request.url, "iat", now, "exp", now + 3600));
    if (!err)
        err = add_signature(jwt, pfs_json_string(file, "private_key"));
    if (!err)
        err = pfs_auth_token_get(s, &request, keys);
    explicit_bzero(jwt, sizeof(jwt));
    return err;
}

/* --- a user who has signed in with gcloud ----------------------------------------------------- */

static int from_user(const struct pfs_auth_search *s, const json_t *file,
                     struct pfs_auth_keys *keys)
{
    /* clang-format off */
    const char *const form[] = {
        "grant_type", "refresh_token",
        "client_id", pfs_json_string(file, "client_id"),
        "client_secret", pfs_json_string(file, "client_secret"),
        "refresh_token", pfs_json_string(file, "refresh_token"),
        NULL};
    /* clang-format on */
    const struct pfs_token_request request = {.url = token_url(file), .form = form};

    return pfs_auth_token_get(s, &request, keys);
}

/* --- an identity from elsewhere --------------------------------------------------------------- */

static int fetch_subject(const struct pfs_auth_search *s, const json_t *source, struct pfs_buf *out)
{
    struct pfs_token_request request = {.url = pfs_json_string(source, "url")};
    struct pfs_path lines[PFS_TOKEN_HEADERS_MAX];
    json_t *headers = json_object_get(source, "headers"), *value;
    const char *name;
    unsigned n = 0;

    if (json_object_size(headers) > PFS_TOKEN_HEADERS_MAX)
        return pfs_fail(PFS_EACCES, "its credential_source has too many headers");
    json_object_foreach(headers, name, value) {
        lines[n] = pfs_path("%s: %s", name, pfs_json_string(headers, name));
        request.headers[n] = lines[n].s;
        n++;
    }
    return pfs_auth_token_fetch(s, &request, out);
}

/* Read the other provider's token, or the JSON that has it. */
static int read_subject(const struct pfs_auth_search *s, const json_t *source, struct pfs_buf *out)
{
    const char *path = pfs_json_string(source, "file");

    if (*path)
        return pfs_textfile_read(pfs_absolute(path).s, out) ? PFS_EACCES : 0;
    if (*pfs_json_string(source, "url") && !json_object_get(source, "environment_id"))
        return fetch_subject(s, source, out);
    return pfs_fail(PFS_EACCES, "its credential_source must be a file or a URL; pagefs supports "
                                "neither AWS nor a program or a certificate there");
}

static int exchange_subject(const struct pfs_auth_search *s, const json_t *file, const char *scope,
                            const char *subject, struct pfs_auth_keys *keys)
{
    /* clang-format off */
    const char *const form[] = {
        "grant_type", "urn:ietf:params:oauth:grant-type:token-exchange",
        "requested_token_type", "urn:ietf:params:oauth:token-type:access_token",
        "audience", pfs_json_string(file, "audience"),
        "scope", scope,
        "subject_token_type", pfs_json_string(file, "subject_token_type"),
        "subject_token", subject,
        NULL};
    /* clang-format on */
    const struct pfs_token_request request = {.url = pfs_json_string(file, "token_url"),
                                              .form = form};

    if (!*request.url || !*subject)
        return pfs_fail(PFS_EACCES, *subject ? "it has no token_url" : "its source has no token");
    return pfs_auth_token_get(s, &request, keys);
}

static int from_external_account(const struct pfs_auth_search *s, const json_t *file,
                                 const char *scope, struct pfs_auth_keys *keys)
{
    const json_t *source = json_object_get(file, "credential_source");
    const json_t *format = json_object_get(source, "format");
    json_t *doc = NULL;
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, FILE_MAX);
    err = read_subject(s, source, &text);
    if (!err) {
        const char *subject = pfs_textfile_trim((char *)text.data);

        if (strcmp(pfs_json_string(format, "type"), "json") == 0) {
            doc = json_loads(subject, 0, NULL);
            subject = pfs_json_string(doc, pfs_json_string(format, "subject_token_field_name"));
        }
        err = exchange_subject(s, file, scope, subject, keys);
    }
    json_decref(doc);
    pfs_textfile_wipe(&text);
    return err;
}

/* --- files of credentials --------------------------------------------------------------------- */

static int by_type(const struct pfs_auth_search *s, const json_t *file, const char *scope,
                   struct pfs_auth_keys *keys)
{
    const char *type = pfs_json_string(file, "type");

    if (strcmp(type, "service_account") == 0)
        return from_service_account(s, file, scope, keys);
    if (strcmp(type, "authorized_user") == 0)
        return from_user(s, file, keys);
    if (strcmp(type, "external_account") == 0)
        return from_external_account(s, file, scope, keys);
    return pfs_fail(PFS_EACCES,
                    "its type is '%.60s', not service_account, authorized_user, external_account "
                    "or impersonated_service_account",
                    type);
}

/* Get a token of the file's own identity, and with that one a token of a service account. */
static int impersonate(const struct pfs_auth_search *s, const json_t *file, const char *url,
                       struct pfs_auth_keys *keys)
{
    const json_t *source = json_object_get(file, "source_credentials");
    char header[PFS_AUTH_BEARER_MAX + 32];
    const struct pfs_token_request request = {
        .url = url, .json = "{\"scope\": [\"" STORAGE_SCOPE "\"]}", .headers = {header}};
    int err = by_type(s, source ? source : file, ALL_SCOPE, keys);

    if (err)
        return err;
    if (json_array_size(json_object_get(file, "delegates")) > 0)
        return pfs_fail(PFS_EACCES, "pagefs doesn't support delegates");
    snprintf(header, sizeof(header), "Authorization: Bearer %s", keys->token);
    err = pfs_auth_token_get(s, &request, keys);
    explicit_bzero(header, sizeof(header));
    return err;
}

/* Errors: PFS_ENOENT the file isn't required, and isn't there. */
static int from_file(const struct pfs_auth_search *s, const char *path, bool is_required,
                     struct pfs_auth_keys *keys)
{
    const char *account_url;
    struct pfs_buf text;
    json_t *file;
    int err;

    pfs_buf_init(&text, FILE_MAX);
    err = pfs_textfile_read(pfs_absolute(path).s, &text);
    file = err ? NULL : json_loads((const char *)text.data, 0, NULL);
    pfs_textfile_wipe(&text);
    if (err == PFS_ENOENT && !is_required)
        return err;
    if (err)
        return pfs_fail(PFS_EACCES, "Google's credentials cannot be read: %s", pfs_err_message());
    if (!file)
        return pfs_fail(PFS_EACCES, "%s isn't valid JSON", path);
    account_url = pfs_json_string(file, "service_account_impersonation_url");
    if (*account_url)
        err = impersonate(s, file, account_url, keys);
    else
        err = by_type(s, file, STORAGE_SCOPE, keys);
    json_decref(file);
    return err ? pfs_context(err, "%s", path) : 0;
}

/* --- all sources ------------------------------------------------------------------------------ */

/* Each of the values may be NULL. */
static int given(const struct pfs_auth_search *s, const char *where, const char *id,
                 const char *secret, const char *token, const char *path,
                 struct pfs_auth_keys *keys)
{
    int err = pfs_auth_keys_set(where, id, secret, NULL, keys);

    if (err == PFS_ENOENT)
        err = pfs_auth_keys_set_token(where, PFS_AUTH_BEARER, token, keys);
    return err == PFS_ENOENT && path ? from_file(s, path, true, keys) : err;
}

static int from_environment(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *path = pfs_store_variable("GOOGLE_APPLICATION_CREDENTIALS");

    if (path && *path == '{') /* messages would show it */
        return pfs_fail(PFS_EACCES, "$GOOGLE_APPLICATION_CREDENTIALS must be the name of a file, "
                                    "not its content");
    return given(s, "the environment", pfs_store_variable("GS_ACCESS_KEY_ID"),
                 pfs_store_variable("GS_SECRET_ACCESS_KEY"),
                 pfs_store_variable("GOOGLE_OAUTH_ACCESS_TOKEN"), path, keys);
}

static int from_gcloud(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    return from_file(s, pfs_path("%s/" GCLOUD_FILE, pfs_gcloud_dir().s).s, false, keys);
}

/* In a new pod, GKE's server accepts no requests for some seconds. Google's library gives it three
 * attempts of three seconds. Sources: GKE's pages on Workload Identity Federation, and ping() in
 * google/auth/compute_engine/_metadata.py. */
static int from_metadata(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *host = pfs_store_variable("GCE_METADATA_HOST");
    const struct pfs_path url =
        pfs_path("http://%s/computeMetadata/v1/instance/service-accounts/default/token",
                 host ? host : METADATA_HOST);
    const struct pfs_token_request request = {.url = url.s,
                                              .headers = {"Metadata-Flavor: Google"},
                                              .is_metadata = true,
                                              .retry_unreachable_ns = 9 * PFS_NS_PER_S};

    return pfs_auth_token_get(s, &request, keys);
}

int pfs_auth_find_google(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const struct pfs_obj_options *o = s->options;
    const bool was_machine = s->previous && s->previous->origin == PFS_AUTH_MACHINE;
    int err = given(s, "the options", o->access_key_id, o->secret_access_key, o->access_token,
                    o->credentials_file, keys);

    if (err == PFS_ENOENT)
        err = from_environment(s, keys);
    if (err == PFS_ENOENT && !was_machine) /* somebody may have signed in since */
        err = from_gcloud(s, keys);
    if (err != PFS_ENOENT)
        return err;
    err = from_metadata(s, keys);
    keys->origin = PFS_AUTH_MACHINE;
    if (err != PFS_ENOENT && err != PFS_EACCES)
        return err;
    return pfs_fail(PFS_ENOENT,
                    "no keys for Google: set $GOOGLE_APPLICATION_CREDENTIALS, run `gcloud auth "
                    "application-default login`, or give this machine a service account (%s)",
                    pfs_err_message());
}
