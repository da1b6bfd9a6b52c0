#include "consensus/link/links.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/log.h"
#include "consensus/link/conn_impl.h"

#define PAUSE_MS        50
#define USEFUL_MS       1000 /* a connection that was open for so long resets the pause */
#define RECEIVING_BYTES 16384

/* --- the list --------------------------------------------------------------------------------- */

static struct pfs_trunks *trunks_of(const struct pfs_links *links)
{
    return links->config.user ? links->config.user->trunks : NULL;
}

/* Have the poller report these events of the link's socket. */
static bool watch_socket(struct pfs_links *links, struct pfs_link *link, uint32_t events)
{
    struct pfs_trunks *trunks = trunks_of(links);

    return pfs_poller_watch(trunks ? &pfs_trunks_shared(trunks)->poller : links->config.poller,
                            pfs_conn_fd(link->conn), trunks ? (void *)links->config.user : link,
                            events, &link->watched);
}

static void free_conn(struct pfs_links *links, struct pfs_link *link)
{
    /* A shared poller outlives the tag, and a child process may keep the socket in it. */
    if (link->conn && trunks_of(links))
        (void)watch_socket(links, link, 0);
    pfs_conn_free(link->conn);
    link->conn = NULL;
    link->watched = 0;
}

static void free_link(struct pfs_link *link)
{
    assert(!link->conn);
    if (link->trunk)
        pfs_trunks_put(link->trunk);
    free(link);
}

void pfs_links_release(struct pfs_links *links)
{
    while (links->first) {
        struct pfs_link *link = links->first;

        links->first = link->next;
        free_conn(links, link);
        free_link(link);
    }
    links->n = 0;
}

int pfs_links_check_members(const struct pfs_members *members)
{
    char host[PFS_HOST_MAX], port[8];
    int err = 0;

    if (members->n == 0 || members->n > PFS_MEMBERS_MAX)
        return pfs_fail(PFS_EINVAL, "a volume must have 1 to %d safekeepers", PFS_MEMBERS_MAX);
    for (unsigned i = 0; i < members->n && !err; i++)
        err = pfs_address_split(members->at[i].address, host, port);
    return err;
}

struct pfs_link *pfs_links_want(struct pfs_links *links, const char *address)
{
    struct pfs_link **at = &links->first;

    assert(links->config.link_bytes >= sizeof(**at));
    while (*at && strcmp((*at)->address, address) != 0)
        at = &(*at)->next;
    if (!*at) {
        *at = calloc(1, links->config.link_bytes);
        if (!*at)
            return NULL;
        snprintf((*at)->address, sizeof((*at)->address), "%s", address);
        snprintf((*at)->why, sizeof((*at)->why), "not connected yet");
        links->n++;
    }
    (*at)->wanted = true;
    return *at;
}

struct pfs_link *pfs_links_at(const struct pfs_links *links, const char *address)
{
    struct pfs_link *link = links->first;

    while (link && (!link->wanted || strcmp(link->address, address) != 0))
        link = link->next;
    return link;
}

struct pfs_link *pfs_links_to(const struct pfs_links *links, struct pfs_peer_id node)
{
    struct pfs_link *other = NULL;

    for (struct pfs_link *link = links->first; link; link = link->next) {
        if (!link->open || !link->wanted || link->node.id != node.id)
            continue;
        if (link->node.incarnation == node.incarnation)
            return link;
        other = link;
    }
    return other;
}

/* --- connecting ------------------------------------------------------------------------------- */

static void retry_later(struct pfs_links *links, struct pfs_link *link, const char *why,
                        uint64_t now_ms)
{
    const uint64_t pause_ms = pfs_backoff(link->retries++, PAUSE_MS, links->config.pause_max_ms);

    link->dial_ms = now_ms + pause_ms - pfs_random_below(pause_ms / 2 + 1);
    snprintf(link->why, sizeof(link->why), "%s", why);
    if (link->conn && link->conn->cut) /* the log has that once, for the trunk */
        return;
    if (!link->logged_missing && link->wanted)
        pfs_log_warn(links->config.mod, "safekeeper at %s: %s; retrying", link->address, link->why);
    link->logged_missing = true;
}

/* Errors: those of pfs_trunks_connect(). */
static int open_channel(struct pfs_links *links, struct pfs_link *link)
{
    if (!link->trunk)
        link->trunk = pfs_trunks_hold(trunks_of(links), link->address);
    if (!link->trunk)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return pfs_trunks_connect(link->trunk, links->config.user, &links->config.own, &link->conn);
}

/* If the link has to wait for its trunk, dial_ms stays in the past. */
static void dial(struct pfs_links *links, struct pfs_link *link, uint64_t now_ms)
{
    if (trunks_of(links)) {
        const int err = open_channel(links, link);

        if (err == PFS_EAGAIN)
            snprintf(link->why, sizeof(link->why), "%s", pfs_err_message());
        else if (err)
            retry_later(links, link, pfs_err_message(), now_ms);
    } else if (pfs_dial_would_block(link->address)) {
        link->dial_ms = now_ms + PFS_DIAL_POLL_MS;
    } else if (pfs_conn_connect(link->address, links->config.tls, &links->config.own,
                                &link->conn)) {
        retry_later(links, link, pfs_err_message(), now_ms);
    }
}

