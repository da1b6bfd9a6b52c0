#include "pg/wake/on_request.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/notice.h"
#include "net/address.h"
#include "pg/policy/keep_warm.h"
#include "pg/sql/sql.h"
#include "pg/wake/activity.h"
#include "pg/wake/proxy.h"

#define PASSED_FD 3 /* sd_listen_fds(3) */
#define POLL_MS   200
#define SILENT_S  86400 /* the kernel makes about eight hours of it */
#define LINGER_S  10    /* systemd gives up on a service that starts too often */

static int get_socket(const char *address, int *fd)
{
    const char *pid = getenv("LISTEN_PID"), *n = getenv("LISTEN_FDS");

    if (address)
        return pfs_address_listen(
            strchr(address, ':') ? address : pfs_path("127.0.0.1:%s", address).s, fd);
    *fd = PASSED_FD;
    if (!pid || atoi(pid) != getpid() || !n || atoi(n) != 1 || fcntl(*fd, F_SETFD, FD_CLOEXEC) != 0)
        return pfs_fail(PFS_EINVAL, "which port? Give --listen, or let systemd pass one socket");
    return 0;
}

/* The relay doesn't see whether a client and the server agree on TLS. */
static int check_socket(int fd, bool insecure)
{
    char address[96];
    int family = AF_UNSPEC;

    (void)getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &(socklen_t){sizeof(family)});
    pfs_address_print(fd, false, address, sizeof(address));
    return family == AF_UNIX ? 0 : pfs_address_check_plain(address, insecure);
}

/* Let the kernel keep a connection until its client has sent something, so that silent ones take no
 * descriptors. A unix socket has no such option. */
static void hold_back_silent_clients(int fd)
{
    const int seconds = SILENT_S;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds, sizeof(seconds));
}

/* To the server, every client comes from this machine. */
static int check_access(int fd, const struct pfs_pg_cluster *c, const struct pfs_pg_server *server)
{
    char address[96], line[16] = "";
    int err;

    pfs_address_print(fd, false, address, sizeof(address));
    if (pfs_address_is_loopback(address))
        return 0;
    err = pfs_pg_sql_once(
        c, server,
        "select line_number from pg_hba_file_rules where type <> 'local' "
        "and auth_method in ('trust', 'ident') and case when netmask is null then true "
        "when address like '%:%' then false "
        "else inet '127.0.0.1' & netmask::inet = address::inet & netmask::inet end",
        line, sizeof(line));
    if (err || !*line)
        return err;
    return pfs_fail(PFS_EACCES,
                    "line %s of pg_hba.conf lets clients from 127.0.0.1 in without a password, and "
                    "therefore anyone who can reach %s: change it, or listen on 127.0.0.1",
                    line, address);
}

/* Returns when nobody has used the server for idle_ns and it isn't at work, or it has ended. */
static void pass_on(struct pfs_pg_proxy *proxy, const struct pfs_pg_cluster *c,
                    const struct pfs_pg_server *server, uint64_t idle_ns)
{
    struct pfs_pg_use use = {.cluster = c, .server = server, .used_ns = pfs_mono_ns()};
    uint64_t poll_ns = 0;
    unsigned long arrivals = 0;

    while (!pfs_is_canceled()) {
        uint64_t now;

        pfs_pg_proxy_step(proxy, server->port, POLL_MS);
        now = pfs_mono_ns();
        if (pfs_pg_proxy_clients(proxy) || pfs_pg_proxy_arrivals(proxy) != arrivals)
            use.used_ns = now;
        arrivals = pfs_pg_proxy_arrivals(proxy);
        if (now < poll_ns)
            continue;
        poll_ns = now + POLL_MS * (PFS_NS_PER_S / 1000);
        if (pfs_child_has_ended(server->pid))
            return;
        if (use.used_ns != now && pfs_pg_is_idle(&use, server->pid, idle_ns))
            return;
    }
}

/* A statement may have begun since the last poll. A smart shutdown admits no new sessions, but lets
 * that statement finish. */
static int stop(pid_t pid)
{
    if (!pfs_is_canceled() && pfs_pg_server_shut_down(pid, SIGTERM) == 0)
        while (!pfs_is_canceled() && pfs_pg_activity_sample(pid, 0).n[PFS_PG_PROCESS_BUSY])
            pfs_pg_pause();
    return pfs_pg_server_stop(pid, SIGINT, 3600);
}

/* A port that no other server will choose. */
static int find_port(unsigned *port)
{
    char address[96];
    int fd;
    const int err = pfs_address_listen("127.0.0.1:0", &fd);

    if (err)
        return err;
    pfs_address_print(fd, false, address, sizeof(address));
    close(fd);
    *port = (unsigned)atoi(address + strlen("127.0.0.1:"));
    return 0;
}

static int serve(const struct pfs_pg_on_request *r, int fd, struct pfs_pg_proxy *proxy)
{
    struct pfs_pg_server server;
    struct pfs_pg_cluster c;
    struct pfs_path root;
    int err;

    if ((err = pfs_pg_place_refresh(r->place)) ||
        (err = pfs_pg_place_root(r->place, r->branch, &root)) ||
        (err = pfs_pg_cluster_find(root.s, r->options->pgdata, &c)) ||
        (err = find_port(&r->options->port)) || (err = r->start(r)))
        return err;
    pfs_pg_server_inspect(c.data, &server);
    if (!server.pid)
        return pfs_fail(PFS_EIO, "the server has stopped: see %s/" PFS_PG_SERVER_LOG, c.data);
    err = check_access(fd, &c, &server);
    if (!err)
        pass_on(proxy, &c, &server, r->idle_ns);
    if (stop(server.pid))
        return PFS_EBUSY;
    r->stopped(r);
    return err;
}

static int wait_for_clients(const struct pfs_pg_on_request *r, int fd, struct pfs_pg_proxy *proxy)
{
    const uint64_t began_ns = pfs_mono_ns();
    int err = 0;

    while (!err && !pfs_is_canceled()) {
        pfs_pg_proxy_step(proxy, 0, POLL_MS);
        if (pfs_pg_proxy_clients(proxy))
            err = serve(r, fd, proxy);
        else if (!r->listen && !pfs_pg_proxy_has_callers(proxy) &&
                 (pfs_pg_proxy_arrivals(proxy) ||
                  pfs_mono_ns() - began_ns > LINGER_S * PFS_NS_PER_S))
            break;               /* systemd waits for the next connection */
        if (err == PFS_EEXIST) { /* started by hand, with settings that may not suit this port */
            pfs_notice("Refused a connection: %s", pfs_err_message());
            pfs_pg_proxy_drop_clients(proxy);
            err = 0;
        }
    }
    return err;
}

int pfs_pg_on_request(const struct pfs_pg_on_request *r)
{
    struct pfs_pg_proxy *proxy;
    int fd, err;

    if (!pfs_pg_place_branch(r->place, r->branch))
        return PFS_ENOENT;
    if ((err = get_socket(r->listen, &fd)) || (err = check_socket(fd, r->insecure)) ||
        (err = pfs_pg_settings_add(&r->options->settings, "listen_addresses=127.0.0.1")) ||
        (err = pfs_pg_proxy_create(fd, &proxy)))
        return err;
    hold_back_silent_clients(fd);
    r->options->needs = (struct pfs_pg_needs){
        .manager = PFS_PG_BY_ON_REQUEST, .is_relayed = true, .dies_with_parent = true};
    pfs_cancel_on_signals();
    err = wait_for_clients(r, fd, proxy);
    pfs_pg_proxy_destroy(proxy);
    return err;
}
