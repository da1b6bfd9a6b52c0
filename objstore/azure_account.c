#include "objstore/azure_account.h"

#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "objstore/aws_config.h"
#include "objstore/bucket_url.h"

#define CONNECTION_STRING "AZURE_STORAGE_CONNECTION_STRING"

struct environment {
    struct pfs_azure_account account;
    char scheme[8], domain[64];
};

/* The value of a setting in a connection string, "Name=value;Name=value", or NULL. */
static const char *find_setting(const char *text, const char *name, size_t *len)
{
    const size_t name_len = strlen(name);

    while (*(text += strspn(text, "; \n"))) {
        const size_t all = strcspn(text, ";\r\n");

        if (strncasecmp(text, name, name_len) == 0 && text[name_len] == '=') {
            *len = all - name_len - 1;
            return text + name_len + 1;
        }
        text += all ? all : 1;
    }
    return NULL;
}

/* Azure's CLI uses the first variable of each row, and many libraries use the second. */
static int read_environment(struct environment *e)
{
    struct pfs_azure_account *a = &e->account;
    const struct {
        const char *setting, *variables[2];
        char *value;
        size_t size;
    } rows[] = {
        {"AccountName",
         {"AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"},
         a->name,
         sizeof(a->name)},
        {"AccountKey", {"AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"}, a->key, sizeof(a->key)},
        {"SharedAccessSignature", {"AZURE_STORAGE_SAS_TOKEN"}, a->sas, sizeof(a->sas)},
        {"BlobEndpoint", {"AZURE_STORAGE_SERVICE_ENDPOINT"}, a->endpoint, sizeof(a->endpoint)},
        {"DefaultEndpointsProtocol", {NULL}, e->scheme, sizeof(e->scheme)},
        {"EndpointSuffix", {NULL}, e->domain, sizeof(e->domain)},
    };
    const char *connection = pfs_aws_variable(CONNECTION_STRING);

    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        /* The variables' keys may belong to another account than the connection string's. */
        const bool may_ask_variables = !connection || rows[i].value == a->endpoint;
        const char *source = CONNECTION_STRING;
        size_t len = 0;
        const char *value = connection ? find_setting(connection, rows[i].setting, &len) : NULL;

        for (unsigned k = 0; k < 2 && !value && may_ask_variables && rows[i].variables[k]; k++) {
            source = rows[i].variables[k];
            value = pfs_aws_variable(source);
            len = value ? strlen(value) : 0;
        }
        if (len >= rows[i].size)
            return pfs_fail(PFS_EINVAL, "$%s: a value is too long", source);
        snprintf(rows[i].value, rows[i].size, "%.*s", (int)len, value ? value : "");
    }
    return 0;
}

/* The account that an endpoint names, or "": Azure has it in the host, emulators in the path. */
static struct pfs_path account_in(const char *endpoint)
{
    const char *scheme_end = strstr(endpoint, "://");
    const char *host = scheme_end ? scheme_end + 3 : endpoint;
    const char *path = host + strcspn(host, "/");

    if (*path && path[1])
        return pfs_path("%.*s", (int)strcspn(path + 1, "/?"), path + 1);
    return pfs_path("%.*s", strstr(host, ".blob.") ? (int)strcspn(host, ".") : 0, host);
}

static bool is_azures(const char *endpoint)
{
    static const char *const domains[] = {".blob.core.windows.net", ".blob.storage.azure.net",
                                          ".blob.core.usgovcloudapi.net",
                                          ".blob.core.chinacloudapi.cn"};

    for (size_t i = 0; i < sizeof(domains) / sizeof(*domains); i++)
        if (pfs_endpoint_is_in(endpoint, domains[i]))
            return true;
    return false;
}

static int choose_name(const struct pfs_obj_options *o, const char *host, struct environment *e)
{
    const struct pfs_azure_account *a = &e->account;
    const struct pfs_path known = *a->name ? pfs_path("%s", a->name) : account_in(a->endpoint);
    struct pfs_path name = account_in(host);

    if (*name.s && o->account && strcmp(name.s, o->account) != 0)
        return pfs_fail(PFS_EINVAL, "account=%s: the URL names account %s", o->account, name.s);
    if (!*name.s && o->account)
        name = pfs_path("%s", o->account);
    if (!*name.s && o->endpoint)
        name = account_in(o->endpoint);
    if (!*name.s)
        name = known;
    if (*known.s && strcmp(known.s, name.s) != 0)
        explicit_bzero(e, sizeof(*e));
    if (strlen(name.s) >= sizeof(a->name) ||
        name.s[strspn(name.s, "abcdefghijklmnopqrstuvwxyz0123456789")])
        return pfs_fail(PFS_EINVAL, "a storage account's name has only small letters and digits");
    strcpy(e->account.name, name.s);
    return 0;
}

static int choose_endpoint(const struct pfs_obj_options *o, const char *host, struct environment *e)
{
    struct pfs_azure_account *a = &e->account;
    struct pfs_path usual = pfs_path("%s", a->endpoint), chosen;

    if (!*usual.s && *a->name)
        usual = pfs_path("%s://%s.blob.%s", *e->scheme ? e->scheme : "https", a->name,
                         *e->domain ? e->domain : "core.windows.net");
    if (o->endpoint)
        chosen = pfs_path("%s", o->endpoint);
    else
        chosen = *host && !*a->endpoint ? pfs_path("https://%s", host) : usual;
    if (!*chosen.s)
        return pfs_fail(PFS_EINVAL, "which storage account has this container? Give account= (for "
                                    "a mount: store_account=), or set $AZURE_STORAGE_ACCOUNT");
    if (strlen(chosen.s) >= sizeof(a->endpoint))
        return pfs_fail(PFS_EINVAL, "the endpoint is too long");
    a->takes_tokens = is_azures(chosen.s) || strcmp(chosen.s, usual.s) == 0;
    strcpy(a->endpoint, chosen.s);
    return 0;
}

int pfs_azure_account_find(const struct pfs_obj_options *options, const char *host,
                           struct pfs_azure_account *out)
{
    struct environment e = {.scheme = ""};
    int err = read_environment(&e);

    if (!err)
        err = choose_name(options, host, &e);
    if (!err)
        err = choose_endpoint(options, host, &e);
    *out = e.account;
    explicit_bzero(&e, sizeof(e));
    return err;
}
