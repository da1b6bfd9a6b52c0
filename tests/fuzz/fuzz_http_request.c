/* Any bytes as a call of the gateway: lines with its path, its Authorization and its
 * Idempotency-Key, and then its body. A request that is accepted has only fields that a token may
 * send, so never a scope of its own, and is accepted again unchanged. The body is also tried as the
 * file of a token. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/gateway.h"
#include "apps/gateway/http_request.h"
#include "base/buf.h"
#include "fs/api/scope.h"

#define NOW UINT64_C(1767441600000000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static char *take_line(const uint8_t **data, size_t *size)
{
    const uint8_t *end = *size ? memchr(*data, '\n', *size) : NULL;
    const size_t len = end ? (size_t)(end - *data) : *size;
    char *line = pfs_text_of(*data, len);

    assert(line);
    *data += len + (end != NULL);
    *size -= len + (end != NULL);
    return line;
}

static void try_request(const struct pfs_operation *op, const uint8_t *body, size_t len)
{
    json_t *request, *again;
    char *text;

    if (pfs_http_request_read(op, body, len, NOW, &request)) {
        assert(!request);
        json_decref(pfs_api_answer(PFS_EINVAL, NULL));
        return;
    }
    assert(op->token.right && pfs_operation_check(op, request) == 0);
    assert(!op->token.fields || pfs_request_within(request, op->token.fields));
    assert(!json_object_get(request, PFS_SCOPE_FIELD) && !json_object_get(request, "as"));
    again = json_deep_copy(request);
    json_object_del(again, "op");
    text = json_dumps(again, 0);
    json_decref(again);
    if (text && pfs_http_request_read(op, text, strlen(text), NOW + 1, &again) == 0) {
        assert(json_equal(request, again));
        json_decref(again);
    } else {
        assert(!text);
    }
    free(text);
    json_decref(request);
}

static void try_token(const uint8_t *body, size_t len)
{
    json_t *json = json_loadb((const char *)body, len, 0, NULL);
    struct pfs_token token;

    if (pfs_token_from_json(json, &token) == 0) {
        assert((token.n_roots > 0) == json_is_string(json_object_get(json, "subtree")));
        json_decref(pfs_token_json(&token, true));
    }
    json_decref(json);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *path, *authorization, *key, id[PFS_TOKEN_ID_LEN + 1];
    const struct pfs_operation *op;
    struct pfs_http_route route;
    unsigned rights;

    if (size == 0)
        return 0;
    path = take_line(&data, &size);
    authorization = take_line(&data, &size);
    key = take_line(&data, &size);
    if (pfs_token_id_of(pfs_http_bearer(authorization), id)) /* it names a directory */
        assert(strspn(id, "0123456789abcdef") == PFS_TOKEN_ID_LEN && !id[PFS_TOKEN_ID_LEN]);
    if (pfs_http_check_key(key) == 0 && pfs_token_parse_rights(key, &rights) == 0)
        assert(rights && rights <= PFS_TOKEN_ALL);
    if (pfs_http_route_parse(path, &route) == 0) {
        assert(!strchr(route.volume, '/') && !strchr(route.name, '/'));
        if (route.is_api && (op = pfs_http_operation_find(pfs_gateway_tables(), route.name)))
            try_request(op, data, size);
    }
    try_token(data, size);
    free(path);
    free(authorization);
    free(key);
    return 0;
}
