#include "tests/lib/conn_pair.h"

#include <assert.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/io.h"
#include "net/address.h"

#define B16(first)                                                                                 \
    {                                                                                              \
        first, first, first, first, 0x22, 0x22, 0x33, 0x33, 0x44, 0x44, 0x55, 0x55, 0x55, 0x55,    \
            0x55, 0x55                                                                             \
    }
const uint8_t pair_volume[16] = B16(0x11), pair_other_volume[16] = B16(0x99);

struct pfs_greeting pair_writer(void)
{
    struct pfs_greeting g = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_TALK};

    memcpy(g.uuid, pair_volume, 16);
    return g;
}

struct pfs_greeting pair_safekeeper(void)
{
    return (struct pfs_greeting){
        .role = PFS_ROLE_SAFEKEEPER, .want = PFS_WANT_TALK, .node = {7, 70}};
}

static void must(int err)
{
    if (err) {
        fprintf(stderr, "%s\n", pfs_err_message());
        abort();
    }
}

/* --- connections ------------------------------------------------------------------------------ */

void pair_listen(struct conn_pair *p, const char *host)
{
    char address[80], own[64];

    memset(p, 0, sizeof(*p));
    p->raw = -1;
    p->now_ms = 1000;
    snprintf(address, sizeof(address), "%s:0", host);
    must(pfs_address_listen(address, &p->listen_fd));
    pfs_address_print(p->listen_fd, false, own, sizeof(own));
    if (host[0] == '*')
        snprintf(p->address, sizeof(p->address), "127.0.0.1%s", strrchr(own, ':'));
    else
        snprintf(p->address, sizeof(p->address), "%s", own);
}

static int accept_one(struct conn_pair *p)
{
    struct pollfd ready = {.fd = p->listen_fd, .events = POLLIN};
    int fd;

    if (poll(&ready, 1, 20000) != 1)
        abort();
    fd = accept4(p->listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    assert(fd >= 0);
    return fd;
}

static void accept_b(struct conn_pair *p, struct pfs_tls *tls, const struct pfs_greeting *own)
{
    must(pfs_conn_accept(accept_one(p), tls, own, &p->b));
}

void pair_start(struct conn_pair *p, struct pfs_tls *tls_a, const struct pfs_greeting *own_a,
                struct pfs_tls *tls_b, const struct pfs_greeting *own_b)
{
    pair_listen(p, "127.0.0.1");
    must(pfs_conn_connect(p->address, tls_a, own_a, &p->a));
    accept_b(p, tls_b, own_b);
}

void pair_start_raw_a(struct conn_pair *p, struct pfs_tls *tls_b)
{
    const struct pfs_greeting own = pair_safekeeper();
    struct pfs_dial dial;
    int is = 0;

    pair_listen(p, "127.0.0.1");
    must(pfs_dial_begin(p->address, &dial));
    accept_b(p, tls_b, &own);
    while (is == 0)
        is = pfs_dial_step(&dial, 1);
    assert(is == 1);
    p->raw = dial.fd;
}

void pair_start_raw_b(struct conn_pair *p, struct pfs_tls *tls_a, const struct pfs_greeting *own)
{
    pair_listen(p, "127.0.0.1");
    must(pfs_conn_connect(p->address, tls_a, own, &p->a));
    p->raw = accept_one(p);
}

void pair_end(struct conn_pair *p)
{
    pfs_conn_free(p->a);
    pfs_conn_free(p->b);
    if (p->raw >= 0)
        close(p->raw);
    close(p->listen_fd);
}

void pair_turn(struct conn_pair *p, bool take)
{
    struct pfs_conn *both[2] = {p->a, p->b};
    struct pollfd ready[2] = {{.fd = -1}, {.fd = -1}};

    for (int i = 0; i < 2; i++)
        if (both[i] && pfs_conn_state(both[i]) != PFS_CONN_CLOSED)
            ready[i] = (struct pollfd){.fd = pfs_conn_fd(both[i]),
                                       .events = (short)pfs_conn_events(both[i])};
    (void)poll(ready, 2, 10);
    for (int i = 0; i < 2; i++)
        if (both[i])
            pfs_conn_step(both[i], p->now_ms);
    for (int i = 0; i < 2; i++)
        if (both[i] && pfs_conn_state(both[i]) == PFS_CONN_CLOSED)
            shutdown(pfs_conn_fd(both[i]), SHUT_WR); /* as when it is freed */
    while (take && p->b && pfs_conn_next(p->b, &p->whose, &p->last))
        p->n++;
}

void pair_until(struct conn_pair *p, enum pfs_conn_state state)
{
    uint64_t end = pfs_mono_ns() + 20 * PFS_NS_PER_S;

    while ((p->a && pfs_conn_state(p->a) != state) || (p->b && pfs_conn_state(p->b) != state)) {
        if (pfs_mono_ns() > end) {
            fprintf(stderr, "states: %d '%s' and %d '%s'\n", p->a ? (int)pfs_conn_state(p->a) : -1,
                    p->a ? pfs_conn_why(p->a) : "", p->b ? (int)pfs_conn_state(p->b) : -1,
                    p->b ? pfs_conn_why(p->b) : "");
            abort();
        }
        pair_turn(p, false);
    }
}

/* --- certificates ----------------------------------------------------------------------------- */

void pair_certs_begin(struct pair_certs *certs)
{
    const char *tmp = getenv("TMPDIR");

    snprintf(certs->dir, sizeof(certs->dir), "%s/pagefs-certs.XXXXXX", tmp ? tmp : "/tmp");
    if (!mkdtemp(certs->dir))
        abort();
    must(pfs_cert_make_ca(certs->dir, 0, false));
}

void pair_certs_end(struct pair_certs *certs)
{
    char *name = strrchr(certs->dir, '/');
    struct pfs_io *io;

    *name = '\0';
    must(pfs_io_posix_create(certs->dir[0] ? certs->dir : "/", &io));
    must(pfs_io_remove_tree(io, name + 1));
    io->ops->destroy(io);
}

struct pfs_tls *pair_tls(const struct pair_certs *ca, const struct pair_certs *certs,
                         const char *name)
{
    char ca_file[PATH_MAX], cert[PATH_MAX], key[PATH_MAX];
    struct pfs_tls *tls;

    snprintf(ca_file, sizeof(ca_file), "%s/ca.pem", ca->dir);
    snprintf(cert, sizeof(cert), "%s/%s.pem", certs->dir, name);
    snprintf(key, sizeof(key), "%s/%s.key", certs->dir, name);
    must(pfs_tls_load(ca_file, cert, key, &tls));
    return tls;
}

struct pfs_tls *pair_tls_safekeeper(const struct pair_certs *certs, const char *name,
                                    const char *host)
{
    const char *hosts[] = {host, NULL};
    const struct pfs_cert_request order = {.name = name, .safekeeper = true, .hosts = hosts};

    must(pfs_cert_make(certs->dir, &order));
    return pair_tls(certs, certs, name);
}

struct pfs_tls *pair_tls_writer(const struct pair_certs *certs, const char *name,
                                const char *volume)
{
    const char *volumes[] = {volume, NULL};
    const struct pfs_cert_request order = {.name = name, .volumes = volumes};

    must(pfs_cert_make(certs->dir, &order));
    return pair_tls(certs, certs, name);
}
