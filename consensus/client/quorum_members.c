/* Learns and changes which safekeepers a volume has. */
#include "base/clock.h"
#include "consensus/client/quorum_impl.h"

#define SPREAD_NS (PFS_NS_PER_S / 500)
#define REMIND_MS 10

/* --- learning --------------------------------------------------------------------------------- */

static bool all_known(const struct pfs_quorum *q)
{
    for (unsigned i = 0; i < q->config.members.n; i++)
        if (q->config.members.at[i].node.id == 0)
            return false;
    return true;
}

static int not_all_known(const struct pfs_quorum *q)
{
    char missing[512];

    pfs_quorum_name_missing(q, &q->config.members, missing, sizeof(missing));
    return pfs_fail(PFS_EBUSY, "these safekeepers don't answer: %s", missing);
}

int pfs_quorum_learn(struct pfs_quorum *q, unsigned timeout_ms, struct pfs_members *out)
{
    const uint64_t end_ns = pfs_mono_ns() + timeout_ms * UINT64_C(1000000);
    int err = 0;

    pthread_mutex_lock(&q->mu);
    while (!err && !all_known(q)) {
        if (q->stopped)
            err = pfs_fail(PFS_ECANCELED, "no longer waiting for the safekeepers");
        else if (!pfs_cond_wait_until(&q->changed, &q->mu, end_ns) && !all_known(q))
            err = not_all_known(q);
    }
    if (!err && !pfs_members_valid(&q->config.members))
        err = pfs_fail(PFS_EINVAL, "two of the addresses lead to the same safekeeper");
    if (!err)
        *out = q->config.members;
    pthread_mutex_unlock(&q->mu);
    return err;
}

void pfs_quorum_locate(struct pfs_quorum *q, struct pfs_members *members)
{
    pthread_mutex_lock(&q->mu);
    pfs_members_locate(members, &q->config.members);
    pthread_mutex_unlock(&q->mu);
}

bool pfs_quorum_has(struct pfs_quorum *q, uint32_t branch)
{
    bool has;

    pthread_mutex_lock(&q->mu);
    has = pfs_quorum_branch_find(q, branch) != NULL;
    pthread_mutex_unlock(&q->mu);
    return has;
}

int pfs_quorum_set_members(struct pfs_quorum *q, const struct pfs_members *members)
{
    return pfs_quorum_set_change(q, members, &(struct pfs_members){0});
}

int pfs_quorum_set_change(struct pfs_quorum *q, const struct pfs_members *now,
                          const struct pfs_members *next)
{
    struct pfs_members both;
    int err;

    pfs_members_both(now, next, &both);
    err = pfs_links_check_members(&both);
    if (err)
        return err;
    pthread_mutex_lock(&q->mu);
    /* An election that still looks for the members begins again, and asks these. */
    if (!pfs_members_same(&both, &q->config.members))
        for (struct q_branch *b = q->branches; b; b = b->next)
            b->n_asked = 0;
    q->config.members = both;
    q->next = *next;
    /* A member that has joined had no branches yet when it was first told. */
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        q_link_of(link)->published_sent = 0;
    for (unsigned i = 0; i < both.n; i++) {
        const struct pfs_link *link = pfs_links_at(&q->links, both.at[i].address);

        if (both.at[i].node.id == 0 && link && link->open)
            q->config.members.at[i].node = link->node;
    }
    pfs_quorum_links_update(q);
    pthread_mutex_unlock(&q->mu);
    return 0;
}

/* --- changing --------------------------------------------------------------------------------- */

static bool is_complete(const struct q_branch *b, const struct pfs_members *members)
{
    return !b->p.changing && !pfs_config_joint(&b->p.config) &&
           pfs_members_same(&b->p.config.now, members);
}

/* Does the change that is under way lead to these members? */
static bool leads_to(const struct q_branch *b, const struct pfs_members *members)
{
    const struct pfs_config *config = &b->p.config;

    if (pfs_config_joint(config))
        return pfs_members_same(&config->next, members);
    return pfs_members_same(b->p.target.n ? &b->p.target : &config->now, members);
}

/* Ask the proposer for the change, and connect to the nodes that it now knows. Called with mu. */
static int ask_for(struct q_branch *b, const struct pfs_members *members)
{
    int err = pfs_proposer_change(&b->p, members, &b->actions);

    if (err)
        return err;
    pfs_quorum_branch_carry_out(b);
    pfs_quorum_links_update(b->q);
    return 0;
}

