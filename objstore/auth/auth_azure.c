/* Finds credentials for Azure Blob Storage. Sources, in this order:
 *
 *   1. the options account_key, sas_token and access_token
 *   2. the environment's key or SAS token (azure_account.h), unless the options name an identity
 *   3. an application's secret: client_secret, else $AZURE_CLIENT_SECRET
 *   4. a workload identity, as on AKS: $AZURE_FEDERATED_TOKEN_FILE
 *   5. a managed identity: of App Service and Container Apps, else of the machine
 *   6. the key or SAS token in az's configuration file, unless a client's id is set
 *   7. the user of `az login`, likewise
 *
 * 3, 4, 5 and 7 are in the order of DefaultAzureCredential in Microsoft's @azure/identity.
 *
 * A key or SAS token belongs to the account and not to a user. So once the key or token from source
 * 1 or 2 is refused, a running volume may use source 6 instead. */
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "objstore/auth/auth_keys.h"
#include "objstore/auth/auth_process.h"
#include "objstore/auth/auth_remote.h"
#include "objstore/auth/auth_token.h"
#include "objstore/auth/azure_account.h"
#include "objstore/auth/sign.h"
#include "objstore/cloud/endpoint_text.h"
#include "objstore/store_variables.h"

#define AUTHORITY "https://login.microsoftonline.com"
#define METADATA  "http://169.254.169.254"
#define SCOPE     "https://storage.azure.com/.default"
#define RESOURCE  "https%3A%2F%2Fstorage.azure.com%2F"

