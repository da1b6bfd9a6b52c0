/* Reads and writes the file that records which cluster is production on this machine
 * (production.h). The file is a JSON object with the fields below. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/json_fields.h"
#include "base/replace_file.h"
#include "pg/policy/production.h"

#define FIELD(member) PFS_JSON_FIELD(struct pfs_production_record, member)
static const struct pfs_json_field fields[] = {FIELD(retired), FIELD(pgdata), FIELD(port), {0}};

int pfs_production_read(const struct pfs_mount_facts *m, struct pfs_production_record *out)
{
    const char *file = m->production_file.s;
    const int fd = open(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    json_t *j;

    *out = (struct pfs_production_record){0};
    if (fd < 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", file);
    j = json_loadfd(fd, 0, NULL);
    close(fd);
    if (!j)
        return pfs_fail(PFS_ECORRUPT, "%s is damaged: run `pagefs pg production --set`", file);
    pfs_json_fields_read(fields, j, out);
    out->exists = true;
    json_decref(j);
    return 0;
}

/* Root may write it for the mount of another user, who has to read it. */
static int replace(const char *dir, const char *name, const struct pfs_production_record *record)
{
    const struct pfs_replace_options options = {.access = {.mode = 0644, .ignores_umask = true},
                                                .has_concurrent_writers = true};
    json_t *j = pfs_json_fields_write(fields, record);
    const int err = pfs_replace_json_file(dir, name, j, 0, &options);

    json_decref(j);
    return err;
}

int pfs_production_write(const struct pfs_mount_facts *m,
                         const struct pfs_production_record *record)
{
    const char *file = m->production_file.s;
    const char *slash = strrchr(file, '/');
    const struct pfs_path dir = pfs_path("%.*s", slash == file ? 1 : (int)(slash - file), file);

    if (record->exists)
        return replace(dir.s, slash + 1, record);
    if (unlink(file) != 0 && errno != ENOENT)
        return pfs_fail_errno(errno, "%s", file);
    return pfs_sync_dir(dir.s) != 0 ? pfs_fail_errno(errno, "%s", dir.s) : 0;
}
