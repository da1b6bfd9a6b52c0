/* Manages a writer's connections to safekeepers: decides which connections are needed, and
 * dispatches the messages that arrive. */
#include <string.h>

#include "consensus/client/quorum_impl.h"

#define SILENT_MS 3500 /* heartbeats are answered every second */

bool pfs_quorum_link_alive(const struct pfs_quorum *q, struct pfs_link *link)
{
    const uint64_t asked_ms = q_link_of(link)->asked_ms;

    return link->open && (!asked_ms || q->now_ms < asked_ms + SILENT_MS);
}

/* A full safekeeper refuses again and again, since we keep probing. So old refusals don't count. */
bool pfs_quorum_link_full(const struct pfs_quorum *q, struct pfs_link *link)
{
    const uint64_t full_ms = q_link_of(link)->full_ms;

    return link->open && full_ms && q->now_ms < full_ms + SILENT_MS;
}

void pfs_quorum_link_send(struct pfs_quorum *q, struct pfs_link *link,
                          const struct pfs_segment_id *whose, const struct pfs_message *m)
{
    pfs_quorum_resume_timers(q);
    if (!q_link_of(link)->asked_ms)
        q_link_of(link)->asked_ms = q->now_ms;
    pfs_conn_send(link->conn, whose, m);
}

/* --- which links are needed ------------------------------------------------------------------- */

/* If memory is short, the next update tries again. */
static void want(struct pfs_quorum *q, const struct pfs_member *member)
{
    if (member->address[0])
        (void)pfs_links_want(&q->links, member->address);
}

/* A member whose node is reached at another address needs no link of its own: the addresses that we
 * were given take precedence over those in an old configuration. */
static void want_others(struct pfs_quorum *q, const struct pfs_members *members)
{
    for (unsigned i = 0; i < members->n; i++)
        if (!pfs_members_have(&q->config.members, members->at[i].node))
            want(q, &members->at[i]);
}

void pfs_quorum_links_update(struct pfs_quorum *q)
{
    for (struct pfs_link *link = q->links.first; link; link = link->next)
        link->wanted = false;
    for (unsigned i = 0; i < q->config.members.n; i++)
        want(q, &q->config.members.at[i]);
    want_others(q, &q->next);
    for (struct q_branch *b = q->branches; b; b = b->next) {
        if (!b->started)
            continue;
        want_others(q, &b->p.config.now);
        want_others(q, &b->p.config.next);
        want_others(q, &b->p.target);
    }
    for (struct q_learner *l = q->learners; l; l = l->next) {
        if (!l->started)
            continue;
        want_others(q, &l->core.config.now);
        want_others(q, &l->core.config.next);
    }
    q->unchecked = true;
    pfs_quorum_wake(q);
}

/* --- what arrives ----------------------------------------------------------------------------- */

/* Record which node answers at this address, if that was unknown. */
static void learn_node(struct pfs_quorum *q, const struct pfs_link *link)
{
    for (unsigned i = 0; i < q->config.members.n; i++) {
        struct pfs_member *member = &q->config.members.at[i];

        if (member->node.id == 0 && strcmp(member->address, link->address) == 0)
            member->node = link->node;
    }
    pthread_cond_broadcast(&q->changed);
}

static void changed(void *ctx, struct pfs_link *link)
{
    struct pfs_quorum *q = ctx;

    q_link_of(link)->live_sent = false;
    q_link_of(link)->published_sent = 0;
    q_link_of(link)->keeps_all = false;
    q_link_of(link)->asked_ms = 0;
    q->unchecked = true;
    if (link->open)
        learn_node(q, link);
    for (struct q_branch *b = q->branches; b; b = b->next) {
        if (link->open)
            pfs_quorum_branch_connected(b, link->node);
        else if (link->wanted)
            pfs_quorum_branch_disconnected(b, link->node);
    }
    pfs_quorum_learners_sync_peers(q);
}

static void receive(void *ctx, struct pfs_link *link, const struct pfs_segment_id *whose,
                    struct pfs_message *m)
{
    struct pfs_quorum *q = ctx;
    struct q_branch *b = pfs_quorum_branch_find(q, whose->branch);

    if (!pfs_peer_id_same(m->from, link->node)) /* a node speaks only for itself */
        return;
    q_link_of(link)->asked_ms = 0;
    if (m->type == PFS_MSG_REFUSED && m->reason == PFS_REFUSED_SPACE) {
        q_link_of(link)->full_ms = q->now_ms;
        q->unchecked = true;
        if (b)
            pfs_quorum_stream_refused(b, link->node);
    }
    if (m->type == PFS_MSG_TRIMMING)
        q_link_of(link)->keeps_all = !(m->flags & PFS_MSG_GRANTED);
    if (m->type == PFS_MSG_ECHO || m->type == PFS_MSG_TRIMMING)
        return;
    if (b) {
        pfs_quorum_branch_receive(b, m);
        if (m->type == PFS_MSG_POSITION)
            pfs_quorum_see_first(b, m);
    }
    pfs_quorum_learners_receive(q, whose->branch, m);
}

void pfs_quorum_links_init(struct pfs_quorum *q)
{
    q->links.config =
        (struct pfs_links_config){.mod = "quorum",
                                  .poller = &q->poller,
                                  .tls = q->config.tls,
                                  .user = &q->user,
                                  .own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_TALK},
                                  .pause_max_ms = PFS_LINKS_PAUSE_MAX_MS,
                                  .link_bytes = sizeof(struct q_link),
                                  .changed = changed,
                                  .receive = receive,
                                  .ctx = q};
    memcpy(q->links.config.own.uuid, q->config.uuid, sizeof(q->config.uuid));
    pfs_quorum_links_update(q);
}
