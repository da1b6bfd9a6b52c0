/* Loads scripts that contain psql commands: finds the files that they refer to, and runs psql.
 *
 * psql looks for the files of \i and \copy in its current directory. psql is started in the user's
 * current directory if the script names a file that is there, and otherwise in the script's
 * directory. psql runs as the cluster's owner, who may be unable to reach either by its path, so it
 * gets a descriptor. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/import/dump.h"

#define PSQL_STOPPED 3 /* its exit status after an error with ON_ERROR_STOP */

/* A name in quotes, or else all up to the next blank. */
static struct pfs_path argument_at(const struct pfs_dump_script *s, size_t i)
{
    if (i >= s->n_tokens)
        return (struct pfs_path){""};
    const char *text = pfs_dump_sql(s) + s->tokens[i].at;

    if (*text == '\'')
        return pfs_dump_value(s, i);
    return pfs_path("%.*s", (int)strcspn(text, " \t\r\n;"), text);
}

struct pfs_dump_named pfs_dump_named_by(const struct pfs_dump_script *s)
{
    struct pfs_dump_named named = {.path = {""}};

    if (!pfs_dump_has(s, 0, "\\"))
        return named;
    named.is_beside = pfs_dump_has(s, 1, "ir") || pfs_dump_has(s, 1, "include_relative");
    named.is_script = named.is_beside || pfs_dump_has(s, 1, "i") || pfs_dump_has(s, 1, "include");
    if (named.is_script)
        named.path = argument_at(s, 2);
    else if (pfs_dump_has(s, 1, "copy ?") && !pfs_dump_has(s, 2, "(") && !s->has_rows &&
             pfs_dump_after(s, "FROM"))
        named.path = argument_at(s, pfs_dump_after(s, "FROM"));
    return named;
}

/* Sets errno. */
static int open_as_psql(const struct pfs_dump *d, int dir_fd, const char *path, int flags)
{
    pfs_pg_owner_begin(&d->im->from);
    const int fd = openat(dir_fd, path, flags | O_CLOEXEC), errnum = errno;

    pfs_pg_owner_end();
    errno = errnum;
    return fd;
}

static bool is_same_file(int fd, int other_fd)
{
    struct stat one, other;

    return fstat(fd, &one) == 0 && fstat(other_fd, &other) == 0 && one.st_dev == other.st_dev &&
           one.st_ino == other.st_ino;
}

int pfs_dump_open_named(struct pfs_dump *d, int script_dir_fd, const struct pfs_dump_named *named,
                        int *fd, int *dir_fd)
{
    const char *path = named->path.s;
    struct stat st;

    if (!named->is_beside && *path != '/' && fstatat(d->source->cwd_fd, path, &st, 0) == 0)
        d->source->uses_cwd = !is_same_file(d->source->cwd_fd, d->source->dir_fd);
    const int base = named->is_beside      ? script_dir_fd
                     : d->source->uses_cwd ? d->source->cwd_fd
                                           : d->source->dir_fd;
    const bool is_file = fstatat(base, path, &st, 0) != 0 || S_ISREG(st.st_mode);

    *dir_fd = -1;
    *fd = is_file ? open_as_psql(d, base, path, O_RDONLY | O_NONBLOCK) : -1;
    if (is_file && *fd < 0 && errno == EACCES)
        return pfs_fail(PFS_EACCES,
                        "it names %s, which the user %s may not read: allow that, or pack the "
                        "script and its files with tar or zip, and import that",
                        path, d->im->from.user);
    if (*fd >= 0)
        *dir_fd = open_as_psql(d, base, pfs_dump_parent(path).s, O_PATH);
    return 0;
}

/* With its input in a pipe, psql looks in the current directory for the files of \ir, too. */
static const char *script_argument(const struct pfs_dump *d)
{
    if (!d->source->uses_cwd || strcmp(d->source->decoder[0], "cat") != 0)
        return "-";
    const int fd = open_as_psql(d, d->source->cwd_fd, d->source->file.s, O_RDONLY | O_NONBLOCK);

    pfs_close_quietly(fd);
    return fd >= 0 ? d->source->file.s : "-";
}

/* psql's exit status tells of errors only if it stops at the first. So it does that even with
 * --keep-going, and the load then starts over. */
int pfs_dump_load_with_psql(struct pfs_dump *d)
{
    struct pfs_pg_import *im = d->im;
    struct pfs_path local = {"hostaddr=''"}; /* whatever PGHOSTADDR says */

    pfs_pg_conninfo_add(&local, "dbname", d->source->database.s);
    struct pfs_child psql = {
        .args =
            PFS_ARGS("psql", "-Xq", im->has_failures ? "-vON_ERROR_STOP=0" : "-vON_ERROR_STOP=1",
                     "-h", im->private_dir, "-p", PFS_DUMP_PORT, "-U", d->superuser.name, "-d",
                     local.s, "-c", "\\cd /proc/self/fd/3", "-f", script_argument(d)),
        .out = PFS_CHILD_NULL,
        .fourth = d->source->uses_cwd ? d->source->cwd_fd : d->source->dir_fd};
    const int reachable = open_as_psql(d, psql.fourth, ".", O_PATH);
    const int root = open("/", O_PATH | O_CLOEXEC);

    if (reachable < 0) /* then the script names no file there, or the survey would have failed */
        psql.fourth = root;
    const int err = pfs_dump_feed(d, &psql);

    pfs_close_quietly(reachable);
    pfs_close_quietly(root);
    if (err != PFS_EIO || WEXITSTATUS(psql.status) != PSQL_STOPPED || im->has_failures)
        return err;
    if (!im->keeps_going)
        return pfs_fail(err, "psql has stopped at the error above" PFS_DUMP_KEEP_GOING);
    pfs_notice("starting over, to go on past errors");
    im->has_failures = d->starts_over = true;
    return err;
}