static const char *setting(const char *option, const char *variable)
{
    return option ? option : pfs_store_variable(variable);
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

static int from_cli_file(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *account = s->options->account;
    struct pfs_azure_account a;
    int err = pfs_azure_account_saved(account, &a);

    if (!err && !*a.key && !*a.sas)
        err = pfs_fail(PFS_ENOENT, "az's configuration has no key for it");
    if (!err)
        err = given("az's configuration", account, *a.key ? a.key : NULL, a.sas, keys);
    explicit_bzero(&a, sizeof(a));
    return err;
}

/* Source: AzureCliCredential in @azure/identity, which also avoids the caller's directory. */
static int from_cli_login(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *tenant = setting(s->options->tenant_id, "AZURE_TENANT_ID");
    const uint64_t asked_ns = pfs_wall_ns();
    struct pfs_child az = {.args = PFS_ARGS("az", "account", "get-access-token", "--output", "json",
                                            "--resource", "https://storage.azure.com",
                                            tenant ? "--tenant" : NULL, tenant),
                           .dir = "/",
                           .deadline_ns = s->deadline_ns};
    int err = pfs_auth_run(&az);

    if (!err && pfs_auth_token_parse(az.out_text, asked_ns, keys))
        err = PFS_EACCES; /* asking again wouldn't help */
    pfs_child_release(&az);
    return err ? pfs_context(err, "az account get-access-token") : 0;
}

/* Ask Microsoft Entra ID for a token, with an application's secret or else an assertion. */
static int sign_in(const struct pfs_auth_search *s, const char *secret, const char *assertion,
                   struct pfs_auth_keys *keys)
{
    const char *tenant = setting(s->options->tenant_id, "AZURE_TENANT_ID");
    const char *client = setting(s->options->client_id, "AZURE_CLIENT_ID");
    const char *variable = pfs_store_variable("AZURE_AUTHORITY_HOST");
    const char *authority = variable ? variable : AUTHORITY;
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
    url = pfs_path("%s%s/%s/oauth2/v2.0/token", strstr(authority, "://") ? "" : "https://",
                   pfs_endpoint_trim(authority).s, tenant);
    return pfs_auth_token_get(s, &(struct pfs_token_request){.url = url.s, .form = form}, keys);
}

/* The file is read each time, since Kubernetes replaces its token. */
static int from_application(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *secret = setting(s->options->client_secret, "AZURE_CLIENT_SECRET");
    const char *file = pfs_store_variable("AZURE_FEDERATED_TOKEN_FILE");
    char assertion[PFS_AUTH_BEARER_MAX];
    int err;

    if (secret)
        return sign_in(s, secret, NULL, keys);
    if (pfs_store_variable("AZURE_CLIENT_CERTIFICATE_PATH"))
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

/* Microsoft's library repeats a request that gets 404 five times, after pauses that double from
 * 0.8 s. Source: imdsRetryPolicy and ManagedIdentityCredential in @azure/identity. */
static int from_managed_identity(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const char *client = setting(s->options->client_id, "AZURE_CLIENT_ID");
    const char *service = pfs_store_variable("IDENTITY_ENDPOINT");
    const char *password = pfs_store_variable("IDENTITY_HEADER");
    const char *metadata = pfs_store_variable("AZURE_POD_IDENTITY_AUTHORITY_HOST");
    struct pfs_path url, header = {"Metadata: true"};
    const struct pfs_token_request request = {.url = url.s,
                                              .headers = {header.s},
                                              .is_metadata = true,
                                              .retry_not_found_ns = 25 * PFS_NS_PER_S};
    char encoded[256];

    if (pfs_sign_encode(client ? client : "", 0, encoded, sizeof(encoded)))
        return pfs_fail(PFS_EACCES, "the client's id is too long");
    if (service && password) {
        url = pfs_path("%s?api-version=2019-08-01", service);
        header = pfs_path("X-IDENTITY-HEADER: %s", password);
    } else {
        url = pfs_path("%s/metadata/identity/oauth2/token?api-version=2018-02-01",
                       pfs_endpoint_trim(metadata ? metadata : METADATA).s);
    }
    url = pfs_path("%s&resource=%s%s%s", url.s, RESOURCE, client ? "&client_id=" : "", encoded);
    return pfs_auth_token_get(s, &request, keys);
}

/* Sources 5 to 7. One that refuses isn't set up for us; one that fails otherwise ends the
 * search. */
static int from_defaults(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    static pfs_auth_find *const sources[] = {[PFS_AUTH_MACHINE] = from_managed_identity,
                                             [PFS_AUTH_CLI_FILE] = from_cli_file,
                                             [PFS_AUTH_CLI_LOGIN] = from_cli_login};
    const bool names_client = setting(s->options->client_id, "AZURE_CLIENT_ID") != NULL;
    enum pfs_auth_origin first = PFS_AUTH_MACHINE, last = PFS_AUTH_CLI_LOGIN;
    struct pfs_path reasons = {""};

    if (names_client)
        last = first;
    else if (s->previous && s->previous->origin != PFS_AUTH_CONFIGURED)
        first = last = s->previous->origin;
    for (enum pfs_auth_origin origin = first; origin <= last; origin++) {
        const int err = sources[origin](s, keys);

        keys->origin = origin;
        if (err != PFS_ENOENT && err != PFS_EACCES)
            return err;
        reasons = pfs_path("%s%s%.400s", reasons.s, *reasons.s ? "; " : "", pfs_err_message());
    }
    return pfs_fail(PFS_ENOENT,
                    "no keys for Azure: set $AZURE_STORAGE_KEY, $AZURE_STORAGE_SAS_TOKEN or "
                    "$AZURE_STORAGE_CONNECTION_STRING for this account, run `az login`%s, or give "
                    "this machine an "
                    "identity (%s)",
                    names_client ? " and unset the client's id" : "", reasons.s);
}

/* If the file's key is the one that was refused, the given key gets another try. */
static void replace_refused(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    struct pfs_auth_keys saved;

    if (from_cli_file(s, &saved) == 0 && !pfs_auth_keys_equal(&saved, s->previous)) {
        pfs_log_info("objstore", "Azure has refused the key: trying that in az's configuration");
        *keys = saved;
    }
    explicit_bzero(&saved, sizeof(saved));
}

int pfs_auth_find_azure(const struct pfs_auth_search *s, struct pfs_auth_keys *keys)
{
    const struct pfs_obj_options *o = s->options;
    int err = given("the options", o->account, o->account_key, o->sas_token, keys);

    if (err == PFS_ENOENT && o->access_token)
        return pfs_auth_keys_set_token("the options", PFS_AUTH_BEARER, o->access_token, keys);
    if (err == PFS_ENOENT && !o->tenant_id && !o->client_id && !o->client_secret)
        err = from_environment(o, keys);
    if (!err && s->may_replace)
        replace_refused(s, keys);
    if (err == PFS_ENOENT)
        err = from_application(s, keys);
    return err == PFS_ENOENT ? from_defaults(s, keys) : err;
}
