/* Maintains the process's shared connections to safekeepers (trunks.h): connects them, sends their
 * heartbeats, and opens channels in them. */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/json.h"
#include "base/log.h"
#include "consensus/link/conn_impl.h"
#include "consensus/link/trunks_impl.h"

#define PAUSE_MS     50
#define PAUSE_MAX_MS 1000

struct pfs_trunk_link {
    struct pfs_trunks *trunks;
    struct pfs_trunk_link *next;
    char address[PFS_ADDRESS_MAX];
    unsigned holders;
    struct pfs_conn *conn;   /* NULL: none */
    struct pfs_trunk *trunk; /* NULL: conn isn't open */
    char why[256];           /* for which reason */
    bool outdated;           /* its trunk has other certificates than a new one would get */
    bool retired;            /* it has taken such a trunk over, until the last channel ends */
    bool logged_missing;
    uint32_t watched;
    unsigned retries;
    uint64_t dial_ms, opened_ms;
    uint64_t beat_ms;   /* when the next heartbeat is due */
    bool asked, silent; /* the last one is unanswered; the one before was, too */
};

/* --- trunks; in the thread, with mu ----------------------------------------------------------- */

static void retry_later(struct pfs_trunk_link *link, const char *why, uint64_t now_ms)
{
    const uint64_t pause_ms = pfs_backoff(link->retries++, PAUSE_MS, PAUSE_MAX_MS);

    link->dial_ms = now_ms + pause_ms - pfs_random_below(pause_ms / 2 + 1);
    if (strncmp(link->why, why, sizeof(link->why) - 1) != 0)
        pfs_trunks_wake_users(link->trunks);
    snprintf(link->why, sizeof(link->why), "%s", why);
    if (!link->logged_missing && link->holders)
        pfs_log_warn("trunk", "safekeeper at %s: %s; retrying", link->address, link->why);
    link->logged_missing = true;
}

static void dial(struct pfs_trunk_link *link, uint64_t now_ms)
{
    static const struct pfs_greeting own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_CHANNELS};

    if (pfs_dial_would_block(link->address))
        link->dial_ms = now_ms + PFS_DIAL_POLL_MS;
    else if (pfs_conn_connect(link->address, link->trunks->shared.tls, &own, &link->conn))
        retry_later(link, pfs_err_message(), now_ms);
}

static void stop_asking(struct pfs_trunk_link *link)
{
    link->trunks->shared.silent -= link->silent;
    link->asked = link->silent = false;
}

/* Returns when this is due again. */
static uint64_t beat(struct pfs_trunk_link *link, uint64_t now_ms)
{
    if (!link->trunk || pfs_trunk_channels(link->trunk) == 0)
        return UINT64_MAX;
    if (now_ms < link->beat_ms)
        return link->beat_ms;
    if (link->asked && !link->silent) {
        link->silent = true;
        link->trunks->shared.silent++;
        pfs_trunks_wake_users(link->trunks);
    }
    if (pfs_conn_queued(link->conn) < PFS_CONN_QUEUE_MAX)
        pfs_trunk_beat(link->trunk);
    link->asked = true;
    link->beat_ms = pfs_next_beat_ms(now_ms, link->trunks->shared.beat_ms);
    return link->beat_ms;
}

static void disconnect(struct pfs_trunk_link *link)
{
    if (!link->conn)
        return;
    stop_asking(link);
    pfs_trunk_destroy(link->trunk, pfs_conn_why(link->conn));
    (void)pfs_poller_watch(&link->trunks->shared.poller, link->conn->fd, link, 0, &link->watched);
    pfs_conn_free(link->conn);
    link->trunk = NULL;
    link->conn = NULL;
    link->watched = 0;
    link->outdated = false;
}

static void hang_up(struct pfs_trunk_link *link, uint64_t now_ms)
{
    if (link->trunk && now_ms >= link->opened_ms + PAUSE_MAX_MS)
        link->retries = 0;
    retry_later(link, pfs_conn_why(link->conn), now_ms);
    disconnect(link);
}

