#include "apps/dev/dev_json.h"

#include "base/replace_file.h"

int pfs_dev_json_read_reply(const struct pfs_json_field *fields, const json_t *reply, void *out)
{
    pfs_json_fields_read(fields, reply, out);
    for (const struct pfs_json_field *f = fields; f->name; f++)
        if (!json_object_get(reply, f->name))
            return pfs_fail(PFS_EINVAL, "the mount's reply lacks the field %s", f->name);
    return 0;
}

/* pfs_json_fields_write() encodes "" as null. */
static bool is_unset(const json_t *value)
{
    if (json_is_integer(value))
        return json_integer_value(value) == 0;
    return json_is_null(value) || json_is_false(value);
}

void pfs_dev_json_update(const struct pfs_json_field *fields, const void *in, json_t *object)
{
    json_t *values = pfs_json_fields_write(fields, in), *value;
    const char *key;

    json_object_foreach(values, key, value) {
        if (is_unset(value))
            json_object_del(object, key);
        else
            json_object_set(object, key, value);
    }
    json_decref(values);
}

json_t *pfs_dev_json_section(json_t *parent, const char *key)
{
    if (!json_is_object(json_object_get(parent, key)))
        json_object_set_new(parent, key, json_object());
    return json_object_get(parent, key);
}

json_t *pfs_dev_json_copy(const json_t *object)
{
    return json_is_object(object) ? json_deep_copy(object) : json_object();
}

int pfs_dev_json_write(const char *dir, const char *name, const json_t *json)
{
    const struct pfs_replace_options options = {.access.mode = 0600};

    return pfs_replace_json_file(dir, name, json, JSON_INDENT(2), &options);
}
