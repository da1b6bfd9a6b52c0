#include "pg/import/export_update.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "base/remove_tree.h"
#include "base/replace_file.h"
#include "fs/client/client.h"
#include "fs/store/sealed.h"
#include "pg/cluster/owner.h"
#include "pg/process/pg_place.h"

#define RECORD        ".pagefs-export"
#define CONTROL_BYTES 8192
#define BUFFER_BYTES  ((size_t)1 << 20)

/* --- the record ------------------------------------------------------------------------------- */

static int identify(const struct pfs_pg_cluster *c, uint64_t *system_id, uint64_t *control)
{
    unsigned char bytes[CONTROL_BYTES];
    ssize_t len;
    int fd, err = pfs_pg_open_as_owner(c->data, "global/pg_control", O_RDONLY, &fd);

    if (err)
        return err;
    len = read(fd, bytes, sizeof(bytes));
    if (len < (ssize_t)sizeof(*system_id))
        err = pfs_fail_errno(len < 0 ? errno : EIO, "%s/global/pg_control", c->data);
    close(fd);
    if (err)
        return err;
    memcpy(system_id, bytes, sizeof(*system_id)); /* the first field, in all versions */
    *control = pfs_checksum(bytes, (size_t)len);
    return 0;
}

static bool has_value(const json_t *record, const char *key, uint64_t value)
{
    uint64_t recorded;

    return pfs_json_get_hex64(record, key, &recorded) == 0 && recorded == value;
}

static int check_unchanged(const struct pfs_pg_cluster *c, const char *target, const json_t *record)
{
    struct pfs_pg_cluster exported = *c;
    uint64_t ours = 0, theirs = 0, control = 0;
    int err = identify(c, &ours, &control);

    PFS_SET_TEXT(exported.data, pfs_path("%s/data", target).s);
    if (err || (err = identify(&exported, &theirs, &control)))
        return err;
    if (ours != theirs)
        return pfs_fail(PFS_EEXIST, "%s has another cluster: choose an empty directory", target);
    if (!has_value(record, "control", control))
        return pfs_fail(PFS_EEXIST,
                        "a server has run on %s since its export, and may have commits of its own: "
                        "remove it, or choose an empty directory",
                        exported.data);
    return 0;
}

int pfs_pg_export_read_record(const struct pfs_pg_cluster *c, const char *target, json_t **record)
{
    int fd = -1, err = 0;

    *record = NULL;
    if (pfs_exists(target, "data") && pfs_exists(target, RECORD))
        err = pfs_pg_open_as_owner(target, RECORD, O_RDONLY, &fd);
    if (fd < 0 || err)
        return err;
    *record = json_loadfd(fd, 0, NULL);
    close(fd);
    return *record ? check_unchanged(c, target, *record) : 0;
}

/* Compare a point with the temporary branch. Returns NULL if that fails. */
static json_t *compare(const struct pfs_temp_branch *branch, const char *name, const char *lsn)
{
    json_t *changes = NULL;

    if (*name)
        (void)!pfs_client_ask_new(branch->volume,
                                  json_pack("{s:s, s:s, s:s, s:b}", "op", "diff", "a",
                                            pfs_path("%s@%s", name, lsn).s, "b", branch->branch,
                                            "pages", true),
                                  &changes);
    return changes;
}

int pfs_pg_export_write_record(const struct pfs_temp_branch *branch,
                               const struct pfs_pg_transfer *t)
{
    const struct pfs_replace_options options = {.access.mode = 0644};
    struct pfs_pg_place place = {0};
    uint64_t system_id = 0, control = 0;
    const json_t *own;
    json_t *record;
    int err = identify(&t->to, &system_id, &control);

    if (err)
        return err;
    own = pfs_pg_place_open(branch->volume, &place) ? NULL
                                                    : pfs_pg_place_branch(&place, branch->branch);
    record =
        json_pack("{s:o, s:o*}", "control", pfs_json_hex64(control), "changes",
                  compare(branch, pfs_json_string(own, "parent"), pfs_json_string(own, "fork")));
    pfs_pg_place_close(&place);
    err = record ? pfs_replace_json_file(t->target.s, RECORD, record, JSON_COMPACT, &options)
                 : pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(record);
    return err;
}

