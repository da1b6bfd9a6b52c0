#include "pg/sandbox/isolation.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <net/if.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/detach.h"
#include "base/thread.h"
#include "net/address.h"
#include "pg/cluster/owner.h"

#define BIND_TRIES 400 /* two seconds, for the relay of a server that has just ended */

/* --- the namespace ---------------------------------------------------------------------------- */

bool pfs_pg_isolation_is_wanted(const struct pfs_pg_settings *s)
{
    const char *value = pfs_pg_settings_find(s, PFS_PG_ISOLATED);

    return value && strcmp(value, "off") != 0;
}

/* A thread of its own, since it ends up in the namespace. Sets a descriptor, or -errno. */
static void *make_namespace(void *result)
{
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    const int any = unshare(CLONE_NEWNET) == 0 ? socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    const int fd = any >= 0 && ioctl(any, SIOCSIFFLAGS, &loopback) == 0
                       ? open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC)
                       : -1;

    *(int *)result = fd < 0 ? -errno : fd;
    pfs_close_quietly(any);
    return NULL;
}

int pfs_pg_isolate(struct pfs_pg_cluster *c, const struct pfs_pg_settings *s)
{
    pthread_t thread;
    int fd = -EPERM, err;

    if (!pfs_pg_isolation_is_wanted(s))
        return 0;
    if (geteuid() == 0) {
        if ((err = pfs_thread_start(&thread, "isolation", make_namespace, &fd)))
            return err;
        pthread_join(thread, NULL);
    }
    if (fd < 0)
        return pfs_fail(PFS_EPERM,
                        "--isolated: can't make a network namespace: %s. It needs root, and in a "
                        "container CAP_SYS_ADMIN and CAP_NET_ADMIN",
                        strerrordesc_np(-fd));
    c->sandbox.network = fd;
    return 0;
}

bool pfs_pg_isolation_refuse_connections(void)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_connect, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENETUNREACH),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {.len = sizeof(steps) / sizeof(*steps), .filter = steps};

    return prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 &&
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

/* --- the relay's sockets ---------------------------------------------------------------------- */

static int add_socket(struct pfs_pg_isolated_port *r, const char *host, const char *port)
{
    const struct pfs_path address =
        strchr(host, ':') ? pfs_path("[%s]:%s", host, port) : pfs_path("%s:%s", host, port);
    int err;

    /* To the server all clients come from loopback, which its pg_hba.conf may trust. */
    if (!pfs_address_is_loopback(address.s))
        return pfs_fail(PFS_EINVAL,
                        "an isolated copy can only listen on loopback, not on %s: `pagefs pg "
                        "on-request --listen` serves other addresses",
                        host);
    if (r->n == PFS_PG_ISOLATED_SOCKETS)
        return pfs_fail(PFS_EINVAL, "listen_addresses has too many addresses");
    for (unsigned i = 0;
         (err = pfs_address_listen(address.s, &r->sockets[r->n])) == PFS_EBUSY && i < BIND_TRIES;
         i++)
        pfs_pg_pause();
    r->n += !err;
    return err;
}

int pfs_pg_isolated_port_open(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                              struct pfs_pg_isolated_port *out)
{
    const char *given = pfs_pg_settings_find(s, "listen_addresses");
    const char *chosen = pfs_pg_settings_find(s, "listen-addresses"); /* see listening.h */
    const char *port = pfs_pg_settings_find(s, "port"), *host;
    struct pfs_path list = pfs_path("%s", given ? given : chosen ? chosen : "");
    char *rest = list.s;
    int err = 0;

    out->n = 0;
    while (!err && c->sandbox.network > 0 && port && (host = strtok_r(rest, ", \"", &rest))) {
        const bool is_name = strcasecmp(host, "localhost") == 0;

        err = add_socket(out, is_name ? "127.0.0.1" : host, port);
        if (!err && is_name) /* the machine may have no IPv6 */
            (void)add_socket(out, "::1", port);
    }
    return err;
}

