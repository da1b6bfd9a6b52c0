#include "objstore/store_options.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/start_dir.h"
#include "base/timetext.h"
#include "objstore/option_files.h"

#define S3     (1u << PFS_CLOUD_S3)
#define AZURE  (1u << PFS_CLOUD_AZURE)
#define GOOGLE (1u << PFS_CLOUD_GOOGLE)
#define ALL    (S3 | AZURE | GOOGLE)

static const struct {
    const char *key;
    size_t at;
    unsigned clouds;
    bool is_secret;
} keys[] = {
    {"endpoint", offsetof(struct pfs_obj_options, endpoint), ALL, false},
    {"region", offsetof(struct pfs_obj_options, region), S3, false},
    {"profile", offsetof(struct pfs_obj_options, profile), S3, false},
    {"access_key_id", offsetof(struct pfs_obj_options, access_key_id), S3 | GOOGLE, true},
    {"secret_access_key", offsetof(struct pfs_obj_options, secret_access_key), S3 | GOOGLE, true},
    {"session_token", offsetof(struct pfs_obj_options, session_token), S3, true},
    {"account", offsetof(struct pfs_obj_options, account), AZURE, false},
    {"account_key", offsetof(struct pfs_obj_options, account_key), AZURE, true},
    {"sas_token", offsetof(struct pfs_obj_options, sas_token), AZURE, true},
    {"tenant_id", offsetof(struct pfs_obj_options, tenant_id), AZURE, false},
    {"client_id", offsetof(struct pfs_obj_options, client_id), AZURE, false},
    {"client_secret", offsetof(struct pfs_obj_options, client_secret), AZURE, true},
    {"access_token", offsetof(struct pfs_obj_options, access_token), AZURE | GOOGLE, true},
    {"credentials_file", offsetof(struct pfs_obj_options, credentials_file), GOOGLE, false},
    {"sse", offsetof(struct pfs_obj_options, sse), S3, false},
    {"sse_kms_key_id", offsetof(struct pfs_obj_options, sse_kms_key_id), ALL, false},
    {"storage_class", offsetof(struct pfs_obj_options, storage_class), ALL, false},
    {"ca", offsetof(struct pfs_obj_options, ca), ALL, false},
    {"style", offsetof(struct pfs_obj_options, style), S3, false},
    {"key_file", offsetof(struct pfs_obj_options, key_file), ALL, false},
    {"passphrase_file", offsetof(struct pfs_obj_options, passphrase_file), ALL, false},
};

#define N_KEYS (sizeof(keys) / sizeof(keys[0]))

static char **place(struct pfs_obj_options *o, size_t i)
{
    return (char **)(void *)((char *)o + keys[i].at);
}

static const char *value_of(const struct pfs_obj_options *o, size_t i)
{
    return *(char *const *)(const void *)((const char *)o + keys[i].at);
}

static int unknown(const char *key)
{
    char all[512] = "";
    size_t len = 0;

    if (strncmp(key, "store_", 6) == 0)
        return pfs_fail(PFS_EINVAL, "'%s' is an option of a mount; here, use '%s'", key, key + 6);
    /* Blanks aren't ignored: secrets are recognized by the names of their options, to keep them out
     * of logs and output. */
    if (strpbrk(key, " \t\r\n"))
        return pfs_fail(PFS_EINVAL, "'%s=': store options must not have blanks around them", key);
    if (strchr(key, '&'))
        return pfs_fail(PFS_EINVAL, "a comma ends an option: in a SAS token, write it as %%2C");
    for (size_t i = 0; i < N_KEYS; i++)
        len += (size_t)snprintf(all + len, sizeof(all) - len, "%s=, ", keys[i].key);
    return pfs_fail(PFS_EINVAL,
                    "'%s' is not an option of an object store; options are %sas_of=, timeout=, "
                    "max_send=, max_receive=",
                    key, all);
}

static int set_speed(const char *key, const char *value, uint64_t *out)
{
    uint64_t speed;

    if (pfs_size_parse(value, PFS_MIB, &speed) || speed < PFS_MIB || speed > PFS_MIB << 20)
        return pfs_fail(
            PFS_EINVAL,
            "%s=%s: must be a number of MiB per second, or an amount such as 50M or 1GB", key,
            value);
    *out = speed;
    return 0;
}

