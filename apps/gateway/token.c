#include "apps/gateway/token.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "objstore/auth/sign.h"

#define PREFIX "pagefs_"
#define DIGITS "0123456789abcdef"

/* Programs that don't know the limit to roles must refuse a token that has it. */
static unsigned version_of(const struct pfs_token *t)
{
    return *t->roles ? 2 : 1;
}

/* In the order of their bits. */
static const char *const right_names[] = {"list",      "connect",   "start",   "create",
                                          "reset",     "delete",    "history", "mask",
                                          "superuser", "protected", "admin",   NULL};

/* --- the text --------------------------------------------------------------------------------- */

int pfs_token_generate(struct pfs_token *token, char text[PFS_TOKEN_TEXT_LEN + 1])
{
    unsigned char id[PFS_TOKEN_ID_LEN / 2], secret[32];

    if (RAND_bytes(id, sizeof(id)) != 1 || RAND_priv_bytes(secret, sizeof(secret)) != 1)
        return pfs_fail(PFS_EIO, "can't get random numbers for a token");
    pfs_hex_encode(id, sizeof(id), token->id);
    pfs_hex_encode(secret, sizeof(secret),
                   text + snprintf(text, PFS_TOKEN_TEXT_LEN, PREFIX "%s_", token->id));
    OPENSSL_cleanse(secret, sizeof(secret));
    pfs_sign_sha256(text, PFS_TOKEN_TEXT_LEN, token->hash);
    return 0;
}

bool pfs_token_id_of(const char *text, char id[PFS_TOKEN_ID_LEN + 1])
{
    if (strlen(text) != PFS_TOKEN_TEXT_LEN || strncmp(text, PREFIX, strlen(PREFIX)) != 0 ||
        strspn(text + strlen(PREFIX), DIGITS) != PFS_TOKEN_ID_LEN)
        return false;
    memcpy(id, text + strlen(PREFIX), PFS_TOKEN_ID_LEN);
    id[PFS_TOKEN_ID_LEN] = '\0';
    return true;
}

bool pfs_token_matches(const struct pfs_token *token, const char *text)
{
    char hash[sizeof(token->hash)];

    pfs_sign_sha256(text, strlen(text), hash);
    return CRYPTO_memcmp(hash, token->hash, sizeof(hash)) == 0;
}

/* --- limits ----------------------------------------------------------------------------------- */

