/* The single entry point for requests about a volume. A request is a JSON object:
 *
 *     {"op": "branch.create", "name": "dev", "from": "main@-5min"}
 *
 * and so is its answer; pagefs(5) lists them. Each operation is defined by one row of a table
 * (operation.h). The control sockets, the pageserver's call, mkdir in branches/ and fs/client only
 * identify the caller, and carry the request here and the answer back. A failure is transmitted as
 *
 *     {"error": {"code": "EEXIST", "errno": 17, "text": "..."}}
 *
 * Threads: any. */
#ifndef PFS_API_API_H
#define PFS_API_API_H

#include <jansson.h>

#include "fs/node/node.h"
#include "net/rights.h"

/* The caller of an operation; one of the two fields is set. A NULL principal is the volume's owner:
 * this process, or whoever may open the volume's directory for writing. */
struct pfs_principal {
    const struct pfs_rights *certificate; /* another machine */
    const struct pfs_user *user;          /* another user of this machine (principal.h) */
};

/* Check a request and the principal's right to it, and carry it out, here or on the pageserver that
 * has the volume. Ownership: borrows the request; the caller releases *answer, which is NULL after
 * an error. Errors: PFS_EINVAL the request is malformed; PFS_EACCES; those of the operation. */
int pfs_api_call(struct pfs_node *node, const struct pfs_principal *principal,
                 const json_t *request, json_t **answer) PFS_MUST_USE;

/* Like pfs_api_call(), but as the volume's owner, and the answer is discarded. Takes ownership of
 * `request`; NULL means that the caller couldn't build it. */
int pfs_api_change(struct pfs_node *node, json_t *request) PFS_MUST_USE;

/* Callbacks that receive a possibly very long list (the files of a diff) element by element. */
struct pfs_api_list {
    /* Called first, with the fields that the answer has so far, which it may remove; key: the
     * list's name. */
    int (*begin)(void *ctx, json_t *answer, const char *key);
    /* Takes over the element. An error ends the operation. */
    int (*add)(void *ctx, json_t *element);
    void *ctx;
};

/* Like pfs_api_call(), but passes the answer's long list to `list`. *answer gets the fields that
 * follow the list. */
int pfs_api_stream(struct pfs_node *node, const struct pfs_principal *principal,
                   const json_t *request, const struct pfs_api_list *list,
                   json_t **answer) PFS_MUST_USE;

/* Carry out a request that a pageserver has received as JSON text. This is the pageserver's
 * config.request. ctx: the struct pfs_node. */
int pfs_api_serve(void *ctx, const struct pfs_rights *rights, const char *text, size_t len,
                  char **answer) PFS_MUST_USE;

/* Build the reply to send: the answer or, if err is set, an error object with this thread's
 * message. Takes the answer, which may be NULL after an error. NULL: out of memory. */
json_t *pfs_api_answer(int err, json_t *answer);
/* If *answer has the field "error", free the answer and return that error. Otherwise return 0. */
int pfs_api_take_error(json_t **answer) PFS_MUST_USE;

#endif
