#include "objstore/store_variables.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/start_dir.h"
#include "base/user_dir.h"

enum variable_use { SETTING, KEYS };

/* Where a variable's value is of use. */
enum variable_reach {
    HERE, /* it names a file or service of this machine, or expires within hours */
    ANYWHERE,
    WITHOUT_SESSION, /* anywhere, unless the key comes with a session token, which expires */
    WITH_SECRET,     /* without its secret, an identity is only this machine's */
};

static const struct store_variable {
    const char *name;
    enum pfs_cloud cloud;
    enum variable_use use;
    enum variable_reach reach;
} variables[] = {
    {"AWS_ACCESS_KEY_ID", PFS_CLOUD_S3, KEYS, WITHOUT_SESSION},
    {"AWS_SECRET_ACCESS_KEY", PFS_CLOUD_S3, KEYS, WITHOUT_SESSION},
    {"AWS_SESSION_TOKEN", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_REGION", PFS_CLOUD_S3, SETTING, ANYWHERE},
    {"AWS_DEFAULT_REGION", PFS_CLOUD_S3, SETTING, ANYWHERE},
    {"AWS_ENDPOINT_URL", PFS_CLOUD_S3, SETTING, ANYWHERE},
    {"AWS_ENDPOINT_URL_S3", PFS_CLOUD_S3, SETTING, ANYWHERE},
    {"AWS_USE_DUALSTACK_ENDPOINT", PFS_CLOUD_S3, SETTING, ANYWHERE},
    {"AWS_USE_FIPS_ENDPOINT", PFS_CLOUD_S3, SETTING, ANYWHERE},
    {"AWS_PROFILE", PFS_CLOUD_S3, KEYS, HERE},
    {"AWS_DEFAULT_PROFILE", PFS_CLOUD_S3, KEYS, HERE},
    {"AWS_WEB_IDENTITY_TOKEN_FILE", PFS_CLOUD_S3, KEYS, HERE},
    {"AWS_ROLE_ARN", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_ROLE_SESSION_NAME", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_ENDPOINT_URL_STS", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_CA_BUNDLE", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_CONTAINER_CREDENTIALS_FULL_URI", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_CONTAINER_AUTHORIZATION_TOKEN", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_EC2_METADATA_DISABLED", PFS_CLOUD_S3, SETTING, HERE},
    {"AWS_EC2_METADATA_SERVICE_ENDPOINT", PFS_CLOUD_S3, SETTING, HERE},
    {"AZURE_TENANT_ID", PFS_CLOUD_AZURE, SETTING, WITH_SECRET},
    {"AZURE_CLIENT_ID", PFS_CLOUD_AZURE, KEYS, WITH_SECRET},
    {"AZURE_CLIENT_SECRET", PFS_CLOUD_AZURE, KEYS, ANYWHERE},
    {"AZURE_AUTHORITY_HOST", PFS_CLOUD_AZURE, SETTING, ANYWHERE},
    {"AZURE_STORAGE_CONNECTION_STRING", PFS_CLOUD_AZURE, KEYS, ANYWHERE},
    {"AZURE_STORAGE_ACCOUNT", PFS_CLOUD_AZURE, SETTING, ANYWHERE},
    {"AZURE_STORAGE_ACCOUNT_NAME", PFS_CLOUD_AZURE, SETTING, ANYWHERE},
    {"AZURE_STORAGE_KEY", PFS_CLOUD_AZURE, KEYS, ANYWHERE},
    {"AZURE_STORAGE_ACCOUNT_KEY", PFS_CLOUD_AZURE, KEYS, ANYWHERE},
    {"AZURE_STORAGE_SAS_TOKEN", PFS_CLOUD_AZURE, KEYS, ANYWHERE},
    {"AZURE_STORAGE_SERVICE_ENDPOINT", PFS_CLOUD_AZURE, SETTING, ANYWHERE},
    {"AZURE_FEDERATED_TOKEN_FILE", PFS_CLOUD_AZURE, KEYS, HERE},
    {"AZURE_CLIENT_CERTIFICATE_PATH", PFS_CLOUD_AZURE, KEYS, HERE},
    {"AZURE_CONFIG_DIR", PFS_CLOUD_AZURE, SETTING, HERE},
    {"AZURE_POD_IDENTITY_AUTHORITY_HOST", PFS_CLOUD_AZURE, SETTING, HERE},
    {"IDENTITY_ENDPOINT", PFS_CLOUD_AZURE, SETTING, HERE},
    {"IDENTITY_HEADER", PFS_CLOUD_AZURE, SETTING, HERE},
    {"GS_ACCESS_KEY_ID", PFS_CLOUD_GOOGLE, KEYS, ANYWHERE},
    {"GS_SECRET_ACCESS_KEY", PFS_CLOUD_GOOGLE, KEYS, ANYWHERE},
    {"STORAGE_EMULATOR_HOST", PFS_CLOUD_GOOGLE, SETTING, ANYWHERE},
    {"GOOGLE_OAUTH_ACCESS_TOKEN", PFS_CLOUD_GOOGLE, KEYS, HERE},
    {"GOOGLE_APPLICATION_CREDENTIALS", PFS_CLOUD_GOOGLE, KEYS, HERE},
    {"CLOUDSDK_CONFIG", PFS_CLOUD_GOOGLE, SETTING, HERE},
    {"CLOUDSDK_ACTIVE_CONFIG_NAME", PFS_CLOUD_GOOGLE, SETTING, HERE},
    {"CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE", PFS_CLOUD_GOOGLE, SETTING, HERE},
    {"GCE_METADATA_HOST", PFS_CLOUD_GOOGLE, SETTING, HERE},
    {"REQUESTS_CA_BUNDLE", PFS_CLOUD_NONE, SETTING, HERE},
    {"CURL_CA_BUNDLE", PFS_CLOUD_NONE, SETTING, HERE},
    {"HOME", PFS_CLOUD_NONE, SETTING, HERE},
    {0},
};

const char *pfs_store_variable(const char *name)
{
    const struct store_variable *v = variables;
    const char *value = getenv(name);

    while (v->name && strcmp(v->name, name) != 0)
        v++;
    assert(v->name);
    return value && *value ? value : NULL;
}

struct pfs_path pfs_gcloud_dir(void)
{
    const char *dir = pfs_store_variable("CLOUDSDK_CONFIG");

    return pfs_absolute(dir ? dir : pfs_path("%s/.config/gcloud", pfs_user_home().s).s);
}

bool pfs_store_variables_choose_keys(enum pfs_cloud cloud)
{
    for (const struct store_variable *v = variables; v->name; v++)
        if (v->cloud == cloud && v->use == KEYS && pfs_store_variable(v->name))
            return true;
    return false;
}

static bool is_portable(enum variable_reach reach)
{
    if (reach == WITHOUT_SESSION)
        return pfs_store_variable("AWS_SESSION_TOKEN") == NULL;
    if (reach == WITH_SECRET)
        return pfs_store_variable("AZURE_CLIENT_SECRET") != NULL;
    return reach == ANYWHERE;
}

int pfs_store_variables_portable(enum pfs_cloud cloud, pfs_store_variable_cb *cb, void *ctx)
{
    int err = 0;

    for (const struct store_variable *v = variables; v->name && !err; v++) {
        const char *value = pfs_store_variable(v->name);

        if (value && v->cloud == cloud && is_portable(v->reach))
            err = cb(ctx, v->name, value);
    }
    return err;
}
