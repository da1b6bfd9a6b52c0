/* Starts, waits for and stops the safekeepers and pageservers of `pagefs dev-cluster`. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/notice.h"
#include "base/path.h"
#include "consensus/link/conn.h"
#include "tools/dev_cluster/dev_nodes.h"

#define WAIT_S  30
#define POLL_MS 20

pid_t cmd_dev_holder(const struct cmd_dev *dev, const struct cmd_dev_node *node)
{
    const char *name = !node->pageserver        ? "data/lock"
                       : cmd_dev_has_store(dev) ? "lock"
                                                : "volume/lock";
    const int fd = cmd_dev_open_file(dev, cmd_dev_path(dev, node, name).s, O_RDONLY);
    struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    char text[32] = "";
    pid_t pid = 0;

    if (fd < 0)
        return 0;
    if (fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK &&
        pread(fd, text, sizeof(text) - 1, 0) > 0)
        pid = (pid_t)strtol(text + strcspn(text, "0123456789"), NULL, 10);
    close(fd);
    return pid > 1 ? pid : 0;
}

/* --- starting --------------------------------------------------------------------------------- */

/* Find a program next to this one, or in PATH. */
static struct pfs_path program(const char *name)
{
    struct pfs_path path;

    return pfs_program_find(name, path.s, sizeof(path.s)) ? path : pfs_path("%s", name);
}

/* In the child: lock its standard input, a file, and write its pid there. The lock lasts as long as
 * the program. */
static const char *hold_input(void *unused)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    (void)unused;
    return fcntl(STDIN_FILENO, F_OFD_SETLK, &lock) == 0 && ftruncate(STDIN_FILENO, 0) == 0 &&
                   dprintf(STDIN_FILENO, "pid=%d\n", (int)getpid()) > 0
               ? NULL
               : "taking its lock";
}

static int open_for_node(const struct cmd_dev *dev, const struct cmd_dev_node *node,
                         const char *name, int flags, int *fd)
{
    const struct pfs_path path = cmd_dev_path(dev, node, name);

    *fd = cmd_dev_open_file(dev, path.s, flags | O_CREAT);
    return *fd < 0 ? pfs_beneath_fail(errno, "%s", path.s) : 0;
}

static int run_node(const struct cmd_dev *dev, struct cmd_dev_node *node, const char *const *args)
{
    struct pfs_child child = {.args = args, .in = PFS_CHILD_NULL, .group = PFS_CHILD_OWN_SESSION};
    int err = open_for_node(dev, node, "log", O_WRONLY | O_APPEND, &child.out);

    if (err)
        return err;
    child.err = child.out;
    if (node->pageserver && cmd_dev_has_store(dev)) { /* the others lock their data themselves */
        child.prepare = hold_input;
        err = open_for_node(dev, node, "lock", O_RDWR, &child.in);
    }
    if (!err)
        err = pfs_child_start(&child);
    node->pid = child.pid;
    if (child.in >= 0)
        pfs_close_quietly(child.in);
    pfs_close_quietly(child.out);
    return err;
}

int cmd_dev_start(struct cmd_dev *dev, struct cmd_dev_node *node)
{
    char *options;
    int err;

    if (!node->pageserver)
        return run_node(dev, node,
                        PFS_ARGS(program("pagefs-safekeeper").s, "--config",
                                 cmd_dev_path(dev, node, "config").s, "--bound-log"));
    options = cmd_dev_options(dev, node, true);
    if (!options)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = run_node(
        dev, node,
        PFS_ARGS(program("pagefs-pageserver").s,
                 pfs_path("%s%s", dev->has_many ? "--volumes=" : "", cmd_dev_volume(dev).s).s,
                 "--listen", node->address, "-o", options, "--bound-log"));
    free(options);
    return err;
}

/* --- waiting, stopping ------------------------------------------------------------------------ */

static struct pfs_path name_of(const struct cmd_dev *dev, const struct cmd_dev_node *node)
{
    if (node->pageserver && dev->n_pageservers == 1)
        return pfs_path("the pageserver");
    return pfs_path("%s %u", node->pageserver ? "pageserver" : "safekeeper", node->id);
}

