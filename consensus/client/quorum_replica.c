/* Implements `pfs_replica_ops` (wal/replica.h), through which a branch's journal reports appends
 * and trims to the quorum, and learns what is committed. */
#include <assert.h>

#include "base/bytes.h"
#include "consensus/client/quorum_impl.h"

static struct q_branch *branch_of(const struct pfs_replica *base)
{
    return (struct q_branch *)(uintptr_t)base;
}

static void attach(struct pfs_replica *base, struct pfs_journal *journal)
{
    struct q_branch *b = branch_of(base);

    pthread_mutex_lock(&b->q->mu);
    pfs_quorum_await_reader(b);
    assert(!b->journal && b->log);
    b->journal = journal;
    pfs_rawlog_close(b->log);
    b->log = NULL;
    if (b->err) /* it was lost after acquire() */
        pfs_quorum_report_loss(b);
    pthread_mutex_unlock(&b->q->mu);
}

static void written(struct pfs_replica *base, pfs_lsn end)
{
    struct q_branch *b = branch_of(base);
    struct pfs_quorum *q = b->q;
    const bool much = end - atomic_load(&b->streamed) > PFS_QUORUM_EAGER_BYTES;

    assert(end >= atomic_load(&b->end));
    atomic_store(&b->end, end);
    if (!much && atomic_load(&b->collects))
        return;
    atomic_store(&q->news, true);
    /* Without a driver, journal goes out with the next sync, or soon, or now if there is much. */
    if (!pfs_quorum_wake_driver(q) && much && !atomic_exchange(&q->wanted, true))
        pthread_cond_signal(&q->idle);
}

static pfs_lsn committed(const struct pfs_replica *base)
{
    return atomic_load(&branch_of(base)->committed);
}

static void trim(struct pfs_replica *base, pfs_lsn first)
{
    struct q_branch *b = branch_of(base);

    pthread_mutex_lock(&b->q->mu);
    pfs_quorum_await_reader(b);
    assert(first <= atomic_load(&b->committed));
    b->first = pfs_max64(b->first, first);
    if (!b->err && b->first > b->p.first && b->first <= b->p.commit)
        pfs_proposer_trim(&b->p, b->first, b->p.trim);
    pthread_mutex_unlock(&b->q->mu);
}

static void elsewhere(struct pfs_replica *base, pfs_lsn lsn)
{
    struct q_branch *b = branch_of(base);

    pthread_mutex_lock(&b->q->mu);
    lsn = pfs_min64(lsn, b->p.commit);
    if (!b->err && lsn > b->p.trim) {
        pfs_proposer_trim(&b->p, b->p.first, lsn);
        pfs_quorum_resume_timers(b->q);
    }
    pthread_mutex_unlock(&b->q->mu);
}

static void release(struct pfs_replica *base)
{
    struct q_branch *b = branch_of(base);

    pthread_mutex_lock(&b->q->mu);
    if (b->q->config.leads)
        b->q->config.leads(b->id.branch, 0, 0);
    pthread_mutex_unlock(&b->q->mu);
    pfs_quorum_branch_free(b, true);
}

const struct pfs_replica_ops pfs_quorum_replica_ops = {
    .attach = attach,
    .written = written,
    .wait = pfs_quorum_wait,
    .committed = committed,
    .trim = trim,
    .elsewhere = elsewhere,
    .release = release,
};
