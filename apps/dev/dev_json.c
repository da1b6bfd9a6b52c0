#include "apps/dev/dev_json.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/durable.h"
#include "base/path.h"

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

/* Returns -1 with errno after an error. */
static int write_synced(const char *path, const json_t *json)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    int result;

    if (fd < 0)
        return -1;
    result = json_dumpfd(json, fd, JSON_INDENT(2));
    if (result == 0)
        result = fsync(fd);
    pfs_close_quietly(fd);
    return result;
}

int pfs_dev_json_write(const char *dir, const char *name, const json_t *json)
{
    const struct pfs_path path = pfs_path("%s/%s", dir, name);
    const struct pfs_path draft = pfs_path("%s.new", path.s);
    int result = write_synced(draft.s, json);

    if (result == 0)
        result = rename(draft.s, path.s);
    if (result == 0)
        result = pfs_sync_dir(dir);
    return result == 0 ? 0 : pfs_fail_errno(errno, "%s", path.s);
}
