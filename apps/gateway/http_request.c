#include "apps/gateway/http_request.h"

#include <string.h>
#include <strings.h>

#include "base/human_text.h"
#include "base/path.h"
#include "base/timetext.h"

/* --- routes ----------------------------------------------------------------------------------- */

int pfs_http_route_parse(const char *path, struct pfs_http_route *out)
{
    const char *last = strrchr(path, '/');
    size_t len = last ? (size_t)(last - path) : 0; /* of what is before the name */

    *out = (struct pfs_http_route){.name = last ? last + 1 : ""};
    out->is_api = len >= 3 && memcmp(last - 3, "/v1", 3) == 0;
    len -= out->is_api ? 3 : 0;
    if (len > 0 && path[len - 1] == '/') /* a URL that ends with a slash, and then /v1 */
        len--;
    if (*path != '/' || len == 1 || len > PFS_GATEWAY_NAME_MAX + 1 ||
        (len > 0 && memchr(path + 1, '/', len - 1)))
        return pfs_fail(PFS_ENOENT,
                        "there is no such path: requests are POST /VOLUME/v1/OPERATION");
    if (len > 0)
        memcpy(out->volume, path + 1, len - 1);
    return 0;
}

const struct pfs_operation *pfs_http_operation_at(const struct pfs_operation *const *tables,
                                                  unsigned number)
{
    const struct pfs_operation *op;

    for (; *tables; tables++)
        for (op = *tables; op->name; op++)
            if (op->token.right && number-- == 0)
                return op;
    for (unsigned i = 0; (op = pfs_operation_at(i)); i++)
        if (op->token.right && number-- == 0)
            break;
    return op;
}

const struct pfs_operation *pfs_http_operation_find(const struct pfs_operation *const *tables,
                                                    const char *name)
{
    const struct pfs_operation *op;

    for (unsigned i = 0; (op = pfs_http_operation_at(tables, i)); i++)
        if (strcmp(op->name, name) == 0)
            break;
    return op;
}

bool pfs_http_takes_field(const struct pfs_operation *op, const char *field)
{
    const char *list = op->token.fields;

    for (size_t len; list && (len = strcspn(list, " ")) > 0; list += len + (list[len] == ' '))
        if (strlen(field) == len && strncmp(list, field, len) == 0)
            return true;
    return !list && pfs_operation_field(op, field);
}

bool pfs_http_is_repeatable(const struct pfs_operation *op)
{
    return op->reads || op->token.repeats;
}

/* --- bodies ----------------------------------------------------------------------------------- */

/* "never", a time, or a span from now. */
static int parse_expiry(const char *text, uint64_t now_ns, uint64_t *ns)
{
    *ns = 0;
    if (strcmp(text, "never") == 0 || pfs_time_parse(text, ns) == 0)
        return 0;
    if (pfs_parse_span(text, ns) || *ns == 0 || *ns > PFS_FOREVER_NS)
        return pfs_fail(PFS_EINVAL,
                        "'%.64s' is not a time such as 2h, 2026-11-23T10:00:00Z or never", text);
    *ns += now_ns;
    return 0;
}

static int to_number(json_t *request, const struct pfs_field *field, uint64_t now_ns)
{
    const char *text = pfs_arg_text(request, field->name);
    uint64_t number;
    int err;

    if (text && field->type == PFS_FIELD_EXPIRY)
        err = parse_expiry(text, now_ns, &number);
    else if (text && field->type == PFS_FIELD_SPAN)
        err = pfs_parse_span(text, &number);
    else if (text && field->type == PFS_FIELD_BYTES)
        err = pfs_parse_size(text, &number);
    else
        return 0;
    if (err)
        return pfs_context(PFS_EINVAL, "%s", field->name);
    pfs_json_set_uint(request, field->name, number);
    return 0;
}

static int refuse_field(const struct pfs_operation *op, const char *key)
{
    struct pfs_path names = {" none"};
    unsigned n = 0;

    for (const struct pfs_field *field = op->fields; field->name; field++)
        if (pfs_http_takes_field(op, field->name))
            names = pfs_path("%s %s", n++ ? names.s : "", field->name);
    return pfs_fail(PFS_EINVAL, "%s has no field '%.64s'; it has:%s", op->name, key, names.s);
}

static int complete(const struct pfs_operation *op, json_t *request, uint64_t now_ns)
{
    const char *key;
    json_t *value;
    int err = 0;

    json_object_foreach(request, key, value) {
        if (!pfs_http_takes_field(op, key))
            return refuse_field(op, key);
    }
    for (const struct pfs_field *field = op->fields; field->name && !err; field++) {
        if (!pfs_arg_given(request, field->name))
            json_object_del(request, field->name);
        err = to_number(request, field, now_ns);
    }
    pfs_json_set_text(request, "op", op->name);
    return err ? err : pfs_operation_check(op, request);
}

int pfs_http_request_read(const struct pfs_operation *op, const void *body, size_t len,
                          uint64_t now_ns, json_t **request)
{
    json_error_t error = {0};
    int err;

    *request = len ? json_loadb(body, len, JSON_REJECT_DUPLICATES, &error) : json_object();
    if (!*request)
        return pfs_fail(PFS_EINVAL, "the body is not JSON: %s", error.text);
    err = json_is_object(*request) ? complete(op, *request, now_ns)
                                   : pfs_fail(PFS_EINVAL, "the body is not a JSON object");
    if (err) {
        json_decref(*request);
        *request = NULL;
    }
    return err;
}

/* --- headers and statuses --------------------------------------------------------------------- */

const char *pfs_http_bearer(const char *value)
{
    return strncasecmp(value, "Bearer ", 7) == 0 ? value + 7 + strspn(value + 7, " ") : "";
}

int pfs_http_check_key(const char *key)
{
    size_t len = 0;

    while (key[len] >= ' ' && key[len] <= '~')
        len++;
    if (key[len] || len > PFS_HTTP_KEY_MAX)
        return pfs_fail(PFS_EINVAL,
                        "an Idempotency-Key can have up to %d printable ASCII characters",
                        PFS_HTTP_KEY_MAX);
    return 0;
}

unsigned pfs_http_status(int err)
{
    switch (err) {
    case 0:
        return 200;
    case PFS_EINVAL:
    case PFS_ERANGE:
    case PFS_ENAMETOOLONG:
    case PFS_ENOTDIR:
    case PFS_EISDIR:
    case PFS_ENOTSUP:
        return 400;
    case PFS_EACCES:
    case PFS_EPERM:
        return 403;
    case PFS_ENOENT:
        return 404;
    case PFS_EEXIST:
    case PFS_ENOTEMPTY:
    case PFS_EBUSY:
    case PFS_EROFS:
    case PFS_EFENCED:
    case PFS_ECHANGED:
    case PFS_ESTALE:
    case PFS_EUNKNOWN:
        return 409;
    case PFS_EAGAIN:
    case PFS_ECANCELED:
        return 503;
    case PFS_ENOSPC:
    case PFS_EDQUOT:
        return 507;
    default:
        return 500;
    }
}
