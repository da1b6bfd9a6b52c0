#include "pg/policy/listening.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/json.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"

#define FIRST_PORT 5433
#define LAST_PORT  5999
#define SOCKETS    "unix_socket_directories"

/* Take the next item of a setting that is a list. False at its end. */
static bool next_item(const char **list, struct pfs_path *item)
{
    const char *start = *list + strspn(*list, ", \"");
    size_t len = strcspn(start, ",\"");

    *list = start + len;
    while (len > 0 && start[len - 1] == ' ')
        len--;
    *item = pfs_path("%.*s", (int)len, start);
    return len > 0;
}

/* --- the port --------------------------------------------------------------------------------- */

bool pfs_pg_port_is_bound(unsigned port)
{
    const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    bool bound;

    if (fd < 0)
        return false;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    bound = bind(fd, (const struct sockaddr *)&address, sizeof(address)) != 0;
    close(fd);
    return bound;
}

static bool lock_is_held(const char *socket_path)
{
    const int fd =
        open(pfs_path("%s.lock", socket_path).s, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    char pid[16] = "";

    if (fd < 0)
        return true;
    (void)!read(fd, pid, sizeof(pid) - 1);
    close(fd);
    return atoi(pid) <= 0 || kill(atoi(pid), 0) == 0 || errno != ESRCH;
}

/* Postgres replaces the socket that a killed server of the same user has left. */
static bool socket_is_taken(const struct pfs_pg_cluster *c, const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct stat st;
    bool is_dead;
    int fd;

    if (lstat(path, &st) != 0)
        return false;
    if (st.st_uid != c->uid || !S_ISSOCK(st.st_mode) || lock_is_held(path))
        return true;
    /* Its server may be in another PID namespace. */
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    snprintf(address.sun_path, sizeof(address.sun_path), "%.107s", path);
    is_dead = fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0 &&
              errno == ECONNREFUSED;
    pfs_close_quietly(fd);
    return !is_dead;
}

/* dirs: where servers may have their sockets, as in unix_socket_directories. */
static bool is_free(const struct pfs_pg_cluster *c, unsigned port, const char *dirs)
{
    bool free_port = !pfs_pg_port_is_bound(port);

    for (struct pfs_path dir; next_item(&dirs, &dir);)
        free_port &= !socket_is_taken(c, pfs_path("%s/.s.PGSQL.%u", dir.s, port).s);
    return free_port;
}

static _Thread_local int reservation_fd = -1; /* this thread's last one */

/* Keep other commands from choosing the port before the server has it: an abstract socket is this
 * process's until it ends. */
static bool reserve(unsigned port)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    snprintf(address.sun_path + 1, sizeof(address.sun_path) - 1, "pagefs-port-%u", port);
    if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0) {
        reservation_fd = fd;
        return true;
    }
    close(fd);
    return false;
}

void pfs_pg_release_port(void)
{
    if (reservation_fd >= 0)
        close(reservation_fd);
    reservation_fd = -1;
}

static bool take(const struct pfs_pg_cluster *c, unsigned port, unsigned configured,
                 const char *dirs)
{
    if (port < FIRST_PORT || port > LAST_PORT || port == configured || !reserve(port))
        return false;
    if (is_free(c, port, dirs))
        return true;
    pfs_pg_release_port();
    return false;
}

/* A stopped branch's port is the last resort, since its clients would reach this server. */
static unsigned take_next(const struct pfs_pg_cluster *c, const json_t *branches,
                          unsigned configured, const char *dirs)
{
    bool is_promised[LAST_PORT + 1] = {false};

    for (size_t i = 0; i < json_array_size(branches); i++) {
        const uint64_t port = pfs_json_uint(json_array_get(branches, i), "port");

        if (port <= LAST_PORT)
            is_promised[port] = true;
    }
    for (unsigned port = FIRST_PORT; port <= LAST_PORT; port++)
        if (!is_promised[port] && take(c, port, configured, dirs))
            return port;
    for (unsigned port = FIRST_PORT; port <= LAST_PORT; port++) {
        if (is_promised[port] && take(c, port, configured, dirs)) {
            pfs_notice("warning: port %u is also used by another branch, since no free port is "
                       "left: delete branches, or give --port",
                       port);
            return port;
        }
    }
    return 0;
}

