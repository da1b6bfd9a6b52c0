#include "fs/postgres/exclusive_backup.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/path.h"
#include "fs/postgres/pg_control.h"
#include "fs/postgres/wal/pg_segments.h"
#include "fs/tree/named_files.h"

#define LABEL_BYTES 256 /* the method is in the third line */

struct signs {
    char label[LABEL_BYTES + 1];
    unsigned char control[PFS_PG_CONTROL_BYTES];
    size_t control_bytes;
    bool is_control_stamped; /* its time was set after it was written, as programs that copy do */
    int64_t arrived_s;       /* when PG_VERSION, which never changes, was put here */
};

/* A server renames the label that it finds at its start. So if one has run on these very files, the
 * label is its own. A backup's files arrive after the time that its pg_control states. */
static bool is_own(const struct signs *s)
{
    struct pfs_pg_control control;

    return strstr(s->label, "\nBACKUP METHOD: pg_start_backup\n") && !s->is_control_stamped &&
           pfs_pg_control_decode(s->control, s->control_bytes, PFS_PG_CONTROL_HEAD, &control) ==
               0 &&
           control.state == PFS_PG_IN_PRODUCTION && control.written_s > s->arrived_s;
}

int pfs_exclusive_backup_in_tree(struct pfs_tree *tree, uint64_t data, bool *out)
{
    struct signs s = {.control_bytes = sizeof(s.control)};
    struct pfs_attr global, version, attr;
    size_t len = LABEL_BYTES;
    int err;

    *out = false;
    if ((err = pfs_named_read(tree, data, "backup_label", s.label, &len, &attr)) || len == 0 ||
        (err = pfs_named_find(tree, data, "PG_VERSION", &version)) || !version.ino ||
        (err = pfs_named_find(tree, data, "global", &global)) || !global.ino ||
        (err = pfs_named_read(tree, global.ino, "pg_control", s.control, &s.control_bytes, &attr)))
        return err;
    s.is_control_stamped = attr.mtime_ns != attr.ctime_ns;
    s.arrived_s = (int64_t)(version.ctime_ns / PFS_NS_PER_S);
    *out = is_own(&s);
    return 0;
}

/* *len is the buffer's size, and then the number of bytes read. */
static int read_start(const char *data, const char *name, void *buf, size_t *len, struct stat *st)
{
    FILE *f;
    int err = pfs_pg_file_open(data, name, &f);

    if (err)
        return err;
    *len = fread(buf, 1, *len, f);
    if (ferror(f) || fstat(fileno(f), st) != 0)
        err = pfs_fail_errno(errno, "%s/%s", data, name);
    fclose(f);
    return err;
}

static int remove_file(const char *data, const char *name)
{
    const struct pfs_path path = pfs_path("%s/%s", data, name);

    return unlink(path.s) == 0 || errno == ENOENT ? 0
                                                  : pfs_fail_errno(errno, "removing %s", path.s);
}

int pfs_exclusive_backup_cancel(const char *data)
{
    struct signs s = {.control_bytes = sizeof(s.control)};
    struct stat st = {0}, version;
    size_t len = LABEL_BYTES;
    int err;

    if ((err = read_start(data, "backup_label", s.label, &len, &st)) ||
        (err = read_start(data, "global/pg_control", s.control, &s.control_bytes, &st)))
        return err == PFS_ENOENT ? 0 : err;
    if (stat(pfs_path("%s/PG_VERSION", data).s, &version) != 0)
        return pfs_fail_errno(errno, "%s/PG_VERSION", data);
    s.is_control_stamped =
        st.st_mtim.tv_sec != st.st_ctim.tv_sec || st.st_mtim.tv_nsec != st.st_ctim.tv_nsec;
    s.arrived_s = version.st_ctim.tv_sec;
    if (!is_own(&s))
        return 0;
    err = remove_file(data, "tablespace_map");
    return err ? err : remove_file(data, "backup_label");
}
