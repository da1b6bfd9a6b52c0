#include "pg/cluster/run_tool.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/checksum.h"
#include "base/child.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "base/path.h"
#include "pg/cluster/owner.h"

#define REMEMBERED 32 /* texts with warnings */

/* --- warnings --------------------------------------------------------------------------------- */

/* The order of the lines doesn't count: pg_upgrade examines several databases at once. */
static uint64_t checksum_of_lines(const char *text)
{
    uint64_t sum = 0;

    for (size_t len; *text; text += len + strspn(text + len, "\n")) {
        len = strcspn(text, "\n");
        sum += pfs_checksum(text, len);
    }
    return sum;
}

/* Return whether this process has recently shown the same warning, and remember the warning. */
static bool was_shown(const char *text)
{
    static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
    static uint64_t shown[REMEMBERED]; /* checksums, as a ring; guarded by mu */
    static size_t n_shown;             /* guarded by mu */
    const uint64_t checksum = checksum_of_lines(text);
    bool is_known = false;

    pthread_mutex_lock(&mu);
    for (size_t i = 0; i < REMEMBERED; i++)
        is_known |= shown[i] == checksum;
    if (!is_known)
        shown[n_shown++ % REMEMBERED] = checksum;
    pthread_mutex_unlock(&mu);
    return is_known;
}

void pfs_pg_tool_show_warnings(const char *tool, const char *text)
{
    if (!text[strspn(text, " \n")] || was_shown(text))
        return;
    pfs_notice("warning: %s says:", tool);
    for (text += strspn(text, "\n"); *text; text += strspn(text, "\n")) {
        const size_t len = strcspn(text, "\n");

        pfs_notice("    %s", pfs_shown(pfs_path("%.*s", (int)len, text).s));
        text += len;
    }
}

void pfs_pg_tool_release(const char *tool, struct pfs_child *child)
{
    /* Don't show the warnings of postgres itself: the server logs them again when it starts. */
    if (child->status == 0 && child->err_text && strcmp(tool, "postgres") != 0)
        pfs_pg_tool_show_warnings(tool, child->err_text);
    pfs_child_release(child);
}

/* --- running ---------------------------------------------------------------------------------- */

static const char *name_of(const struct pfs_child *child)
{
    return strcmp(child->args[0], PFS_SELF) == 0 ? "pagefs" : child->args[0];
}

static int start(const struct pfs_pg_cluster *c, struct pfs_child *child)
{
    const char *path = getenv("PATH");

    child->death_signal = SIGTERM;
    if (!c)
        return pfs_child_start(child);
    child->dir = "/";
    return pfs_pg_owner_start(
        c, *c->bindir ? pfs_path("PATH=%s:%s", c->bindir, path ? path : "/usr/bin:/bin").s : NULL,
        child);
}

static int run(const struct pfs_pg_cluster *c, struct pfs_child *child)
{
    const int err = start(c, child);

    return err ? err : pfs_child_wait(child);
}

static int outcome(const struct pfs_child *child, int err)
{
    const char *name = name_of(child);

    if (pfs_canceled())
        return PFS_ECANCELED;
    /* A directory of root's PATH that the owner can't search makes it EACCES. */
    if (err == PFS_ENOENT || err == PFS_EACCES)
        return pfs_fail(PFS_ENOENT, "%s is needed, but isn't installed", name);
    if (!err && child->status != 0)
        return pfs_fail(PFS_EIO, "%s has failed; its message is above", name);
    return err;
}

int pfs_pg_run_tool(const struct pfs_pg_cluster *c, const char *const *args)
{
    struct pfs_child child = {.args = args, .out = STDERR_FILENO, .cancelable = true};

    return outcome(&child, run(c, &child));
}

int pfs_pg_tool_start(const struct pfs_pg_cluster *c, struct pfs_child *child)
{
    const int err = start(c, child);

    return err ? outcome(child, err) : 0;
}

int pfs_pg_tool_wait(struct pfs_child *child)
{
    child->cancelable = true;
    return outcome(child, pfs_child_wait(child));
}

int pfs_pg_run_pipe(const struct pfs_pg_cluster *c, int in, const char *const *first,
                    const char *const *second, char **output)
{
    struct pfs_child from = {.args = first, .in = in, .cancelable = true};
    struct pfs_child to = {
        .args = second, .out = output ? PFS_CHILD_CAPTURE : PFS_CHILD_NULL, .cancelable = true};
    int ends[2], err, first_err;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "a pipe");
    from.out = ends[1];
    to.in = ends[0];
    first_err = start(c, &from);
    close(ends[1]);
    err = first_err ? 0 : outcome(&to, run(c, &to));
    close(ends[0]);
    if (!first_err)
        first_err = pfs_child_wait(&from);
    if (!err && !(err = outcome(&from, first_err)) && output &&
        !(*output = strdup(to.out_text ? to.out_text : "")))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_child_release(&to);
    return err;
}

bool pfs_pg_tool_last_line(const struct pfs_pg_cluster *c, const char *const *args, char *line,
                           size_t size)
{
    struct pfs_child child = {.args = args, .out = PFS_CHILD_CAPTURE, .err = PFS_CHILD_CAPTURE};

    *line = '\0';
    if (run(c, &child))
        return false;
    for (char *rest = child.out_text; rest && *rest;)
        snprintf(line, size, "%s", strsep(&rest, "\n"));
    pfs_pg_tool_release(name_of(&child), &child);
    return child.status == 0;
}
