#include "consensus/config.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"

int pfs_config_cmp(pfs_term x_term, uint64_t x_generation, pfs_term y_term, uint64_t y_generation)
{
    if (x_term != y_term)
        return x_term < y_term ? -1 : 1;
    if (x_generation != y_generation)
        return x_generation < y_generation ? -1 : 1;
    return 0;
}

bool pfs_members_have(const struct pfs_members *members, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < members->n; i++)
        if (pfs_peer_id_same(members->at[i].node, node))
            return true;
    return false;
}

bool pfs_members_same(const struct pfs_members *x, const struct pfs_members *y)
{
    if (x->n != y->n)
        return false;
    for (unsigned i = 0; i < x->n; i++)
        if (!pfs_members_have(y, x->at[i].node))
            return false;
    return true;
}

void pfs_members_locate(struct pfs_members *members, const struct pfs_members *known)
{
    for (unsigned i = 0; i < members->n; i++)
        for (unsigned k = 0; k < known->n; k++)
            if (pfs_peer_id_same(members->at[i].node, known->at[k].node))
                members->at[i] = known->at[k];
}

const struct pfs_member *pfs_members_at(const struct pfs_members *members, const char *address)
{
    for (unsigned i = 0; i < members->n; i++)
        if (strcmp(members->at[i].address, address) == 0)
            return &members->at[i];
    return NULL;
}

bool pfs_members_identical(const struct pfs_members *x, const struct pfs_members *y)
{
    for (unsigned i = 0; i < x->n; i++) {
        const struct pfs_member *other = pfs_members_at(y, x->at[i].address);

        if (!other || !pfs_peer_id_same(other->node, x->at[i].node))
            return false;
    }
    return x->n == y->n;
}

void pfs_members_both(const struct pfs_members *now, const struct pfs_members *next,
                      struct pfs_members *out)
{
    struct pfs_members old = *now;

    pfs_members_locate(&old, next);
    *out = (struct pfs_members){0};
    for (unsigned i = 0; i < old.n; i++) /* an address that both have is the new member's */
        if (pfs_members_have(next, old.at[i].node) || !pfs_members_at(next, old.at[i].address))
            out->at[out->n++] = old.at[i];
    for (unsigned i = 0; i < next->n && out->n < PFS_MEMBERS_MAX; i++) {
        out->at[out->n++] = next->at[i];
        if (!pfs_members_valid(out)) /* its id is there already */
            out->n--;
    }
}

bool pfs_config_has(const struct pfs_config *config, struct pfs_peer_id node)
{
    return pfs_members_have(&config->now, node) || pfs_members_have(&config->next, node);
}

bool pfs_members_valid(const struct pfs_members *members)
{
    if (members->n > PFS_MEMBERS_MAX)
        return false;
    for (unsigned i = 0; i < members->n; i++) {
        const struct pfs_member *member = &members->at[i];

        if (member->node.id == 0 || member->node.incarnation == 0 ||
            !memchr(member->address, 0, PFS_ADDRESS_MAX))
            return false;
        for (unsigned k = 0; k < i; k++) /* a node counts once, whatever its incarnation */
            if (members->at[k].node.id == member->node.id)
                return false;
    }
    return true;
}

bool pfs_config_valid(const struct pfs_config *config)
{
    if (config->term > PFS_TERM_MAX || config->generation > PFS_TERM_MAX)
        return false;
    if (!pfs_members_valid(&config->now) || !pfs_members_valid(&config->next))
        return false;
    if (config->generation == 0)
        return config->term == 0 && config->next.n == 0;
    return config->now.n > 0;
}

uint64_t pfs_members_agreed(const struct pfs_members *members, pfs_member_value_fn *say,
                            const void *ctx)
{
    uint64_t sorted[PFS_MEMBERS_MAX]; /* descending */

    assert(members->n <= PFS_MEMBERS_MAX);
    if (members->n == 0)
        return 0;
    for (unsigned i = 0; i < members->n; i++) {
        uint64_t value = say(ctx, members->at[i].node);
        unsigned at = i;

        for (; at > 0 && sorted[at - 1] < value; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = value;
    }
    return sorted[members->n / 2];
}

uint64_t pfs_config_agreed(const struct pfs_config *config, pfs_member_value_fn *say,
                           const void *ctx)
{
    uint64_t agreed = pfs_members_agreed(&config->now, say, ctx);

    if (pfs_config_joint(config))
        agreed = pfs_min64(agreed, pfs_members_agreed(&config->next, say, ctx));
    return agreed;
}