/* The time is up: take the change back if that is still possible. */
static int give_up(struct q_branch *b, const struct pfs_members *members)
{
    const struct pfs_members before = b->p.config.now;
    char missing[512];

    pfs_quorum_name_missing(b->q, members, missing, sizeof(missing));
    /* Once the configuration is joint there is no way back: the new set already counts. */
    if (pfs_config_joint(&b->p.config) || pfs_members_same(&before, members) || ask_for(b, &before))
        return pfs_fail(
            PFS_EBUSY, "branch %u: the change of safekeepers isn't complete yet, but continues%s%s",
            b->id.branch, *missing ? "; missing: " : "", missing);
    return pfs_fail(PFS_EBUSY,
                    "branch %u: nothing was changed: the new safekeepers didn't get all of the "
                    "journal in time%s%s",
                    b->id.branch, *missing ? "; missing: " : "", missing);
}

/* Whether a member that answers doesn't have the configuration yet. */
static bool is_spreading(struct q_branch *b)
{
    for (unsigned i = 0; i < b->p.n_peers; i++) {
        const struct pfs_peer *peer = &b->p.peers[i];
        struct pfs_link *link = pfs_links_to(&b->q->links, peer->node);

        if (link && pfs_peer_id_same(link->node, peer->node) && pfs_quorum_link_alive(b->q, link) &&
            peer->generation < b->p.config.generation)
            return true;
    }
    return false;
}

/* A new member that wasn't needed for a quorum may have answered only after the configuration was
 * sent. The next tick tells it; the next heartbeat may be a second away, for each branch. */
static void remind_soon(struct q_branch *b)
{
    const uint64_t ms = pfs_mono_ms() + REMIND_MS;

    if (b->tick_ms <= ms)
        return;
    b->tick_ms = ms;
    pfs_quorum_wake(b->q);
}

/* Wait until the change is complete. Called with mu. */
static int wait_for_change(struct pfs_quorum *q, uint32_t branch, const struct pfs_members *members,
                           unsigned timeout_ms)
{
    const uint64_t end_ns = pfs_mono_ns() + timeout_ms * UINT64_C(1000000);
    bool late = false;

    for (;;) {
        struct q_branch *b = pfs_quorum_branch_find(q, branch);

        if (!b)
            return pfs_fail(PFS_ECANCELED, "branch %u was closed", branch);
        if (b->err)
            return pfs_fail(b->err, "branch %u: %s", branch, b->why);
        if (is_complete(b, members)) {
            /* A holder is about to let go, and nobody would tell the others afterwards. */
            if (!b->holders || !is_spreading(b) || pfs_mono_ns() >= end_ns)
                return 0;
            remind_soon(b);
            (void)pfs_cond_wait_until(&q->changed, &q->mu, pfs_mono_ns() + SPREAD_NS);
            continue;
        }
        if (!b->p.changing)
            return pfs_fail(PFS_EBUSY,
                            "branch %u: another change of its safekeepers replaced this one",
                            branch);
        if (q->stopped)
            return pfs_fail(PFS_ECANCELED, "no longer waiting for the safekeepers");
        if (late)
            return give_up(b, members);
        late = !pfs_cond_wait_until(&q->changed, &q->mu, end_ns);
    }
}

int pfs_quorum_change(struct pfs_quorum *q, uint32_t branch, const struct pfs_members *members,
                      unsigned timeout_ms)
{
    struct q_branch *b;
    int err = 0;

    pthread_mutex_lock(&q->mu);
    b = pfs_quorum_branch_find(q, branch);
    if (!b || !(b->journal || (b->holders && b->leads)))
        err = pfs_fail(PFS_EINVAL, "branch %u isn't open", branch);
    else if (b->err)
        err = pfs_fail(b->err, "branch %u: %s", branch, b->why);
    else if (b->p.changing && !leads_to(b, members))
        err = pfs_fail(PFS_EBUSY, "branch %u: a change of its safekeepers is under way", branch);
    else if (!b->p.changing)
        err = ask_for(b, members);
    if (!err)
        err = wait_for_change(q, branch, members, timeout_ms);
    pthread_mutex_unlock(&q->mu);
    return err;
}

bool pfs_quorum_mark_led(struct pfs_quorum *q)
{
    bool any = false;

    pthread_mutex_lock(&q->mu);
    for (struct q_branch *b = q->branches; b; b = b->next)
        if (b->leads && b->marked != b->p.term) {
            b->marked = b->p.term;
            any = true;
        }
    pthread_mutex_unlock(&q->mu);
    return any;
}

int pfs_quorum_move(struct pfs_quorum *q, const struct pfs_members *members, bool *left)
{
    int err;

    *left = false;
    pthread_mutex_lock(&q->mu);
    for (struct q_branch *b = q->branches; b; b = b->next) {
        if (b->err || (b->leads && is_complete(b, members)))
            continue;
        *left = true;
        /* This fails while an earlier change is past the point of no return. */
        if (b->leads && b->marked == b->p.term && !(b->p.changing && leads_to(b, members)))
            (void)!ask_for(b, members);
    }
    err = q->fenced ? pfs_fail(PFS_EFENCED, "%s", q->why) : 0;
    pthread_mutex_unlock(&q->mu);
    return err;
}