void pfs_pg_isolated_port_close(struct pfs_pg_isolated_port *r)
{
    while (r->n > 0)
        close(r->sockets[--r->n]);
}

/* --- the relay's processes, which run in the namespace as the cluster's owner ----------------- */

static void copy_all(int from, int to)
{
    char bytes[65536];
    ssize_t len, sent = 0;

    while (sent >= 0 && (len = read(from, bytes, sizeof(bytes))) > 0)
        for (ssize_t at = 0; at < len && sent >= 0; at += sent)
            sent = send(to, bytes + at, (size_t)(len - at), MSG_NOSIGNAL);
}

/* The server listens inside on the address that the client has called outside. Each direction has a
 * process, so neither waits for the other. */
static void relay_client(int client)
{
    struct sockaddr_storage address = {0};
    socklen_t len = sizeof(address);
    const int on = 1;
    int server;
    pid_t child;

    if (getsockname(client, (struct sockaddr *)&address, &len) != 0 ||
        (server = socket(address.ss_family, SOCK_STREAM, 0)) < 0)
        return;
    (void)setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(server, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    child = connect(server, (struct sockaddr *)&address, len) == 0 ? fork() : -1;
    if (child == 0) {
        copy_all(client, server);
        shutdown(server, SHUT_WR);
    } else if (child > 0) {
        copy_all(server, client);
        shutdown(client, SHUT_RDWR);
    }
    close(server);
}

struct relay_job {
    struct pfs_pg_cluster cluster; /* first, since that is what the child is given */
    nfds_t n;
    struct pollfd fds[1 + PFS_PG_ISOLATED_SOCKETS]; /* the server's pidfd, then the sockets */
};

static _Noreturn void relay_main(struct relay_job j)
{
    (void)prctl(PR_SET_NAME, "pagefs-relay");
    while (poll(j.fds, j.n, -1) >= 0 && !j.fds[0].revents) {
        for (nfds_t i = 1; i < j.n; i++) {
            const int client = j.fds[i].revents ? accept(j.fds[i].fd, NULL, NULL) : -1;

            if (client >= 0 && fork() == 0) {
                while (j.n > 0)
                    close(j.fds[--j.n].fd);
                relay_client(client);
                _exit(0);
            }
            pfs_close_quietly(client);
        }
    }
    _exit(0);
}

static int fork_relay(const struct pfs_pg_cluster *c)
{
    const struct relay_job *j = (const struct relay_job *)c;
    int fds[1 + PFS_PG_ISOLATED_SOCKETS];
    pid_t child;

    for (nfds_t i = 0; i < j->n; i++)
        fds[i] = j->fds[i].fd;
    child = pfs_detach(&(struct pfs_detach){.what = "starting the relay for the copy's port",
                                            .keep_fds = fds,
                                            .n_keep_fds = j->n,
                                            .ignored_signal = SIGCHLD});
    if (child == 0)
        relay_main(*j);
    return child < 0 ? child : 0;
}

int pfs_pg_isolated_port_start(const struct pfs_pg_cluster *c, const struct pfs_pg_isolated_port *r,
                               pid_t server)
{
    struct relay_job j = {.cluster = *c, .n = 1 + r->n};
    int err;

    if (r->n == 0)
        return 0;
    j.cluster.sandbox = (struct pfs_pg_sandbox){.network = c->sandbox.network}; /* needs no files */
    j.fds[0] = (struct pollfd){.fd = (int)syscall(SYS_pidfd_open, server, 0), .events = POLLIN};
    if (j.fds[0].fd < 0)
        return pfs_fail_errno(errno, "watching process %d", (int)server);
    for (unsigned i = 0; i < r->n; i++)
        j.fds[1 + i] = (struct pollfd){.fd = r->sockets[i], .events = POLLIN};
    err = pfs_pg_owner_run(&j.cluster, fork_relay);
    close(j.fds[0].fd);
    return err;
}