static void hang_up(struct pfs_links *links, struct pfs_link *link, uint64_t now_ms)
{
    const bool was_open = link->open;
    uint64_t in, out;

    if (was_open && now_ms >= link->opened_ms + USEFUL_MS)
        link->retries = 0;
    retry_later(links, link, pfs_conn_why(link->conn), now_ms);
    pfs_conn_counted(link->conn, &in, &out);
    link->in_bytes += in;
    link->out_bytes += out;
    links->in_bytes += in;
    links->out_bytes += out;
    free_conn(links, link);
    link->open = false;
    if (was_open)
        links->config.changed(links->config.ctx, link);
}

/* --- turns of the loop ------------------------------------------------------------------------ */

static void take_greeting(struct pfs_links *links, struct pfs_link *link, uint64_t now_ms)
{
    link->open = true;
    link->opened_ms = now_ms;
    link->node = pfs_conn_greeting(link->conn)->node;
    link->why[0] = '\0';
    if (link->logged_missing)
        pfs_log_info(links->config.mod, "safekeeper %" PRIu64 " at %s is connected", link->node.id,
                     link->address);
    link->logged_missing = false;
    links->config.changed(links->config.ctx, link);
}

void pfs_links_serve(struct pfs_links *links, struct pfs_link *link, uint64_t now_ms)
{
    struct pfs_segment_id whose;
    struct pfs_message m;

    if (!link->conn || !link->wanted)
        return;
    pfs_conn_step(link->conn, now_ms);
    if (!link->open && pfs_conn_state(link->conn) == PFS_CONN_OPEN)
        take_greeting(links, link, now_ms);
    while (!links->paused && pfs_conn_next(link->conn, &whose, &m)) {
        link->retries = 0;
        links->config.receive(links->config.ctx, link, &whose, &m);
    }
}

void pfs_links_serve_all(struct pfs_links *links, uint64_t now_ms)
{
    for (struct pfs_link *link = links->first; link; link = link->next)
        pfs_links_serve(links, link, now_ms);
}

/* Returns whether the link must be served again without an event. */
static bool watch(struct pfs_links *links, struct pfs_link *link)
{
    const uint32_t without = links->paused && link->open ? EPOLLIN : 0;
    const uint32_t events = pfs_conn_events(link->conn) & ~without;

    if (!link->conn->channel && !watch_socket(links, link, events))
        pfs_conn_fail(link->conn, "epoll: %s", strerror(errno));
    return pfs_conn_is_ready(link->conn, events);
}

/* Returns when the link needs this again. */
static uint64_t settle(struct pfs_links *links, struct pfs_link *link, uint64_t now_ms)
{
    bool served;

    if (!link->conn && link->wanted && now_ms >= link->dial_ms)
        dial(links, link, now_ms);
    if (!link->conn)
        return link->wanted && link->dial_ms > now_ms ? link->dial_ms : UINT64_MAX;
    served = now_ms >= pfs_conn_due_ms(link->conn);
    if (served)
        pfs_links_serve(links, link, now_ms);
    if (link->wanted && pfs_conn_state(link->conn) != PFS_CONN_CLOSED)
        served |= watch(links, link);
    if (link->wanted && pfs_conn_state(link->conn) != PFS_CONN_CLOSED)
        return served ? now_ms : pfs_conn_due_ms(link->conn);
    hang_up(links, link, now_ms);
    return now_ms;
}

uint64_t pfs_links_settle(struct pfs_links *links, uint64_t now_ms)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct pfs_link **at = &links->first; *at;) {
        struct pfs_link *link = *at;

        due_ms = pfs_min64(due_ms, settle(links, link, now_ms));
        if (link->wanted) {
            at = &link->next;
            continue;
        }
        *at = link->next;
        links->n--;
        free_link(link);
    }
    return due_ms;
}

/* --- properties ------------------------------------------------------------------------------- */

bool pfs_link_is_channel(const struct pfs_link *link)
{
    return link->open && link->conn->channel;
}

const char *pfs_link_state(const struct pfs_link *link)
{
    return link->open ? "open" : link->conn ? "connecting" : "closed";
}

void pfs_link_counted(const struct pfs_link *link, uint64_t *in_out, uint64_t *out_out)
{
    *in_out = *out_out = 0;
    if (link->conn)
        pfs_conn_counted(link->conn, in_out, out_out);
    *in_out += link->in_bytes;
    *out_out += link->out_bytes;
}

bool pfs_link_is_receiving(const struct pfs_link *link, uint64_t *in_bytes)
{
    const uint64_t before = *in_bytes;
    uint64_t out;

    *in_bytes = 0;
    if (link && link->conn)
        pfs_conn_counted(link->conn, in_bytes, &out);
    return *in_bytes >= before + RECEIVING_BYTES;
}
