#include "fs/serve/read_order.h"

#include "base/bytes.h"
#include "base/checksum.h"

/* A reader that fills its caches from object storage must not count as slow, or it never would. */
#define SLOW_US    100000
#define SLOW_TIMES 4 /* as long as another reader takes */
#define BUSY_CALLS 8 /* more than at an equal; reading ahead in one file never makes so many */

enum group { NEARBY, FAR, SLOW, NO_READER };

struct rank {
    enum group group;
    bool is_busy;
    uint64_t score;
};

/* A reader without recent reads may be fast, so it gets a try. */
static bool is_slow(const struct pfs_read_candidate *all, unsigned n, uint32_t read_us)
{
    for (unsigned i = 0; i < n && read_us >= SLOW_US; i++)
        if (all[i].is_reader && all[i].read_us <= read_us / SLOW_TIMES)
            return true;
    return false;
}

static bool is_busy(const struct pfs_read_candidate *all, unsigned n,
                    const struct pfs_read_candidate *c)
{
    for (unsigned i = 0; i < n; i++)
        if (all[i].is_reader && all[i].is_nearby == c->is_nearby &&
            all[i].calls + BUSY_CALLS <= c->calls)
            return true;
    return false;
}

/* The branch is left out, since branches share their parents' layers. */
static uint64_t score_of(uint64_t id, const struct pfs_key *key)
{
    unsigned char part[16];

    pfs_put64(part, key->a);
    pfs_put64(part + 8, key->type == PFS_KEY_PAGE ? key->b / PFS_READ_PART_PAGES : 0);
    return pfs_hash(part, sizeof(part), id);
}

static struct rank rank_of(const struct pfs_read_candidate *all, unsigned n, unsigned at,
                           const struct pfs_key *key)
{
    const struct pfs_read_candidate *c = &all[at];
    enum group group = c->is_nearby ? NEARBY : FAR;

    if (!c->is_reader)
        return (struct rank){.group = NO_READER};
    if (is_slow(all, n, c->read_us))
        group = SLOW;
    return (struct rank){group, is_busy(all, n, c), score_of(c->id, key)};
}

static bool precedes(struct rank x, struct rank y)
{
    if (x.group != y.group)
        return x.group < y.group;
    return x.is_busy != y.is_busy ? y.is_busy : x.score > y.score;
}

void pfs_read_order(const struct pfs_read_candidate *all, unsigned n, unsigned first,
                    const struct pfs_key *key, unsigned *order)
{
    struct rank ranks[PFS_PAGESERVERS_MAX];

    for (unsigned i = 0; i < n; i++) {
        const unsigned at = (first + i) % n;
        unsigned place = i;

        ranks[at] = rank_of(all, n, at, key);
        for (; place > 0 && precedes(ranks[at], ranks[order[place - 1]]); place--)
            order[place] = order[place - 1];
        order[place] = at;
    }
}
