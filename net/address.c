#include "net/address.h"

#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "net/resolve.h"

/* --- text ------------------------------------------------------------------------------------- */

int pfs_address_split(const char *address, char host[PFS_HOST_MAX], char port[8])
{
    const char *colon = strrchr(address, ':'), *begin = address;
    size_t len = colon ? (size_t)(colon - address) : 0, digits;
    bool brackets = len >= 2 && address[0] == '[' && address[len - 1] == ']';

    if (brackets) {
        begin++;
        len -= 2;
    }
    if (len == 0 || len >= PFS_HOST_MAX || (!brackets && memchr(begin, ':', len)))
        return pfs_fail(PFS_EINVAL, "'%s' is not HOST:PORT (put an IPv6 address in brackets)",
                        address);
    for (size_t i = 0; i < len; i++)
        if (!isalnum((unsigned char)begin[i]) && !strchr("-._:%*", begin[i]) && begin[i] > 0)
            return pfs_fail(PFS_EINVAL, "'%s' is not HOST:PORT: a host can't contain '%c'", address,
                            begin[i]);
    digits = strspn(colon + 1, "0123456789");
    if (digits == 0 || digits > 5 || colon[1 + digits] != '\0' || atoi(colon + 1) > 65535)
        return pfs_fail(PFS_EINVAL, "'%s' has no port from 0 to 65535", address);
    memcpy(host, begin, len);
    host[len] = '\0';
    memcpy(port, colon + 1, digits + 1);
    return 0;
}

bool pfs_address_is_loopback(const char *address)
{
    char host[PFS_HOST_MAX], port[8];

    return pfs_address_split(address, host, port) == 0 &&
           (strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
            (strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == strlen(host)));
}

int pfs_address_check_plain(const char *address, bool insecure)
{
    char host[PFS_HOST_MAX], port[8];
    const int err = pfs_address_split(address, host, port);

    if (err || insecure || pfs_address_is_loopback(address))
        return err;
    return pfs_fail(PFS_EPERM,
                    "other machines could connect to %s without TLS. Listen on 127.0.0.1:%s and "
                    "reach it with `ssh -L %s:127.0.0.1:%s HOST`, or add --insecure",
                    address, port, port, port);
}

void pfs_address_print(int fd, bool other, char *text, size_t size)
{
    struct sockaddr_storage at;
    socklen_t len = sizeof(at);
    char name[INET6_ADDRSTRLEN + 16], port[8];
    const char *host = name;
    int err = other ? getpeername(fd, (struct sockaddr *)&at, &len)
                    : getsockname(fd, (struct sockaddr *)&at, &len);

    if (err || getnameinfo((struct sockaddr *)&at, len, name, sizeof(name), port, sizeof(port),
                           NI_NUMERICHOST | NI_NUMERICSERV)) {
        snprintf(text, size, "?");
        return;
    }
    if (strncmp(name, "::ffff:", 7) == 0 && strchr(name, '.'))
        host += 7; /* an IPv4 address on an IPv6 socket */
    snprintf(text, size, strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
}

/* --- sockets ---------------------------------------------------------------------------------- */

static int resolve(const char *address, struct addrinfo hints, struct addrinfo **out)
{
    char host[PFS_HOST_MAX], port[8];
    int err = pfs_address_split(address, host, port);

    if (err)
        return err;
    hints.ai_socktype = SOCK_STREAM;
    err = getaddrinfo(strcmp(host, "*") == 0 ? NULL : host, port, &hints, out);
    return err ? pfs_fail(PFS_ENOENT, "%s: %s", address, gai_strerror(err)) : 0;
}

static int make_socket(int family)
{
    return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

void pfs_address_tune(int fd)
{
    const int on = 1, idle_s = 15, interval_s = 5, times = 6;
    const unsigned timeout_ms = 30000;

    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &times, sizeof(times));
    setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
}

/* Returns the socket, or -1 with errno. */
static int listen_at(const struct addrinfo *at, int v6_only)
{
    const int on = 1;
    int fd = make_socket(at->ai_family), errnum;

    if (fd < 0)
        return -1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        (at->ai_family != AF_INET6 ||
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &v6_only, sizeof(v6_only)) == 0) &&
        bind(fd, at->ai_addr, at->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0)
        return fd;
    errnum = errno;
    close(fd);
    errno = errnum;
    return -1;
}

int pfs_address_listen(const char *address, int *fd_out)
{
    const bool all = address[0] == '*';
    /* To listen at all addresses, use IPv6, if there is any: that socket serves IPv4, too. */
    const int families[] = {all ? AF_INET6 : AF_UNSPEC, AF_INET};
    int fd = -1, errnum = 0;

    for (int i = 0; i < (all ? 2 : 1) && fd < 0 && errnum != EADDRINUSE; i++) {
        struct addrinfo *list, hints = {.ai_flags = AI_PASSIVE, .ai_family = families[i]};
        int err = resolve(address, hints, &list);

        if (err)
            return err;
        for (const struct addrinfo *at = list; at && fd < 0; at = at->ai_next) {
            fd = listen_at(at, !all);
            errnum = fd < 0 ? errno : 0;
        }
        freeaddrinfo(list);
    }
    if (fd < 0)
        return pfs_fail(errnum == EADDRINUSE ? PFS_EBUSY
                        : errnum == EACCES   ? PFS_EACCES
                                             : PFS_EIO,
                        "listening at %s: %s", address, strerror(errnum));
    *fd_out = fd;
    return 0;
}

