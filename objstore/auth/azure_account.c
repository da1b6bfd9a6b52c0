#include "objstore/auth/azure_account.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "base/start_dir.h"
#include "base/textfile.h"
#include "base/user_dir.h"
#include "objstore/auth/aws_config.h"
#include "objstore/bucket_url.h"
#include "objstore/store_variables.h"

#define CONNECTION_STRING "AZURE_STORAGE_CONNECTION_STRING"
#define CONFIG_MAX        ((size_t)1 << 20)

/* What UseDevelopmentStorage=true stands for. Every emulator has this key, which is public.
 * Source: DevelopmentConnectionString in Microsoft's @azure/storage-blob. */
static const char emulator[] =
    "BlobEndpoint=http://127.0.0.1:10000/devstoreaccount1;AccountName=devstoreaccount1;AccountKey="
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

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

static int expand_emulator(const char **connection)
{
    size_t len;
    const char *value = find_setting(*connection, "UseDevelopmentStorage", &len);

    if (!value || len != strlen("true") || strncasecmp(value, "true", len) != 0)
        return 0;
    if (find_setting(*connection, "DevelopmentStorageProxyUri", &len))
        return pfs_fail(PFS_EINVAL,
                        "pagefs doesn't support DevelopmentStorageProxyUri: give the emulator's "
                        "AccountName, AccountKey and BlobEndpoint in the connection string");
    *connection = emulator;
    return 0;
}

/* In az's file, $AZURE_STORAGE_SAS_TOKEN is `sas_token` in the section [storage], and so on. */
static const char *look_up(const struct pfs_aws_section *file, const char *variable)
{
    struct pfs_path key = pfs_path("%s", variable + strlen("AZURE_STORAGE_"));
    const char *value;

    if (!file)
        return pfs_store_variable(variable);
    for (char *c = key.s; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    value = pfs_aws_section_get(file, key.s);
    return value && *value ? value : NULL;
}

/* Read that section or, if it is NULL, the environment. Azure's CLI uses the first variable of each
 * row, and many libraries use the second. */
static int read_settings(const struct pfs_aws_section *file, struct environment *e)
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
    const char *connection = look_up(file, CONNECTION_STRING);

    if (connection && expand_emulator(&connection))
        return PFS_EINVAL;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        /* The variables' keys may belong to another account than the connection string's. */
        const bool may_ask_variables = !connection || rows[i].value == a->endpoint;
        const char *source = CONNECTION_STRING;
        size_t len = 0;
        const char *value = connection ? find_setting(connection, rows[i].setting, &len) : NULL;

        for (unsigned k = 0; k < 2 && !value && may_ask_variables && rows[i].variables[k]; k++) {
            source = rows[i].variables[k];
            value = look_up(file, source);
            len = value ? strlen(value) : 0;
        }
        if (len >= rows[i].size)
            return pfs_fail(PFS_EINVAL, "$%s: a value is too long", source);
        snprintf(rows[i].value, rows[i].size, "%.*s", (int)len, value ? value : "");
    }
    return 0;
}

/* Sources: azure/cli/core/_environment.py for the file's name. knack/config.py reads it with
 * Python's ConfigParser, in which "%%" stands for '%'. */
static int read_cli_file(struct environment *e)
{
    const char *dir = pfs_store_variable("AZURE_CONFIG_DIR");
    const struct pfs_path path =
        dir ? pfs_path("%s/config", dir) : pfs_path("%s/.azure/config", pfs_user_home().s);
    struct pfs_aws_section section = {0};
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, CONFIG_MAX);
    err = pfs_textfile_read(pfs_absolute(path.s).s, &text);
    if (!err)
        err = pfs_aws_section_parse(path.s, (const char *)text.data, "", "storage", &section);
    if (!err && read_settings(&section, e))
        err = pfs_context(PFS_EINVAL, "%s", path.s);
    for (char *c = e->account.sas; (c = strstr(c, "%%")) != NULL; c++)
        memmove(c, c + 1, strlen(c));
    pfs_aws_section_release(&section);
    pfs_textfile_wipe(&text);
    return err == PFS_ENOENT || err == PFS_ENOTDIR ? 0 : err;
}

/* Where an endpoint names its account: Azure's in the host, an emulator's in the path. *len is 0 if
 * it doesn't. */
static const char *find_account(const char *endpoint, int *len)
{
    const char *scheme_end = strstr(endpoint, "://");
    const char *host = scheme_end ? scheme_end + 3 : endpoint;
    const char *path = host + strcspn(host, "/");

    if (*path && path[1]) {
        *len = (int)strcspn(path + 1, "/?");
        return path + 1;
    }
    *len = strstr(host, ".blob.") ? (int)strcspn(host, ".") : 0;
    return host;
}

