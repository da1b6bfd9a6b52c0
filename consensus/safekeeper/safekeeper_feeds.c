/* Sends committed journal to followers (consensus/feed.h). This happens at the end of each
 * iteration of the event loop, after the syncs and the replies to writers. Each iteration sends a
 * bounded amount, so that commits aren't delayed. A helper thread reads old journal ahead, so that
 * the loop finds it in memory.
 *
 * A follower that has caught up gets more only after a pause, so that frequent commits don't each
 * cost a message and its wake-ups.
 *
 * A *feed* is the state of one follower of one branch. It is queued only when the branch has new
 * commits, so idle branches cost nothing and can stay closed. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/log.h"
#include "consensus/feed.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define TURN_BYTES  ((size_t)256 << 10) /* sent in a turn at most, and in a message */
#define TURN_FEEDS  64                  /* served in a turn at most */
#define PAUSE_MS    5
#define AHEAD_BYTES (UINT64_C(1) << 20)  /* read by the thread at a time */
#define HOT_BYTES   (UINT64_C(16) << 20) /* the last part of a journal is in memory */

struct sk_feed {
    struct pfs_feed core;
    struct sk_branch *branch; /* NULL: ended; freed when it leaves the queue */
    struct sk_client *client;
    struct pfs_peer_id to;
    struct sk_feed *next;        /* in branch->feeds */
    struct sk_feed *next_queued; /* in sk->feeds */
    bool queued;
    uint64_t pause_ms;   /* it is sent nothing before then */
    struct sk_job ahead; /* reads [ahead_begin, ahead_end) */
    pfs_lsn ahead_begin, ahead_end;
    atomic_bool reading;
};

/* --- the queue -------------------------------------------------------------------------------- */

static void enqueue(struct pfs_safekeeper *sk, struct sk_feed *feed)
{
    if (feed->queued)
        return;
    feed->queued = true;
    feed->next_queued = NULL;
    if (sk->feeds)
        sk->last_feed->next_queued = feed;
    else
        sk->feeds = feed;
    sk->last_feed = feed;
    sk->n_feeds_queued++;
}

static struct sk_feed *dequeue(struct pfs_safekeeper *sk)
{
    struct sk_feed *feed = sk->feeds;

    sk->feeds = feed->next_queued;
    feed->queued = false;
    sk->n_feeds_queued--;
    return feed;
}

void sk_feeds_moved(struct sk_branch *b)
{
    const struct pfs_acceptor *core = b->hosted ? pfs_disk_acceptor_core(b->hosted) : NULL;
    struct pfs_message m;

    for (struct sk_feed *feed = b->feeds; feed && core; feed = feed->next)
        if (pfs_feed_pull(&feed->core, core->state.first, core->state.commit, &m))
            enqueue(b->sk, feed);
}

/* --- creation and end ------------------------------------------------------------------------- */

static void send_journal(const struct sk_feed *feed, struct pfs_message *m)
{
    m->from = feed->branch->sk->node;
    m->to = feed->to;
    pfs_conn_send(feed->client->conn, &feed->branch->whose, m);
}

static void end_feed(struct sk_feed *feed)
{
    struct pfs_safekeeper *sk = feed->branch->sk;
    struct sk_feed **at = &feed->branch->feeds;

    sk_work_cancel(&sk->work, SK_READ, &feed->ahead);
    while (*at != feed)
        at = &(*at)->next;
    *at = feed->next;
    feed->branch = NULL;
    sk->n_feeds--;
    if (!feed->queued)
        free(feed);
}

/* Tell the follower that the branch isn't here, or can't be read. */
static void send_absent(struct sk_feed *feed)
{
    struct pfs_message m = {
        .type = PFS_MSG_JOURNAL, .begin = feed->core.next, .end = feed->core.next};

    send_journal(feed, &m);
    end_feed(feed);
}

void sk_feeds_end(struct sk_branch *b, const struct sk_client *client)
{
    struct sk_feed *feed = b->feeds, *next;

    for (; feed; feed = next) {
        next = feed->next;
        if (!client)
            send_absent(feed);
        else if (feed->client == client)
            end_feed(feed);
    }
}

void sk_feeds_release(struct pfs_safekeeper *sk)
{
    while (sk->feeds)
        free(dequeue(sk));
}

static void read_ahead(struct sk_job *job);

static struct sk_feed *feed_of(struct sk_branch *b, struct sk_client *client)
{
    struct sk_feed *feed = b->feeds;

    while (feed && feed->client != client)
        feed = feed->next;
    if (feed)
        return feed;
    feed = calloc(1, sizeof(*feed));
    if (!feed)
        return NULL;
    feed->branch = b;
    feed->client = client;
    feed->ahead.run = read_ahead;
    feed->next = b->feeds;
    b->feeds = feed;
    b->sk->n_feeds++;
    client->follows = true;
    return feed;
}

void sk_feed_follow(struct pfs_safekeeper *sk, struct sk_client *client,
                    const struct pfs_segment_id *whose, const struct pfs_message *m)
{
    struct sk_branch *b = sk_table_find(sk, whose);
    struct sk_feed *feed = b && !b->deleted ? feed_of(b, client) : NULL;
    struct pfs_message none = {.type = PFS_MSG_JOURNAL, .from = sk->node, .to = m->from};

    if (m->end == 0) {
        if (feed)
            end_feed(feed);
        return;
    }
    if (!feed) {
        pfs_conn_send(client->conn, whose, &none);
        return;
    }
    feed->to = m->from;
    pfs_feed_follow(&feed->core, m);
    enqueue(sk, feed);
}

