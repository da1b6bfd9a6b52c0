/* Sends requests to a gateway's HTTP API. The environment variables PAGEFS_URL, PAGEFS_TOKEN and
 * PAGEFS_CA give the address and the credentials. The token is sent only to that URL, and only over
 * TLS unless the address is loopback. */
#ifndef PFS_APPS_GATEWAY_COMMANDS_GATEWAY_CLIENT_H
#define PFS_APPS_GATEWAY_COMMANDS_GATEWAY_CLIENT_H

#include <jansson.h>
#include <stdatomic.h>

#include "base/err.h"

/* The text about these variables for --help. */
#define CMD_GATEWAY_HELP                                                                           \
    "PAGEFS_URL names the gateway and the volume, as in https://db.example.org/shop, and\n"        \
    "PAGEFS_TOKEN has your token. If the system doesn't trust the gateway's certificate, set\n"    \
    "PAGEFS_CA to its authority's certificate: a file, or the text.\n"

/* Send a request, whose field "op" names the operation. If the answer is lost, or the gateway is
 * unavailable or asks for a pause, the request is repeated for a while, with an Idempotency-Key, so
 * that the gateway carries it out only once. Setting *cancel, which may be NULL, ends the wait.
 * Ownership: the caller releases *reply, which is NULL after an error.
 * Errors: the operation's; PFS_EINVAL the environment is wrong; PFS_EIO; PFS_ECANCELED. */
int cmd_gateway_ask(const json_t *request, const atomic_bool *cancel, json_t **reply) PFS_MUST_USE;

#endif
