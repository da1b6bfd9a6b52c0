#include "tools/cli/clone_options.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "objstore/azure_account.h"

struct setting {
    const char *variable, *option;
    bool is_key;       /* one of several that must come from the same source */
    const char *value; /* NULL: that of the variable */
};

static bool has_option(const char *options, const char *name)
{
    const size_t len = strlen(name);

    for (; *options; options += *options == ',') {
        if (strncmp(options, name, len) == 0 && options[len] == '=')
            return true;
        options += strcspn(options, ",");
    }
    return false;
}

static int add_settings(const struct setting *from, size_t n, char *options, size_t size)
{
    bool keys_named = false; /* don't combine a part of one user's keys with another's */
    size_t len = strlen(options);

    for (size_t i = 0; i < n; i++)
        keys_named |= from[i].is_key && has_option(options, from[i].option);
    for (const struct setting *s = from; s < from + n; s++) {
        const char *value = s->value ? s->value : getenv(s->variable);

        if (!value || !*value || (keys_named && s->is_key) || has_option(options, s->option))
            continue;
        if (strchr(value, ','))
            return pfs_fail(PFS_EINVAL, "$%s contains a comma", s->variable);
        len += (size_t)snprintf(options + len, size - len, "%s%s=%s", len ? "," : "", s->option,
                                value);
        if (len >= size)
            return pfs_fail(PFS_EINVAL, "the options are too long");
    }
    return 0;
}

static int add_amazons(char *options, size_t size)
{
    static const struct setting from[] = {
        {"AWS_ENDPOINT_URL_S3", "endpoint", false, NULL},
        {"AWS_ENDPOINT_URL", "endpoint", false, NULL},
        {"AWS_REGION", "region", false, NULL},
        {"AWS_DEFAULT_REGION", "region", false, NULL},
        {"AWS_PROFILE", "profile", true, NULL},
        {"AWS_ACCESS_KEY_ID", "access_key_id", true, NULL},
        {"AWS_SESSION_TOKEN", "session_token", true, NULL},
        {"AWS_SECRET_ACCESS_KEY", "secret_access_key", true, NULL},
    };

    return add_settings(from, sizeof(from) / sizeof(*from), options, size);
}

static int add_googles(char *options, size_t size)
{
    const struct pfs_path endpoint = pfs_google_named_endpoint();
    const struct setting from[] = {
        {"STORAGE_EMULATOR_HOST", "endpoint", false, endpoint.s},
        {"GS_ACCESS_KEY_ID", "access_key_id", true, NULL},
        {"GS_SECRET_ACCESS_KEY", "secret_access_key", true, NULL},
        {"GOOGLE_OAUTH_ACCESS_TOKEN", "access_token", true, NULL},
        {"GOOGLE_APPLICATION_CREDENTIALS", "credentials_file", true, NULL},
    };

    return add_settings(from, sizeof(from) / sizeof(*from), options, size);
}

static int add_account(const struct pfs_azure_account *a, char *options, size_t size)
{
    /* Without its secret, an identity belongs to this process or machine, not to the mount. */
    const char *identity = getenv("AZURE_CLIENT_SECRET") ? NULL : "";
    const struct setting from[] = {
        {"AZURE_STORAGE_ACCOUNT", "account", false, a->name},
        {"AZURE_STORAGE_SERVICE_ENDPOINT", "endpoint", false, a->endpoint},
        {"AZURE_STORAGE_KEY", "account_key", true, a->key},
        {"AZURE_STORAGE_SAS_TOKEN", "sas_token", true, a->sas},
        {"AZURE_TENANT_ID", "tenant_id", true, identity},
        {"AZURE_CLIENT_ID", "client_id", true, identity},
        {"AZURE_CLIENT_SECRET", "client_secret", true, NULL},
    };

    return add_settings(from, sizeof(from) / sizeof(*from), options, size);
}

/* Azure's portal makes tokens with "spr=https,http". */
static void encode_commas(char *sas, size_t size)
{
    for (char *comma; strlen(sas) + 2 < size && (comma = strchr(sas, ',')) != NULL;) {
        memmove(comma + 2, comma, strlen(comma) + 1);
        memcpy(comma, (const char[]){'%', '2', 'C'}, 3);
    }
}

static int add_azures(const char *url, char *options, size_t size)
{
    struct pfs_azure_account account;
    struct pfs_bucket_url parts;
    struct pfs_obj_options given;
    int err = pfs_bucket_url_parse(url, &parts);

    if (err || (err = pfs_obj_options_parse(options, &given)))
        return err;
    err = pfs_azure_account_find(&given, parts.host, &account);
    if (!err) {
        encode_commas(account.sas, sizeof(account.sas));
        err = add_account(&account, options, size);
    }
    explicit_bzero(&account, sizeof(account));
    pfs_obj_options_release(&given);
    return err;
}

int cmd_clone_add_environment(const char *url, char *options, size_t size)
{
    switch (pfs_cloud_of(url)) {
    case PFS_CLOUD_S3:
        return add_amazons(options, size);
    case PFS_CLOUD_AZURE:
        return add_azures(url, options, size);
    case PFS_CLOUD_GOOGLE:
        return add_googles(options, size);
    case PFS_CLOUD_NONE:
        break;
    }
    return 0;
}

struct pfs_path cmd_clone_full_path(const char *to)
{
    char here[PATH_MAX];

    if (strncmp(to, "file://", 7) != 0 || to[7] == '/')
        return pfs_path("%s", to);
    return getcwd(here, sizeof(here)) ? pfs_path("file://%s/%s", here, to + 7)
                                      : (struct pfs_path){""};
}

int cmd_clone_full_options(const char *options, char *out, size_t size)
{
    static const char *const files[] = {
        "ca=", "key_file=", "passphrase_file=", "credentials_file="};
    char here[PATH_MAX];
    size_t len = 0;

    if (!getcwd(here, sizeof(here)))
        return pfs_fail(PFS_EINVAL, "the current directory was deleted");
    for (out[0] = '\0'; *options && len < size; options += *options == ',') {
        const size_t n = strcspn(options, ",");
        const char *base = "";
        size_t key = 0;

        for (unsigned i = 0; i < sizeof(files) / sizeof(files[0]); i++)
            if (strncmp(options, files[i], strlen(files[i])) == 0)
                key = strlen(files[i]);
        if (key && key < n && options[key] != '/')
            base = here;
        if (*base && strchr(here, ','))
            return pfs_fail(PFS_EINVAL,
                            "the current directory's name has a comma: use absolute paths");
        len += (size_t)snprintf(out + len, size - len, "%s%.*s%s%s%.*s", len ? "," : "", (int)key,
                                options, base, *base ? "/" : "", (int)(n - key), options + key);
        options += n;
    }
    return len < size ? 0 : pfs_fail(PFS_EINVAL, "the options are too long");
}
