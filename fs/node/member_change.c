/* The task that applies changes of the catalog's set of safekeepers to a node's quorum, and to the
 * branches that the node leads. */
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/node/member_change_impl.h"
#include "fs/volume/mirror.h"

#define POLL_NS (PFS_NS_PER_S / 4)

void pfs_member_change_sets(struct pfs_member_change *mc, struct pfs_member_sets *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(mc->node->volume);

    out->now = c->safekeepers;
    out->next = c->next_safekeepers;
    pfs_volume_catalog_put(mc->node->volume, c);
}

void pfs_member_change_report(struct pfs_member_change *mc, const struct pfs_change_progress *news)
{
    pthread_mutex_lock(&mc->mu);
    mc->news = *news;
    pthread_cond_broadcast(&mc->changed);
    pthread_mutex_unlock(&mc->mu);
}

void pfs_member_change_status(struct pfs_member_change *mc, json_t *j)
{
    struct pfs_change_progress news = {0};
    struct pfs_path lack = {""};

    if (mc) {
        pthread_mutex_lock(&mc->mu);
        news = mc->news;
        pthread_mutex_unlock(&mc->mu);
    }
    if (news.lack_bytes)
        lack = pfs_path(", %s to copy", pfs_bytes(news.lack_bytes).s);
    if (news.branches)
        pfs_json_set_text(j, "change",
                          pfs_path("%u of %u journals have moved%s%s%s", news.moved, news.branches,
                                   lack.s, *news.waits_for ? "; " : "", news.waits_for)
                              .s);
}

/* --- the quorum's members --------------------------------------------------------------------- */

/* The option safekeepers may have said where a member is. That counts until the catalog gives the
 * member another address. */
static void locate(struct pfs_member_change *mc, struct pfs_members *members)
{
    struct pfs_members found = *members, before;

    pfs_members_both(&mc->seen.now, &mc->seen.next, &before);
    pfs_quorum_locate(mc->quorum, &found);
    for (unsigned i = 0; i < members->n; i++) {
        const struct pfs_member *was = pfs_members_at(&before, members->at[i].address);

        if (was && pfs_peer_id_same(was->node, members->at[i].node))
            members->at[i] = found.at[i];
    }
}

static int connect_to(struct pfs_member_change *mc, const struct pfs_member_sets *sets)
{
    struct pfs_member_sets here = *sets;
    int err;

    locate(mc, &here.now);
    locate(mc, &here.next);
    err = pfs_quorum_set_change(mc->quorum, &here.now, &here.next);
    if (err)
        return err;
    mc->seen = *sets;
    mc->target = here.next.n ? here.next : here.now;
    mc->moving |= here.next.n > 0;
    pfs_move_progress_release(&mc->progress);
    mc->progress.from = here.now;
    mc->progress.to = here.next;
    return 0;
}

/* A process that replaces this compute finds the safekeepers in the directory's catalog. */
static int save_catalog(struct pfs_node *node)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    const int err = pfs_catalog_write(pfs_volume_dir_io(node->volume_dir), c);

    pfs_volume_catalog_put(node->volume, c);
    return err;
}

static int follow_catalog(struct pfs_member_change *mc)
{
    struct pfs_member_sets sets;
    int err;

    pfs_member_change_sets(mc, &sets);
    if (pfs_members_identical(&sets.now, &mc->seen.now) &&
        pfs_members_identical(&sets.next, &mc->seen.next))
        return 0;
    err = connect_to(mc, &sets);
    return err || !mc->node->served ? err : save_catalog(mc->node);
}

/* --- the task --------------------------------------------------------------------------------- */

/* Move the branches that are led here. *left: some haven't arrived. */
static int move_led(struct pfs_member_change *mc, bool *left)
{
    struct pfs_node *node = mc->node;
    int err = 0;

    mc->unconfirmed |= pfs_quorum_mark_led(mc->quorum);
    if (mc->unconfirmed && node->served)
        err = pfs_served_volume_request(node->served, node->volume, NULL, NULL);
    mc->unconfirmed = err != 0;
    if (!err)
        err = follow_catalog(mc);
    return err ? err : pfs_quorum_move(mc->quorum, &mc->target, left);
}

static uint64_t run(void *arg)
{
    struct pfs_member_change *mc = arg;
    const enum pfs_node_role role = mc->node->role;
    bool left = false;
    int err;

    pfs_cancel_by(&mc->task->stopping);
    err = follow_catalog(mc);
    if (!err && !mc->moving)
        return PFS_NEVER;
    if (!err)
        err = move_led(mc, &left);
    if (err == PFS_EFENCED || err == PFS_ECANCELED) {
        pfs_member_change_report(mc, &(struct pfs_change_progress){.err = err});
        return PFS_NEVER;
    }
    if (err) {
        pfs_log_warn("mount", "can't follow the change of safekeepers yet: %s", pfs_err_message());
        return pfs_mono_ns() + 5 * PFS_NS_PER_S;
    }
    if (mc->seen.next.n && (role == PFS_NODE_OWNER || role == PFS_NODE_EMBEDDED))
        return pfs_member_moves_step(mc, left);
    /* A change that was taken back ends with the set that the catalog had before. */
    mc->moving = left || mc->seen.next.n;
    return mc->moving ? pfs_mono_ns() + POLL_NS : PFS_NEVER;
}

int pfs_member_change_start(struct pfs_node *node)
{
    struct pfs_member_change *mc;
    struct pfs_member_sets sets;
    int err;

    if (!node->safekeepers)
        return 0;
    mc = calloc(1, sizeof(*mc));
    if (!mc)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    mc->node = node;
    mc->quorum = node->safekeepers->quorum;
    pthread_mutex_init(&mc->edit_mu, NULL);
    pthread_mutex_init(&mc->mu, NULL);
    pthread_cond_init(&mc->changed, NULL);
    node->member_change = mc;
    pfs_member_change_sets(mc, &sets);
    mc->seen = sets;
    err = connect_to(mc, &sets);
    if (err || node->config.use != PFS_NODE_SERVICE)
        return err;
    return pfs_mirror_watch(node->volume, PFS_WATCH_MEMBERS, run, mc, POLL_NS, &mc->task);
}

void pfs_member_change_close(struct pfs_member_change *mc)
{
    if (!mc)
        return;
    if (mc->task)
        pfs_task_stop(mc->task);
    mc->node->member_change = NULL;
    pfs_move_progress_release(&mc->progress);
    pthread_cond_destroy(&mc->changed);
    pthread_mutex_destroy(&mc->mu);
    pthread_mutex_destroy(&mc->edit_mu);
    free(mc);
}