/* --- reading ahead ---------------------------------------------------------------------------- */

/* Runs in a thread. The bytes are thrown away: the loop reads them again, from the page cache. */
static void read_ahead(struct sk_job *job)
{
    struct sk_feed *feed = (struct sk_feed *)((char *)job - offsetof(struct sk_feed, ahead));
    const struct sk_branch *b = feed->branch;
    const pfs_lsn start = pfs_segment_start(&b->whose, feed->ahead_begin);
    const struct pfs_poller *poller = &b->sk->poller;
    void *bytes = malloc(AHEAD_BYTES);
    char dir[sizeof(b->dir) + 16];
    struct pfs_file *file;

    snprintf(dir, sizeof(dir), "%s/journal", b->dir);
    if (bytes && !pfs_segment_open(b->sk->io, dir, &b->whose, start, PFS_IO_RDONLY, &file)) {
        (void)!file->ops->pread(file, bytes, (size_t)(feed->ahead_end - feed->ahead_begin),
                                PFS_SEGMENT_HEADER + (feed->ahead_begin - start));
        b->sk->io->ops->close(file);
    }
    free(bytes);
    feed->reading = false;
    pfs_poller_wake(poller);
}

/* If journal from lsn on may not be in memory, have a thread read it, and return true. */
static bool begin_reading_ahead(struct sk_feed *feed, pfs_lsn lsn)
{
    const struct sk_branch *b = feed->branch;
    const pfs_lsn end = pfs_disk_acceptor_core(b->hosted)->write;
    const pfs_lsn hot = pfs_max64(b->opened_end, end - pfs_min64(end, HOT_BYTES));
    const pfs_lsn next_segment = pfs_segment_start(&b->whose, lsn) + pfs_segment_size(&b->whose);

    if (lsn >= hot || (lsn >= feed->ahead_begin && lsn < feed->ahead_end))
        return false;
    feed->ahead_begin = lsn;
    feed->ahead_end = pfs_min64(pfs_min64(lsn + AHEAD_BYTES, next_segment), end);
    feed->reading = true;
    sk_work_add(&b->sk->work, SK_READ, &feed->ahead);
    return true;
}

/* --- turns ------------------------------------------------------------------------------------ */

/* Find a branch's positions without opening it. False: its files can't be read. */
static bool find_positions(struct sk_branch *b, pfs_lsn *first, pfs_lsn *commit)
{
    static struct pfs_acceptor peeked; /* large; used only by the loop's thread */
    const struct pfs_acceptor *core = b->hosted ? pfs_disk_acceptor_core(b->hosted) : &peeked;

    if (!b->hosted && sk_branch_peek(b, &peeked))
        return false;
    *first = core->state.first;
    *commit = core->state.commit;
    return true;
}

/* Add the journal to *m. */
static bool load(struct sk_feed *feed, struct pfs_message *m)
{
    struct sk_branch *b = feed->branch;

    b->used_ms = b->sk->now_ms;
    if (pfs_disk_acceptor_load(b->hosted, m, TURN_BYTES) == 0)
        return true;
    pfs_log_warn("safekeeper", "%s: can't read the journal for a follower: %s", b->dir,
                 pfs_err_message());
    return false;
}

/* Send the next message of a feed, if there is any. Returns how many bytes of journal it had. */
static size_t serve(struct sk_feed *feed)
{
    struct sk_branch *b = feed->branch;
    struct pfs_message m;
    pfs_lsn first, commit;

    if (!find_positions(b, &first, &commit)) {
        send_absent(feed);
        return 0;
    }
    if (!pfs_feed_pull(&feed->core, first, commit, &m))
        return 0;
    if (m.end > m.begin) {
        if (sk_branch_open(b, false)) {
            send_absent(feed);
            return 0;
        }
        if (begin_reading_ahead(feed, m.begin)) {
            enqueue(b->sk, feed);
            return 0;
        }
        if (!load(feed, &m)) {
            send_absent(feed);
            return 0;
        }
    }
    send_journal(feed, &m);
    pfs_feed_sent(&feed->core, &m);
    b->sk->counts.followed_bytes += m.data_len;
    if (m.end > m.begin && m.end == commit)
        feed->pause_ms = b->sk->now_ms + PAUSE_MS;
    else
        enqueue(b->sk, feed); /* there may be more */
    return m.data_len;
}

static bool has_to_wait(const struct sk_feed *feed)
{
    return feed->reading || pfs_conn_queued(feed->client->conn) >= PFS_CONN_QUEUE_MAX;
}

uint64_t sk_feeds_serve(struct pfs_safekeeper *sk)
{
    uint64_t due_ms = UINT64_MAX;
    unsigned served = 0;
    size_t bytes = 0;

    for (unsigned n = sk->n_feeds_queued; n > 0 && served < TURN_FEEDS && bytes < TURN_BYTES; n--) {
        struct sk_feed *feed = dequeue(sk);

        if (!feed->branch) {
            free(feed);
        } else if (has_to_wait(feed)) {
            enqueue(sk, feed);
        } else if (sk->now_ms < feed->pause_ms) {
            due_ms = pfs_min64(due_ms, feed->pause_ms);
            enqueue(sk, feed);
        } else {
            bytes += serve(feed);
            served++;
        }
    }
    return served > 0 && sk->feeds ? sk->now_ms : due_ms;
}
