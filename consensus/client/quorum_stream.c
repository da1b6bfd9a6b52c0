/* Sends the journal in batches of whole records, each read once for all safekeepers that need it.
 *
 * Batches are small, so that new journal doesn't wait behind a lot of old. Safekeepers that are up
 * to date come first; of the others, each gets one batch per iteration of the event loop. The queue
 * of a connection is bounded, so a safekeeper that accepts nothing costs no more memory than that.
 *
 * Each batch costs every safekeeper a wake-up and a sync, during which a commit has to wait. So
 * after new journal has gone out, more is collected for a moment, unless somebody waits for it, or
 * a lot has accumulated.
 *
 * A safekeeper that has refused journal for lack of disk space gets one small batch now and then,
 * as a probe, until it has taken one. Each branch probes by itself, since a small record may fit
 * where a large one doesn't.
 *
 * With shared connections (consensus/link/trunks.h), one thread serves all volumes, so it must not
 * wait for any volume's disk. It reads only journal that this process has written and that isn't
 * committed yet. Older journal is read and sent by a task, the reader, which doesn't hold mu while
 * it reads. */
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "consensus/client/quorum_impl.h"
#include "wal/journal.h"

#define BATCH_BYTES ((size_t)256 << 10)
#define PROBE_BYTES ((size_t)16 << 10) /* or one record, if that is longer */
#define COLLECT_MS  10
#define PROBE_MS    1500 /* so with every other heartbeat */

/* --- reading ---------------------------------------------------------------------------------- */

static int read_journal(const struct q_branch *b, void *buf, size_t len, pfs_lsn begin,
                        pfs_lsn limit, struct pfs_span *span)
{
    int err;

    if (!b->journal)
        return pfs_rawlog_read(b->log, begin, limit, buf, PFS_RECORD_MAX, span);
    err = pfs_journal_pread(b->journal, buf, len, begin);
    return err ? err : pfs_span_find(&b->id, buf, len, false, begin, limit, span);
}

bool pfs_quorum_batch_init(struct q_batch *batch)
{
    *batch = (struct q_batch){.data = malloc(2 * (size_t)PFS_RECORD_MAX),
                              .entries = malloc(PFS_RECORD_ENTRIES_MAX * sizeof(*batch->entries))};
    return batch->data && batch->entries;
}

void pfs_quorum_batch_release(struct q_batch *batch)
{
    free(batch->data);
    free(batch->entries);
}

/* Make the batch hold the beginning of the journal that m asks for. */
static int load(const struct q_branch *b, const struct pfs_message *m, struct q_batch *batch)
{
    const pfs_lsn begin = m->begin, limit = m->end;
    uint64_t left = pfs_segment_size(&b->id) - pfs_segment_offset(&b->id, begin);
    uint64_t most = pfs_min64(limit - begin, left);
    size_t whole;
    int err;

    if (batch->branch == b && batch->begin == begin && batch->limit == limit)
        return 0;
    batch->branch = NULL;
    err = read_journal(b, batch->data, (size_t)pfs_min64(most, BATCH_BYTES), begin, limit,
                       &batch->span);
    if (err == PFS_ETORN && most > BATCH_BYTES) /* a long record */
        err = read_journal(b, batch->data, (size_t)pfs_min64(most, PFS_RECORD_MAX), begin, limit,
                           &batch->span);
    /* Old journal comes from a disk, which may have damaged it. */
    if (!err && batch->span.end <= m->commit)
        err = pfs_span_verify(&b->id, batch->data, batch->span.data_len, batch->span.begin,
                              batch->span.end, batch->entries, &whole);
    if (err)
        return err;
    batch->branch = b;
    batch->begin = begin;
    batch->limit = limit;
    return 0;
}

/* The safekeepers have all committed journal, and can share it. The rest exists only here. */
static void handle_read_error(struct q_branch *b, pfs_lsn begin)
{
    char why[200];

    if (begin < b->p.commit) {
        pfs_log_error("quorum",
                      "branch %u: can't read the journal here from LSN %s, so safekeepers that "
                      "lack it must fetch it from others: %s",
                      b->id.branch, pfs_lsn_print(begin).s, pfs_err_message());
        pfs_proposer_trim(&b->p, b->p.commit, b->p.trim);
        return;
    }
    snprintf(why, sizeof(why), "the journal written here can't be read back: %.150s",
             pfs_err_message());
    pfs_quorum_branch_lose(b, PFS_EIO, why);
}