int pfs_pg_choose_port(const struct pfs_pg_cluster *c, bool copy, const json_t *branches,
                       unsigned usual, unsigned *out)
{
    char text[16] = "0", dirs[PATH_MAX] = "/var/run/postgresql,/tmp,";
    int err = copy ? pfs_pg_cluster_setting(c, "port", text, sizeof(text)) : 0;
    const unsigned configured = (unsigned)atoi(text);

    if (!err)
        err = pfs_pg_cluster_setting(c, SOCKETS, dirs + strlen(dirs), sizeof(dirs) - strlen(dirs));
    if (err)
        return err;
    *out = take(c, usual, configured, dirs) ? usual : take_next(c, branches, configured, dirs);
    if (!*out)
        return pfs_fail(PFS_EBUSY, "no port from %d to %d is free: choose another with --port",
                        FIRST_PORT, LAST_PORT);
    if (!copy && setenv("PGPORT", pfs_path("%u", *out).s, 1) != 0)
        return pfs_fail_errno(errno, "PGPORT");
    return 0;
}

/* --- addresses and sockets -------------------------------------------------------------------- */

/* The part of an item of listen_addresses that is loopback; NULL if there is none. */
static const char *loopback_of(const char *address)
{
    struct in6_addr v6;
    struct in_addr v4;

    if (strcmp(address, "*") == 0 || strcasecmp(address, "localhost") == 0)
        return "localhost";
    if (inet_pton(AF_INET, address, &v4) == 1)
        return v4.s_addr == INADDR_ANY                    ? "127.0.0.1"
               : ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET ? address
                                                          : NULL;
    if (inet_pton(AF_INET6, address, &v6) == 1)
        return IN6_IS_ADDR_UNSPECIFIED(&v6) || IN6_IS_ADDR_LOOPBACK(&v6) ? "::1" : NULL;
    return NULL;
}

int pfs_pg_copy_listening(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c, bool loopback)
{
    struct pfs_path configured = {""}, kept = {""}, item;
    const char *list = configured.s;
    int err = loopback ? pfs_pg_cluster_setting(c, "listen_addresses", configured.s, PATH_MAX) : 0;

    while (next_item(&list, &item))
        if (loopback_of(item.s))
            kept = pfs_path("%s%s%s", kept.s, *kept.s ? "," : "", loopback_of(item.s));
    if (!err && !*kept.s && !(err = pfs_pg_cluster_setting(c, SOCKETS, item.s, PATH_MAX)) &&
        !*item.s)
        kept = pfs_path("localhost");
    return err ? err : pfs_pg_settings_add(s, PFS_PG_CHOSEN_ADDRESSES "%s", kept.s);
}

int pfs_pg_sockets_are_hidden(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *given,
                              bool *out)
{
    const char *list = pfs_pg_settings_find(given, SOCKETS);
    struct pfs_path configured, dir;
    const int err = list ? 0 : pfs_pg_cluster_setting(c, SOCKETS, configured.s, PATH_MAX);

    *out = false;
    for (list = list ? list : configured.s; !err && next_item(&list, &dir);)
        *out |= *dir.s == '/' && pfs_pg_sandbox_hides(&c->sandbox, dir.s);
    return err;
}

int pfs_pg_find_closed_sockets(const struct pfs_pg_cluster *c, struct pfs_path *out)
{
    struct pfs_path configured = {""};
    const char *list = configured.s;
    const int err = pfs_pg_cluster_setting(c, SOCKETS, configured.s, PATH_MAX);

    pfs_pg_owner_begin(c);
    while (next_item(&list, out))
        if (*out->s == '/' && faccessat(AT_FDCWD, out->s, W_OK | X_OK, AT_EACCESS) != 0)
            break;
    pfs_pg_owner_end();
    return err;
}
