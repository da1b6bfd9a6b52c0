/* Authorizes and runs calls to the gateway. A call consists of a token (token.h), a volume, and an
 * operation, which is defined by a row of a table. The HTTP API (http_api.h) and `pagefs token`
 * only identify the caller, and pass the request to this module.
 *
 * Before an operation runs, the token is checked for the right that the row requires, and for
 * access to the volume. A token may be confined to a *subtree* of branches; the process that has
 * the volume's catalog enforces that (fs/api/scope.h).
 * Threads: any. */
#ifndef PFS_APPS_GATEWAY_GATEWAY_H
#define PFS_APPS_GATEWAY_GATEWAY_H

#include "apps/gateway/gateway_volumes.h"

#define PFS_GATEWAY_STATE_DIR "/var/lib/pagefs/gateway"
#define PFS_GATEWAY_LOCK      "lock" /* in that directory; a running gateway has locked it */
/* An unbounded list is cut to this many elements, keeping the last. */
#define PFS_GATEWAY_LIST_MAX 1000

struct pfs_databases;

struct pfs_gateway {
    const char *state_dir;
    struct pfs_gateway_volumes volumes;
    struct pfs_databases *databases; /* NULL in a command-line process, such as `pagefs token` */
    bool hides_traffic;              /* refuse pg.traffic to tokens with a subtree */
};

struct pfs_gateway_call {
    /* Set by the caller. If `gateway` is NULL, the caller also sets volume.dir, and this process's
     * rights apply. */
    struct pfs_gateway *gateway;
    const struct pfs_token *token;
    const char *volume_name; /* from the URL; "": the only one that the token can see */
    const char *host;        /* the gateway's name, for URLs */

    /* Set by pfs_call_enter(). */
    struct pfs_gateway_volume volume;
    json_t *scope; /* the token's scope, sent as the request field "within"; NULL: unrestricted */
};

/* The gateway's own operations (token_ops.c), and the operations that need no gateway. */
extern const struct pfs_operation pfs_token_operations[], pfs_caller_operations[];
/* All of a gateway's tables of operations, NULL-terminated. */
const struct pfs_operation *const *pfs_gateway_tables(void);

/* Check the token, and carry out a request whose fields were checked. Ownership: the caller
 * releases *answer, which is NULL after an error. Errors: PFS_EACCES; PFS_ENOENT no such volume;
 * those of the operation. */
int pfs_call_run(struct pfs_gateway_call *call, const struct pfs_operation *op,
                 const json_t *request, json_t **answer) PFS_MUST_USE;

/* --- for operations --------------------------------------------------------------------------- */

/* Select the call's volume. This is done before an operation runs, unless its row has `no_volume`.
 * Errors: PFS_ENOENT. */
int pfs_call_enter(struct pfs_gateway_call *call, const char *volume_name) PFS_MUST_USE;
/* Send a request of fs/api to the call's volume, within the token's scope. */
int pfs_call_ask(struct pfs_gateway_call *call, const json_t *request, json_t **reply) PFS_MUST_USE;
/* The names of the volumes that the token can see. Ownership: the caller releases the array. */
int pfs_call_volumes(const struct pfs_gateway_call *call, json_t **names) PFS_MUST_USE;

/* --- tokens and databases (gateway_databases.c) ----------------------------------------------- */

/* As pfs_call_ask(), for a request that deletes or replaces a branch, or sets when it expires.
 * Errors: those of pfs_databases_change_branch(). */
int pfs_call_change_branch(struct pfs_gateway_call *call, const json_t *request,
                           json_t **reply) PFS_MUST_USE;

/* Convert the name of a database or branch to the branch's name in the volume (pfs_db_encode()). */
struct pfs_path pfs_gateway_branch_name(const char *name);
/* Return a branch's *floor*, for use in a scope: the first LSN at which its data is masked; 0: no
 * mask is known. branch: as for pfs_databases_floor(). */
uint64_t pfs_gateway_floor(struct pfs_gateway *gateway, const char *uuid, uint32_t id,
                           const char *branch);

/* The callbacks `replaced` and `find_volume` of databases.h; ctx is the gateway. After a reset, the
 * first moves tokens whose subtree began at the old branch to the new branch. */
void pfs_gateway_follow_reset(void *ctx, const char *uuid, uint32_t old_id, uint64_t old_floor,
                              uint32_t new_id);
int pfs_gateway_find_volume(void *ctx, const char *name, struct pfs_path *dir) PFS_MUST_USE;
/* The callback `is_needed` of gateway_mounts.h. */
bool pfs_gateway_needs_volume(void *ctx, const char *name);

#endif