/* --- sending ---------------------------------------------------------------------------------- */

/* The entry of this node; with zeros, a free one. NULL: there is none. */
static struct q_full *find_full(struct q_branch *b, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < PFS_PEERS_MAX; i++)
        if (pfs_peer_id_same(b->full[i].node, node))
            return &b->full[i];
    return NULL;
}

void pfs_quorum_stream_refused(struct q_branch *b, struct pfs_peer_id node)
{
    struct q_full *full;

    if (find_full(b, node))
        return;
    for (unsigned i = 0; i < PFS_PEERS_MAX; i++)
        if (!pfs_proposer_peer(&b->p, b->full[i].node)) /* it is no longer a member */
            b->full[i] = (struct q_full){0};
    full = find_full(b, (struct pfs_peer_id){0});
    if (full)
        *full = (struct q_full){.node = node, .probe_end = PFS_LSN_MAX};
}

/* The node's entry if it still counts as full, else NULL. */
static struct q_full *still_full(struct q_branch *b, const struct pfs_peer *peer)
{
    struct q_full *full = find_full(b, peer->node);

    if (!full || peer->write < full->probe_end)
        return full;
    *full = (struct q_full){0};
    return NULL;
}

/* Shorten the batch in m to a probe. */
static void cut_to_probe(const struct q_branch *b, struct pfs_message *m)
{
    struct pfs_span span;

    for (size_t len = PROBE_BYTES; len < m->data_len; len *= 2)
        if (pfs_span_find(&b->id, m->data, len, false, m->begin, m->end, &span) == 0) {
            m->end = span.end;
            m->data_len = span.data_len;
            return;
        }
}

/* Begin the next message to a safekeeper. False: it needs no journal, or can't take any now. */
static bool pull(struct q_branch *b, struct pfs_peer_id node, struct pfs_message *m)
{
    const struct pfs_peer *peer = pfs_proposer_peer(&b->p, node);
    const struct pfs_link *link = pfs_links_to(&b->q->links, node);
    const struct q_full *full;

    if (b->err || !link || !pfs_peer_id_same(link->node, node) ||
        pfs_conn_queued(link->conn) >= PFS_CONN_QUEUE_MAX || !pfs_proposer_pull(&b->p, node, m) ||
        m->begin < b->first)
        return false;
    full = still_full(b, peer);
    /* After a refusal, the next heartbeat moves `next` back to where its journal ends. */
    return !full || (m->begin == peer->write && b->q->now_ms >= full->probe_ms);
}

/* Complete that message with a batch, and send it. */
static void send_loaded(struct q_branch *b, struct pfs_message *m, const struct q_batch *batch)
{
    struct q_full *full = find_full(b, m->to);

    m->end = batch->span.end;
    m->data = batch->data;
    m->data_len = batch->span.data_len;
    if (full) {
        cut_to_probe(b, m);
        full->probe_end = m->end;
        full->probe_ms = b->q->now_ms + PROBE_MS;
    }
    pfs_quorum_link_send(b->q, pfs_links_to(&b->q->links, m->to), &b->id, m);
    pfs_proposer_sent(&b->p, m->to, m->end);
}

static bool is_for_reader(const struct q_branch *b, const struct pfs_message *m)
{
    return b->q->user.trunks && (!b->journal || m->begin < m->commit);
}

/* Send one batch to one safekeeper. Returns whether that was done. */
static bool send_batch(struct q_branch *b, struct pfs_peer_id node)
{
    struct pfs_message m;

    if (!pull(b, node, &m))
        return false;
    if (is_for_reader(b, &m)) {
        pfs_task_wake(&b->q->reader);
        return false;
    }
    if (load(b, &m, &b->q->batch)) {
        handle_read_error(b, m.begin);
        return false;
    }
    send_loaded(b, &m, &b->q->batch);
    return true;
}

