/* Makes this process the writer of a branch. The quorum's event loop runs the election
 * (consensus/proposer.h). The calling thread does the slow disk work, so that the loop isn't
 * blocked. During that work the branch is marked `busy`, and the loop leaves it alone. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/uuid.h"
#include "consensus/client/quorum_impl.h"

#define OWNER_SILENCE_MS 3000
#define HOLDER_NS        (10 * PFS_NS_PER_S) /* to wait for a hold of this process */

/* Called with mu, which is released during the work. */
static int do_work(struct q_branch *b)
{
    const struct pfs_action action = b->actions.at[b->carried];
    int err;

    pthread_mutex_unlock(&b->q->mu);
    if (b->resends)
        err = 0;
    else if (action.kind == PFS_ACT_WRITE)
        err = pfs_rawlog_write(b->log, action.data, action.data_len, action.end);
    else
        err = pfs_rawlog_truncate(b->log, action.lsn);
    pthread_mutex_lock(&b->q->mu);
    b->busy = false;
    if (err)
        return err;
    b->q->now_ms = pfs_mono_ms(); /* the loop may have slept all the time */
    b->carried++;
    pfs_quorum_branch_carry_out(b);
    b->tick_ms = b->q->now_ms + 1000; /* the fetch has made progress */
    b->transfer.ticks = 0;
    pfs_quorum_wake(b->q);
    return 0;
}

static bool is_done(const struct q_branch *b)
{
    return b->leads &&
           (!(b->fresh || b->resends) || atomic_load(&b->committed) >= atomic_load(&b->end));
}

/* Wait until the branch's proposer leads. Called with mu. */
static int become_leader(struct q_branch *b)
{
    struct pfs_quorum *q = b->q;
    int err = 0;

    while (!err && !is_done(b)) {
        if (b->err)
            err = pfs_fail(b->err, "%s", b->why);
        else if (q->stopped)
            err = pfs_fail(PFS_ECANCELED, "no longer waiting for a quorum of the safekeepers");
        else if (b->busy)
            err = do_work(b);
        else
            err = pfs_quorum_await_turn(b);
    }
    return err;
}

int pfs_quorum_begin(struct pfs_quorum *q, struct q_branch *b)
{
    int err;

    if (q->fenced)
        return pfs_fail(PFS_EFENCED, "%s", q->why);
    if (q->stopped)
        return pfs_fail(PFS_ECANCELED, "no longer waiting for a quorum of the safekeepers");
    if (pfs_quorum_is_deleted(q, b->id.branch))
        return pfs_fail(PFS_ESTALE, "the branch was deleted");
    err = b->holders ? 0 : pfs_quorum_branch_check_free(q, b->id.branch);
    if (!err && pfs_quorum_branch_find(q, b->id.branch))
        err = pfs_fail(PFS_EBUSY, "it is already open");
    if (err)
        return err;
    q->now_ms = pfs_mono_ms();
    b->began_ms = q->now_ms;
    b->tick_ms = q->now_ms;
    pfs_quorum_branch_add(b);
    pfs_quorum_branch_start(b);
    pfs_quorum_wake(q);
    return 0;
}

void pfs_quorum_spare_owner(struct pfs_quorum *q, uint64_t own_term)
{
    pthread_mutex_lock(&q->mu);
    q->spares_owner = true;
    q->own_term = own_term;
    pthread_mutex_unlock(&q->mu);
}

/* The same as pfs_quorum_begin(), but a hold of this process is waited for, like any other. */
static int begin_acquiring(struct pfs_quorum *q, struct q_branch *b)
{
    const uint64_t until_ns = pfs_mono_ns() + HOLDER_NS;
    const struct q_branch *held;

    while ((held = pfs_quorum_branch_find(q, b->id.branch)) && held->holders && !q->stopped &&
           pfs_cond_wait_until(&q->changed, &q->mu, until_ns))
        continue;
    if (b->id.branch == 0 && q->spares_owner) {
        b->mode = PFS_ACQUIRE_IF_FREE;
        b->overruled = q->own_term;
        b->silence_ms = OWNER_SILENCE_MS;
    }
    return pfs_quorum_begin(q, b);
}

/* Open the local files with all their records. What was trimmed here was committed. */
static int open_whole(const struct pfs_acquire *how, struct q_branch *b)
{
    pfs_lsn *starts = NULL;
    unsigned n = 0;
    int err = pfs_segment_list(how->io, how->dir, &how->id, &starts, &n);

    b->first = b->have = pfs_max64(how->from, n ? starts[0] : 0);
    free(starts);
    return err ? err : pfs_rawlog_open(how->io, how->dir, &how->id, b->have, b->have, &b->log);
}

static int make_branch(struct pfs_quorum *q, const struct pfs_acquire *how, bool resends,
                       struct q_branch **out)
{
    struct q_branch *b;
    int err;

    pthread_mutex_lock(&q->mu);
    err = pfs_quorum_branch_check_free(q, how->id.branch);
    pthread_mutex_unlock(&q->mu);
    if (err)
        return err;
    b = calloc(1, sizeof(*b));
    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->base.ops = &pfs_quorum_replica_ops;
    b->base.behind_bytes = q->config.behind_bytes;
    b->q = q;
    b->id = how->id;
    memcpy(b->id.uuid, q->config.uuid, sizeof(b->id.uuid));
    b->fresh = how->fresh;
    b->mode = how->mode;
    b->from = how->from;
    b->resends = resends;
    err = resends ? open_whole(how, b)
                  : pfs_quorum_local_open(how, false, &b->log, &b->first, &b->have);
    if (err) {
        free(b);
        return err;
    }
    atomic_init(&b->end, b->have);
    atomic_init(&b->committed, how->fresh ? how->from : b->have);
    pthread_cond_init(&b->turned, NULL);
    *out = b;
    return 0;
}

