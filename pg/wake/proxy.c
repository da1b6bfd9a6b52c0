/* A client's first packet, with numbers in network byte order:
 *
 *     0   u32   its length
 *     4   u16   the protocol's major version, or 1234 for a request
 *     6   u16   the minor version; or 5678 cancel, 5679 TLS, 5680 GSSAPI
 *
 * Since Postgres 17 it may also be a TLS record, whose ClientHello names the protocol
 * "postgresql". */
#include "pg/wake/proxy.h"

#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "pg/wire/relay.h"

#define STARTUP_MAX     10004 /* as in Postgres */
#define TLS_RECORD_MAX  16384
#define CONNECTIONS_MAX 10000
#define GREETING_S      10 /* for the rest of a first packet */

struct connection {
    struct pfs_pg_link link;
    enum pfs_pg_caller caller;
    uint64_t deadline_ns; /* while the caller is unknown */
};

struct pfs_pg_proxy {
    struct pfs_pg_relay relay;
    unsigned clients;
    unsigned long arrivals;
    unsigned port;
    uint64_t sweep_ns; /* when sweep() is due */
};

/* --- who is calling --------------------------------------------------------------------------- */

static size_t u16_at(const unsigned char *at)
{
    return (size_t)at[0] << 8 | at[1];
}

enum pfs_pg_caller pfs_pg_caller_of(const unsigned char *bytes, size_t len)
{
    static const char protocol[] = "\012postgresql";
    size_t size, major, minor;

    if (len > 0 && bytes[0] != 0 && bytes[0] != 0x16)
        return PFS_PG_CALLER_STRANGER;
    if (len < 8)
        return PFS_PG_CALLER_UNKNOWN;
    if (bytes[0] == 0x16) {
        size = u16_at(bytes + 3);
        if (memmem(bytes, len, protocol, strlen(protocol)))
            return PFS_PG_CALLER_CLIENT;
        return size <= TLS_RECORD_MAX && len < 5 + size ? PFS_PG_CALLER_UNKNOWN
                                                        : PFS_PG_CALLER_STRANGER;
    }
    size = u16_at(bytes) << 16 | u16_at(bytes + 2);
    major = u16_at(bytes + 4);
    minor = u16_at(bytes + 6);
    if (size < 8 || size > STARTUP_MAX)
        return PFS_PG_CALLER_STRANGER;
    if (major == 1234 && minor == 5678)
        return PFS_PG_CALLER_CANCEL;
    return major == 2 || major == 3 || (major == 1234 && (minor == 5679 || minor == 5680))
               ? PFS_PG_CALLER_CLIENT
               : PFS_PG_CALLER_STRANGER;
}

/* --- one connection --------------------------------------------------------------------------- */

static bool accepted(void *ctx, struct pfs_pg_link *link, const struct sockaddr_storage *from)
{
    (void)ctx, (void)from;
    ((struct connection *)link)->deadline_ns = pfs_mono_ns() + GREETING_S * PFS_NS_PER_S;
    return true;
}

static bool look(void *ctx, struct pfs_pg_link *link)
{
    struct pfs_pg_proxy *p = ctx;
    struct connection *c = (struct connection *)link;
    const struct pfs_conn_buf *first = &link->server.queue;
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)p->port),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    if (c->caller == PFS_PG_CALLER_UNKNOWN) {
        c->caller = pfs_pg_caller_of(first->data, pfs_conn_buf_len(first));
        p->clients += c->caller == PFS_PG_CALLER_CLIENT;
        p->arrivals += c->caller == PFS_PG_CALLER_CLIENT;
    }
    if (c->caller == PFS_PG_CALLER_UNKNOWN)
        return pfs_mono_ns() <= c->deadline_ns;
    if (link->client.at_eof || c->caller == PFS_PG_CALLER_STRANGER)
        return false;
    if (!p->port)
        return c->caller == PFS_PG_CALLER_CLIENT;
    link->settled = true;
    return pfs_pg_link_dial(link, &to, sizeof(to));
}

static void closed(void *ctx, struct pfs_pg_link *link)
{
    struct pfs_pg_proxy *p = ctx;

    p->clients -= ((struct connection *)link)->caller == PFS_PG_CALLER_CLIENT;
}

/* --- all of them ------------------------------------------------------------------------------ */

/* Connect the clients that wait, and drop callers that don't finish their first packet. */
static void sweep(struct pfs_pg_proxy *p)
{
    for (struct pfs_pg_link *link = LIST_FIRST(&p->relay.open), *next; link; link = next) {
        next = LIST_NEXT(link, entry);
        if (!link->settled)
            pfs_pg_relay_visit(&p->relay, link);
    }
    p->sweep_ns = pfs_mono_ns() + PFS_NS_PER_S;
}

void pfs_pg_proxy_step(struct pfs_pg_proxy *p, unsigned port, int timeout_ms)
{
    if (port != p->port || pfs_mono_ns() >= p->sweep_ns) {
        p->port = port;
        sweep(p);
    }
    pfs_pg_relay_step(&p->relay, timeout_ms);
}

bool pfs_pg_proxy_has_callers(const struct pfs_pg_proxy *p)
{
    return p->relay.links > 0;
}

unsigned pfs_pg_proxy_clients(const struct pfs_pg_proxy *p)
{
    return p->clients;
}

unsigned long pfs_pg_proxy_arrivals(const struct pfs_pg_proxy *p)
{
    return p->arrivals;
}

void pfs_pg_proxy_drop_clients(struct pfs_pg_proxy *p)
{
    for (struct pfs_pg_link *link = LIST_FIRST(&p->relay.open), *next; link; link = next) {
        next = LIST_NEXT(link, entry);
        if (((struct connection *)link)->caller == PFS_PG_CALLER_CLIENT)
            pfs_pg_relay_close(&p->relay, link);
    }
}

int pfs_pg_proxy_create(int listener, struct pfs_pg_proxy **out)
{
    static const struct pfs_pg_relay_owner owner = {sizeof(struct connection), accepted, look,
                                                    .closed = closed};
    struct pfs_pg_proxy *p = calloc(1, sizeof(*p));
    const int err = p ? pfs_pg_relay_init(&p->relay, listener, CONNECTIONS_MAX, &owner, p)
                      : pfs_fail(PFS_ENOMEM, "out of memory");

    if (err)
        free(p);
    *out = err ? NULL : p;
    return err;
}

void pfs_pg_proxy_destroy(struct pfs_pg_proxy *p)
{
    if (!p)
        return;
    pfs_pg_relay_release(&p->relay);
    free(p);
}
