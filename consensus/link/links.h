/* A set of links to safekeepers, for an event loop. A link is an address to which the set keeps a
 * connection (conn.h): it resolves the name, dials, and dials again when that fails or the
 * connection breaks. Nothing blocks. The writer's quorum, a follower and a safekeeper that fetches
 * from its peers each have one set.
 *
 *     for (;;) {
 *         due_ms = pfs_links_settle(links, now_ms);
 *         wait on the poller until due_ms;
 *         pfs_links_serve(links, link, now_ms) for each link among the tags;
 *     }
 *
 * The set can also use *trunks*, connections that the whole process shares (trunks.h). It then
 * opens channels in the trunks instead of sockets, and needs no loop of its own: the user's `turn`
 * callback serves all links, and calls pfs_links_settle().
 *
 * The pause before dialling again is 50 ms, and doubles up to the set's maximum; a random part of
 * up to half of it is left out. The pause is reset after a useful connection: one that brought a
 * message, or stayed open for a second. The log says once that a safekeeper is missing, and when it
 * is back.
 *
 * Threads: one at a time. Only pfs_links_settle() frees links and connections, so other threads may
 * use the set while the loop's thread waits. They must wake the loop if they have changed
 * something. */
#ifndef PFS_CONSENSUS_LINK_LINKS_H
#define PFS_CONSENSUS_LINK_LINKS_H

#include "consensus/link/conn.h"
#include "consensus/link/conn_greeting.h"
#include "consensus/link/trunks.h"
#include "consensus/members.h"
#include "net/poller.h"

/* The longest pause between connection attempts. Code that waits for a writer to reconnect to
 * restarted safekeepers must wait longer than this. */
#define PFS_LINKS_PAUSE_MAX_MS 5000

/* Users read these fields, and change only `wanted`. */
struct pfs_link {
    struct pfs_link *next;
    char address[PFS_ADDRESS_MAX];
    bool wanted;                  /* false: it is ignored, and pfs_links_settle() frees it */
    struct pfs_conn *conn;        /* NULL: none */
    bool open;                    /* greetings were exchanged, so messages can be sent */
    struct pfs_peer_id node;      /* the node that last answered; id 0: none yet */
    char why[256];                /* why it isn't open */
    uint64_t in_bytes, out_bytes; /* of earlier connections */

    struct pfs_trunk_link *trunk; /* from pfs_trunks_hold(); NULL: none */
    uint32_t watched;
    bool logged_missing;
    unsigned retries;
    uint64_t dial_ms;   /* when to dial next */
    uint64_t opened_ms; /* when it became open */
};

/* Callbacks may send, and may change which links are wanted. */
struct pfs_links_config {
    const char *mod;              /* for the log; borrowed, like the next two */
    struct pfs_poller *poller;    /* a link's tag there is its struct pfs_link */
    struct pfs_tls *tls;          /* NULL: plain */
    struct pfs_trunks_user *user; /* if it has trunks, these replace the poller; may be NULL */
    struct pfs_greeting own;
    unsigned pause_max_ms; /* at most PFS_LINKS_PAUSE_MAX_MS */
    size_t link_bytes;     /* size of the user's struct, which begins with a struct pfs_link */
    /* link->open has changed. */
    void (*changed)(void *ctx, struct pfs_link *link);
    /* A message has arrived; it is valid during the call. */
    void (*receive)(void *ctx, struct pfs_link *link, const struct pfs_segment_id *whose,
                    struct pfs_message *m);
    void *ctx;
};

/* To initialize an empty set, fill in `config` and zero the rest. */
struct pfs_links {
    struct pfs_links_config config;
    struct pfs_link *first; /* in the order in which they were added */
    unsigned n;
    /* Set by the user while it can't accept more messages. Messages then wait in the connections,
     * so serve all links after clearing this flag. */
    bool paused;
    uint64_t in_bytes, out_bytes; /* of all connections that have ended */
};

/* Close and free all links, without callbacks. */
void pfs_links_release(struct pfs_links *links);

/* Check that there are 1 to PFS_MEMBERS_MAX members, with well-formed addresses. Errors:
 * PFS_EINVAL. */
int pfs_links_check_members(const struct pfs_members *members) PFS_MUST_USE;

/* Mark the link to this address as wanted. A new one is added if there is none; the user's part of
 * it is zeros. NULL: out of memory. */
struct pfs_link *pfs_links_want(struct pfs_links *links, const char *address);

/* The wanted link to this address; NULL if there is none. */
struct pfs_link *pfs_links_at(const struct pfs_links *links, const char *address);
/* The open link to this node, else to another incarnation of it; NULL if there is none. */
struct pfs_link *pfs_links_to(const struct pfs_links *links, struct pfs_peer_id node);

/* Send and receive data, and pass messages on. Call this when the poller reports the link. */
void pfs_links_serve(struct pfs_links *links, struct pfs_link *link, uint64_t now_ms);

/* Call pfs_links_serve() for every link. */
void pfs_links_serve_all(struct pfs_links *links, uint64_t now_ms);

/* Call this before each wait: dials, closes connections, frees unwanted links, and tells the poller
 * what to wait for. Returns when to call it again at the latest; UINT64_MAX: only after events.
 * That is now_ms if there may have been callbacks, so that the user can act on them. */
uint64_t pfs_links_settle(struct pfs_links *links, uint64_t now_ms);

/* Whether the link is open and uses a channel in a trunk. */
bool pfs_link_is_channel(const struct pfs_link *link);
/* "open", "connecting" or "closed". */
const char *pfs_link_state(const struct pfs_link *link);
/* Bytes received and sent on all connections that the link has had. */
void pfs_link_counted(const struct pfs_link *link, uint64_t *in_out, uint64_t *out_out);

/* Whether a large message is arriving, however slowly: the link has received 16 KiB since the last
 * call with this *in_bytes. Requesting the message again would have it sent twice. link may
 * be NULL. */
bool pfs_link_is_receiving(const struct pfs_link *link, uint64_t *in_bytes);

#endif
