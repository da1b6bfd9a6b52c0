/* Adapts gateway calls (gateway.h) to the operations on databases (databases.h), and updates tokens
 * when a database is reset. */
#include <assert.h>
#include <pthread.h>
#include <string.h>

#include "apps/gateway/database/databases.h"
#include "apps/gateway/gateway.h"
#include "apps/gateway/token_store.h"
#include "base/bytes.h"
#include "base/log.h"
#include "fs/api/scope.h"

#define ROWS_MAX 32

/* --- operations ------------------------------------------------------------------------------- */

static struct pfs_db_caller caller_of(const struct pfs_gateway_call *call)
{
    const struct pfs_token *t = call->token;

    return (struct pfs_db_caller){.databases = call->gateway->databases,
                                  .who = t->name,
                                  .token_id = t->id,
                                  .uuid = call->volume.uuid,
                                  .volume_name = call->volume.name,
                                  .volume = call->volume.dir.s,
                                  .subtree = t->n_roots ? t->subtree : NULL,
                                  .within = call->scope,
                                  .protected_too = t->rights & PFS_TOKEN_PROTECTED,
                                  .superuser = t->rights & PFS_TOKEN_SUPERUSER,
                                  .roles = *t->roles ? t->roles : NULL,
                                  .host = call->host};
}

/* A create with a mask may replace the script of one that has failed. */
static int serve(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    const struct pfs_db_operation *op = pfs_db_operations;
    const struct pfs_db_caller caller = caller_of(call);
    const int err =
        pfs_token_check_rights(call->token, pfs_arg_given(request, "mask") ? PFS_TOKEN_MASK : 0);

    while (strcmp(op->row.name, pfs_arg_text(request, "op")) != 0)
        op++;
    return err ? err : op->run(call->gateway->databases, &caller, request, answer);
}

int pfs_call_change_branch(struct pfs_gateway_call *call, const json_t *request, json_t **reply)
{
    const struct pfs_db_caller caller = caller_of(call);

    return pfs_databases_change_branch(call->gateway->databases, &caller, request, reply);
}

static struct pfs_operation rows[ROWS_MAX];

static void make_rows(void)
{
    static const enum pfs_token_right rights[] = {
        [PFS_DB_LIST] = PFS_TOKEN_LIST,     [PFS_DB_CONNECT] = PFS_TOKEN_CONNECT,
        [PFS_DB_CREATE] = PFS_TOKEN_CREATE, [PFS_DB_RESET] = PFS_TOKEN_RESET,
        [PFS_DB_DELETE] = PFS_TOKEN_DELETE, [PFS_DB_MASK] = PFS_TOKEN_MASK};
    struct pfs_operation *row = rows;

    for (const struct pfs_db_operation *op = pfs_db_operations; op->row.name; op++, row++) {
        assert(row < rows + ROWS_MAX - 1);
        *row = op->row;
        row->serve = serve;
        row->token.right =
            op->right == PFS_DB_CONNECT && !row->reads ? PFS_TOKEN_START : rights[op->right];
        row->token.repeats = op->right != PFS_DB_RESET && op->right != PFS_DB_MASK;
        row->token.answer = op->answer;
    }
}

const struct pfs_operation *const *pfs_gateway_tables(void)
{
    static const struct pfs_operation *const tables[] = {rows, pfs_token_operations,
                                                         pfs_caller_operations, NULL};
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, make_rows);
    return tables;
}

/* --- subtrees --------------------------------------------------------------------------------- */

struct pfs_path pfs_gateway_branch_name(const char *name)
{
    return pfs_db_encode(name);
}

uint64_t pfs_gateway_floor(struct pfs_gateway *gateway, const char *uuid, uint32_t id,
                           const char *branch)
{
    return pfs_min64(gateway->databases
                         ? pfs_databases_floor(gateway->databases, uuid, id, branch)
                         : pfs_databases_stored_floor(gateway->state_dir, uuid, id, branch),
                     PFS_SCOPE_CLOSED);
}

void pfs_gateway_follow_reset(void *ctx, const char *uuid, uint32_t old_id, uint64_t old_floor,
                              uint32_t new_id)
{
    struct pfs_gateway *gateway = ctx;
    const struct pfs_token_root old = {old_id, pfs_min64(old_floor, PFS_SCOPE_CLOSED)};
    const struct pfs_token_root root = {new_id, pfs_gateway_floor(gateway, uuid, new_id, NULL)};

    if (pfs_tokens_set_root(gateway->state_dir, uuid, old, root))
        pfs_log_error("gateway", "tokens for a subtree that was reset must be recreated: %s",
                      pfs_err_message());
}

int pfs_gateway_find_volume(void *ctx, const char *name, struct pfs_path *dir)
{
    const struct pfs_gateway *gateway = ctx;
    struct pfs_gateway_volume volume;
    const int err = pfs_gateway_volumes_find(&gateway->volumes, name, &volume);

    if (!err)
        *dir = volume.dir;
    pfs_gateway_volume_put(&volume); /* a database that is held keeps it mounted */
    return err;
}

bool pfs_gateway_needs_volume(void *ctx, const char *name)
{
    const struct pfs_gateway *gateway = ctx;

    return pfs_databases_need_volume(gateway->databases, name);
}
