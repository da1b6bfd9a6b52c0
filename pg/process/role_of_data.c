#include "pg/process/role_of_data.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/json.h"
#include "fs/client/compute_mount.h"
#include "fs/client/locate.h"
#include "pg/cluster/owner.h"
#include "pg/process/pg_place.h"

/* --- the role --------------------------------------------------------------------------------- */

/* During an upgrade from 0.8, a mount may not know the question. Its default branch holds the
 * original. */
static int ask_mount_of_0_8(const char *data, unsigned *out)
{
    struct pfs_pg_place p = {0};
    int err = pfs_find_volume(data, &p.volume);

    if (!err && !(err = pfs_pg_place_refresh(&p))) {
        const json_t *branch = pfs_pg_place_branch_by_id(&p, pfs_client_branch_id(data));
        const bool is_copy = !pfs_json_bool(branch, "default") && !pfs_json_bool(branch, "standby");

        *out = is_copy || pfs_exists(data, PFS_PG_ROLE_FILE) || pfs_exists(data, PFS_PG_SOURCE_FILE)
                   ? PFS_CLUSTER_IS_COPY
                   : PFS_CLUSTER_IS_ORIGINAL;
    }
    pfs_pg_place_close(&p);
    return err;
}

int pfs_pg_data_flags(const char *data, unsigned *out)
{
    const int fd = open(data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int flags = fd < 0 ? -1 : ioctl(fd, PFS_IOCTL_CLUSTER_ROLE), errnum = errno;

    pfs_close_quietly(fd);
    *out = flags > 0 ? (unsigned)flags : 0;
    if (flags < 0)
        return errnum == ENOTTY ? ask_mount_of_0_8(data, out)
                                : pfs_fail_errno(errnum, "finding the role of %s", data);
    return flags ? 0 : pfs_fail(PFS_ENOENT, "%s has no cluster of Postgres", data);
}

int pfs_pg_data_role(const char *data, enum pfs_pg_instance_role *out)
{
    unsigned flags;
    const int err = pfs_pg_data_flags(data, &flags);

    *out = err ? PFS_PG_NO_ROLE : flags & PFS_CLUSTER_IS_ORIGINAL ? PFS_PG_ORIGINAL : PFS_PG_COPY;
    return err;
}

const char *pfs_pg_role_word(enum pfs_pg_instance_role role)
{
    return role == PFS_PG_ORIGINAL ? "original" : "copy";
}

int pfs_pg_role_file_set(const struct pfs_pg_cluster *c, bool is_copy)
{
    const int err = is_copy ? pfs_pg_append_as_owner(c, PFS_PG_ROLE_FILE, "")
                            : pfs_pg_remove_as_owner(c, PFS_PG_ROLE_FILE);

    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_SOURCE_FILE);
}

/* --- the block -------------------------------------------------------------------------------- */

/* Some operators make the file read-only, to keep ALTER SYSTEM out. */
static int open_settings(const struct pfs_pg_cluster *c, int flags, int *fd)
{
    const struct pfs_path path = pfs_path("%s/" PFS_PG_AUTO_CONF, c->data);
    struct stat st;
    bool is_read_only;
    int err;

    pfs_pg_owner_begin(c);
    is_read_only = lstat(path.s, &st) == 0 && S_ISREG(st.st_mode) && !(st.st_mode & S_IWUSR);
    if (is_read_only)
        (void)chmod(path.s, (st.st_mode & 07777) | S_IWUSR);
    err = pfs_pg_open_as_owner(c->data, PFS_PG_AUTO_CONF, flags, fd);
    if (is_read_only)
        (void)chmod(path.s, st.st_mode & 07777);
    pfs_pg_owner_end();
    return err;
}

/* Ownership: the caller frees *out, also after an error. */
static int read_settings(const struct pfs_pg_cluster *c, int fd, char **out)
{
    struct stat st;

    *out = NULL;
    if (fstat(fd, &st) != 0)
        return pfs_fail_errno(errno, "%s/" PFS_PG_AUTO_CONF, c->data);
    if ((size_t)st.st_size >= PFS_PG_AUTO_CONF_BYTES)
        return pfs_fail(PFS_EFBIG, "%s/" PFS_PG_AUTO_CONF " is larger than 1 MiB", c->data);
    if (!(*out = calloc(1, (size_t)st.st_size + 1)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (pread(fd, *out, (size_t)st.st_size, 0) < 0)
        return pfs_fail_errno(errno, "%s/" PFS_PG_AUTO_CONF, c->data);
    return 0;
}

static int write_settings(const struct pfs_pg_cluster *c, int fd, const struct pfs_role_edit *edit)
{
    if (edit->text.len == 0)
        return 0;
    errno = ENOSPC; /* the reason for a short write */
    if (pwrite(fd, edit->text.data, edit->text.len, 0) != (ssize_t)edit->text.len ||
        ftruncate(fd, (off_t)edit->final_len) != 0)
        return pfs_fail_errno(errno, "writing %s/" PFS_PG_AUTO_CONF, c->data);
    return 0;
}

/* An original's file may be anything that Postgres can read, such as a link. */
static bool has_block(const struct pfs_pg_cluster *c)
{
    char *text = NULL;
    bool has;
    int fd;

    if (pfs_pg_open_as_owner(c->data, PFS_PG_AUTO_CONF, O_RDONLY, &fd))
        return false;
    has = read_settings(c, fd, &text) == 0 && pfs_role_block_read(text).state != PFS_BLOCK_NONE;
    free(text);
    close(fd);
    return has;
}

int pfs_pg_role_block_write(const struct pfs_pg_cluster *c, enum pfs_pg_instance_role role,
                            enum pfs_role_block_state state, const struct pfs_pg_settings *lines)
{
    const struct pfs_role_block block = {state, role == PFS_PG_COPY, pfs_client_branch_id(c->data)};
    const char *more[PFS_PG_SETTINGS_MAX + 1] = {0};
    struct pfs_role_edit edit = {0};
    char *old = NULL;
    int fd, err;

    if (state == PFS_BLOCK_NONE && !has_block(c))
        return 0;
    if ((err = open_settings(c, O_RDWR | O_CREAT, &fd)))
        return err;
    for (unsigned i = 0; lines && i < lines->n; i++)
        more[i] = lines->all[i];
    if (!(err = read_settings(c, fd, &old)) &&
        !(err = pfs_role_block_replace(old, &block, (unsigned)atoi(c->version), more, &edit)))
        err = write_settings(c, fd, &edit);
    pfs_buf_release(&edit.text);
    free(old);
    close(fd);
    return err;
}