/* Send a batch to each safekeeper that lacks committed journal (late), or to each of the others. */
static bool send_to_all(struct q_branch *b, bool late)
{
    bool any = false;

    for (unsigned i = 0; i < b->p.n_peers && !b->err; i++)
        if ((b->p.peers[i].next < b->p.commit) == late)
            any |= send_batch(b, b->p.peers[i].node);
    return any;
}

static bool is_awaited(const struct q_branch *b)
{
    for (const struct q_waiter *w = b->waiters; w; w = w->next)
        if (w->lsn > b->p.written)
            return true;
    return false;
}

/* Give the proposer the new journal, unless more is being collected. A writer sets `end` and then
 * reads `collects`; here the order is the opposite, so one of the two notices the other. */
static void take_written(struct q_branch *b)
{
    const bool collects = b->journal && b->q->now_ms < b->collect_ms;
    pfs_lsn end;

    atomic_store(&b->collects, collects);
    end = atomic_load(&b->end);
    if (collects && !is_awaited(b) && end - b->p.written <= PFS_QUORUM_EAGER_BYTES)
        return;
    pfs_proposer_written(&b->p, end);
    if (b->journal && b->p.written > atomic_load(&b->streamed)) {
        b->collect_ms = b->q->now_ms + COLLECT_MS;
        atomic_store(&b->collects, true);
    }
    atomic_store(&b->streamed, b->p.written);
}

uint64_t pfs_quorum_stream(struct pfs_quorum *q)
{
    uint64_t due_ms = UINT64_MAX;

    q->more = false;
    atomic_store(&q->news, false);
    for (struct q_branch *b = q->branches; b; b = b->next) {
        if (b->err || !b->leads)
            continue;
        take_written(b);
        if (atomic_load(&b->collects))
            due_ms = pfs_min64(due_ms, b->collect_ms);
        if (send_to_all(b, false)) {
            q->more = true;
            b->announce_ms = 0;
        }
        q->more |= send_to_all(b, true);
    }
    q->batch.branch = NULL; /* its journal may be trimmed and written again */
    return due_ms;
}

/* --- the reader ------------------------------------------------------------------------------- */

void pfs_quorum_await_reader(struct q_branch *b)
{
    if (!b->is_read)
        return;
    b->awaiting_reader++;
    while (b->is_read)
        pthread_cond_wait(&b->q->changed, &b->q->mu);
    b->awaiting_reader--;
    pfs_task_wake(&b->q->reader); /* it has left the branch out meanwhile */
}

/* Like send_batch(), but releases mu meanwhile. False: there was nothing to do. */
static bool send_old_batch(struct q_branch *b, struct pfs_peer_id node, struct q_batch *batch)
{
    struct pfs_quorum *q = b->q;
    struct pfs_message asked, m;
    int err;

    if (b->awaiting_reader || !pull(b, node, &asked) || !is_for_reader(b, &asked))
        return false;
    b->is_read = true;
    pthread_mutex_unlock(&q->mu);
    batch->branch = NULL;
    err = load(b, &asked, batch);
    pthread_mutex_lock(&q->mu);
    b->is_read = false;
    pthread_cond_broadcast(&q->changed);
    q->now_ms = pfs_mono_ms();
    if (err && !b->err)
        handle_read_error(b, asked.begin);
    else if (!err && pull(b, node, &m) && m.begin == asked.begin)
        send_loaded(b, &m, batch);
    pfs_quorum_wake(q);
    return true;
}

uint64_t pfs_quorum_run_reader(void *ctx)
{
    struct pfs_quorum *q = ctx;
    struct q_batch batch;
    const bool has_memory = pfs_quorum_batch_init(&batch);

    pthread_mutex_lock(&q->mu);
    for (bool more = has_memory; more;) {
        more = false;
        for (struct q_branch *b = q->branches; b; b = b->next)
            for (unsigned i = 0; b->leads && i < b->p.n_peers; i++)
                more |= send_old_batch(b, b->p.peers[i].node, &batch);
    }
    pthread_mutex_unlock(&q->mu);
    pfs_quorum_batch_release(&batch);
    return has_memory ? PFS_NEVER : pfs_mono_ns() + PFS_NS_PER_S;
}
