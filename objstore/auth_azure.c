/* Finds keys for Azure. Sources, in this order:
 *
 *   1. the options account_key and sas_token
 *   2. the environment's key or SAS token (azure_account.h), unless the options name an identity
 *   3. an application's secret: client_secret, else $AZURE_CLIENT_SECRET
 *   4. a workload identity, as on AKS: $AZURE_FEDERATED_TOKEN_FILE
 *   5. a managed identity: of App Service and Container Apps, else of the machine */
#include <string.h>

#include "base/path.h"
#include "objstore/auth_keys.h"
#include "objstore/auth_remote.h"
#include "objstore/auth_token.h"
#include "objstore/aws_config.h"
#include "objstore/azure_account.h"
#include "objstore/sign.h"

#define AUTHORITY "https://login.microsoftonline.com"
#define METADATA  "http://169.254.169.254"
#define SCOPE     "https://storage.azure.com/.default"
#define RESOURCE  "https%3A%2F%2Fstorage.azure.com%2F"

static const char *setting(const char *option, const char *variable)
{
    return option ? option : pfs_aws_variable(variable);
}

/* key and sas may be NULL. */
static int given(const char *where, const char *account, const char *key, const char *sas,
                 struct pfs_auth_keys *keys)
{
    if (key && !account)
        return pfs_fail(PFS_EACCES, "%s: a key needs its account: set $AZURE_STORAGE_ACCOUNT",
                        where);
    if (key)
        return pfs_auth_keys_set(where, account, key, NULL, keys);
    return pfs_auth_keys_set_token(where, PFS_AUTH_SAS, sas && *sas == '?' ? sas + 1 : sas, keys);
}

static int from_environment(const struct pfs_obj_options *o, struct pfs_auth_keys *keys)
{
    struct pfs_azure_account a;
    int err = pfs_azure_account_find(o, "", &a);

    if (!err)
        err = given("the environment", o->account, *a.key ? a.key : NULL, *a.sas ? a.sas : NULL,
                    keys);
    explicit_bzero(&a, sizeof(a));
    return err;
}

/* Ask Microsoft Entra ID for a token, with an application's secret or else an assertion. */
static int sign_in(const struct pfs_auth_search *s, const char *secret, const char *assertion,
                   struct pfs_auth_keys *keys)
{
    const char *tenant = setting(s->options->tenant_id, "AZURE_TENANT_ID");
    const char *client = setting(s->options->client_id, "AZURE_CLIENT_ID");
    const char *variable = pfs_aws_variable("AZURE_AUTHORITY_HOST");
    const char *authority = variable ? variable : AUTHORITY;
    const size_t len = strlen(authority);
    /* clang-format off */
    const char *const form[] = {
        "grant_type", "client_credentials",
        "scope", SCOPE,
        "client_id", client,
        secret ? "client_secret" : "client_assertion", secret ? secret : assertion,
        secret ? NULL : "client_assertion_type",
        "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
        NULL};
    /* clang-format on */
    struct pfs_path url;

    if (!tenant || !client)
        return pfs_fail(PFS_EACCES, "%s needs $AZURE_TENANT_ID and $AZURE_CLIENT_ID",
                        secret ? "a client secret" : "$AZURE_FEDERATED_TOKEN_FILE");
    url = pfs_path("%s%s%s%s/oauth2/v2.0/token", strstr(authority, "://") ? "" : "https://",
                   authority, authority[len - 1] == '/' ? "" : "/", tenant);
    return pfs_auth_token_get(s, &(struct pfs_token_request){.url = url.s, .form = form}, keys);
}

/* The file is read each time, since Kubernetes replaces its token. */
static int from_application(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *secret = setting(s->options->client_secret, "AZURE_CLIENT_SECRET");
    const char *file = pfs_aws_variable("AZURE_FEDERATED_TOKEN_FILE");
    char assertion[PFS_AUTH_BEARER_MAX];
    int err;

    if (secret)
        return sign_in(s, secret, NULL, keys);
    if (pfs_aws_variable("AZURE_CLIENT_CERTIFICATE_PATH"))
        return pfs_fail(PFS_EACCES, "pagefs can't sign in with $AZURE_CLIENT_CERTIFICATE_PATH: use "
                                    "a client secret, or a workload or managed identity");
    if (!file)
        return PFS_ENOENT;
    err = pfs_auth_read_token(file, assertion, sizeof(assertion));
    if (!err)
        err = sign_in(s, NULL, assertion, keys);
    explicit_bzero(assertion, sizeof(assertion));
    return err;
}

static int from_managed_identity(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *client = setting(s->options->client_id, "AZURE_CLIENT_ID");
    const char *service = pfs_aws_variable("IDENTITY_ENDPOINT");
    const char *password = pfs_aws_variable("IDENTITY_HEADER");
    const char *metadata = pfs_aws_variable("AZURE_POD_IDENTITY_AUTHORITY_HOST");
    struct pfs_path url, header = {"Metadata: true"};
    const struct pfs_token_request request = {
        .url = url.s, .headers = {header.s}, .is_metadata = true};
    char encoded[256];

    if (pfs_sign_encode(client ? client : "", 0, encoded, sizeof(encoded)))
        return pfs_fail(PFS_EACCES, "the client's id is too long");
    if (service && password) {
        url = pfs_path("%s?api-version=2019-08-01", service);
        header = pfs_path("X-IDENTITY-HEADER: %s", password);
    } else {
        url = pfs_path("%s/metadata/identity/oauth2/token?api-version=2018-02-01",
                       metadata ? metadata : METADATA);
    }
    url = pfs_path("%s&resource=%s%s%s", url.s, RESOURCE, client ? "&client_id=" : "", encoded);
    return pfs_auth_token_get(s, &request, keys);
}

int pfs_auth_find_azure(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const struct pfs_obj_options *o = s->options;
    int err = given("the options", o->account, o->account_key, o->sas_token, keys);

    if (err == PFS_ENOENT && !o->tenant_id && !o->client_id && !o->client_secret)
        err = from_environment(o, keys);
    if (err == PFS_ENOENT)
        err = from_application(s, keys);
    if (err != PFS_ENOENT)
        return err;
    err = from_managed_identity(s, keys);
    if (err != PFS_ENOENT && err != PFS_EACCES)
        return err;
    return pfs_fail(PFS_ENOENT,
                    "no keys for Azure: set $AZURE_STORAGE_KEY, $AZURE_STORAGE_SAS_TOKEN or "
                    "$AZURE_STORAGE_CONNECTION_STRING for this account, or give this machine an "
                    "identity (%s)",
                    pfs_err_message());
}
