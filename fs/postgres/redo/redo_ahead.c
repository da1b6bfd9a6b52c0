#include "fs/postgres/redo/redo_ahead.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "fs/postgres/fenced_servers.h"
#include "fs/postgres/redo/page_redo.h"
#include "fs/postgres/redo/redo_worker.h"

#define WORK_NS PFS_NS_PER_S /* for pages, in one call */
#define STOP_S  2

/* The first thing that the worker reads from its connection. */
struct ahead_order {
    uid_t uid;
    gid_t gid;
    char bindir[PATH_MAX], version[8];
    struct pfs_redo_offer offer;
};

struct ahead_worker {
    struct ahead_order order;
    struct pfs_child child;
    int fd;
    struct pfs_page_redo *redo;
};

/* --- in the worker ---------------------------------------------------------------------------- */

static bool become(const struct ahead_order *o)
{
    if (geteuid() == o->uid)
        return true;
    return setgroups(0, NULL) == 0 && setgid(o->gid) == 0 && setuid(o->uid) == 0;
}

_Noreturn void pfs_redo_ahead_work(void)
{
    struct ahead_order o;

    if (recv(PFS_REDO_WORKER_FD, &o, sizeof(o), MSG_WAITALL) == sizeof(o) && become(&o)) {
        const bool logs_hints = pfs_control_image_logs_hints(&o.offer.control);

        pfs_redo_worker_serve(&(struct pfs_redo_setup){o.bindir, o.version, logs_hints, o.offer});
    }
    _exit(0);
}

/* --- the server's program --------------------------------------------------------------------- */

static int read_number(const struct pfs_crashed_cluster *c, const char *name, int *out)
{
    char text[16] = "";
    struct pfs_crashed_file f;
    int err = pfs_crashed_open_file(c, name, &f);

    if (!err && f.handle)
        err = pfs_crashed_read(c, &f, text, pfs_min64(f.size_bytes, sizeof(text) - 1), 0);
    pfs_crashed_close_file(c, &f);
    *out = atoi(text);
    return err;
}

/* Whether a link of a process in /proc leads to the file that has this path here. */
static bool leads_to(int process, const char *link, const char *path, struct stat *out)
{
    struct stat theirs;

    return fstatat(process, link, &theirs, 0) == 0 && stat(path, out) == 0 &&
           theirs.st_dev == out->st_dev && theirs.st_ino == out->st_ino;
}

/* Whether the worker would see more of the machine than this process does. */
static bool is_confined(int process)
{
    static const char *const links[] = {"ns/mnt", "ns/net", "ns/pid", "ns/user", "root"};
    struct stat st;

    for (size_t i = 0; i < sizeof(links) / sizeof(*links); i++)
        if (!leads_to(process, links[i], pfs_path("/proc/self/%s", links[i]).s, &st))
            return true;
    return false;
}

/* `process` is the server's directory in /proc. */
static bool take_program(const struct pfs_crashed_cluster *c, int process, struct ahead_order *o)
{
    struct stat st;
    char *name;

    if (fstat(process, &st) != 0 || st.st_uid != c->uid || st.st_uid == 0)
        return false;
    o->uid = st.st_uid;
    o->gid = st.st_gid;
    if (!pfs_postgres_works_in(process, pfs_tree_id(c->tree)))
        return false;
    if (is_confined(process))
        return false;
    if (readlinkat(process, "exe", o->bindir, sizeof(o->bindir) - 1) <= 0)
        return false;
    if (!leads_to(process, "exe", o->bindir, &st) || (st.st_uid != 0 && st.st_uid != geteuid()))
        return false;
    name = strrchr(o->bindir, '/');
    if (!name || strcmp(name, "/postgres") != 0)
        return false;
    *name = '\0';
    return true;
}

