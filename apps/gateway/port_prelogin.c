#include "apps/gateway/port_prelogin.h"

#include <arpa/inet.h>
#include <assert.h>
#include <netinet/in.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"

#define FAILURE_NS (PFS_NS_PER_S / PFS_GUEST_FAILURES_PER_S)

/* Returns whether the address is one of loopback. */
static bool key_of(const struct sockaddr_storage *from, unsigned char key[16])
{
    struct in6_addr a = {.s6_addr = {[10] = 0xff, 0xff}};

    if (from->ss_family == AF_INET)
        memcpy(a.s6_addr + 12, &((const struct sockaddr_in *)from)->sin_addr, 4);
    else if (from->ss_family == AF_INET6)
        a = ((const struct sockaddr_in6 *)from)->sin6_addr;
    memcpy(key, a.s6_addr, 16);
    if (IN6_IS_ADDR_V4MAPPED(&a))
        return a.s6_addr[12] == 127;
    memset(key + 8, 0, 8);
    return IN6_IS_ADDR_LOOPBACK(&a);
}

/* A new source takes the place of one that has no guests and is forgiven, or else of the one that
 * is closest to that. There are more places than guests. */
static struct pfs_guest_source *source_of(struct pfs_guests *g, const unsigned char key[16],
                                          uint64_t now_ns)
{
    const unsigned places = sizeof(g->sources) / sizeof(g->sources[0]);
    struct pfs_guest_source *spare = NULL;

    for (struct pfs_guest_source *s = g->sources; s < g->sources + g->n_sources; s++) {
        if (memcmp(s->key, key, sizeof(s->key)) == 0)
            return s;
        if (s->guests == 0 && (!spare || s->forgiven_ns < spare->forgiven_ns))
            spare = s;
    }
    if ((!spare || spare->forgiven_ns > now_ns) && g->n_sources < places)
        spare = &g->sources[g->n_sources++];
    assert(spare);
    *spare = (struct pfs_guest_source){0};
    memcpy(spare->key, key, sizeof(spare->key));
    return spare;
}

void pfs_guests_init(struct pfs_guests *g, unsigned max)
{
    assert(max > 0 && max <= PFS_GUESTS_MAX);
    TAILQ_INIT(&g->all);
    g->n = g->n_sources = 0;
    g->max = max;
}

struct pfs_guest *pfs_guests_add(struct pfs_guests *g, struct pfs_guest *guest,
                                 const struct sockaddr_storage *from, uint64_t now_ns)
{
    struct pfs_guest *evicted = NULL;
    unsigned char key[16];

    assert(g->n <= g->max);
    *guest = (struct pfs_guest){.local = key_of(from, key)};
    guest->source = source_of(g, key, now_ns);
    guest->source->guests++;
    TAILQ_INSERT_TAIL(&g->all, guest, entry);
    if (++g->n <= g->max)
        return NULL;
    for (struct pfs_guest *at = TAILQ_FIRST(&g->all); at; at = TAILQ_NEXT(at, entry))
        if (!evicted || at->source->guests > evicted->source->guests)
            evicted = at;
    assert(evicted != guest);
    return evicted;
}

void pfs_guests_remove(struct pfs_guests *g, struct pfs_guest *guest, bool failed, uint64_t now_ns)
{
    struct pfs_guest_source *s = guest->source;

    TAILQ_REMOVE(&g->all, guest, entry);
    g->n--;
    s->guests--;
    s->logins -= guest->at_server;
    if (failed || !s->guests)
        s->earned_turns = 0;
    if (failed)
        s->forgiven_ns = pfs_max64(s->forgiven_ns, now_ns) + FAILURE_NS;
}

void pfs_guest_succeed(struct pfs_guest *guest, uint64_t took_ns)
{
    if (took_ns > PFS_GUEST_SLOW_S * PFS_NS_PER_S && guest->source->earned_turns < PFS_GUESTS_MAX)
        guest->source->earned_turns += PFS_GUEST_EARNED_TURNS;
}

struct pfs_path pfs_guest_address(const struct pfs_guest *guest)
{
    char text[INET6_ADDRSTRLEN];
    struct in6_addr a;

    memcpy(a.s6_addr, guest->source->key, sizeof(a.s6_addr));
    if (IN6_IS_ADDR_V4MAPPED(&a))
        return pfs_path("%s", inet_ntop(AF_INET, a.s6_addr + 12, text, sizeof(text)));
    return pfs_path("%s/64", inet_ntop(AF_INET6, &a, text, sizeof(text)));
}

bool pfs_guest_is_barred(const struct pfs_guest *guest, uint64_t now_ns)
{
    return guest->source->forgiven_ns >= now_ns + PFS_GUEST_FAILURES_BURST * FAILURE_NS;
}

bool pfs_guest_has_turn(const struct pfs_guest *guest)
{
    return guest->at_server ||
           guest->source->logins < PFS_GUEST_LOGINS_MAX + guest->source->earned_turns;
}

bool pfs_guest_take_turn(struct pfs_guest *guest)
{
    if (!guest->at_server && pfs_guest_has_turn(guest)) {
        guest->at_server = true;
        guest->source->logins++;
    }
    return guest->at_server;
}
