#include "apps/rehearse/guard/guard_rules.h"

#include <fnmatch.h>
#include <string.h>

#define POSTGRES_PORT   5432
#define POSTGRES_SOCKET ".s.PGSQL."

/* The C library looks up hosts and users, and writes the system log, through these sockets. */
static bool is_system_socket(const char *path)
{
    static const char *const patterns[] = {"/run/nscd/socket",
                                           "/var/run/nscd/socket",
                                           "/var/run/nslcd/socket",
                                           "/var/lib/sss/pipes/nss",
                                           "/run/systemd/resolve/*",
                                           "/run/systemd/userdb/*",
                                           "/run/systemd/journal/*",
                                           "/dev/log",
                                           NULL};

    for (const char *const *pattern = patterns; *pattern; pattern++)
        if (fnmatch(*pattern, path, FNM_PATHNAME) == 0)
            return true;
    return false;
}

enum pfs_connect_ruling pfs_guard_rule(const struct pfs_connect_facts *f)
{
    if (f->is_unreadable)
        return PFS_CONNECT_UNREADABLE;
    /* DNS needs UDP. To sort its results, getaddrinfo() also connects a UDP socket to each. */
    if (f->is_allowed || f->is_own || f->is_udp)
        return PFS_CONNECT_PASSES;
    /* Another family, such as netlink, or AF_UNSPEC, which disconnects a socket. */
    if (!f->path && !f->port)
        return PFS_CONNECT_PASSES;
    if (f->path && is_system_socket(f->path))
        return PFS_CONNECT_PASSES;
    if (f->path ? strstr(f->path, POSTGRES_SOCKET) != NULL : f->port == POSTGRES_PORT)
        return PFS_CONNECT_POSTGRES;
    return f->is_missing ? PFS_CONNECT_MISSING : PFS_CONNECT_REFUSED;
}