/* Move the trunk to a link of its own, so that a new one is dialled. */
static void retire(struct pfs_trunk_link *link)
{
    struct pfs_trunk_link *old = malloc(sizeof(*old));

    if (!old) {
        pfs_conn_fail(link->conn, "out of memory");
        return;
    }
    stop_asking(link);
    (void)pfs_poller_watch(&link->trunks->shared.poller, link->conn->fd, link, 0, &link->watched);
    link->outdated = false;
    *old = *link;
    old->holders = 0;
    old->retired = true;
    link->next = old;
    link->conn = NULL;
    link->trunk = NULL;
}

static void take_greeting(struct pfs_trunk_link *link, uint64_t now_ms)
{
    const struct pfs_trunk_config config = {
        .mu = &link->trunks->mu, .pending = pfs_trunks_wake_thread, .ctx = link->trunks};

    link->trunk = pfs_trunk_create(link->conn, &config);
    if (!link->trunk) {
        pfs_conn_fail(link->conn, "out of memory");
        return;
    }
    if (link->logged_missing)
        pfs_log_info("trunk", "safekeeper at %s is connected", link->address);
    link->logged_missing = false;
    link->opened_ms = now_ms;
    link->beat_ms = pfs_next_beat_ms(now_ms, link->trunks->shared.beat_ms);
    link->why[0] = '\0';
    pfs_trunks_wake_users(link->trunks);
}

static void serve(struct pfs_trunk_link *link, uint64_t now_ms)
{
    pfs_conn_step(link->conn, now_ms);
    if (!link->trunk && pfs_conn_state(link->conn) == PFS_CONN_OPEN)
        take_greeting(link, now_ms);
    if (link->trunk)
        pfs_trunk_receive(link->trunk);
    if (link->trunk && pfs_trunk_take_beat(link->trunk))
        stop_asking(link);
}

/* Dial, send, and tell the poller what to wait for. Returns when the link needs this again. */
static uint64_t settle(struct pfs_trunk_link *link, uint64_t now_ms)
{
    uint64_t beat_ms;

    if (!link->conn && now_ms >= link->dial_ms)
        dial(link, now_ms);
    if (!link->conn)
        return link->dial_ms;
    if (now_ms >= pfs_conn_due_ms(link->conn))
        serve(link, now_ms);
    beat_ms = beat(link, now_ms);
    if (link->trunk)
        pfs_trunk_flush(link->trunk);
    if (!pfs_poller_watch(&link->trunks->shared.poller, link->conn->fd, link,
                          pfs_conn_events(link->conn), &link->watched))
        pfs_conn_fail(link->conn, "epoll: %s", strerror(errno));
    if (pfs_conn_state(link->conn) != PFS_CONN_CLOSED)
        return pfs_min64(beat_ms, pfs_conn_due_ms(link->conn));
    hang_up(link, now_ms);
    return now_ms;
}

static bool is_needed(const struct pfs_trunk_link *link)
{
    if (link->trunk && link->retired)
        return pfs_trunk_channels(link->trunk) > 0 || pfs_conn_queued(link->conn) > 0;
    return link->trunk || link->holders;
}

uint64_t pfs_trunks_settle(struct pfs_trunks *all, uint64_t now_ms)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct pfs_trunk_link **at = &all->links, *link; (link = *at);) {
        if (link->outdated)
            retire(link);
        if (is_needed(link))
            due_ms = pfs_min64(due_ms, settle(link, now_ms));
        if (is_needed(link)) {
            at = &link->next;
            continue;
        }
        *at = link->next;
        disconnect(link);
        free(link);
    }
    return due_ms;
}

bool pfs_trunks_serve(struct pfs_trunks *all, const void *tag, uint64_t now_ms)
{
    struct pfs_trunk_link *link = all->links;

    while (link && link != tag)
        link = link->next;
    if (link)
        serve(link, now_ms);
    return link != NULL;
}

