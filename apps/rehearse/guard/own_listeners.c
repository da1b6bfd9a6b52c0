#include "apps/rehearse/guard/own_listeners.h"

#include <dirent.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/proc_stat.h"

#define LISTENERS_MAX  64
#define UNIX_LISTENING 0x10000 /* __SO_ACCEPTCON, among the flags in /proc/net/unix */

/* The sockets that listen on one port or path. Two programs can share a port, each on an IP address
 * of its own, so one socket of the command proves nothing. */
struct listeners {
    unsigned n; /* above LISTENERS_MAX, some inodes are missing */
    unsigned long inodes[LISTENERS_MAX];
};

static void add(struct listeners *l, unsigned long inode)
{
    if (l->n < LISTENERS_MAX)
        l->inodes[l->n] = inode;
    l->n++;
}

static void cross_off(struct listeners *l, unsigned long inode)
{
    for (unsigned i = l->n; i-- > 0;)
        if (l->inodes[i] == inode)
            l->inodes[i] = l->inodes[--l->n];
}

/* The columns: slot, local address, remote one, state, queues, timer, retries, uid, probes, inode.
 * Listeners come first, and a busy server has many other rows. */
static void read_tcp(const char *table, unsigned port, struct listeners *l)
{
    FILE *f = fopen(table, "re");
    char line[512];

    if (!f)
        return;
    while (fgets(line, sizeof(line), f)) {
        unsigned local_port, state;
        unsigned long inode;

        if (sscanf(line, "%*s %*[^:]:%x %*s %x %*s %*s %*s %*s %*s %lu", &local_port, &state,
                   &inode) != 3)
            continue;
        if (state != TCP_LISTEN)
            break;
        if (local_port == port)
            add(l, inode);
    }
    fclose(f);
}

/* The columns: slot, references, protocol, flags, type, state, inode, and the path as bound. */
static void read_unix(const struct pfs_destination *d, struct listeners *l)
{
    FILE *f = fopen("/proc/net/unix", "re");
    char line[512], path[sizeof(d->path)];

    if (!f)
        return;
    while (fgets(line, sizeof(line), f)) {
        unsigned flags, type;
        unsigned long inode;

        if (sscanf(line, "%*s %*s %*s %x %x %*s %lu %111[^\n]", &flags, &type, &inode, path) != 4)
            continue;
        if (((flags & UNIX_LISTENING) || type == SOCK_DGRAM) && strcmp(path, d->path) == 0)
            add(l, inode);
    }
    fclose(f);
}

static bool descends_from(pid_t pid, pid_t ancestor)
{
    struct pfs_proc_stat stat;

    while (pid != ancestor && pid > 1 && pfs_proc_stat_read(pid, &stat))
        pid = stat.parent;
    return pid == ancestor;
}

static void cross_off_sockets_of(pid_t pid, struct listeners *l)
{
    DIR *dir = opendir(pfs_path("/proc/%d/fd", (int)pid).s);

    if (!dir)
        return;
    for (const struct dirent *entry; l->n > 0 && (entry = readdir(dir));) {
        char target[64] = "";
        unsigned long inode;

        (void)!readlinkat(dirfd(dir), entry->d_name, target, sizeof(target) - 1);
        if (sscanf(target, "socket:[%lu]", &inode) == 1)
            cross_off(l, inode);
    }
    closedir(dir);
}

bool pfs_command_listens_at(pid_t command, const struct pfs_destination *d)
{
    struct listeners l = {0};

    if (*d->path) {
        read_unix(d, &l);
    } else if (d->port && pfs_destination_is_local(d)) {
        read_tcp("/proc/net/tcp", d->port, &l);
        read_tcp("/proc/net/tcp6", d->port, &l);
    }
    DIR *dir = l.n > 0 && l.n <= LISTENERS_MAX ? opendir("/proc") : NULL;

    if (!dir)
        return false;
    for (const struct dirent *entry; l.n > 0 && (entry = readdir(dir));) {
        const pid_t pid = atoi(entry->d_name);

        if (pid > 0 && descends_from(pid, command))
            cross_off_sockets_of(pid, &l);
    }
    closedir(dir);
    return l.n == 0;
}
