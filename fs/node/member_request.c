/* Handles a request to change the safekeepers: determines the new set, records it in the catalog,
 * and waits until the task in member_change.c has completed the change. A request may be repeated
 * at any time; the repetition waits for the same change. */
#include <inttypes.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "fs/node/member_change_impl.h"

/* How long a request waits without any progress. The change goes on without it. */
#define HELP_MS    20000 /* if somebody has to step in */
#define STALLED_MS 600000

#define GOES_ON                                                                                    \
    "the change of safekeepers isn't complete, so keep the old ones running. It continues by "     \
    "itself; repeat the command to wait for it"

/* --- the new set ------------------------------------------------------------------------------ */

static const struct pfs_member *find(const struct pfs_members *members, uint64_t id)
{
    for (unsigned i = 0; i < members->n; i++)
        if (members->at[i].node.id == id)
            return &members->at[i];
    return NULL;
}

/* Apply a request to a set. */
static int edit(struct pfs_members *members, const uint64_t *id, const struct pfs_member *joins)
{
    const struct pfs_member *at = id ? find(members, *id) : NULL;

    if (id && !at) /* an earlier request may have replaced it by this one */
        return joins && pfs_members_have(members, joins->node)
                   ? 0
                   : pfs_fail(PFS_ENOENT, "the volume has no safekeeper %" PRIu64, *id);
    if (at) {
        members->n--;
        members->at[at - members->at] = members->at[members->n];
    }
    if (joins && (at = find(members, joins->node.id)))
        return pfs_fail(PFS_EEXIST, "the volume already has safekeeper %" PRIu64 ", at %s",
                        at->node.id, at->address);
    if (joins && members->n == PFS_MEMBERS_MAX)
        return pfs_fail(PFS_EINVAL, "the volume has %u safekeepers, the maximum", members->n);
    if (joins)
        members->at[members->n++] = *joins;
    if (members->n == 0)
        return pfs_fail(
            PFS_EINVAL,
            "it is the last safekeeper of the volume. To go on without any, unmount the volume, "
            "and mount it with -o safekeepers=none; to leave a cluster, use `pagefs move`");
    return 0;
}

/* During a change, a request may repeat it, or take out a member that is still joining. */
static int plan(const struct pfs_member_sets *sets, const uint64_t *id,
                const struct pfs_member *joins, struct pfs_members *out)
{
    const struct pfs_member *named = id ? find(&sets->next, *id) : NULL;
    int err;

    *out = sets->now;
    err = edit(out, id, joins);
    if (sets->next.n == 0 || (!err && pfs_members_same(out, &sets->next)))
        return err;
    *out = sets->next;
    if (named && !pfs_members_have(&sets->now, named->node))
        return edit(out, id, joins);
    return pfs_fail(
        PFS_EBUSY,
        "another change of the safekeepers is under way, though its command may have been "
        "interrupted; `pagefs cluster status` shows its progress. Try again when it is done");
}

int pfs_member_change_plan(struct pfs_member_change *mc, const uint64_t *id, const char *address,
                           struct pfs_members *out)
{
    struct pfs_safekeepers *sk = mc->node->safekeepers;
    struct pfs_member_sets sets;
    struct pfs_member joins;
    const int err = address ? pfs_safekeepers_who(sk, address, &joins) : 0;

    if (err)
        return err;
    pfs_member_change_sets(mc, &sets);
    pfs_safekeepers_locate(sk, &sets.now);
    return plan(&sets, id, address ? &joins : NULL, out);
}

static int begin(struct pfs_member_change *mc, const uint64_t *id, const struct pfs_member *joins,
                 struct pfs_members *to)
{
    struct pfs_safekeepers *sk = mc->node->safekeepers;
    struct pfs_member_sets sets;
    int err;

    pfs_member_change_sets(mc, &sets);
    pfs_safekeepers_locate(sk, &sets.now);
    err = plan(&sets, id, joins, to);
    if (err || pfs_members_identical(to, &sets.next))
        return err;
    /* Once begun, the change can't be undone without these members: check that they answer. */
    err = pfs_safekeepers_reach(sk, to);
    if (err == PFS_EBUSY)
        return pfs_context(err, "nothing was changed: too few safekeepers of the new set answer");
    return err ? err : pfs_volume_set_safekeepers(mc->node->volume, &sets.now, to);
}

/* --- waiting ---------------------------------------------------------------------------------- */

static struct pfs_change_progress next_progress(struct pfs_member_change *mc)
{
    struct pfs_change_progress news;

    pthread_mutex_lock(&mc->mu);
    (void)pfs_cond_wait_until(&mc->changed, &mc->mu, pfs_mono_ns() + PFS_NS_PER_S / 10);
    news = mc->news;
    pthread_mutex_unlock(&mc->mu);
    return news;
}

static int await_end(struct pfs_member_change *mc, const struct pfs_members *to)
{
    struct pfs_change_progress last = {0};
    uint64_t moved_ms = pfs_mono_ms();

    for (;;) {
        const struct pfs_change_progress news = next_progress(mc);
        struct pfs_member_sets sets;

        pfs_member_change_sets(mc, &sets);
        if (pfs_members_same(&sets.now, to) && sets.next.n == 0)
            return 0;
        if (!pfs_members_same(&sets.next, to))
            return pfs_fail(PFS_EBUSY, "another change of the safekeepers has replaced this one");
        if (news.err == PFS_EFENCED)
            return pfs_fail(news.err, "another process has taken the volume over; " GOES_ON);
        if (news.err || mc->node->ending || pfs_canceled())
            return pfs_fail(PFS_ECANCELED, "no longer waiting; " GOES_ON);
        if (news.branches - news.moved != last.branches - last.moved ||
            news.lack_bytes != last.lack_bytes)
            moved_ms = pfs_mono_ms();
        if (pfs_mono_ms() - moved_ms > (news.needs_help ? HELP_MS : STALLED_MS))
            return pfs_fail(PFS_EBUSY, "%s; " GOES_ON,
                            *news.waits_for ? news.waits_for : "there is no progress");
        last = news;
    }
}

int pfs_member_change_run(struct pfs_member_change *mc, const uint64_t *id, const char *address)
{
    struct pfs_member joins;
    struct pfs_members to;
    int err = address ? pfs_safekeepers_who(mc->node->safekeepers, address, &joins) : 0;

    if (err)
        return err;
    pthread_mutex_lock(&mc->edit_mu);
    err = begin(mc, id, address ? &joins : NULL, &to);
    pthread_mutex_unlock(&mc->edit_mu);
    if (err)
        return err;
    pfs_task_wake(mc->task);
    err = await_end(mc, &to);
    /* A pageserver that starts, or stands by, finds the safekeepers through the root. */
    if (!err && (err = pfs_remote_publish_catalog(mc->node->remote)) != 0)
        return pfs_context(
            err, "the safekeepers were changed, but object storage doesn't record that yet; keep "
                 "the old ones running until `pagefs status` shows that everything is uploaded");
    return err;
}
