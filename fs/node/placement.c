#include "fs/node/placement.h"

#include <stdio.h>
#include <string.h>

#include "base/checksum.h"
#include "fs/node/mount_options.h"
#include "net/address.h"
#include "net/zones.h"

#define READERS_LEAST 2 /* by default, so that reads continue when one pageserver goes silent */

static int add(struct pfs_placement *p, const char *address)
{
    char host[PFS_HOST_MAX], port[8];
    const int err = pfs_address_split(address, host, port);

    if (err)
        return err;
    if (p->n == PFS_PAGESERVERS_MAX)
        return pfs_fail(PFS_EINVAL, "at most %d can be given", PFS_PAGESERVERS_MAX);
    for (unsigned i = 0; i < p->n; i++)
        if (strcmp(p->addresses[i], address) == 0)
            return pfs_fail(PFS_EINVAL, "%s is listed twice", address);
    snprintf(p->addresses[p->n++], PFS_ADDRESS_MAX, "%s", address);
    return 0;
}

int pfs_placement_parse(const char *list, struct pfs_placement *out)
{
    char address[PFS_ADDRESS_MAX];
    int more = 0, err = 0;

    out->n = 0;
    while (!err && (more = pfs_mount_options_address(&list, address)) > 0)
        err = add(out, address);
    if (!err && (more < 0 || out->n == 0))
        err = pfs_fail(PFS_EINVAL, "must be HOST:PORT+HOST:PORT");
    return err;
}

int pfs_placement_find(const struct pfs_placement *p, const char *host, unsigned *out)
{
    char its_host[PFS_HOST_MAX], port[8], all[sizeof(p->addresses) + PFS_PAGESERVERS_MAX] = "";
    unsigned found = 0;
    size_t len = 0;

    for (unsigned i = 0; i < p->n; i++) {
        const char *address = p->addresses[i];

        if (strcmp(address, host) == 0 ||
            (pfs_address_split(address, its_host, port) == 0 && strcmp(its_host, host) == 0)) {
            *out = i;
            found++;
        }
        len += (size_t)snprintf(all + len, sizeof(all) - len, "%s%s", i ? ", " : "", address);
    }
    if (found > 1)
        return pfs_fail(PFS_EINVAL, "%s has several pageservers, so give the port: %s", host, all);
    return found ? 0 : pfs_fail(PFS_ENOENT, "%s is none of the pageservers: %s", host, all);
}

unsigned pfs_placement_choose(const struct pfs_placement *p, unsigned live, unsigned drained,
                              const uint8_t uuid[16])
{
    const unsigned candidates = live & ~drained ? live & ~drained : live;
    const uint64_t seed = pfs_checksum(uuid, 16);
    uint64_t highest = 0;
    unsigned chosen = 0;

    for (unsigned i = 0; i < p->n; i++) {
        const uint64_t score = pfs_hash(p->addresses[i], strlen(p->addresses[i]), seed);

        if (candidates >> i & 1 && score >= highest) {
            highest = score;
            chosen = i;
        }
    }
    return chosen;
}

unsigned pfs_placement_readers(const struct pfs_placement *p, const struct pfs_reader_choice *c,
                               const uint8_t uuid[16], unsigned out[PFS_PAGESERVERS_MAX])
{
    unsigned n = 1, n_zones, wanted;

    out[0] = c->owner;
    for (unsigned left = c->candidates & ~(1u << c->owner); left; left &= ~(1u << out[n++]))
        out[n] = pfs_placement_choose(p, left, 0, uuid);
    n_zones = pfs_zones_alternate(c->zones, out, n);
    wanted = c->wanted ? c->wanted : n_zones > READERS_LEAST ? n_zones : READERS_LEAST;
    return wanted < n ? wanted : n;
}
