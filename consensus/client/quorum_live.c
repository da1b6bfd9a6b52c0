/* Tells the safekeepers which branches still exist, so that they delete the other journals. The
 * writer of branch 0 sends this once on each connection, and after that names each branch that is
 * deleted. Safekeepers of version 2 get the whole list again instead. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "consensus/client/quorum_impl.h"
#include "wal/branch_id.h"

/* The branch's place in the list, or NULL. */
static unsigned char *find(const struct pfs_quorum *q, uint32_t branch)
{
    uint32_t low = 0, high = q->live_len / 4;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const uint32_t id = pfs_get32(q->live + (size_t)middle * 4);

        if (id == branch)
            return q->live + (size_t)middle * 4;
        if (id < branch)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

bool pfs_quorum_is_deleted(const struct pfs_quorum *q, uint32_t branch)
{
    return branch != 0 && branch < q->live_end && !find(q, branch);
}

/* Safekeepers ignore the writer of a deleted branch, which would wait for them for ever. Called
 * with mu. */
static void lose_deleted(struct pfs_quorum *q)
{
    for (struct q_branch *b = q->branches; b; b = b->next)
        if (pfs_quorum_is_deleted(q, b->id.branch))
            pfs_quorum_branch_lose(b, PFS_ESTALE, "the branch was deleted");
}

static void send_again(struct pfs_quorum *q)
{
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        q_link_of(link)->live_sent = false;
}

void pfs_quorum_live(struct pfs_replication *all, const uint32_t *ids, uint32_t n, uint32_t limit)
{
    struct pfs_quorum *q = (struct pfs_quorum *)all;
    unsigned char *data = malloc(n ? (size_t)n * 4 : 1);

    if (!data || n > PFS_MESSAGE_DATA_MAX / 4) {
        pfs_log_warn("quorum", "can't tell the safekeepers which branches still exist: %s",
                     data ? "too many branches" : "out of memory");
        free(data);
        return;
    }
    for (uint32_t i = 0; i < n; i++)
        pfs_put32(data + (size_t)i * 4, ids[i]);
    pthread_mutex_lock(&q->mu);
    free(q->live);
    q->live = data;
    q->live_len = n * 4;
    q->live_end = limit;
    lose_deleted(q);
    send_again(q);
    pfs_quorum_wake(q);
    pthread_mutex_unlock(&q->mu);
}

/* Make the list reach up to this id. The new ids count as existing, which does no harm. */
static bool extend(struct pfs_quorum *q, uint32_t id)
{
    const uint32_t from = pfs_id_skip_views(q->live_end ? q->live_end : 1);
    const bool spans_views = from < PFS_VIEW_ID_MIN && id > PFS_VIEW_ID_MAX;
    const uint32_t skipped = spans_views ? PFS_WIDE_ID_MIN - PFS_VIEW_ID_MIN : 0;
    const size_t len = q->live_len + ((size_t)id + 1 - from - skipped) * 4;
    unsigned char *data = len <= PFS_MESSAGE_DATA_MAX ? realloc(q->live, len) : NULL;

    if (!data)
        return false;
    for (uint32_t next = from; next <= id; next = pfs_id_skip_views(next + 1), q->live_len += 4)
        pfs_put32(data + q->live_len, next);
    q->live = data;
    q->live_end = id + 1;
    return true;
}

void pfs_quorum_deleted(struct pfs_replication *all, uint32_t id)
{
    struct pfs_quorum *q = (struct pfs_quorum *)all;
    unsigned char *at;

    pthread_mutex_lock(&q->mu);
    if (id >= q->live_end && !extend(q, id))
        pfs_log_warn("quorum", "can't tell the safekeepers that branch %u was deleted", id);
    at = find(q, id);
    if (at) {
        q->live_len -= 4;
        memmove(at, at + 4, q->live_len - (size_t)(at - q->live));
        lose_deleted(q);
        if (q->deleted)
            send_again(q);
        q->deleted = id;
        pfs_quorum_wake(q);
    }
    pthread_mutex_unlock(&q->mu);
}

/* Bring a safekeeper up to date. */
static void send_to(struct pfs_quorum *q, const struct q_branch *volume, struct pfs_link *link)
{
    struct pfs_message m = {
        .type = PFS_MSG_LIVE, .from.id = volume->p.id, .to = link->node, .term = volume->p.term};
    struct pfs_segment_id whose = volume->id;

    if (q_link_of(link)->live_sent) {
        whose.branch = q->deleted;
    } else {
        m.end = q->live_end;
        m.data = q->live_len ? q->live : NULL;
        m.data_len = q->live_len;
    }
    pfs_conn_send(link->conn, &whose, &m);
}

void pfs_quorum_send_live(struct pfs_quorum *q)
{
    const struct q_branch *volume = q->live ? pfs_quorum_branch_find(q, 0) : NULL;

    if (!volume || volume->err || !volume->leads)
        return;
    for (struct pfs_link *link = q->links.first; link; link = link->next) {
        if (q_link_of(link)->live_sent && !q->deleted)
            continue;
        if (link->open && link->wanted)
            send_to(q, volume, link);
        q_link_of(link)->live_sent = link->open && link->wanted;
    }
    q->deleted = 0;
}
