/* Finds out whether a connection comes from another worktree, from a `dev run`, or from one of the
 * project's own servers.
 *
 * The kernel doesn't report which process owns a TCP socket, and reading all descriptors of all
 * processes is slow. So the search goes the other way: which processes are of these kinds, and does
 * one of them own the socket? */
#include "apps/dev/address/client_worktree.h"

#include <dirent.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "apps/dev/address/run_mark.h"
#include "apps/dev/text_list.h"
#include "base/proc_files.h"
#include "base/proc_stat.h"
#include "base/textfile.h"
#include "net/proc_sockets.h"
#include "pg/process/server.h"

#define FILE_MAX (1 << 20) /* bytes to read a small file with */

/* Some client was a command of a run. Until then, environments are read only while a run lasts,
 * since that is slow. */
static atomic_bool has_seen_a_run;

/* --- the worktrees, as in gitrepository-layout(5) --------------------------------------------- */

static void add_parent_of(struct pfs_text_list *tops, const char *dot_git)
{
    char path[PATH_MAX];

    if (!realpath(dot_git, path) || strcmp(basename(path), ".git") != 0)
        return;
    path[strlen(path) - strlen("/.git")] = '\0';
    (void)!pfs_text_list_add(tops, path);
}

static void add_linked(struct pfs_text_list *tops, const char *dir)
{
    struct pfs_buf text;

    pfs_buf_init(&text, FILE_MAX);
    if (pfs_textfile_read_verbatim(dir, "gitdir", &text) == 0) {
        const char *path = pfs_textfile_trim((char *)text.data);

        add_parent_of(tops, pfs_path("%s/%s", *path == '/' ? "" : dir, path).s);
    }
    pfs_buf_release(&text);
}

static void list_worktrees(const char *common, struct pfs_text_list *tops)
{
    DIR *dir = opendir(pfs_path("%s/worktrees", common).s);

    if (!dir)
        return;
    for (const struct dirent *entry; (entry = readdir(dir));)
        add_linked(tops, pfs_path("%s/worktrees/%s", common, entry->d_name).s);
    closedir(dir);
    if (pfs_exists(common, "index")) /* a bare repository has none */
        add_parent_of(tops, common);
}

static bool contains(const char *top, const char *path)
{
    const size_t len = strlen(top);

    return strncmp(top, path, len) == 0 && (path[len] == '/' || path[len] == '\0');
}

/* Worktrees may be nested, and the innermost counts. "": it works in none. */
static const char *worktree_of(const char *cwd, const char *own, const struct pfs_text_list *tops)
{
    const char *best = contains(own, cwd) ? own : "";

    for (size_t i = 0; i < tops->n; i++)
        if (contains(tops->items[i], cwd) && strlen(tops->items[i]) > strlen(best))
            best = tops->items[i];
    return best;
}

/* --- the commands of `dev run` ---------------------------------------------------------------- */

void pfs_dev_run_write(int lock_fd, const struct pfs_dev_run *run)
{
    dprintf(lock_fd, "%d\n%s\n%s\n%s\n", (int)run->pid, run->name, run->superuser, run->data.s);
}

static struct pfs_dev_run parse_run(const char *text)
{
    struct pfs_dev_run run = {.pid = atoi(text)};

    (void)sscanf(text, "%*d\n%63[^\n]\n%63[^\n]\n%4000[^\n]", run.name, run.superuser, run.data.s);
    return run;
}

/* Each item is the text of a lock file. */
static void list_runs(const char *project_dir, struct pfs_text_list *runs)
{
    DIR *dir = opendir(project_dir);
    struct pfs_buf text;

    if (!dir)
        return;
    for (const struct dirent *entry; (entry = readdir(dir));) {
        if (strncmp(entry->d_name, PFS_DEV_RUN_LOCK, strlen(PFS_DEV_RUN_LOCK)) != 0)
            continue;
        pfs_buf_init(&text, FILE_MAX);
        if (pfs_textfile_read_verbatim(project_dir, entry->d_name, &text) == 0)
            (void)!pfs_text_list_add(runs, (const char *)text.data);
        pfs_buf_release(&text);
    }
    closedir(dir);
}

static bool find_run(const struct pfs_text_list *runs, uint32_t id, struct pfs_dev_run *out)
{
    for (size_t i = 0; i < runs->n; i++) {
        const struct pfs_dev_run run = parse_run(runs->items[i]);

        if (*run.name && pfs_run_id(run.name) == id) {
            *out = run;
            return true;
        }
    }
    return false;
}

