#include "pg/wake/proxy.h"

#include <netinet/in.h>
#include <stdlib.h>

#include "base/clock.h"
#include "pg/wire/message_build.h"
#include "pg/wire/relay.h"
#include "pg/wire/startup.h"

#define CONNECTIONS_MAX 10000
#define GREETING_S      60 /* for the first packet, as in Postgres */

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

/* --- one connection --------------------------------------------------------------------------- */

/* Returns false, which closes the connection. */
static bool refuse(struct pfs_pg_link *link, const char *why)
{
    pfs_pg_send_fatal(&link->client, PFS_SQLSTATE_CANNOT_CONNECT_NOW, why, PFS_PG_REFUSAL_MAX);
    return false;
}

static bool on_accept(void *ctx, struct pfs_pg_link *link, const struct sockaddr_storage *from)
{
    (void)ctx, (void)from;
    ((struct connection *)link)->deadline_ns = pfs_mono_ns() + GREETING_S * PFS_NS_PER_S;
    return true;
}

static bool on_event(void *ctx, struct pfs_pg_link *link)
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
        return pfs_mono_ns() <= c->deadline_ns ||
               refuse(link, "the first packet didn't arrive within a minute");
    if (link->client.at_eof || c->caller == PFS_PG_CALLER_STRANGER)
        return false;
    /* Without a server, a client waits for one, and there is nothing to cancel. */
    if (!p->port)
        return c->caller == PFS_PG_CALLER_CLIENT;
    link->settled = true;
    return pfs_pg_link_dial(link, &to, sizeof(to)) ||
           refuse(link, "pagefs can't reach the server: try again");
}

static void on_close(void *ctx, struct pfs_pg_link *link)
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
        if (((struct connection *)link)->caller != PFS_PG_CALLER_CLIENT)
            continue;
        if (!link->settled) /* otherwise its bytes may be encrypted */
            (void)refuse(link,
                         "the server wasn't started: the log of `pagefs pg on-request` says why");
        pfs_pg_relay_close(&p->relay, link);
    }
}

int pfs_pg_proxy_create(int listener, struct pfs_pg_proxy **out)
{
    static const struct pfs_pg_relay_owner owner = {
        .link_bytes = sizeof(struct connection),
        .on_accept = on_accept,
        .on_event = on_event,
        .on_close = on_close,
    };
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
    pfs_pg_proxy_drop_clients(p);
    pfs_pg_relay_release(&p->relay);
    free(p);
}
