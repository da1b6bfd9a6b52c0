/* Tracks and limits *guests*: connections that haven't logged in yet. Limits apply per source, so
 * that nobody can lock others out. A source is an IPv4 address, or the first 64 bits of an IPv6
 * address. Threads: one. */
#ifndef PFS_APPS_GATEWAY_PORT_PRELOGIN_H
#define PFS_APPS_GATEWAY_PORT_PRELOGIN_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "base/path.h"

/* The maximum number of guests. Beyond it, the oldest guest of the source with the most guests is
 * evicted. */
#define PFS_GUESTS_MAX       1024
#define PFS_GUEST_GREETING_S 60 /* for TLS and the startup packet, as in Postgres */
#define PFS_GUEST_WAITING_S  60 /* for its server to start */
#define PFS_GUEST_LOGIN_S    60 /* at the server, for the password, as in Postgres */
/* How many guests of one source may be logging in at servers at once; further guests wait their
 * turn. Each login occupies one of a server's connections. */
#define PFS_GUEST_LOGINS_MAX 16
/* On a busy machine, hundreds of slow logins would time out in that queue. So each slow login that
 * succeeds raises its source's limit, until a login fails or the source has no guests left. */
#define PFS_GUEST_SLOW_S       1
#define PFS_GUEST_EARNED_TURNS 8
/* The rate limit, per source, on connections that send something and close without a login. */
#define PFS_GUEST_FAILURES_PER_S 100
#define PFS_GUEST_FAILURES_BURST 500

struct pfs_guest_source {
    unsigned char key[16];
    unsigned guests, logins, earned_turns;
    /* The time at which the source's failure count has decayed to zero, at the allowed rate. */
    uint64_t forgiven_ns;
};

struct pfs_guest {
    TAILQ_ENTRY(pfs_guest) entry;
    struct pfs_guest_source *source;
    bool local; /* it has come by loopback */
    bool at_server;
};

struct pfs_guests {
    TAILQ_HEAD(pfs_guest_list, pfs_guest) all; /* the oldest first */
    unsigned n, max;
    unsigned n_sources;
    struct pfs_guest_source sources[2 * PFS_GUESTS_MAX];
};

/* Initialize *g for up to `max` guests, which must not exceed PFS_GUESTS_MAX. */
void pfs_guests_init(struct pfs_guests *g, unsigned max);

/* Add a guest. Returns NULL, or another guest that the caller must evict to stay within the
 * limit. */
struct pfs_guest *pfs_guests_add(struct pfs_guests *g, struct pfs_guest *guest,
                                 const struct sockaddr_storage *from, uint64_t now_ns);
/* Remove a guest. failed: it counts against its source. */
void pfs_guests_remove(struct pfs_guests *g, struct pfs_guest *guest, bool failed, uint64_t now_ns);

/* Record a successful login. took_ns: the time from passing the guest to its server until the
 * server accepted the password. */
void pfs_guest_succeed(struct pfs_guest *guest, uint64_t took_ns);
/* The guest's source, for the log. */
struct pfs_path pfs_guest_address(const struct pfs_guest *guest);

/* Whether the guest's source has failed too often of late. */
bool pfs_guest_is_barred(const struct pfs_guest *guest, uint64_t now_ns);
/* Whether the guest's source is below its limit on concurrent logins, so that the guest may be
 * passed to its server now. */
bool pfs_guest_has_turn(const struct pfs_guest *guest);
/* Like pfs_guest_has_turn(); if true, the guest counts as logging in at its server until it is
 * removed. */
bool pfs_guest_take_turn(struct pfs_guest *guest);

#endif
