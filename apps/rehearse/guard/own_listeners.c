#include "apps/rehearse/guard/own_listeners.h"

#include <stdio.h>
#include <string.h>

#include "base/proc_files.h"
#include "base/proc_stat.h"
#include "net/proc_sockets.h"

#define LISTENERS_MAX  64
#define UNIX_LISTENING 0x10000 /* __SO_ACCEPTCON, among the flags in /proc/net/unix */

/* The sockets that listen on one port or path. Two programs can share a port, each on an IP address
 * of its own, so one socket of the command proves nothing. */
struct listeners {
    unsigned port;
    unsigned n; /* above LISTENERS_MAX, some inodes are missing */
    unsigned long inodes[LISTENERS_MAX];
};

static void add(struct listeners *l, unsigned long inode)
{
    if (l->n < LISTENERS_MAX)
        l->inodes[l->n] = inode;
    l->n++;
}

static void add_if_on_port(void *ctx, const struct pfs_tcp_socket *socket)
{
    struct listeners *l = ctx;

    if (socket->local.port == l->port)
        add(l, socket->inode);
}

/* The columns: slot, references, protocol, flags, type, state, inode, and the path as bound. */
static void read_unix(const struct pfs_destination *d, struct listeners *l)
{
    struct pfs_proc_file table = pfs_proc_open("/proc/net/unix", '\n');
    char path[sizeof(d->path)];

    for (const char *line; (line = pfs_proc_next(&table));) {
        unsigned flags, type;
        unsigned long inode;

        if (sscanf(line, "%*s %*s %*s %x %x %*s %lu %111[^\n]", &flags, &type, &inode, path) != 4)
            continue;
        if (((flags & UNIX_LISTENING) || type == SOCK_DGRAM) && strcmp(path, d->path) == 0)
            add(l, inode);
    }
    pfs_proc_close(&table);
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
    for (unsigned i = l->n; i-- > 0;)
        if (pfs_process_has_socket(pid, l->inodes[i]))
            l->inodes[i] = l->inodes[--l->n];
}

bool pfs_command_listens_at(pid_t command, const struct pfs_destination *d)
{
    struct listeners l = {.port = d->port};

    if (*d->path)
        read_unix(d, &l);
    else if (d->port && pfs_destination_is_local(d))
        pfs_tcp_each_listener(add_if_on_port, &l);
    if (l.n == 0 || l.n > LISTENERS_MAX)
        return false;
    struct pfs_proc_list processes = pfs_proc_list_processes();

    for (pid_t pid; l.n > 0 && pfs_proc_list_next(&processes, &pid);)
        if (descends_from(pid, command))
            cross_off_sockets_of(pid, &l);
    pfs_proc_list_close(&processes);
    return l.n == 0;
}
