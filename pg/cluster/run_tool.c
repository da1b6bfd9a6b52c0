#include "pg/cluster/run_tool.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/child.h"
#include "base/interrupt.h"
#include "base/path.h"
#include "pg/cluster/owner.h"

static int run(const struct pfs_pg_cluster *c, struct pfs_child *child)
{
    const char *path = getenv("PATH");
    int err;

    child->death_signal = SIGTERM;
    if (!c)
        return pfs_child_run(child);
    child->dir = "/";
    err = pfs_pg_owner_start(
        c, *c->bindir ? pfs_path("PATH=%s:%s", c->bindir, path ? path : "/usr/bin:/bin").s : NULL,
        child);
    return err ? err : pfs_child_wait(child);
}

int pfs_pg_run_tool(const struct pfs_pg_cluster *c, const char *const *args)
{
    const char *name = strcmp(args[0], PFS_SELF) == 0 ? "pagefs" : args[0];
    struct pfs_child child = {.args = args, .out = fileno(stderr), .interrupted = pfs_interrupted};
    const int err = run(c, &child);

    if (pfs_interrupted())
        return pfs_check_interrupt();
    /* A directory of root's PATH that the owner can't search makes it EACCES. */
    if (err == PFS_ENOENT || err == PFS_EACCES)
        return pfs_fail(PFS_ENOENT, "%s is needed, but isn't installed", name);
    if (!err && child.status != 0)
        return pfs_fail(PFS_EIO, "%s has failed; its message is above", name);
    return err;
}

bool pfs_pg_tool_last_line(const struct pfs_pg_cluster *c, const char *const *args, char *line,
                           size_t size)
{
    struct pfs_child child = {.args = args, .out = PFS_CHILD_CAPTURE, .err = PFS_CHILD_NULL};

    *line = '\0';
    if (run(c, &child))
        return false;
    for (char *rest = child.out_text; rest && *rest;)
        snprintf(line, size, "%s", strsep(&rest, "\n"));
    pfs_child_release(&child);
    return child.status == 0;
}
