/* Decides whether this safekeeper is ready: whether writers can rely on it, so that another
 * safekeeper may be stopped without pausing commits. This is advice for whoever restarts
 * safekeepers; no commit depends on it. Readiness needs no other safekeeper and no writer, so a new
 * cluster becomes ready, too. Only a pageserver can tell this safekeeper that it lacks its copy of
 * a closed volume (fs/node/lost_disks.h). */
#include <string.h>

#include "base/log.h"
#include "consensus/client/report.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define MISTAKEN_MS 3000 /* a leader repeats each second what a member hasn't answered */

void sk_ready_note(struct pfs_safekeeper *sk, const struct pfs_message *m)
{
    if ((m->type == PFS_MSG_APPEND || m->type == PFS_MSG_ELECTED) && m->to.id == sk->node.id &&
        m->to.incarnation != sk->node.incarnation)
        sk->mistaken_until_ms = sk->now_ms + MISTAKEN_MS;
}

void sk_ready_note_owner(struct pfs_safekeeper *sk, const uint8_t uuid[16],
                         const struct pfs_message *m)
{
    char volume[PFS_UUID_TEXT];

    if (m->to.id != sk->node.id || m->to.incarnation == sk->node.incarnation)
        return;
    pfs_uuid_print(uuid, volume);
    if (m->to.incarnation != PFS_NO_FORMER_DISK)
        memcpy(sk->missed_by, volume, sizeof(volume));
    else if (strcmp(sk->missed_by, volume) == 0)
        sk->missed_by[0] = '\0';
}

static const char *why_branch_is_unready(struct sk_branch *b)
{
    const struct pfs_acceptor *a = b->hosted ? pfs_disk_acceptor_core(b->hosted) : NULL;
    const pfs_lsn goal = b->ready_goal;

    b->ready_goal = a ? a->leader_commit : 0;
    if (b->deleted)
        return NULL;
    if (b->err)
        return "a branch is out of service: see the log\n";
    if (a && b->heard_on && (a->flush < goal || (goal == 0 && a->flush < a->leader_commit)))
        return "it is catching up with a writer\n";
    return NULL;
}

static void check_branch(void *ctx, struct sk_branch *b)
{
    const char **why = ctx, *own = why_branch_is_unready(b);

    if (!*why)
        *why = own;
}

void sk_ready_tick(struct pfs_safekeeper *sk)
{
    const char *why = NULL;

    if (sk->disk_full)
        why = "its disk is full\n";
    else if (*sk->missed_by || sk->now_ms < sk->mistaken_until_ms)
        why = "a volume expects this safekeeper's former disk: see `pagefs safekeeper replace`\n";
    sk_table_each(sk, check_branch, &why);
    /* Whoever probes may not show the answer's text. */
    if (why && why == sk->why_unready && sk->now_ms >= sk->log_unready_ms) {
        pfs_log_info("safekeeper", "not ready: %.*s", (int)strlen(why) - 1, why);
        sk->log_unready_ms = sk->now_ms + SK_LOG_AGAIN_MS;
    }
    if (!why && sk->now_ms < sk->return_ms)
        why = SK_JUST_STARTED;
    sk->why_unready = why;
}
