/* Tells the safekeepers how much of each branch is in layers in object storage, so that they drop
 * that journal. Only the volume's owner knows this, and safekeepers accept the PUBLISHED message
 * only with an owner's certificate. The message needs no election, and doesn't involve the branch's
 * writer.
 *
 * Each connection gets all branches once, and from then on those that change. Branch 0 is never
 * trimmed this way: its PUBLISHED has the sequence number of the volume's root object
 * (fs/layout/root.h), and asks whether the safekeeper drops journal at all. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "consensus/client/quorum_impl.h"
#include "wal/branch_id.h"

/* Called with mu. */
static bool ensure_capacity(struct pfs_quorum *q, uint32_t slot)
{
    const uint32_t n = slot + slot / 2 + 16;
    struct q_published *all;

    if (slot < q->n_published)
        return true;
    all = realloc(q->published, n * sizeof(*all));
    if (!all)
        return false;
    memset(all + q->n_published, 0, (n - q->n_published) * sizeof(*all));
    q->published = all;
    q->n_published = n;
    return true;
}

static bool is_news(const struct q_published *known, uint32_t branch, pfs_lsn lsn)
{
    return !known->serial || branch > known->branch ||
           (branch == known->branch && lsn > known->lsn);
}

void pfs_quorum_published(struct pfs_quorum *q, uint32_t branch, pfs_lsn lsn)
{
    const uint32_t slot = pfs_branch_slot(branch);

    pthread_mutex_lock(&q->mu);
    /* If memory is short, the next call tries again. */
    if (ensure_capacity(q, slot) && is_news(&q->published[slot], branch, lsn)) {
        q->published[slot] = (struct q_published){branch, lsn, ++q->published_serial};
        pfs_quorum_wake(q);
    }
    pthread_mutex_unlock(&q->mu);
}

static void send_news(struct pfs_quorum *q, struct pfs_link *link)
{
    struct pfs_message m = {.type = PFS_MSG_PUBLISHED, .from = {.id = 1}, .to = link->node};
    struct pfs_segment_id whose = {0};

    memcpy(whose.uuid, q->config.uuid, sizeof(whose.uuid));
    pfs_conn_cork(link->conn, true);
    for (uint32_t slot = 0; slot < q->n_published; slot++) {
        whose.branch = q->published[slot].branch;
        m.end = q->published[slot].lsn;
        if (q->published[slot].serial > q_link_of(link)->published_sent &&
            !pfs_quorum_is_deleted(q, whose.branch))
            pfs_conn_send(link->conn, &whose, &m);
    }
    pfs_conn_cork(link->conn, false);
    q_link_of(link)->published_sent = q->published_serial;
}

void pfs_quorum_send_published(struct pfs_quorum *q)
{
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        if (q_link_of(link)->published_sent < q->published_serial && link->wanted && link->open &&
            pfs_conn_queued(link->conn) < PFS_CONN_QUEUE_MAX)
            send_news(q, link);
}

void pfs_quorum_see_first(struct q_branch *b, const struct pfs_message *position)
{
    const pfs_lsn lsn = pfs_min64(position->first, b->p.commit);

    if (b->leads && !b->err && position->term == b->p.term && lsn > b->p.trim &&
        pfs_proposer_peer(&b->p, position->from))
        pfs_proposer_trim(&b->p, b->p.first, lsn);
}

void pfs_quorum_list_untrimmed(struct pfs_quorum *q, char *text, size_t size)
{
    size_t len = 0;

    text[0] = '\0';
    pthread_mutex_lock(&q->mu);
    for (struct pfs_link *link = q->links.first; link && len < size; link = link->next) {
        if (link->wanted && link->open && q_link_of(link)->keeps_all)
            len += (size_t)snprintf(text + len, size - len,
                                    "%ssafekeeper %" PRIu64 " runs without --trim", len ? "; " : "",
                                    link->node.id);
    }
    pthread_mutex_unlock(&q->mu);
}
