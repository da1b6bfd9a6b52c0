#include "apps/gateway/openapi.h"

#include "apps/gateway/http_repeat.h"
#include "apps/gateway/http_request.h"
#include "base/path.h"

static json_t *reference(const char *kind, const char *name)
{
    return json_pack("{s:s}", "$ref", pfs_path("#/components/%s/%s", kind, name).s);
}

static json_t *json_content(json_t *schema)
{
    return json_pack("{s:{s:o}}", "application/json", "schema", schema);
}

/* --- fields ----------------------------------------------------------------------------------- */

static json_t *field_schema(const struct pfs_field *field, bool in_request)
{
    static const char *const notes[] = {
        [PFS_FIELD_POINT] = "a point in history, such as main or main@-5min",
        [PFS_FIELD_BYTES] = "bytes, or in a request text such as 10GB",
        [PFS_FIELD_SPAN] = "nanoseconds, or in a request text such as 2h",
        [PFS_FIELD_EXPIRY] = "nanoseconds since 1970 (0: never), or in a request text such as 2h"};
    const char *note = notes[field->type];
    json_t *schema;

    if (field->type >= PFS_FIELD_COUNT)
        schema = json_pack("{s:s, s:s, s:i}", "type", "integer", "format", "int64", "minimum", 0);
    else if (field->type == PFS_FIELD_ANY)
        schema = json_object();
    else
        schema = json_pack("{s:s}", "type", field->type == PFS_FIELD_BOOL ? "boolean" : "string");
    if (in_request && field->type > PFS_FIELD_COUNT)
        schema = json_pack("{s:[o, {s:s}]}", "oneOf", schema, "type", "string");
    if (!in_request && !field->required && field->type <= PFS_FIELD_POINT)
        pfs_json_set_bool(schema, "nullable", true);
    if (field->what || note)
        pfs_json_set_text(schema, "description",
                          pfs_path("%s%s%s", field->what ? field->what : "",
                                   field->what && note ? "; " : "", note ? note : "")
                              .s);
    return schema;
}

static json_t *request_body(const struct pfs_operation *op)
{
    json_t *properties = json_object(), *required = json_array();
    json_t *schema = json_pack("{s:s, s:b, s:o}", "type", "object", "additionalProperties", false,
                               "properties", properties);
    bool needs_any;

    for (const struct pfs_field *field = op->fields; schema && field->name; field++) {
        if (pfs_http_takes_field(op, field->name))
            json_object_set_new(properties, field->name, field_schema(field, true));
        if (field->required)
            json_array_append_new(required, json_string(field->name));
    }
    needs_any = json_array_size(required) > 0;
    if (needs_any)
        json_object_set(schema, "required", required);
    json_decref(required);
    return json_pack("{s:b, s:o}", "required", needs_any, "content", json_content(schema));
}

static json_t *success(const struct pfs_operation *op)
{
    json_t *properties = json_object(), *schema = json_pack("{s:s}", "type", "object");

    for (const struct pfs_field *field = op->token.answer; field && field->name; field++)
        json_object_set_new(properties, field->name, field_schema(field, false));
    if (op->token.answer)
        json_object_set(schema, "properties", properties);
    json_decref(properties);
    return json_pack("{s:s, s:o}", "description",
                     op->token.answer ? "It is done." : "It is done. pagefs(5) lists the fields.",
                     "content", json_content(schema));
}

/* --- operations ------------------------------------------------------------------------------- */

static struct pfs_path description(const struct pfs_operation *op)
{
    const struct pfs_path right =
        pfs_path("It needs the right `%s`", pfs_token_right_name(op->token.right));

    return pfs_path("%s%s. %s", op->token.right == PFS_TOKEN_VALID ? "Any token may ask" : right.s,
                    op->token.whole ? ", and a token without a subtree" : "",
                    op->reads           ? "It changes nothing."
                    : op->token.repeats ? "Repeating it has no further effect."
                                        : "To repeat it safely, send an Idempotency-Key.");
}

static json_t *path_item(const struct pfs_operation *op)
{
    json_t *post =
        json_pack("{s:s, s:s, s:s, s:o, s:{s:o, s:o}}", "operationId", op->name, "summary",
                  op->summary       ? op->summary
                  : op->token.about ? op->token.about
                                    : op->name,
                  "description", description(op).s, "requestBody", request_body(op), "responses",
                  "200", success(op), "default", reference("responses", "Error"));

    if (!pfs_http_is_repeatable(op))
        json_object_set_new(post, "parameters",
                            json_pack("[o]", reference("parameters", "IdempotencyKey")));
    return json_pack("{s:o}", "post", post);
}

/* --- the document ----------------------------------------------------------------------------- */

static json_t *error_response(void)
{
    const struct pfs_path text = pfs_path(
        "400 the request is malformed; 401 the token is missing, wrong, revoked or expired; 403 it "
        "lacks a right; 404 there is no such thing, or it is outside the token's volumes or "
        "subtree; 409 the present state forbids it; 413 the body has more than %zu bytes (with a "
        "mask, %zu); 422 the "
        "Idempotency-Key was used for another request; 429 too many requests, see Retry-After; "
        "500 it has failed; 503 not now, as at the limit of servers; 507 no space, or a quota.",
        PFS_HTTP_BODY_MAX, PFS_HTTP_MASK_MAX);
    json_t *error =
        json_pack("{s:s, s:[s, s, s], s:{s:{s:s, s:s}, s:{s:s}, s:{s:s}}}", "type", "object",
                  "required", "code", "errno", "text", "properties", "code", "type", "string",
                  "example", "ENOENT", "errno", "type", "integer", "text", "type", "string");

    return json_pack("{s:s, s:o}", "description", text.s, "content",
                     json_content(json_pack("{s:s, s:[s], s:{s:o}}", "type", "object", "required",
                                            "error", "properties", "error", error)));
}

static json_t *components(void)
{
    const struct pfs_path text =
        pfs_path("A random text. For %d hours, the same request with the same key and token gets "
                 "the first answer, and isn't carried out again.",
                 PFS_REPEAT_HOURS);

    return json_pack("{s:{s:{s:s, s:s}}, s:{s:{s:s, s:s, s:s, s:{s:s, s:i}}}, s:{s:o}}",
                     "securitySchemes", "token", "type", "http", "scheme", "bearer", "parameters",
                     "IdempotencyKey", "name", "Idempotency-Key", "in", "header", "description",
                     text.s, "schema", "type", "string", "maxLength", PFS_HTTP_KEY_MAX, "responses",
                     "Error", error_response());
}

char *pfs_openapi_text(const struct pfs_operation *const *tables)
{
    json_t *paths = json_object(), *document;
    const struct pfs_operation *op;
    char *text;

    for (unsigned i = 0; (op = pfs_http_operation_at(tables, i)); i++)
        if (pfs_http_operation_find(tables, op->name) == op)
            json_object_set_new(paths, pfs_path("/v1/%s", op->name).s, path_item(op));
    document =
        json_pack("{s:s, s:{s:s, s:s, s:s}, s:[{s:s, s:{s:{s:s, s:s}}}], s:[{s:[]}], s:o, s:o}",
                  "openapi", "3.0.3", "info", "title", "pagefs-gateway", "version", "1",
                  "description", "Databases and branches of pagefs volumes. See pagefs-gateway(8).",
                  "servers", "url", "/{volume}", "variables", "volume", "default", "",
                  "description", "the volume's name; empty: the only one that the token is for",
                  "security", "token", "paths", paths, "components", components());
    text = json_dumps(document, JSON_INDENT(1));
    json_decref(document);
    return text;
}