static int set_time(const char *value, uint64_t *out)
{
    int err = pfs_time_parse(value, out);

    if (!err && *out == 0)
        err = pfs_fail(PFS_EINVAL, "no store is that old");
    return err ? pfs_context(err, "as_of=%s", value) : 0;
}

static int set(struct pfs_obj_options *o, const char *key, const char *value)
{
    size_t i = 0;
    char **at;

    if (strcmp(key, "max_send") == 0)
        return set_speed(key, value, &o->max_send);
    if (strcmp(key, "max_receive") == 0)
        return set_speed(key, value, &o->max_receive);
    if (strcmp(key, "as_of") == 0)
        return set_time(value, &o->as_of_ns);

    if (strcmp(key, "timeout") == 0) {
        int err = pfs_duration_parse(value, 0, &o->timeout_ns);

        if (!err && o->timeout_ns == 0)
            err = pfs_fail(PFS_EINVAL, "a timeout must not be 0");
        return err ? pfs_context(err, "timeout=%s", value) : 0;
    }
    while (i < N_KEYS && strcmp(keys[i].key, key) != 0)
        i++;
    if (i == N_KEYS)
        return unknown(key);
    if (!*value)
        return pfs_fail(PFS_EINVAL, "%s= has no value", key);
    if (strcmp(key, "style") == 0 && strcmp(value, "path") != 0 && strcmp(value, "virtual") != 0)
        return pfs_fail(PFS_EINVAL, "style=%s: must be path or virtual", value);
    at = place(o, i);
    free(*at);
    *at = strdup(pfs_obj_option_names_file(key, value) ? pfs_absolute(value).s : value);
    return *at ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_obj_options_parse(const char *text, struct pfs_obj_options *out)
{
    char *copy, *save = NULL;
    int err = 0;

    memset(out, 0, sizeof(*out));
    if (!text)
        return 0;
    copy = strdup(text);
    if (!copy)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (char *item = strtok_r(copy, ",", &save); item && !err; item = strtok_r(NULL, ",", &save)) {
        char *value = strchr(item, '=');

        if (!value)
            err =
                pfs_fail(PFS_EINVAL, "'%s': an option of an object store must be KEY=VALUE", item);
        else
            *value++ = '\0';
        if (!err)
            err = set(out, item, value);
    }
    free(copy);
    if (!err && out->key_file && out->passphrase_file)
        err = pfs_fail(PFS_EINVAL, "key_file= and passphrase_file=: only one of them can be given");
    if (err)
        pfs_obj_options_release(out);
    return err;
}

void pfs_obj_options_release(struct pfs_obj_options *o)
{
    for (size_t i = 0; i < N_KEYS; i++) {
        char *value = *place(o, i);

        if (value && keys[i].is_secret)
            explicit_bzero(value, strlen(value));
        free(value);
    }
    memset(o, 0, sizeof(*o));
}

int pfs_obj_options_check(const struct pfs_obj_options *o, enum pfs_cloud cloud)
{
    static const char *const urls[] = {
        [PFS_CLOUD_S3] = "s3://", [PFS_CLOUD_AZURE] = "az://", [PFS_CLOUD_GOOGLE] = "gs://"};

    for (size_t i = 0; i < N_KEYS; i++)
        if (value_of(o, i) && !(keys[i].clouds & (1u << cloud)))
            return pfs_fail(PFS_EINVAL, "%s= is not an option of %s; see pagefs-objstore(8)",
                            keys[i].key, urls[cloud]);
    return 0;
}

bool pfs_obj_options_have_secret(const struct pfs_obj_options *o)
{
    for (size_t i = 0; i < N_KEYS; i++)
        if (keys[i].is_secret && value_of(o, i))
            return true;
    return false;
}

bool pfs_obj_option_is_secret(const char *text)
{
    const size_t len = strcspn(text, "=");

    for (size_t i = 0; i < N_KEYS; i++)
        if (strlen(keys[i].key) == len && strncmp(text, keys[i].key, len) == 0)
            return keys[i].is_secret;
    return false;
}
