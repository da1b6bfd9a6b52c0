/* A token lets its holder call the gateway. Its text is
 *
 *     pagefs_ID_SECRET       16 and 64 hexadecimal digits, both random
 *
 * The gateway keeps only the SHA-256 of that text: with 256 random bits, a slow hash would add
 * nothing. Nothing here does I/O; token_store.h does. */
#ifndef PFS_APPS_GATEWAY_TOKEN_H
#define PFS_APPS_GATEWAY_TOKEN_H

#include "base/uuid.h"
#include "fs/api/operation.h"
#include "pg/roles/role_list.h"

#define PFS_TOKEN_ID_LEN      16
#define PFS_TOKEN_TEXT_LEN    (7 + PFS_TOKEN_ID_LEN + 1 + 64)
#define PFS_TOKEN_NAME_MAX    63
#define PFS_TOKEN_VOLUMES_MAX 32
#define PFS_TOKEN_ROOTS_MAX   32
#define PFS_TOKEN_MAKERS_MAX  8
#define PFS_GATEWAY_NAME_MAX  127 /* the maximum length of a volume's name */

#define PFS_TOKEN_ALL (PFS_TOKEN_VALID - 1u)
#define PFS_TOKEN_USUAL                                                                            \
    (PFS_TOKEN_LIST | PFS_TOKEN_CONNECT | PFS_TOKEN_START | PFS_TOKEN_CREATE | PFS_TOKEN_RESET |   \
     PFS_TOKEN_DELETE)

struct pfs_token {
    char id[PFS_TOKEN_ID_LEN + 1], hash[65];
    char name[PFS_TOKEN_NAME_MAX + 1], created_by[PFS_TOKEN_NAME_MAX + 1];
    uint64_t created_ns, expires_ns; /* 0: never */
    unsigned rights;                 /* enum pfs_token_right */
    unsigned n_volumes;              /* 0: all */
    char volumes[PFS_TOKEN_VOLUMES_MAX][PFS_GATEWAY_NAME_MAX + 1];
    /* The roles for which the token can get URLs (role_list.h); "": all roles. */
    char roles[PFS_ROLE_LIST_BYTES];
    /* The ids of the token that created this token, of that token's creator, and so on. Revoking
     * any of them also revokes this token. */
    unsigned n_makers;
    char makers[PFS_TOKEN_MAKERS_MAX][PFS_TOKEN_ID_LEN + 1];

    /* A token may be confined to a *subtree*: a root branch and its descendants. The subtree is
     * bound to a volume's uuid and to branch ids, so a volume or branch that later reuses a name
     * isn't included. */
    char subtree[PFS_REF_NAME_MAX + 1]; /* the root branch's name; "": the token has no subtree */
    char uuid[PFS_UUID_TEXT];
    unsigned n_roots;
    struct pfs_token_root {
        uint32_t id;
        uint64_t floor; /* the branch's first accessible LSN, as last known (fs/api/scope.h) */
        /* The current root branch, then the earlier roots that resets have replaced. */
    } roots[PFS_TOKEN_ROOTS_MAX];
};

/* Give a token a new id and secret, and set its text. Errors: PFS_EIO no random numbers. */
int pfs_token_generate(struct pfs_token *token, char text[PFS_TOKEN_TEXT_LEN + 1]) PFS_MUST_USE;
/* Whether `text` has the form of a token. If so, the token's id is copied to `id`. */
bool pfs_token_id_of(const char *text, char id[PFS_TOKEN_ID_LEN + 1]);
/* Whether `text` is this token's text. The time taken doesn't depend on the secret. */
bool pfs_token_matches(const struct pfs_token *token, const char *text);

/* Check a token's name: letters, digits and "._-@". Errors: PFS_EINVAL. */
int pfs_token_check_name(const char *name) PFS_MUST_USE;
/* Parse rights, separated by commas, or "all". Errors: PFS_EINVAL, with a message that lists the
 * valid rights. */
int pfs_token_parse_rights(const char *text, unsigned *out) PFS_MUST_USE;
/* The name of the right with the lowest bit in `rights`. */
const char *pfs_token_right_name(unsigned rights);

/* Check that the token has all of these rights. Errors: PFS_EACCES. */
int pfs_token_check_rights(const struct pfs_token *token, unsigned rights) PFS_MUST_USE;
/* Whether the token is valid for the volume of this name. */
bool pfs_token_has_volume(const struct pfs_token *token, const char *name);

/* Whether the token with this id has created the token, directly or indirectly. */
bool pfs_token_is_made_by(const struct pfs_token *token, const char *id);

/* Encode a token as JSON: only the fields that may be shown or, with `stored`, all fields.
 * Ownership: the caller's. */
json_t *pfs_token_json(const struct pfs_token *token, bool stored);
/* Decode a stored token. Errors: PFS_ECORRUPT, also if the token has a restriction that this
 * version doesn't know. */
int pfs_token_from_json(const json_t *json, struct pfs_token *out) PFS_MUST_USE;

#endif