static void note_success(const struct q_branch *b, uint64_t ns)
{
    if (b->q->config.leads)
        b->q->config.leads(b->id.branch, b->p.term, b->have);
    pfs_log_info("quorum",
                 "branch %u: elected in term %llu; the journal continues at LSN %s (the copy here "
                 "ended at %s); took %llu ms",
                 b->id.branch, (unsigned long long)b->p.term, pfs_lsn_print(b->p.start).s,
                 pfs_lsn_print(b->have).s, (unsigned long long)(ns / 1000000));
}

/* A term without records, such as a holder's, isn't in the history (terms.h). Called with mu. */
static int check_nobody_between(const struct q_branch *b, uint64_t term)
{
    const struct pfs_terms *history = &b->p.history;

    for (unsigned i = 0; i < history->n; i++)
        if (history->at[i].term > term && history->at[i].term < b->p.term)
            return pfs_fail(PFS_EFENCED, "another mount has taken over");
    return 0;
}

/* Become the leader after ourselves, who have died in this term. Called with mu. */
static int lead_after(struct q_branch *b, uint64_t term)
{
    const int err = become_leader(b);

    if (err == PFS_EBUSY)
        return pfs_fail(PFS_EFENCED, "another mount has taken over");
    return err ? err : check_nobody_between(b, term);
}

/* Called with mu. */
static int begin_and_lead(struct pfs_quorum *q, struct q_branch *b, bool *begun)
{
    const uint64_t after = q->config.after_term;
    int err = after && b->id.branch != q->config.after_branch
                  ? pfs_fail(PFS_EFENCED, "the branch has been replaced")
                  : 0;

    b->overruled = pfs_max64(b->overruled, after);
    if (!err)
        err = begin_acquiring(q, b);
    *begun = !err;
    if (!err)
        err = after ? lead_after(b, after) : become_leader(b);
    if (!err)
        q->config.after_term = 0;
    return err;
}

int pfs_quorum_acquire(struct pfs_replication *all, const struct pfs_acquire *how,
                       struct pfs_replica **out, pfs_lsn *end_out)
{
    struct pfs_quorum *q = (struct pfs_quorum *)all;
    const uint64_t began_ns = pfs_mono_ns();
    struct q_branch *b = NULL;
    bool begun;
    int err = pfs_tls_check(q->config.tls, how->id.branch == 0 ? PFS_MAY_OWN : PFS_MAY_WRITE,
                            how->id.uuid, how->id.branch);

    assert(pfs_uuid_same_volume(how->id.uuid, q->config.uuid));
    if (!err)
        err = make_branch(q, how, false, &b);
    if (err)
        return pfs_context(err, "branch %u", how->id.branch);
    b->overruled = pfs_quorum_term_to_take(q, &b->id);
    pthread_mutex_lock(&q->mu);
    err = begin_and_lead(q, b, &begun);
    if (!err)
        note_success(b, pfs_mono_ns() - began_ns);
    *end_out = !err                                              ? b->p.start
               : b->started && b->p.phase == PFS_PROPOSER_BEHIND ? b->p.donor_first
                                                                 : 0;
    assert(err || pfs_rawlog_end(b->log) == *end_out);
    pthread_mutex_unlock(&q->mu);
    if (err) {
        const bool written = b->err == PFS_EBUSY; /* the caller knows the branch's name */

        pfs_quorum_branch_free(b, begun);
        return written ? err : pfs_context(err, "branch %u", how->id.branch);
    }
    *out = &b->base;
    return 0;
}

/* Where the local journal of a branch that resends ends. */
static pfs_lsn local_end(const struct q_branch *b)
{
    return pfs_max64(pfs_rawlog_end(b->log), b->have);
}

/* Called with mu. */
static int resend(struct q_branch *b, uint64_t term)
{
    const uint64_t began_ns = pfs_mono_ns();
    const int err = lead_after(b, term);

    if (err)
        return err;
    if (b->p.start > local_end(b)) /* the new leader's journal must be a prefix of the one here */
        return pfs_fail(PFS_ECORRUPT, "the journal here is incomplete");
    note_success(b, pfs_mono_ns() - began_ns);
    if (b->q->config.after_term && b->id.branch == b->q->config.after_branch)
        b->q->config.after_term = b->p.term;
    pfs_log_info("quorum", "branch %u: sending %llu bytes that the previous process left unsent",
                 b->id.branch, (unsigned long long)(local_end(b) - b->p.start));
    atomic_store(&b->end, local_end(b));
    atomic_store(&b->q->news, true);
    pfs_quorum_wake(b->q);
    return become_leader(b); /* now waits for the commit */
}

int pfs_quorum_resend(struct pfs_quorum *q, const struct pfs_acquire *how, uint64_t term,
                      bool always)
{
    struct q_branch *b = NULL;
    bool begun = false;
    int err = pfs_tls_check(q->config.tls, PFS_MAY_WRITE, how->id.uuid, how->id.branch);

    if (!err)
        err = make_branch(q, how, true, &b);
    if (err)
        return pfs_context(err, "branch %u", how->id.branch);
    b->mode = PFS_ACQUIRE_IF_FREE;
    b->overruled = term;
    if (always || pfs_rawlog_end(b->log) > b->have) {
        pthread_mutex_lock(&q->mu);
        err = pfs_quorum_begin(q, b);
        begun = !err;
        if (!err)
            err = resend(b, term);
        pthread_mutex_unlock(&q->mu);
    }
    pfs_quorum_branch_free(b, begun);
    return err ? pfs_context(err, "branch %u", how->id.branch) : 0;
}
