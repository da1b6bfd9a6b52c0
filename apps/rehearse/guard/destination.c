#include "apps/rehearse/guard/destination.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "net/address.h"
#include "net/resolve.h"

static struct in6_addr mapped(in_addr_t ipv4)
{
    return (struct in6_addr){.s6_addr32 = {0, 0, htonl(0xffff), ipv4}};
}

static bool is_ip(const struct sockaddr *address)
{
    return address && (address->sa_family == AF_INET || address->sa_family == AF_INET6);
}

static struct pfs_destination decode_ip(const void *address)
{
    struct pfs_destination d = {0};
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;

    memcpy(&v4, address, sizeof(v4));
    d.port = ntohs(v4.sin_port); /* at the same offset in both */
    d.ip = mapped(v4.sin_addr.s_addr);
    if (v4.sin_family == AF_INET6) {
        memcpy(&v6, address, sizeof(v6));
        d.ip = v6.sin6_addr;
    }
    if (IN6_IS_ADDR_LOOPBACK(&d.ip) || IN6_IS_ADDR_UNSPECIFIED(&d.ip) ||
        (IN6_IS_ADDR_V4MAPPED(&d.ip) && d.ip.s6_addr32[3] == INADDR_ANY))
        d.ip = mapped(htonl(INADDR_LOOPBACK));
    return d;
}

struct pfs_destination pfs_destination_of(const struct sockaddr_storage *address, pid_t caller)
{
    const char *path = (const char *)address + offsetof(struct sockaddr_un, sun_path);
    struct pfs_destination d = {.caller = caller};

    if (is_ip((const struct sockaddr *)address))
        return decode_ip(address);
    if (address->ss_family == AF_UNIX)
        snprintf(d.path, sizeof(d.path), "%c%.107s", *path ? *path : '@', path + 1);
    return d;
}

struct pfs_path pfs_destination_text(const struct pfs_destination *d)
{
    const bool is_relative = *d->path && !strchr("/@", *d->path);
    char ip[INET6_ADDRSTRLEN];
    struct pfs_path dir;

    if (is_relative && realpath(pfs_path("/proc/%d/cwd", (int)d->caller).s, dir.s))
        return pfs_path("%s/%s", dir.s, d->path);
    if (*d->path)
        return pfs_path("%s", d->path);
    if (IN6_IS_ADDR_V4MAPPED(&d->ip))
        return pfs_path("%s:%u", inet_ntop(AF_INET, &d->ip.s6_addr32[3], ip, sizeof(ip)), d->port);
    return pfs_path("[%s]:%u", inet_ntop(AF_INET6, &d->ip, ip, sizeof(ip)), d->port);
}

bool pfs_destination_is_local(const struct pfs_destination *d)
{
    struct ifaddrs *all;
    bool is_local = false;

    if (IN6_IS_ADDR_V4MAPPED(&d->ip) && d->ip.s6_addr[12] == IN_LOOPBACKNET)
        return true;
    if (getifaddrs(&all) != 0)
        return false;
    for (const struct ifaddrs *one = all; one; one = one->ifa_next) {
        if (is_ip(one->ifa_addr)) {
            const struct pfs_destination own = decode_ip(one->ifa_addr);

            is_local |= IN6_ARE_ADDR_EQUAL(&own.ip, &d->ip);
        }
    }
    freeifaddrs(all);
    return is_local;
}

/* /var/run is a link to /run, for example. */
static bool is_same_path(const char *a, const char *b)
{
    struct pfs_path real_a, real_b;

    if (realpath(a, real_a.s) && realpath(b, real_b.s))
        return strcmp(real_a.s, real_b.s) == 0;
    return strcmp(a, b) == 0;
}

bool pfs_destination_matches(const struct pfs_destination *d, const char *address)
{
    char host[PFS_HOST_MAX], port[8];
    struct pfs_resolved resolved;

    if (*d->path)
        return is_same_path(pfs_destination_text(d).s, address);
    if (!d->port || pfs_address_split(address, host, port) || (unsigned)atoi(port) != d->port ||
        pfs_resolve(host, &resolved))
        return false;
    for (unsigned i = 0; i < resolved.n; i++) {
        const struct pfs_destination other = decode_ip(&resolved.at[i]);

        if (IN6_ARE_ADDR_EQUAL(&other.ip, &d->ip))
            return true;
    }
    return false;
}
