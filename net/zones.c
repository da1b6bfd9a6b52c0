#include "net/zones.h"

#include <stdlib.h>
#include <string.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

int pfs_zone_check(const char *name)
{
    const size_t len = strspn(name, NAME_CHARACTERS);

    if (len > 0 && len < PFS_ZONE_MAX && !name[len])
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "'%.100s' can't be a zone: use 1 to %d letters, digits, '-', '_' and '.'", name,
                    PFS_ZONE_MAX - 1);
}

const char *pfs_zone_from_environment(void)
{
    const char *zone = secure_getenv(PFS_ZONE_VARIABLE);

    return zone && *zone ? zone : NULL;
}

/* How many of the first n in the order are in this zone. */
static unsigned count_in(const char *const *zones, const unsigned *order, unsigned n,
                         const char *zone)
{
    unsigned count = 0;

    for (unsigned i = 0; i < n; i++)
        count += strcmp(zones[order[i]], zone) == 0;
    return count;
}

unsigned pfs_zones_alternate(const char *const *zones, unsigned *order, unsigned n)
{
    unsigned placed = 0, named = 0;

    for (unsigned round = 0; placed < n; round++)
        for (unsigned i = placed; i < n; i++) {
            const unsigned next = order[i];

            if (count_in(zones, order, placed, zones[next]) > round)
                continue;
            memmove(order + placed + 1, order + placed, (i - placed) * sizeof(*order));
            order[placed++] = next;
            named += round == 0 && *zones[next];
        }
    return named;
}

/* --- the loss of a zone ----------------------------------------------------------------------- */

/* What is left of some servers without one zone. */
struct rest {
    unsigned least, most; /* that work */
    bool loses, may_lose; /* any of them */
};

static struct rest rest_without(const struct pfs_zoned_servers *servers, const char *zone)
{
    struct rest rest = {0};

    for (const struct pfs_zoned_server *s = servers->at; s < servers->at + servers->n; s++) {
        const bool is_inside = *s->zone && strcmp(s->zone, zone) == 0;
        const bool is_outside = *s->zone && !is_inside;

        rest.least += is_outside && s->state == PFS_ZONED_THERE;
        rest.most += !is_inside && s->state != PFS_ZONED_GONE;
        rest.loses |= is_inside;
        rest.may_lose |= !is_outside;
    }
    return rest;
}

/* pageservers NULL: for commits. */
static enum pfs_zone_outcome outcome_without(const struct pfs_zoned_servers *safekeepers,
                                             const struct pfs_zoned_servers *pageservers,
                                             const char *zone)
{
    const unsigned majority = safekeepers->n / 2 + 1;
    const struct rest votes = rest_without(safekeepers, zone);
    const bool has_quorum = votes.least >= majority, lacks_quorum = votes.most < majority;
    struct rest readers;

    if (!pageservers)
        return lacks_quorum ? PFS_ZONE_STOPS : has_quorum ? PFS_ZONE_SURVIVES : PFS_ZONE_UNKNOWN;
    readers = rest_without(pageservers, zone);
    if (readers.most == 0 || (readers.loses && lacks_quorum))
        return PFS_ZONE_STOPS;
    if (readers.least > 0 && (has_quorum || !readers.may_lose))
        return PFS_ZONE_SURVIVES;
    return PFS_ZONE_UNKNOWN;
}

static void add_fatal(struct pfs_zone_verdict *v, const char *zone)
{
    for (unsigned i = 0; i < v->n_fatal; i++)
        if (strcmp(v->fatal[i], zone) == 0)
            return;
    v->fatal[v->n_fatal++] = zone;
}

/* Try the zone of each server. That of one without a zone can't be named as fatal. */
static void try_zones_of(const struct pfs_zoned_servers *servers,
                         const struct pfs_zoned_servers *safekeepers,
                         const struct pfs_zoned_servers *pageservers, struct pfs_zone_verdict *v)
{
    for (const struct pfs_zoned_server *s = servers->at; s < servers->at + servers->n; s++) {
        enum pfs_zone_outcome outcome = outcome_without(safekeepers, pageservers, s->zone);

        if (outcome == PFS_ZONE_STOPS && !*s->zone)
            outcome = PFS_ZONE_UNKNOWN;
        if (outcome == PFS_ZONE_STOPS)
            add_fatal(v, s->zone);
        if (outcome > v->outcome)
            v->outcome = outcome;
        if (!v->doubt && (s->state == PFS_ZONED_SILENT || !*s->zone))
            v->doubt = s;
    }
}

bool pfs_zones_are_used(const struct pfs_zoned_servers *servers)
{
    for (unsigned i = 0; i < servers->n; i++)
        if (*servers->at[i].zone)
            return true;
    return false;
}

struct pfs_zone_verdict pfs_zones_judge_commits(const struct pfs_zoned_servers *safekeepers)
{
    struct pfs_zone_verdict v = {.what = "commits"};

    try_zones_of(safekeepers, safekeepers, NULL, &v);
    return v;
}

struct pfs_zone_verdict pfs_zones_judge_reads(const struct pfs_zoned_servers *safekeepers,
                                              const struct pfs_zoned_servers *pageservers)
{
    struct pfs_zone_verdict v = {.what = "reads"};

    try_zones_of(pageservers, safekeepers, pageservers, &v);
    try_zones_of(safekeepers, safekeepers, pageservers, &v);
    return v;
}

static const char *reason_for_doubt(const struct pfs_zoned_server *server)
{
    if (server->state == PFS_ZONED_THERE)
        return "has no zone";
    return server->why ? server->why : "is unavailable";
}

struct pfs_path pfs_zone_verdict_text(const struct pfs_zone_verdict *v)
{
    struct pfs_path zones = {""};

    if (v->outcome == PFS_ZONE_SURVIVES)
        return pfs_path("%s survive the loss of any one zone", v->what);
    if (v->outcome == PFS_ZONE_UNKNOWN)
        return pfs_path("it is UNKNOWN whether %s survive the loss of a zone: %s %s", v->what,
                        v->doubt->address, reason_for_doubt(v->doubt));
    for (unsigned i = 0; i < v->n_fatal; i++)
        zones = pfs_path("%.3000s%s%.63s", zones.s, i ? " or " : "", v->fatal[i]);
    return pfs_path("%s would STOP with the loss of zone %s", v->what, zones.s);
}