/* --- one file --------------------------------------------------------------------------------- */

struct file_pair {
    int from, to;
    uint64_t size; /* of `from` */
    unsigned char *buffer;
};

/* Returns 0 or an errno. */
static int copy_range(const struct file_pair *f, uint64_t offset, uint64_t end)
{
    for (end = pfs_min64(end, f->size); offset < end;) {
        const ssize_t len =
            pread(f->from, f->buffer, pfs_min64(end - offset, BUFFER_BYTES), (off_t)offset);
        const ssize_t written =
            len > 0 ? pwrite(f->to, f->buffer, (size_t)len, (off_t)offset) : len;

        if (written <= 0)
            return written < 0 ? errno : EIO;
        offset += (uint64_t)written;
    }
    return 0;
}

/* Copy the pages that were written, and everything from the first byte on that may have been cut
 * off. The file gets the source's time, so that rsync skips it. Returns 0 or an errno. */
static int copy_changes(struct file_pair *f, const json_t *file, uint64_t page_size)
{
    const json_t *runs = json_object_get(file, "pages");
    struct stat from, to;
    uint64_t kept;
    int error = 0;

    if (fstat(f->from, &from) != 0 || fstat(f->to, &to) != 0)
        return errno;
    f->size = (uint64_t)from.st_size;
    kept = pfs_min64(pfs_json_uint(file, "cut_offset"), pfs_min64(f->size, (uint64_t)to.st_size));
    for (size_t i = 0; i < json_array_size(runs) && !error; i++) {
        const json_t *run = json_array_get(runs, i);
        const uint64_t first = (uint64_t)json_integer_value(json_array_get(run, 0));
        const uint64_t last = (uint64_t)json_integer_value(json_array_get(run, 1));

        error = copy_range(f, first * page_size, pfs_min64((last + 1) * page_size, kept));
    }
    if (!error)
        error = copy_range(f, kept, f->size);
    if (!error && (ftruncate(f->to, from.st_size) != 0 ||
                   futimens(f->to, (const struct timespec[]){from.st_atim, from.st_mtim}) != 0))
        error = errno;
    return error;
}

