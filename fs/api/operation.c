#include "fs/api/operation.h"

#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "base/peer_error.h"
#include "fs/api/scope.h"

/* --- the table -------------------------------------------------------------------------------- */

static const struct pfs_operation *const parts[] = {pfs_branch_operations,
                                                    pfs_snapshot_operations,
                                                    pfs_inspect_operations,
                                                    pfs_log_operations,
                                                    pfs_retention_operations,
                                                    pfs_clone_operations,
                                                    pfs_safekeeper_operations,
                                                    pfs_cluster_operations,
                                                    pfs_daemon_operations,
                                                    pfs_placement_operations,
                                                    pfs_volume_operations,
                                                    pfs_overview_operations,
                                                    pfs_pg_log_operations,
                                                    pfs_record_operations,
                                                    pfs_pg_traffic_operations,
                                                    pfs_upload_operations,
                                                    NULL};

const struct pfs_operation *pfs_operation_at(unsigned number)
{
    for (const struct pfs_operation *const *part = parts; *part; part++)
        for (const struct pfs_operation *op = *part; op->name; op++)
            if (number-- == 0)
                return op;
    return NULL;
}

const struct pfs_operation *pfs_operation_find(const char *name)
{
    const struct pfs_operation *op;

    for (unsigned i = 0; (op = pfs_operation_at(i)) && strcmp(op->name, name) != 0; i++)
        continue;
    return op;
}

const struct pfs_field *pfs_operation_field(const struct pfs_operation *op, const char *name)
{
    for (const struct pfs_field *field = op->fields; field->name; field++)
        if (strcmp(field->name, name) == 0)
            return field;
    return NULL;
}

/* --- requests --------------------------------------------------------------------------------- */

/* How many of the listed fields the request has. */
static size_t count_fields(const json_t *request, const char *list)
{
    size_t n = 0;

    for (size_t len; list && (len = strcspn(list, " ")) > 0; list += len + (list[len] == ' '))
        n += json_object_get(request, pfs_path("%.*s", (int)len, list).s) != NULL;
    return n;
}

bool pfs_request_within(const json_t *request, const char *fields)
{
    return json_object_size(request) ==
           count_fields(request, "op " PFS_SCOPE_FIELD) + count_fields(request, fields);
}

bool pfs_request_changes(const json_t *request)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));

    if (!op)
        return true;
    if (op->reads || (pfs_operation_field(op, "dry_run") && pfs_json_bool(request, "dry_run")))
        return false;
    return !op->changes_with || count_fields(request, op->changes_with) > 0;
}

static int refuse_field(const struct pfs_operation *op, const char *key)
{
    char names[256] = " none";
    size_t len = 0;

    for (const struct pfs_field *field = op->fields; field->name && len < sizeof(names); field++)
        len += (size_t)snprintf(names + len, sizeof(names) - len, " %s", field->name);
    return pfs_because(PFS_REASON_UNKNOWN_FIELD, key,
                       pfs_fail(PFS_EINVAL, "%s " PFS_SAYS_UNKNOWN_FIELD " '%s'; it has:%s",
                                op->name, key, names));
}

static int check_field(const json_t *request, const struct pfs_field *field)
{
    if (field->required && !pfs_arg_given(request, field->name))
        return pfs_fail(PFS_EINVAL, "the request has no '%s'", field->name);
    return pfs_arg_check(request, field->name, field->type);
}

int pfs_operation_check(const struct pfs_operation *op, const json_t *request)
{
    const char *key;
    json_t *value;
    int err;

    if (!json_is_object(request))
        return pfs_fail(PFS_EINVAL, "the request is not a JSON object");
    err = check_field(request, &(struct pfs_field){.name = "op", .required = true});
    if (err)
        return err;
    if (!op)
        return pfs_because(
            PFS_REASON_UNKNOWN_OPERATION, pfs_arg_text(request, "op"),
            pfs_fail(PFS_EINVAL, PFS_SAYS_UNKNOWN_OPERATION " '%s'", pfs_arg_text(request, "op")));
    json_object_foreach((json_t *)(uintptr_t)request, key, value) {
        if (strcmp(key, PFS_SCOPE_FIELD) == 0 && json_is_object(value))
            continue;
        if (strcmp(key, "op") != 0 && !pfs_operation_field(op, key))
            return refuse_field(op, key);
    }
    for (const struct pfs_field *field = op->fields; field->name && !err; field++)
        err = check_field(request, field);
    return err;
}

/* --- fields ----------------------------------------------------------------------------------- */

int pfs_arg_check(const json_t *request, const char *key, enum pfs_field_type type)
{
    const json_t *value = json_object_get(request, key);
    const char *fault = NULL;

    if (!pfs_arg_given(request, key))
        return 0;
    if (type <= PFS_FIELD_POINT && !json_is_string(value))
        fault = "not a string";
    else if (type == PFS_FIELD_BOOL && !json_is_boolean(value))
        fault = "neither true nor false";
    else if (type >= PFS_FIELD_COUNT && (!json_is_integer(value) || json_integer_value(value) < 0))
        fault = "not a number, or is negative";
    return fault ? pfs_fail(PFS_EINVAL, "'%s' in the request is %s", key, fault) : 0;
}

bool pfs_arg_given(const json_t *request, const char *key)
{
    const json_t *value = json_object_get(request, key);

    return value && !json_is_null(value);
}

const char *pfs_arg_text(const json_t *request, const char *key)
{
    return json_string_value(json_object_get(request, key));
}

bool pfs_arg_uint(const json_t *request, const char *key, uint64_t *value)
{
    const bool given = pfs_arg_given(request, key);

    if (given)
        *value = pfs_json_uint(request, key);
    return given;
}

int pfs_arg_point(struct pfs_volume *vol, const json_t *request, const char *key,
                  struct pfs_point *out)
{
    return pfs_scope_resolve(vol, request, pfs_arg_text(request, key), out);
}

void pfs_json_set_branch(json_t *j, const char *key, const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    pfs_json_set_text(j, key, ref && *ref->name ? ref->name : NULL);
}

void pfs_json_set_rounded(json_t *j, const json_t *request, const char *key,
                          const struct pfs_point *point)
{
    pfs_json_set_bool(j, "rounded", !point->exact);
    if (point->approximate)
        pfs_json_set_bool(j, "approximate", true);
    if (!point->exact)
        json_object_set(j, "asked", json_object_get(request, key));
}