static struct pfs_path last_line(const struct cmd_dev *dev, const char *path)
{
    const int fd = cmd_dev_open_file(dev, path, O_RDONLY);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "r");
    struct pfs_path last = {""};
    char line[1024];

    while (f && fgets(line, sizeof(line), f))
        last = pfs_path("%.*s", (int)strcspn(line, "\n"), line);
    if (f)
        fclose(f);
    else
        pfs_close_quietly(fd);
    return last;
}

/* One that was just started may not hold its lock yet, but is our child. */
static bool runs(const struct cmd_dev *dev, const struct cmd_dev_node *node)
{
    pid_t child = waitpid(node->pid, NULL, WNOHANG);

    return child == 0 || (child < 0 && cmd_dev_holder(dev, node) == node->pid);
}

/* Whether it is ready: it has its lock, by which other commands find it, and answers. A pageserver
 * may stand by instead, when it has made its part of the volume and another one answers. */
static int answers(const struct cmd_dev *dev, const struct cmd_dev_node *node, struct pfs_tls *tls)
{
    static const uint8_t any[16];
    const struct pfs_path made = cmd_dev_path(dev, node, "volume/volume");
    char *report;
    int err;

    if (cmd_dev_holder(dev, node) != node->pid)
        return pfs_fail(PFS_EIO, "%s is starting", name_of(dev, node).s);
    if (!node->pageserver) {
        err = pfs_conn_ask_report(node->address, tls, any, 2000, &report);
        if (!err)
            free(report);
        return err;
    }
    if (dev->has_many)
        return cmd_dev_ask_pageserver(node->address, tls);
    if (access(made.s, F_OK) != 0)
        return pfs_fail_errno(errno, "%s", made.s);
    return cmd_dev_ask_pageserver(cmd_dev_addresses(dev).s, tls);
}

int cmd_dev_wait(struct cmd_dev *dev, struct cmd_dev_node *node)
{
    uint64_t end = pfs_mono_ns() + WAIT_S * PFS_NS_PER_S;
    const struct pfs_path log = cmd_dev_path(dev, node, "log");
    struct pfs_tls *tls;
    bool ended = false;
    int err = cmd_dev_tls(dev, &tls);

    if (err)
        return err;
    do {
        err = answers(dev, node, tls);
        if (err)
            (void)poll(NULL, 0, POLL_MS);
        ended = !runs(dev, node);
    } while (err && !ended && pfs_mono_ns() < end);
    pfs_tls_free(tls);
    if (!err && !ended)
        return 0;
    if (ended)
        node->pid = 0;
    return pfs_fail(PFS_EIO, "%s %s; at the end of %s: %s", name_of(dev, node).s,
                    ended ? "has ended" : "doesn't answer", log.s, last_line(dev, log.s).s);
}

int cmd_dev_stop(struct cmd_dev *dev, struct cmd_dev_node *node)
{
    uint64_t end = pfs_mono_ns() + WAIT_S * PFS_NS_PER_S;
    int signal = SIGTERM;

    while (runs(dev, node)) {
        if (signal && kill(node->pid, signal) != 0 && errno != ESRCH)
            return pfs_fail_errno(errno, "%s, process %d", name_of(dev, node).s, (int)node->pid);
        if (signal == SIGKILL && pfs_mono_ns() > end + WAIT_S * PFS_NS_PER_S)
            return pfs_fail(PFS_EBUSY, "%s, process %d, won't exit", name_of(dev, node).s,
                            (int)node->pid);
        const bool is_late = pfs_mono_ns() > end;

        if (is_late && signal != SIGKILL)
            pfs_notice("warning: killing %s after %d s; it recovers at its next start",
                       name_of(dev, node).s, WAIT_S);
        signal = is_late ? SIGKILL : 0;
        (void)poll(NULL, 0, POLL_MS);
    }
    node->pid = 0;
    return 0;
}