static int find_program(const struct pfs_crashed_cluster *c, struct ahead_order *o)
{
    int pid, version, process, err = read_number(c, "postmaster.pid", &pid);
    bool is_found;

    if (err || (err = read_number(c, "PG_VERSION", &version)))
        return err;
    snprintf(o->version, sizeof(o->version), "%u", (unsigned)version % 1000);
    process = open(pfs_path("/proc/%d", pid).s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    is_found = process >= 0 && take_program(c, process, o);
    pfs_close_quietly(process);
    return is_found ? 0 : pfs_fail(PFS_ENOTSUP, "the mount may not run the server's program");
}

/* --- in the mount ----------------------------------------------------------------------------- */

static int spawn_worker(struct ahead_worker *w)
{
    int ends[2], err;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return pfs_fail_errno(errno, "creating a socket");
    w->fd = ends[0];
    w->child = (struct pfs_child){.args = PFS_ARGS(PFS_REDO_WORKER_NAME),
                                  .program = PFS_SELF,
                                  .env = (const char *const[]){NULL}, /* ours may have keys */
                                  .dir = "/",
                                  .in = PFS_CHILD_NULL,
                                  .out = PFS_CHILD_NULL,
                                  .err = PFS_CHILD_NULL,
                                  .fourth = ends[1],
                                  .group = PFS_CHILD_OWN_SESSION};
    err = pfs_child_start(&w->child);
    close(ends[1]);
    if (err)
        w->child.pid = 0;
    return err;
}

static int start_worker(struct ahead_worker *w, struct pfs_redo_index *x)
{
    uint64_t program;
    int err = PFS_FAILPOINT("redo-ahead");

    if (err || (err = spawn_worker(w)))
        return err;
    w->order.offer = (struct pfs_redo_offer){.blocks_max = x->blocks_max,
                                             .magic = x->cluster->first.page.magic,
                                             .control = x->cluster->image};
    if (!pfs_redo_make_cancelable(w->fd) ||
        send(w->fd, &w->order, sizeof(w->order), MSG_NOSIGNAL) != sizeof(w->order))
        return pfs_fail_errno(errno, "starting a redo worker");
    if ((err = pfs_redo_introduce(w->fd, 0, &program)))
        return err;
    w->redo = pfs_page_redo_create(x, w->fd, program);
    return w->redo ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static void stop_worker(struct ahead_worker *w)
{
    pfs_page_redo_destroy(w->redo);
    pfs_close_quietly(w->fd);
    if (w->child.pid && pfs_child_stop(w->child.pid, 0, STOP_S))
        (void)!pfs_child_stop(w->child.pid, SIGKILL, STOP_S);
}

/* Pages beyond the stored ones are left out, unless the WAL has all of them. */
static bool is_worthwhile(const struct pfs_lazy_file *f, uint32_t block)
{
    const struct pfs_redo_page *page =
        pfs_redo_index_page(&f->relation->forks[f->fork], f->first + block);

    return page && pfs_redo_page_is_hot(page) && (block < f->kept_blocks || page->is_replaced);
}

static int redo_file(struct ahead_worker *w, struct pfs_redo_index *x,
                     const struct pfs_lazy_file *f)
{
    int err = 0;

    for (uint32_t block = 0; block < f->blocks && !err; block++) {
        if (!is_worthwhile(f, block))
            continue;
        err = w->redo ? pfs_canceled() : start_worker(w, x);
        if (!err)
            err = pfs_page_redo_share(w->redo, f, block);
    }
    return err;
}

int pfs_redo_ahead(const struct pfs_crashed_cluster *c)
{
    struct ahead_worker w = {.fd = -1};
    struct pfs_redo_index x = {0};
    struct pfs_lazy_files files = {0};
    int err = find_program(c, &w.order);

    if (!err)
        err = pfs_redo_index_build(c, true, &x);
    if (!err)
        err = pfs_lazy_files_open(&x, &files);
    pfs_cancel_at(pfs_mono_ns() + WORK_NS);
    for (size_t i = 0; i < files.n && !err; i++)
        err = redo_file(&w, &x, &files.all[i]);
    stop_worker(&w);
    pfs_lazy_files_close(&files);
    pfs_redo_index_release(&x);
    return err;
}