int pfs_token_check_name(const char *name)
{
    const size_t len = strlen(name);

    if (len > 0 && len <= PFS_TOKEN_NAME_MAX && *name != '-' &&
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@") == len)
        return 0;
    return pfs_fail(
        PFS_EINVAL,
        "a token's name must have 1 to %d letters, digits and '._-@', and can't begin with '-'",
        PFS_TOKEN_NAME_MAX);
}

static unsigned right_named(const char *name, size_t len)
{
    for (unsigned i = 0; right_names[i]; i++)
        if (strlen(right_names[i]) == len && strncmp(right_names[i], name, len) == 0)
            return 1u << i;
    return len == 3 && strncmp(name, "all", len) == 0 ? PFS_TOKEN_ALL : 0;
}

int pfs_token_parse_rights(const char *text, unsigned *out)
{
    *out = 0;
    do {
        const size_t len = strcspn(text, ",");

        if (!right_named(text, len))
            return pfs_fail(
                PFS_EINVAL,
                "there is no right '%.*s'; the rights are: list, connect, start, create, reset, "
                "delete, history, mask, superuser, protected, admin, all",
                (int)len, text);
        *out |= right_named(text, len);
        text += len;
    } while (*text++);
    return 0;
}

const char *pfs_token_right_name(unsigned rights)
{
    return rights & PFS_TOKEN_ALL ? right_names[__builtin_ctz(rights)] : "none";
}

int pfs_token_check_rights(const struct pfs_token *token, unsigned rights)
{
    const unsigned missing = rights & PFS_TOKEN_ALL & ~token->rights;

    if (!missing)
        return 0;
    return pfs_fail(PFS_EACCES, "token '%s' lacks the right '%s'", token->name,
                    pfs_token_right_name(missing));
}

bool pfs_token_has_volume(const struct pfs_token *token, const char *name)
{
    for (unsigned i = 0; i < token->n_volumes; i++)
        if (strcmp(token->volumes[i], name) == 0)
            return true;
    return token->n_volumes == 0;
}

bool pfs_token_is_made_by(const struct pfs_token *token, const char *id)
{
    for (unsigned i = 0; i < token->n_makers; i++)
        if (strcmp(token->makers[i], id) == 0)
            return true;
    return false;
}

/* --- JSON ------------------------------------------------------------------------------------- */

json_t *pfs_token_json(const struct pfs_token *t, bool stored)
{
    json_t *j = json_object(), *rights = json_array(), *volumes = json_array(), *roots, *makers;

    for (unsigned i = 0; right_names[i]; i++)
        if (t->rights & 1u << i)
            json_array_append_new(rights, json_string(right_names[i]));
    for (unsigned i = 0; i < (t->n_volumes ? t->n_volumes : 1); i++)
        json_array_append_new(volumes, json_string(t->n_volumes ? t->volumes[i] : "*"));
    pfs_json_set_text(j, "name", t->name);
    pfs_json_set_text(j, "id", t->id);
    json_object_set_new(j, "rights", rights);
    json_object_set_new(j, "volumes", volumes);
    pfs_json_set_text(j, "subtree", *t->subtree ? t->subtree : NULL);
    pfs_json_set_text(j, "roles", *t->roles ? t->roles : NULL);
    pfs_json_set_uint(j, "expires_ns", t->expires_ns);
    pfs_json_set_uint(j, "created_ns", t->created_ns);
    pfs_json_set_text(j, "created_by", t->created_by);
    if (!stored)
        return j;
    roots = json_array();
    for (unsigned i = 0; i < t->n_roots; i++)
        json_array_append_new(roots, json_pack("{s:I, s:I}", "id", (json_int_t)t->roots[i].id,
                                               "floor", (json_int_t)t->roots[i].floor));
    json_object_set_new(j, "roots", roots);
    makers = json_array();
    for (unsigned i = 0; i < t->n_makers; i++)
        json_array_append_new(makers, json_string(t->makers[i]));
    json_object_set_new(j, "makers", makers);
    pfs_json_set_text(j, "uuid", t->uuid);
    pfs_json_set_text(j, "sha256", t->hash);
    pfs_json_set_uint(j, "version", version_of(t));
    return j;
}

static bool copy(char *to, size_t size, const char *text)
{
    return text && (size_t)snprintf(to, size, "%s", text) < size;
}

#define COPY(to, json, key) copy(to, sizeof(to), pfs_arg_text(json, key))

static bool read_lists(const json_t *json, struct pfs_token *t)
{
    const json_t *rights = json_object_get(json, "rights"), *roots = json_object_get(json, "roots");
    const json_t *volumes = json_object_get(json, "volumes");
    const json_t *makers = json_object_get(json, "makers");
    bool good = json_array_size(makers) <= PFS_TOKEN_MAKERS_MAX &&
                json_array_size(volumes) - 1 < PFS_TOKEN_VOLUMES_MAX &&
                json_array_size(roots) <= PFS_TOKEN_ROOTS_MAX;

    for (size_t i = 0; i < json_array_size(rights); i++) {
        const char *name = json_string_value(json_array_get(rights, i));

        t->rights |= name ? right_named(name, strlen(name)) : 0;
    }
    for (; good && t->n_volumes < json_array_size(volumes); t->n_volumes++)
        good = copy(t->volumes[t->n_volumes], sizeof(t->volumes[0]),
                    json_string_value(json_array_get(volumes, t->n_volumes)));
    for (; good && t->n_makers < json_array_size(makers); t->n_makers++)
        good = copy(t->makers[t->n_makers], sizeof(t->makers[0]),
                    json_string_value(json_array_get(makers, t->n_makers)));
    if (strcmp(t->volumes[0], "*") == 0)
        t->n_volumes = 0;
    for (const json_t *root; good && (root = json_array_get(roots, t->n_roots)); t->n_roots++)
        t->roots[t->n_roots] = (struct pfs_token_root){(uint32_t)pfs_json_uint(root, "id"),
                                                       pfs_json_uint(root, "floor")};
    return good;
}

int pfs_token_from_json(const json_t *json, struct pfs_token *t)
{
    *t = (struct pfs_token){.created_ns = pfs_json_uint(json, "created_ns"),
                            .expires_ns = pfs_json_uint(json, "expires_ns")};
    if (copy(t->roles, sizeof(t->roles), pfs_json_string(json, "roles")) &&
        pfs_json_uint(json, "version") == version_of(t) && COPY(t->id, json, "id") &&
        COPY(t->name, json, "name") && COPY(t->hash, json, "sha256") &&
        COPY(t->created_by, json, "created_by") && COPY(t->uuid, json, "uuid") &&
        json_is_integer(json_object_get(json, "expires_ns")) && read_lists(json, t) &&
        COPY(t->subtree, json, "subtree") == (t->n_roots > 0))
        return 0;
    return pfs_fail(PFS_ECORRUPT, "it is damaged, or was written by a newer version");
}