/* A file that either side lacks is left to rsync. */
static int patch_file(const char *from, const char *to, const json_t *file, uint64_t page_size)
{
    struct file_pair f = {.from = open(from, O_RDONLY | O_NOFOLLOW | O_CLOEXEC), .to = -1};
    int error = 0;

    if (f.from >= 0)
        f.to = open(to, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (f.to < 0 && errno != ENOENT)
        error = errno;
    if (f.to >= 0)
        error = (f.buffer = malloc(BUFFER_BYTES)) ? copy_changes(&f, file, page_size) : ENOMEM;
    free(f.buffer);
    pfs_close_quietly(f.from);
    pfs_close_quietly(f.to);
    return error ? pfs_fail_errno(error, "updating %s", to) : 0;
}

/* --- the whole export ------------------------------------------------------------------------- */

/* A directory of the cluster: its path in the branch, and in the export. */
struct part {
    struct pfs_path in_branch, in_export;
};

struct patching {
    const char *root; /* of the temporary branch, without links */
    const json_t *lists[2];
    uint64_t page_size;
};

static const char *below(const char *path, const char *dir)
{
    const size_t len = strlen(dir);

    if (len == 0)
        return path;
    return strncmp(path, dir, len) == 0 && path[len] == '/' ? path + len + 1 : NULL;
}

/* Only the files of tables are patched. The export has changed some of the others itself. */
static int apply_change(const struct patching *p, const struct part *part, const json_t *file)
{
    const char *path = pfs_json_string(file, "path"), *kind = pfs_json_string(file, "kind");
    const char *name = below(path, part->in_branch.s);
    const bool is_in_place = strcmp(kind, "changed") == 0 || strcmp(kind, "meta") == 0;
    const bool is_file = strcmp(pfs_json_string(file, "type"), "file") == 0;
    struct pfs_path to;

    if (!name || below(name, "pg_wal") || (!is_file && strcmp(kind, "renamed") != 0))
        return 0;
    to = pfs_path("%s/%s", part->in_export.s, name);
    if (is_file && is_in_place && (below(name, "base") || strncmp(name, "PG_", 3) == 0))
        return patch_file(pfs_path("%s/%s", p->root, path).s, to.s, file, p->page_size);
    return pfs_remove_tree(to.s);
}

static int patch_part(void *ctx, const char *from, const char *to)
{
    const struct patching *p = ctx;
    struct pfs_path real;
    struct part part = {.in_export = pfs_path("%s", to)};
    int err = 0;

    if (!realpath(from, real.s))
        return pfs_fail_errno(errno, "%s", from);
    if (!below(pfs_path("%s/", real.s).s, p->root))
        return pfs_fail(PFS_EINVAL, "%s isn't in the branch", from);
    part.in_branch = pfs_path("%s", strcmp(real.s, p->root) == 0 ? "" : below(real.s, p->root));
    for (unsigned list = 0; list < 2; list++)
        for (size_t i = 0; i < json_array_size(p->lists[list]) && !err; i++)
            if (!(err = pfs_canceled()))
                err = apply_change(p, &part, json_array_get(p->lists[list], i));
    return err;
}

/* A comparison says nothing about the contents of a renamed directory. One within the data
 * directory is copied again; any other may hold the whole cluster. */
static bool names_all_changes(const json_t *files, const char *data)
{
    for (size_t i = 0; i < json_array_size(files); i++) {
        const json_t *file = json_array_get(files, i);
        const bool is_file = strcmp(pfs_json_string(file, "type"), "file") == 0;

        if (pfs_json_bool(file, "escaped") || (!is_file && json_object_get(file, "from") &&
                                               !below(pfs_json_string(file, "path"), data)))
            return false;
    }
    return json_is_array(files);
}

/* Another branch or volume may have that name and LSN by now, but not with the same time mark. */
static bool is_same_origin(const json_t *a, const json_t *b)
{
    return pfs_json_uint(a, "mark_ns") != 0 &&
           pfs_json_uint(a, "mark_ns") == pfs_json_uint(b, "mark_ns");
}

int pfs_pg_export_patch(const struct pfs_temp_branch *branch, const json_t *record,
                        struct pfs_pg_transfer *t)
{
    const json_t *earlier = json_object_get(record, "changes"),
                 *origin = json_object_get(earlier, "a");
    const char *data = t->from->data + strlen(branch->root);
    struct pfs_path root;
    struct patching p = {.root = root.s, .lists[0] = json_object_get(earlier, "files")};
    json_t *later;
    int err = 0;

    if (unlinkat(t->target_fd, RECORD, 0) != 0 || fsync(t->target_fd) != 0 ||
        !realpath(branch->root, root.s))
        return pfs_fail_errno(errno, "%s/" RECORD, t->target.s);
    later = compare(branch, pfs_json_string(origin, "branch"), pfs_json_string(origin, "lsn"));
    p.lists[1] = json_object_get(later, "files");
    p.page_size = pfs_json_uint(later, "page_size");
    data += strspn(data, "/");
    if (is_same_origin(origin, json_object_get(later, "a")) && p.page_size != 0 &&
        names_all_changes(p.lists[0], data) && names_all_changes(p.lists[1], data)) {
        pfs_pg_owner_begin(t->from);
        err = pfs_pg_transfer_each_part(t, patch_part, &p);
        pfs_pg_owner_end();
        t->is_patched = !err;
    } else {
        pfs_notice(
            "the state of the earlier export isn't kept any more, so all files are compared");
    }
    json_decref(later);
    return err;
}
