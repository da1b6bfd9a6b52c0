/* Finds out whether a connection comes from another worktree or from a `dev run`.
 *
 * The kernel doesn't report which process owns a socket, and reading all descriptors of all
 * processes is slow. So the search goes the other way: are there other worktrees or runs, which
 * processes belong to them, and does one of these processes own the socket? In most repositories
 * the first answer is no. */
#include "apps/dev/address/client_worktree.h"

#include <dirent.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/dev/text_list.h"
#include "base/proc_stat.h"
#include "base/textfile.h"

#define FILE_MAX      (1 << 20) /* bytes to read a small file with */
#define ANCESTORS_MAX 16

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
    if (pfs_textfile_read_in(dir, "gitdir", &text) == 0) {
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
static const char *worktree_of(pid_t pid, const char *own, const struct pfs_text_list *tops)
{
    struct pfs_path cwd = {""};

    (void)!readlink(pfs_path("/proc/%d/cwd", (int)pid).s, cwd.s, sizeof(cwd.s) - 1);
    const char *best = contains(own, cwd.s) ? own : "";

    for (size_t i = 0; i < tops->n; i++)
        if (contains(tops->items[i], cwd.s) && strlen(tops->items[i]) > strlen(best))
            best = tops->items[i];
    return best;
}

/* --- the commands of `dev run` ---------------------------------------------------------------- */

static void list_runs(const char *project_dir, struct pfs_text_list *pids)
{
    DIR *dir = opendir(project_dir);
    struct pfs_buf text;

    if (!dir)
        return;
    for (const struct dirent *entry; (entry = readdir(dir));) {
        if (strncmp(entry->d_name, PFS_DEV_RUN_LOCK, strlen(PFS_DEV_RUN_LOCK)) != 0)
            continue;
        pfs_buf_init(&text, FILE_MAX);
        if (pfs_textfile_read_in(project_dir, entry->d_name, &text) == 0)
            (void)!pfs_text_list_add(pids, (const char *)text.data);
        pfs_buf_release(&text);
    }
    closedir(dir);
}

enum run_mark { UNMARKED, MARKED, OVERWRITTEN };

/* A program that sets its title for ps(1) writes it, and padding, over what /proc shows here. */
static enum run_mark read_mark(pid_t pid, const char *project_dir)
{
    const struct pfs_path mark = pfs_path(PFS_DEV_RUN_VARIABLE "=%s", project_dir);
    FILE *f = fopen(pfs_path("/proc/%d/environ", (int)pid).s, "re");
    enum run_mark found = UNMARKED;
    char *variable = NULL;
    size_t size = 0;

    if (!f)
        return UNMARKED;
    while (found != MARKED && getdelim(&variable, &size, '\0', f) > 0) {
        if (strcmp(variable, mark.s) == 0)
            found = MARKED;
        else if (!strchr(variable, '='))
            found = OVERWRITTEN;
    }
    free(variable);
    fclose(f);
    return found;
}

/* If a process's environment is overwritten, its parent decides. */
static bool is_of_a_run(pid_t pid, const char *project_dir, const struct pfs_text_list *runs)
{
    struct pfs_proc_stat process;

    for (unsigned i = 0; i < ANCESTORS_MAX; i++) {
        const enum run_mark mark = read_mark(pid, project_dir);

        if (mark != OVERWRITTEN || !pfs_proc_stat_read(pid, &process))
            return mark == MARKED;
        pid = process.parent;
        if (pfs_text_list_has(runs, pfs_path("%d", (int)pid).s))
            return true;
    }
    return false;
}

/* --- the client's socket ---------------------------------------------------------------------- */

static unsigned port_of(int fd, bool of_peer)
{
    struct sockaddr_storage storage = {0};
    struct sockaddr *at = (struct sockaddr *)&storage;
    socklen_t len = sizeof(storage);
    char port[8] = "";

    if ((of_peer ? getpeername(fd, at, &len) : getsockname(fd, at, &len)) == 0)
        (void)getnameinfo(at, len, NULL, 0, port, sizeof(port), NI_NUMERICSERV);
    return (unsigned)atoi(port);
}

/* Columns: slot, local address, remote one, state, queues, timer, retries, uid, probes, inode. */
static unsigned long find_peer_inode(const char *table, int fd)
{
    const unsigned theirs = port_of(fd, true), ours = port_of(fd, false);
    FILE *f = fopen(table, "re");
    unsigned long found = 0, inode;
    unsigned from, to;
    char line[512];

    if (!f)
        return 0;
    while (!found && fgets(line, sizeof(line), f)) {
        const int n =
            sscanf(line, "%*s %*[^:]:%x %*[^:]:%x %*s %*s %*s %*s %*s %*s %lu", &from, &to, &inode);

        if (n == 3 && from == theirs && to == ours)
            found = inode;
    }
    fclose(f);
    return found;
}

/* As a link in /proc/PID/fd has it. */
static struct pfs_path peer_socket(int fd)
{
    const unsigned long inode = find_peer_inode("/proc/net/tcp", fd);

    return pfs_path("socket:[%lu]", inode ? inode : find_peer_inode("/proc/net/tcp6", fd));
}

static bool has_open(pid_t pid, const char *name)
{
    DIR *fds = opendir(pfs_path("/proc/%d/fd", (int)pid).s);
    char target[64] = "";

    if (!fds)
        return false;
    for (const struct dirent *fd; strcmp(target, name) != 0 && (fd = readdir(fds));) {
        const ssize_t len = readlinkat(dirfd(fds), fd->d_name, target, sizeof(target) - 1);

        target[len > 0 ? len : 0] = '\0';
    }
    closedir(fds);
    return strcmp(target, name) == 0;
}

/* What a process would be told if it were the client; or "". */
static struct pfs_path refusal_of(pid_t pid, const struct pfs_client_scope *scope,
                                  const struct pfs_text_list *tops,
                                  const struct pfs_text_list *runs)
{
    const char *top = worktree_of(pid, scope->worktree.s, tops);

    if (*top && top != scope->worktree.s)
        return pfs_path(
            "pagefs dev: this URL is another worktree's: run `pagefs dev up` in %s, and "
            "use the URL that it prints",
            top);
    if (runs->n > 0 && is_of_a_run(pid, scope->project_dir.s, runs))
        return pfs_path(
            "pagefs dev: this URL leads to the original, and `pagefs dev run` has made a "
            "copy: use $DATABASE_URL, or unset " PFS_DEV_RUN_VARIABLE " to reach the original");
    return (struct pfs_path){""};
}

struct pfs_path pfs_client_refusal(int fd, const struct pfs_client_scope *scope)
{
    struct pfs_path found = {""}, peer = {""};
    struct pfs_text_list tops = {0}, runs = {0};

    list_runs(scope->project_dir.s, &runs);
    list_worktrees(scope->git_common.s, &tops);
    for (size_t i = 0; i < scope->same_port.n; i++)
        (void)!pfs_text_list_add(&tops, scope->same_port.items[i]);
    DIR *processes = tops.n > 0 || runs.n > 0 ? opendir("/proc") : NULL;

    for (const struct dirent *entry; processes && !*found.s && (entry = readdir(processes));) {
        const pid_t pid = atoi(entry->d_name);

        if (!pid)
            continue;
        const struct pfs_path refusal = refusal_of(pid, scope, &tops, &runs);

        if (!*refusal.s)
            continue;
        if (!*peer.s)
            peer = peer_socket(fd);
        if (has_open(pid, peer.s))
            found = refusal;
    }
    if (processes)
        closedir(processes);
    pfs_text_list_release(&tops);
    pfs_text_list_release(&runs);
    return found;
}