/* --- connecting ------------------------------------------------------------------------------- */

/* Convert an IPv4 address for an IPv6 socket. */
static void map(const struct sockaddr_storage *address, struct sockaddr_storage *out)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
    struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)out;

    v6->sin6_family = AF_INET6;
    v6->sin6_addr.s6_addr[10] = v6->sin6_addr.s6_addr[11] = 0xff;
    memcpy(&v6->sin6_addr.s6_addr[12], &v4->sin_addr, 4);
}

static void take_family(struct pfs_dial *d, const struct pfs_resolved *from, int family,
                        bool mapped, const char *port)
{
    for (unsigned i = 0; i < from->n && d->n < PFS_DIAL_MAX; i++) {
        struct sockaddr_storage *to = &d->addresses[d->n];

        if (from->at[i].ss_family != family)
            continue;
        if (mapped)
            map(&from->at[i], to);
        else
            *to = from->at[i];
        if (to->ss_family == AF_INET6)
            ((struct sockaddr_in6 *)to)->sin6_port = htons((uint16_t)atoi(port));
        else
            ((struct sockaddr_in *)to)->sin_port = htons((uint16_t)atoi(port));
        d->n++;
    }
}

static void try_this(struct pfs_dial *d)
{
    const struct sockaddr *to = (const struct sockaddr *)&d->addresses[d->at];
    socklen_t len =
        to->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);

    d->next_ms = 0;
    d->failed = connect(d->fd, to, len) != 0 && errno != EINPROGRESS;
    if (d->failed)
        d->errnum = errno;
}

static bool try_next(struct pfs_dial *d)
{
    const struct sockaddr none = {.sa_family = AF_UNSPEC};

    if (d->at + 1 >= d->n)
        return false;
    d->at++;
    (void)connect(d->fd, &none, sizeof(none)); /* resets the socket for another attempt */
    try_this(d);
    return true;
}

bool pfs_dial_would_block(const char *address)
{
    char host[PFS_HOST_MAX], port[8];

    return pfs_address_split(address, host, port) == 0 && pfs_resolve_would_block(host);
}

int pfs_dial_begin(const char *address, struct pfs_dial *d)
{
    const int off = 0;
    char host[PFS_HOST_MAX], port[8];
    struct pfs_resolved found;
    bool v6;
    int err = pfs_address_split(address, host, port);

    if (!err)
        err = pfs_resolve(host, &found);
    if (err)
        return err;
    memset(d, 0, sizeof(*d));
    /* Begin with IPv6, since a socket that has tried IPv4 can't go back. */
    take_family(d, &found, AF_INET6, false, port);
    d->fd = d->n > 0 ? make_socket(AF_INET6) : -1;
    v6 = d->fd >= 0 && setsockopt(d->fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)) == 0;
    if (!v6)
        d->n = 0; /* a name may have IPv6 addresses although this machine has no IPv6 */
    if (d->n == PFS_DIAL_MAX)
        d->n--; /* keep a slot for one IPv4 address */
    take_family(d, &found, AF_INET, v6, port);
    if (d->fd < 0)
        d->fd = make_socket(AF_INET);
    if (d->fd < 0)
        return pfs_fail_errno(errno, "%s", address);
    pfs_address_tune(d->fd);
    if (d->n == 0) {
        close(d->fd);
        return pfs_fail(PFS_ENOENT, "%s: no address that this machine can reach", address);
    }
    try_this(d);
    return 0;
}

/* Returns 1 if it is connected, 0 if not yet, -1 if it has failed. */
static int connect_result(struct pfs_dial *d)
{
    struct pollfd ready = {.fd = d->fd, .events = POLLOUT};
    socklen_t len = sizeof(d->errnum);

    if (d->failed)
        return -1;
    if (poll(&ready, 1, 0) != 1)
        return 0;
    if (getsockopt(d->fd, SOL_SOCKET, SO_ERROR, &d->errnum, &len) != 0)
        d->errnum = errno;
    return d->errnum ? -1 : 1;
}

int pfs_dial_step(struct pfs_dial *d, uint64_t now_ms)
{
    for (;;) {
        int is = connect_result(d);

        if (is == 1)
            return 1;
        if (is == 0 && d->next_ms == 0)
            d->next_ms = now_ms + PFS_DIAL_TRY_MS;
        if (is == 0 && (now_ms < d->next_ms || d->at + 1 >= d->n))
            return 0;
        if (!try_next(d))
            return pfs_fail(PFS_EIO, "%s", strerror(d->errnum));
    }
}
