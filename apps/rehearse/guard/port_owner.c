#include "apps/rehearse/guard/port_owner.h"

#include <dirent.h>
#include <netinet/tcp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/rehearse/guard/server_names.h"
#include "base/proc_stat.h"

/* The names of their programs, and of their users. */
#define SERVERS "postgres postmaster pgbouncer pgpool odyssey pgcat pgagroal pgdog"

#define LISTENERS_MAX 16

/* The sockets that listen on one port. */
struct listeners {
    unsigned n;
    unsigned long inodes[LISTENERS_MAX];
    bool has_server_user;
};

static bool is_server_user(uid_t uid)
{
    struct passwd entry, *found = NULL;
    char texts[4096];

    (void)getpwuid_r(uid, &entry, texts, sizeof(texts), &found);
    return found && pfs_word_is_among(found->pw_name, SERVERS);
}

/* The columns: slot, local address, remote one, state, queues, timer, retries, uid, probes, inode.
 * Listeners come first, and a busy server has many other rows. */
static void read_listeners(const char *table, unsigned port, struct listeners *l)
{
    FILE *f = fopen(table, "re");
    char line[512];

    if (!f)
        return;
    while (l->n < LISTENERS_MAX && fgets(line, sizeof(line), f)) {
        unsigned local_port, state, uid;

        if (sscanf(line, "%*s %*[^:]:%x %*s %x %*s %*s %*s %u %*s %lu", &local_port, &state, &uid,
                   &l->inodes[l->n]) != 4)
            continue;
        if (state != TCP_LISTEN)
            break;
        if (local_port == port) {
            l->has_server_user |= is_server_user(uid);
            l->n++;
        }
    }
    fclose(f);
}

static bool has_postgres_socket(unsigned port)
{
    const struct pfs_path ending = pfs_path(PFS_SOCKET_PREFIX "%u\n", port);
    FILE *f = fopen("/proc/net/unix", "re");
    char line[512];
    bool found = false;

    if (!f)
        return false;
    while (!found && fgets(line, sizeof(line), f))
        found = strstr(line, ending.s) != NULL;
    fclose(f);
    return found;
}

static bool holds_listener(pid_t pid, const struct listeners *l)
{
    DIR *dir = opendir(pfs_path("/proc/%d/fd", (int)pid).s);
    bool holds = false;

    if (!dir)
        return false;
    for (const struct dirent *entry; !holds && (entry = readdir(dir));) {
        char target[64] = "";
        unsigned long inode;

        (void)!readlinkat(dirfd(dir), entry->d_name, target, sizeof(target) - 1);
        if (sscanf(target, "socket:[%lu]", &inode) == 1)
            for (unsigned i = 0; i < l->n; i++)
                holds |= inode == l->inodes[i];
    }
    closedir(dir);
    return holds;
}

static enum pfs_port_owner kind_of(pid_t pid, pid_t command)
{
    struct pfs_path program = {""};
    struct pfs_proc_stat stat;

    (void)!readlink(pfs_path("/proc/%d/exe", (int)pid).s, program.s, sizeof(program.s) - 1);
    char *name = basename(program.s);

    name[strcspn(name, " ")] = '\0'; /* " (deleted)" follows after an upgrade */
    const bool is_server = pfs_word_is_among(name, SERVERS);

    for (pid_t at = pid; at > 1 && pfs_proc_stat_read(at, &stat); at = stat.parent)
        if (at == command)
            return is_server ? PFS_PORT_OF_OWN_SERVER : PFS_PORT_OF_COMMAND;
    if (is_server)
        return PFS_PORT_OF_POSTGRES;
    return pfs_word_is_among(name, "pagefs pagefs-gateway") ? PFS_PORT_OF_PAGEFS
                                                            : PFS_PORT_OF_OTHER;
}

static enum pfs_port_owner find_process(const struct listeners *l, pid_t command)
{
    enum pfs_port_owner owner = PFS_PORT_OF_OTHER;
    DIR *dir = opendir("/proc");

    if (!dir)
        return owner;
    for (const struct dirent *entry; owner == PFS_PORT_OF_OTHER && (entry = readdir(dir));) {
        const pid_t pid = atoi(entry->d_name);
        const enum pfs_port_owner kind = pid ? kind_of(pid, command) : PFS_PORT_OF_OTHER;

        if (kind != PFS_PORT_OF_OTHER && holds_listener(pid, l))
            owner = kind;
    }
    closedir(dir);
    return owner;
}

enum pfs_port_owner pfs_port_owner_find(unsigned port, pid_t command)
{
    struct listeners l = {0};
    enum pfs_port_owner owner;

    read_listeners("/proc/net/tcp", port, &l);
    read_listeners("/proc/net/tcp6", port, &l);
    if (l.n == 0)
        return PFS_PORT_OF_OTHER;
    owner = find_process(&l, command);
    /* Another user's descriptors are hidden, but these two signs are public. */
    if (owner == PFS_PORT_OF_OTHER && (l.has_server_user || has_postgres_socket(port)))
        return PFS_PORT_OF_POSTGRES;
    return owner;
}