void pfs_trunks_release_links(struct pfs_trunks *all)
{
    while (all->links) {
        struct pfs_trunk_link *link = all->links;

        assert(!link->holders);
        all->links = link->next;
        disconnect(link);
        free(link);
    }
}

/* --- channels --------------------------------------------------------------------------------- */

static struct pfs_trunk_link **place_of(struct pfs_trunks *all, const char *address)
{
    struct pfs_trunk_link **at = &all->links;

    while (*at && ((*at)->retired || strcmp((*at)->address, address) != 0))
        at = &(*at)->next;
    return at;
}

/* A new channel is to get the rights that a new connection would. */
static bool takes_channels(struct pfs_trunk_link *link)
{
    struct pfs_tls *tls = link->trunks->shared.tls;

    if (link->trunk && tls && !link->outdated &&
        (pfs_tls_was_reloaded(tls, &link->conn->tls) ||
         pfs_tls_verify_again(tls, &link->conn->tls))) {
        link->outdated = true;
        snprintf(link->why, sizeof(link->why), "a certificate was renewed or has expired");
        pfs_trunks_wake_thread(link->trunks);
    }
    return link->trunk && !link->outdated;
}

struct pfs_trunk_link *pfs_trunks_hold(struct pfs_trunks *all, const char *address)
{
    struct pfs_trunk_link **at, *link;

    pthread_mutex_lock(&all->mu);
    at = place_of(all, address);
    link = *at ? *at : calloc(1, sizeof(*link));
    if (link && !*at) {
        link->trunks = all;
        snprintf(link->address, sizeof(link->address), "%s", address);
        snprintf(link->why, sizeof(link->why), "not connected yet");
        *at = link;
        pfs_trunks_wake_thread(all);
    }
    if (link)
        link->holders++;
    pthread_mutex_unlock(&all->mu);
    return link;
}

void pfs_trunks_put(struct pfs_trunk_link *link)
{
    struct pfs_trunks *all = link->trunks;

    pthread_mutex_lock(&all->mu);
    assert(link->holders > 0);
    link->holders--;
    pthread_mutex_unlock(&all->mu);
}

int pfs_trunks_connect(struct pfs_trunk_link *link, struct pfs_trunks_user *user,
                       const struct pfs_greeting *own, struct pfs_conn **out)
{
    int err;

    pthread_mutex_lock(&link->trunks->mu);
    if (takes_channels(link))
        err = pfs_trunk_open(link->trunk, own,
                             (struct pfs_channel_watcher){pfs_trunks_wake_user, user}, out);
    else
        err = pfs_fail(PFS_EAGAIN, "%s", link->why);
    pthread_mutex_unlock(&link->trunks->mu);
    return err;
}

struct pfs_conn *pfs_trunks_try(struct pfs_trunks *all, const char *address,
                                const struct pfs_greeting *own, struct pfs_channel_watcher watcher)
{
    struct pfs_trunk_link *link;
    struct pfs_conn *conn = NULL;

    pthread_mutex_lock(&all->mu);
    link = *place_of(all, address);
    if (link && takes_channels(link) && pfs_trunk_open(link->trunk, own, watcher, &conn))
        conn = NULL;
    pthread_mutex_unlock(&all->mu);
    return conn;
}

/* --- status ----------------------------------------------------------------------------------- */

static json_t *describe(const struct pfs_trunk_link *link)
{
    const char *state = link->retired ? "retired"
                        : link->trunk ? "open"
                        : link->conn  ? "connecting"
                                      : "closed";

    return json_pack("{s:s, s:s, s:o, s:I}", "address", link->address, "state", state, "why",
                     pfs_json_text(link->why), "channels",
                     (json_int_t)(link->trunk ? pfs_trunk_channels(link->trunk) : 0));
}

json_t *pfs_trunks_status(struct pfs_trunks *all)
{
    json_t *list = json_array();

    pthread_mutex_lock(&all->mu);
    for (const struct pfs_trunk_link *link = all->links; link; link = link->next)
        json_array_append_new(list, describe(link));
    pthread_mutex_unlock(&all->mu);
    return list;
}
