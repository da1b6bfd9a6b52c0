/* Holds a branch: becomes the leader of its journal without local files, and without writing. The
 * election commits or discards the previous writer's last records, and the new term keeps other
 * writers out. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "consensus/client/quorum_impl.h"
#include "consensus/presence.h"

static int add_held(struct pfs_quorum *q, const struct pfs_segment_id *id,
                    enum pfs_acquire_mode mode, bool endless, struct q_branch **out)
{
    struct q_branch *b = calloc(1, sizeof(*b));
    int err;

    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->q = q;
    b->id = *id;
    memcpy(b->id.uuid, q->config.uuid, sizeof(b->id.uuid));
    b->mode = mode;
    b->holders = 1;
    b->endless = endless;
    b->silence_ms = endless ? PFS_PRESENCE_HUNG_MS : 0;
    b->first = b->have = PFS_LSN_FIRST;
    pthread_cond_init(&b->turned, NULL);
    err = pfs_quorum_begin(q, b);
    if (err)
        pfs_quorum_branch_free(b, false);
    else
        *out = b;
    return err;
}

/* The caller holds mu. */
static void put(struct q_branch *b)
{
    assert(b->holders > 0);
    if (--b->holders > 0)
        return;
    pfs_quorum_branch_remove(b);
    pfs_quorum_branch_free(b, false);
}

/* The tail may be on the donor's disk alone. Without the donor, another election has to find a tail
 * that can be committed. */
static void elect_again(struct q_branch *b)
{
    pfs_proposer_leave(&b->p, &b->actions);
    pfs_quorum_branch_carry_out(b);
    b->started = b->leads = false;
    b->n_asked = 0;
    b->overruled = b->p.term;
    atomic_store(&b->committed, 0);
    pfs_quorum_branch_start(b);
    pfs_quorum_wake(b->q);
}

static bool has_donor(struct q_branch *b)
{
    struct pfs_link *link = pfs_links_to(&b->q->links, b->p.donor);

    return link && pfs_quorum_link_alive(b->q, link);
}

/* Wait until the branch is led, and all of its journal is committed. Called with mu. */
static int settle(struct q_branch *b)
{
    struct pfs_quorum *q = b->q;
    uint64_t poll_ms = 0; /* when to look for the donor */
    int err = 0;

    while (!err) {
        if (b->err)
            return pfs_fail(b->err, "%s", b->why);
        if (b->leads && b->p.commit >= b->p.start)
            return 0;
        if (q->stopped || pfs_canceled())
            return pfs_fail(PFS_ECANCELED, "no longer waiting for a quorum of the safekeepers");
        if (!b->leads || !poll_ms)
            poll_ms = pfs_mono_ms() + 1000;
        else if (pfs_mono_ms() >= poll_ms && !has_donor(b))
            elect_again(b);
        err = pfs_quorum_await_turn(b);
        if (!err && b->leads && b->p.commit < b->p.start)
            err = pfs_canceled();
    }
    return err;
}

int pfs_quorum_hold(struct pfs_replication *all, const struct pfs_segment_id *id,
                    enum pfs_acquire_mode mode, pfs_lsn *end_out)
{
    struct pfs_quorum *q = (struct pfs_quorum *)all;
    struct q_branch *b;
    int err = pfs_tls_check(q->config.tls, PFS_MAY_WRITE, id->uuid, id->branch);

    if (err)
        return err;
    pthread_mutex_lock(&q->mu);
    b = pfs_quorum_branch_find(q, id->branch);
    if (b && b->holders)
        b->holders++;
    else
        err = add_held(q, id, mode, false, &b);
    if (!err) {
        err = settle(b);
        *end_out = b->p.start;
        if (err)
            put(b);
    }
    pthread_mutex_unlock(&q->mu);
    return err;
}

int pfs_quorum_await_volume(struct pfs_quorum *q, uint64_t *term_out)
{
    struct pfs_segment_id id = {.branch = 0};
    struct q_branch *b = NULL;
    int err = pfs_tls_check(q->config.tls, PFS_MAY_OWN, q->config.uuid, 0);

    memcpy(id.uuid, q->config.uuid, sizeof(id.uuid));
    pthread_mutex_lock(&q->mu);
    if (!err)
        err = add_held(q, &id, PFS_ACQUIRE_IF_FREE, true, &b);
    if (b) {
        err = settle(b);
        *term_out = b->p.term;
        if (err)
            put(b);
    }
    pthread_mutex_unlock(&q->mu);
    return err;
}

void pfs_quorum_let_go(struct pfs_replication *all, uint32_t branch)
{
    struct pfs_quorum *q = (struct pfs_quorum *)all;

    pthread_mutex_lock(&q->mu);
    put(pfs_quorum_branch_find(q, branch));
    pthread_mutex_unlock(&q->mu);
}