static struct pfs_path account_in(const char *endpoint)
{
    int len;
    const char *name = find_account(endpoint, &len);

    return pfs_path("%.*s", len, name);
}

static struct pfs_path account_of(const struct pfs_azure_account *a)
{
    return *a->name ? pfs_path("%s", a->name) : account_in(a->endpoint);
}

/* The length of a name without "-secondary". */
static size_t primary_len(const char *name)
{
    const char *suffix = strrchr(name, '-');

    return suffix && strcmp(suffix, PFS_AZURE_SECONDARY) == 0 ? (size_t)(suffix - name)
                                                              : strlen(name);
}

static bool is_same_account(const char *a, const char *b)
{
    return primary_len(a) == primary_len(b) && strncmp(a, b, primary_len(a)) == 0;
}

/* Turn an account's endpoint into that of the region which `name` means. */
static struct pfs_path in_region_of(const char *name, const char *endpoint)
{
    int len;
    const char *at = find_account(endpoint, &len);

    if (!is_same_account(name, account_in(endpoint).s))
        return pfs_path("%s", endpoint);
    return pfs_path("%.*s%s%s", (int)(at - endpoint), endpoint, name, at + len);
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
    const struct pfs_path known = account_of(a);
    struct pfs_path name = account_in(host);

    if (*name.s && o->account && !is_same_account(name.s, o->account))
        return pfs_fail(PFS_EINVAL, "account=%s: the URL names account %s", o->account, name.s);
    if (!*name.s && o->account)
        name = pfs_path("%s", o->account);
    if (!*name.s && o->endpoint)
        name = account_in(o->endpoint);
    if (!*name.s)
        name = known;
    if (*known.s && !is_same_account(known.s, name.s))
        explicit_bzero(e, sizeof(*e));
    if (strlen(name.s) >= sizeof(a->name) ||
        strspn(name.s, "abcdefghijklmnopqrstuvwxyz0123456789") != primary_len(name.s))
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
    if (*host || a->name[primary_len(a->name)]) /* a plain name leaves the region open */
        usual = in_region_of(a->name, usual.s);
    if (o->endpoint)
        chosen = pfs_path("%s", o->endpoint);
    else
        chosen = *host && !*a->endpoint ? pfs_path("https://%s", host) : usual;
    if (!*chosen.s)
        return pfs_fail(PFS_ENOENT, "which storage account has this container? Give account= (for "
                                    "a mount: store_account=), or set $AZURE_STORAGE_ACCOUNT");
    if (strlen(chosen.s) >= sizeof(a->endpoint))
        return pfs_fail(PFS_EINVAL, "the endpoint is too long");
    /* An identity's token is valid for both accounts, so Azure wouldn't object. */
    if (is_azures(chosen.s) && !is_same_account(a->name, account_in(chosen.s).s))
        return pfs_fail(PFS_EINVAL,
                        "the storage account is %s, but the endpoint is that of %s: correct or "
                        "remove one of the two",
                        a->name, account_in(chosen.s).s);
    usual = in_region_of(account_in(chosen.s).s, usual.s);
    a->takes_tokens = is_azures(chosen.s) || strcmp(chosen.s, usual.s) == 0;
    a->name[primary_len(a->name)] = '\0';
    strcpy(a->endpoint, chosen.s);
    return 0;
}

/* The file's keys have their own turn in the search (auth_azure.c). */
static int take_saved_account(struct environment *e)
{
    struct environment saved = {.scheme = ""};
    const int err = read_cli_file(&saved);

    memcpy(saved.account.key, e->account.key, sizeof(saved.account.key));
    memcpy(saved.account.sas, e->account.sas, sizeof(saved.account.sas));
    *e = saved;
    explicit_bzero(&saved, sizeof(saved));
    return err;
}

int pfs_azure_account_saved(const char *name, struct pfs_azure_account *out)
{
    struct environment e = {.scheme = ""};
    const int err = read_cli_file(&e);
    const struct pfs_path owner = account_of(&e.account);

    if (*owner.s && !is_same_account(owner.s, name ? name : ""))
        explicit_bzero(&e, sizeof(e));
    *out = e.account;
    explicit_bzero(&e, sizeof(e));
    return err;
}

int pfs_azure_account_find(const struct pfs_obj_options *options, const char *host,
                           struct pfs_azure_account *out)
{
    struct environment e = {.scheme = ""};
    const bool is_given = *host || options->account || options->endpoint;
    int err = read_settings(NULL, &e);

    if (!err && !is_given && !*e.account.name && !*e.account.endpoint)
        err = take_saved_account(&e);
    if (!err)
        err = choose_name(options, host, &e);
    if (!err)
        err = choose_endpoint(options, host, &e);
    *out = e.account;
    explicit_bzero(&e, sizeof(e));
    return err;
}
