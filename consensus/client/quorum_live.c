/* Tells the safekeepers which branches still exist, so that they delete the other journals. The
 * writer of branch 0 sends this once on each connection, and again after a change. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/log.h"
#include "consensus/client/quorum_impl.h"

bool pfs_quorum_is_deleted(const struct pfs_quorum *q, uint32_t branch)
{
    uint32_t low = 0, high = q->live_len / 4;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const uint32_t id = pfs_get32(q->live + (size_t)middle * 4);

        if (id == branch)
            return false;
        if (id < branch)
            low = middle + 1;
        else
            high = middle;
    }
    return branch != 0 && branch < q->live_end;
}

/* Safekeepers ignore the writer of a deleted branch, which would wait for them for ever. Called
 * with mu. */
static void lose_deleted(struct pfs_quorum *q)
{
    for (struct q_branch *b = q->branches; b; b = b->next)
        if (pfs_quorum_is_deleted(q, b->id.branch))
            pfs_quorum_branch_lose(b, PFS_ESTALE, "the branch was deleted");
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
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        q_link_of(link)->live_sent = false;
    pfs_quorum_wake(q);
    pthread_mutex_unlock(&q->mu);
}

void pfs_quorum_send_live(struct pfs_quorum *q)
{
    const struct q_branch *volume = q->live ? pfs_quorum_branch_find(q, 0) : NULL;
    struct pfs_message m = {.type = PFS_MSG_LIVE,
                            .end = q->live_end,
                            .data = q->live_len ? q->live : NULL,
                            .data_len = q->live_len};

    if (!volume || volume->err || !volume->leads)
        return;
    m.from.id = volume->p.id;
    m.term = volume->p.term;
    for (struct pfs_link *link = q->links.first; link; link = link->next) {
        if (!link->open || !link->wanted || q_link_of(link)->live_sent)
            continue;
        m.to = link->node;
        pfs_conn_send(link->conn, &volume->id, &m);
        q_link_of(link)->live_sent = true;
    }
}