/* Whether a process belongs to a run; *run stays zeroed if that run has ended. The environment
 * comes first, since a service that starts commands may itself descend from an earlier run. */
static bool is_of_a_run(pid_t pid, const char *project_dir, const struct pfs_text_list *runs,
                        struct pfs_dev_run *run)
{
    const bool reads_environment = runs->n > 0 || has_seen_a_run;
    const uint32_t named = reads_environment ? pfs_run_of_environment(pid, project_dir) : 0;
    const uint32_t inherited = pfs_run_of_ancestry(pid, project_dir);

    if (find_run(runs, named, run) || find_run(runs, inherited, run))
        return true;
    return named || inherited;
}

/* --- the client's socket ---------------------------------------------------------------------- */

/* Whether the connection's other end belongs to a process. *peer keeps that socket. */
static bool is_client(pid_t pid, int fd, struct pfs_tcp_socket *peer)
{
    struct ucred process = {0};
    socklen_t len = sizeof(process);

    /* Only a Unix socket tells its peer. */
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &process, &len) == 0 && process.pid > 0)
        return process.pid == pid;
    return (peer->inode || pfs_tcp_find_peer(fd, peer)) && pfs_process_has_socket(pid, peer->inode);
}

/* Postgres' processes work in their data directory. */
static bool is_of_a_server(pid_t pid, const char *cwd, const struct pfs_client_scope *scope)
{
    struct pfs_proc_stat process;
    struct pfs_pg_server server;

    if (!contains(scope->mount.s, cwd) || !pfs_proc_stat_read(pid, &process))
        return false;
    return pfs_pg_server_read(cwd, &server) == 0 && server.pid == process.parent;
}

/* Fill in what would apply to a process if it were the client. False: nothing special. A run in
 * another worktree is welcome, since its application's settings may have this port. */
static bool examine(pid_t pid, const struct pfs_client_scope *scope,
                    const struct pfs_text_list *tops, const struct pfs_text_list *runs,
                    struct pfs_client_origin *out)
{
    struct pfs_dev_run run = {0};
    struct pfs_path cwd = {""};

    *out = (struct pfs_client_origin){0};
    (void)!readlink(pfs_path("/proc/%d/cwd", (int)pid).s, cwd.s, sizeof(cwd.s) - 1);
    if (is_of_a_server(pid, cwd.s, scope)) {
        out->data = cwd;
        return true;
    }
    if (is_of_a_run(pid, scope->project_dir.s, runs, &run)) {
        out->data = run.data;
        memcpy(out->superuser, run.superuser, sizeof(out->superuser));
        if (!*run.data.s)
            out->refusal = pfs_path(
                "pagefs dev: `pagefs dev run` has started this program, and the run's copy is "
                "gone. To reach the original, start it outside a run, or use `pagefs dev url`");
        return true;
    }
    const char *top = worktree_of(cwd.s, scope->worktree.s, tops);

    if (!*top || top == scope->worktree.s)
        return false;
    out->refusal =
        pfs_path("pagefs dev: this URL is another worktree's: run `pagefs dev up` in %s, and "
                 "use the URL that it prints",
                 top);
    return true;
}

struct pfs_client_origin pfs_client_origin(int fd, const struct pfs_client_scope *scope)
{
    struct pfs_client_origin origin;
    struct pfs_tcp_socket peer = {0};
    struct pfs_text_list tops = {0}, runs = {0};
    bool is_found = false;

    list_runs(scope->project_dir.s, &runs);
    list_worktrees(scope->git_common.s, &tops);
    for (size_t i = 0; i < scope->same_port.n; i++)
        (void)!pfs_text_list_add(&tops, scope->same_port.items[i]);
    struct pfs_proc_list processes = pfs_proc_list_processes();

    for (pid_t pid; !is_found && pfs_proc_list_next(&processes, &pid);)
        is_found = examine(pid, scope, &tops, &runs, &origin) && is_client(pid, fd, &peer);
    pfs_proc_list_close(&processes);
    pfs_text_list_release(&tops);
    pfs_text_list_release(&runs);
    if (is_found && *origin.superuser)
        has_seen_a_run = true;
    return is_found ? origin : (struct pfs_client_origin){0};
}
