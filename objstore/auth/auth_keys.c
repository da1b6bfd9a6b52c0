#include "objstore/auth/auth_keys.h"

#include <jansson.h>
#include <string.h>

#include "base/timetext.h"

static int copy(const char *where, char *to, size_t size, const char *text)
{
    const char *end = text;

    if ((*text == '"' || *text == '\'') && text[strlen(text) - 1] == *text)
        return pfs_fail(PFS_EACCES, "%s: a key is in quotes, which would become part of it", where);
    while (*end > ' ' && *end < 0x7f)
        end++;
    if (*end)
        return pfs_fail(PFS_EACCES, "%s: a key contains a space or a line break", where);
    if ((size_t)(end - text) >= size)
        return pfs_fail(PFS_EACCES, "%s: a key is too long", where);
    strcpy(to, text);
    return 0;
}

int pfs_auth_keys_set(const char *where, const char *id, const char *secret, const char *token,
                      struct pfs_auth_keys *keys)
{
    int err;

    memset(keys, 0, sizeof(*keys));
    if (!id && !secret)
        return PFS_ENOENT;
    if (!id || !secret)
        return pfs_fail(PFS_EACCES, "%s: there is %s, but no %s", where,
                        id ? "an access key id" : "a secret access key",
                        id ? "secret access key" : "access key id");
    if (!*id || !*secret)
        return pfs_fail(PFS_EACCES, "%s: the %s is empty", where,
                        *id ? "secret access key" : "access key id");
    err = copy(where, keys->access_key_id, sizeof(keys->access_key_id), id);
    if (!err)
        err = copy(where, keys->secret_access_key, sizeof(keys->secret_access_key), secret);
    return err || !token ? err
                         : copy(where, keys->session_token, sizeof(keys->session_token), token);
}

int pfs_auth_keys_set_token(const char *where, enum pfs_auth_kind kind, const char *token,
                            struct pfs_auth_keys *keys)
{
    memset(keys, 0, sizeof(*keys));
    if (!token)
        return PFS_ENOENT;
    if (!*token)
        return pfs_fail(PFS_EACCES, "%s: the token is empty", where);
    keys->kind = kind;
    return copy(where, keys->token, sizeof(keys->token), token);
}

int pfs_auth_keys_parse(const char *where, const char *text, const char *token_key,
                        struct pfs_auth_keys *keys)
{
    json_t *doc = json_loads(text, 0, NULL);
    const char *until = json_string_value(json_object_get(doc, "Expiration"));
    int err = pfs_auth_keys_set(where, json_string_value(json_object_get(doc, "AccessKeyId")),
                                json_string_value(json_object_get(doc, "SecretAccessKey")),
                                json_string_value(json_object_get(doc, token_key)), keys);

    if (err == PFS_ENOENT)
        err = pfs_fail(PFS_EACCES, "%s: the answer contains no keys", where);
    if (!err && until && pfs_time_parse(until, &keys->expires_ns))
        err = pfs_fail(PFS_EACCES, "%s: %s", where, pfs_err_message());
    json_decref(doc);
    return err;
}

bool pfs_auth_keys_equal(const struct pfs_auth_keys *a, const struct pfs_auth_keys *b)
{
    return strcmp(a->access_key_id, b->access_key_id) == 0 &&
           strcmp(a->secret_access_key, b->secret_access_key) == 0 &&
           strcmp(a->session_token, b->session_token) == 0 && strcmp(a->token, b->token) == 0;
}
