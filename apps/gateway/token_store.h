/* The tokens in a gateway's state directory:
 *
 *     tokens/ID/token     its JSON (token.h), replaced atomically
 *     tokens/ID/...       the answers that are kept for it (http_repeat.h)
 *
 * A token is read from its file for each request. So it is revoked at once, also by another
 * process, and no process has to be notified. Changes hold a lock on tokens/. Threads: any. */
#ifndef PFS_APPS_GATEWAY_TOKEN_STORE_H
#define PFS_APPS_GATEWAY_TOKEN_STORE_H

#include "apps/gateway/token.h"

#define PFS_TOKENS_MAX 1000

/* Create tokens/ in the state directory, if it is missing. Errors: those of mkdir(); PFS_EACCES
 * the directory belongs to another user, or others may write to it. */
int pfs_tokens_prepare(const char *state_dir) PFS_MUST_USE;

/* Find the token with this text. Errors: PFS_EACCES it is unknown, revoked or has expired; others:
 * the token couldn't be checked. */
int pfs_tokens_authenticate(const char *state_dir, const char *text,
                            struct pfs_token *out) PFS_MUST_USE;

/* Check that the token with this id is still valid. Errors: PFS_EACCES it was revoked, has expired
 * or is damaged; others: the token couldn't be checked. */
int pfs_tokens_check(const char *state_dir, const char *id) PFS_MUST_USE;

/* Call `visit` for each token, also expired ones. A nonzero result stops the iteration and is
 * returned. */
int pfs_tokens_each(const char *state_dir, int (*visit)(void *ctx, struct pfs_token *token),
                    void *ctx) PFS_MUST_USE;

/* Store a new token. Expired tokens are removed if they have the same name, if they expired over 30
 * days ago, or to stay within the limit on tokens.
 * Errors: PFS_EEXIST its name is taken; PFS_ENOSPC; PFS_EACCES the token that creates it was
 * revoked meanwhile. */
int pfs_tokens_add(const char *state_dir, const struct pfs_token *token) PFS_MUST_USE;
/* Durably remove all tokens that a token has created, directly or indirectly, and finally the token
 * itself. Succeeds if the token is already gone. made: NULL, or an array that receives the names of
 * the tokens that it had created. */
int pfs_tokens_remove(const char *state_dir, const char *id, json_t *made) PFS_MUST_USE;

/* Update each token whose subtree (token.h) currently has the branch old.id of this volume as its
 * root: store old.floor for that branch, and then make `root` the current root, unless it is the
 * same branch. */
int pfs_tokens_set_root(const char *state_dir, const char *uuid, struct pfs_token_root old,
                        struct pfs_token_root root) PFS_MUST_USE;

#endif
