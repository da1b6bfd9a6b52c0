/* The part of a change of safekeepers that runs on the node that owns the volume. It moves the
 * branches without a writer, and completes the change when all branches have moved. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/node/member_change_impl.h"
#include "fs/volume/mirror.h"

#define LEAD_MS   500  /* a branch is led so long at first; safekeepers go on copying afterwards */
#define RETRY_MS  3000 /* until a branch is led again, if that hasn't helped */
#define SILENT_MS 3500 /* a writer is heard every second */
#define PAUSE_NS  (PFS_NS_PER_S / 10)

/* The state of one pass over all branches. */
struct round {
    struct pfs_member_change *mc;
    struct pfs_change_progress news;
    bool has_led; /* so the reports are out of date */
};

/* --- what the change waits for ---------------------------------------------------------------- */

/* The first obstacle is the one that is named. */
static void wait_for(struct round *r, struct pfs_path what)
{
    if (!*r->news.waits_for)
        snprintf(r->news.waits_for, sizeof(r->news.waits_for), "%.500s", what.s);
}

static const char *fault_of(const struct pfs_report *report, const uint8_t uuid[16])
{
    if (!report->doc)
        return report->why;
    if (!pfs_report_is_from_member(report))
        return "it has lost its disk, or another answers there";
    if (pfs_json_bool(json_object_get(report->doc, "disk"), "full") ||
        pfs_json_bool(pfs_report_volume(report, uuid), "over_quota"))
        return "it has no room for more journal";
    return NULL;
}

/* Name the new members that are needed, but can't take part. They come first in the reports. */
static void check_members(struct round *r, const struct pfs_reports *reports)
{
    struct pfs_move_progress *p = &r->mc->progress;
    const uint8_t *uuid = r->mc->node->safekeepers->uuid;
    unsigned sound = 0;

    for (unsigned i = 0; i < p->to.n; i++)
        sound += !fault_of(&reports->at[i], uuid);
    for (unsigned i = 0; i < p->to.n; i++) {
        const struct pfs_member *member = &p->to.at[i];
        const char *fault = fault_of(&reports->at[i], uuid);

        if (fault && (sound <= p->to.n / 2 || !pfs_members_have(&p->from, member->node)))
            wait_for(r, pfs_path("waiting for safekeeper %" PRIu64 " at %s: %s", member->node.id,
                                 member->address, fault));
    }
}

static struct pfs_path name_of(const struct pfs_branch_ref *ref)
{
    return *ref->name ? pfs_path("branch %s", ref->name) : pfs_path("branch number %u", ref->id);
}

/* Another process writes the branch. Returns whether the change waits for that process itself. */
static bool wait_for_writer(struct round *r, const struct pfs_branch_ref *ref,
                            const struct pfs_move_seen *s)
{
    if (s->heard_ms > SILENT_MS)
        wait_for(r, pfs_path("waiting for the writer of %s, at %s, which has been silent for "
                             "%" PRIu64 " s: let it go on, end it, or take the branch over",
                             name_of(ref).s, s->writer, s->heard_ms / 1000));
    else if (!s->feeds && !s->is_joint && !s->is_final)
        wait_for(r, pfs_path("waiting for the writer of %s, at %s, to begin: if it is stalled, "
                             "resume or unmount it",
                             name_of(ref).s, s->writer));
    else
        return false;
    return true;
}

/* --- branches without a writer ---------------------------------------------------------------- */

/* What isn't complete when the time is up shows in the next reports. */
static int change(struct pfs_member_change *mc, uint32_t branch)
{
    const unsigned attempts = pfs_move_progress_of(&mc->progress, branch)->attempts++;
    const int err =
        pfs_quorum_change(mc->quorum, branch, &mc->target, LEAD_MS << pfs_min64(attempts, 4));

    return err == PFS_EBUSY ? 0 : err;
}

static int move_held(struct pfs_member_change *mc, uint32_t branch)
{
    struct pfs_replication *all = pfs_quorum_replication(mc->quorum);
    struct pfs_segment_id id = {.branch = branch};
    pfs_lsn end;
    int err;

    memcpy(id.uuid, mc->node->safekeepers->uuid, sizeof(id.uuid));
    err = all->ops->hold(all, &id, PFS_ACQUIRE_IF_FREE, &end);
    if (err)
        return err;
    err = change(mc, branch);
    all->ops->let_go(all, branch);
    return err;
}

/* An embedded node becomes the writer instead: a hold would keep its own programs out. */
static int move_opened(struct pfs_member_change *mc, uint32_t branch)
{
    struct pfs_store *store;
    int err = pfs_volume_branch(mc->node->volume, branch, &store);

    if (err)
        return err;
    err = change(mc, branch);
    pfs_volume_put(mc->node->volume, store);
    return err;
}

/* The start of the branch's journal was interrupted. Opening the branch completes it. */
static int complete_start(struct pfs_member_change *mc, uint32_t branch)
{
    static const struct pfs_mirrored nothing;
    struct pfs_store *store;
    const int err = pfs_mirror_borrow(mc->node->volume, branch, &nothing, &store);

    if (!err && store)
        pfs_mirror_borrow_end(mc->node->volume, store);
    return err;
}

static void lead(struct round *r, const struct pfs_branch_ref *ref, struct pfs_branch_move *b)
{
    struct pfs_member_change *mc = r->mc;
    int err = PFS_FAILPOINT("members-moving");

    if (!err)
        err = !ref->replicated                   ? complete_start(mc, ref->id)
              : mc->node->role == PFS_NODE_OWNER ? move_held(mc, ref->id)
                                                 : move_opened(mc, ref->id);
    b->retry_ms = err ? 0 : pfs_mono_ms() + RETRY_MS;
    r->has_led |= !err;
    if (!err || b->seen.writer)
        return;
    wait_for(r, pfs_path("%s can't be moved yet: %s", name_of(ref).s, pfs_err_message()));
    if (err == PFS_ECORRUPT || err == PFS_EIO)
        r->news.needs_help = true;
}

/* Returns whether the change waits for another process that writes the branch. */
static bool advance(struct round *r, const struct pfs_branch_ref *ref)
{
    struct pfs_branch_move *b = pfs_move_progress_of(&r->mc->progress, ref->id);
    const struct pfs_move_seen *s = &b->seen;

    if (ref->id == 0 || pfs_quorum_has(r->mc->quorum, ref->id))
        return false;
    if (s->lack_bytes && s->lack_bytes < b->lacked) /* an election would disturb the copying */
        b->retry_ms = pfs_mono_ms() + RETRY_MS;
    else if (!s->lack_bytes && b->lacked)
        b->retry_ms = 0;
    /* It is for the election to say whether a silent writer is gone. */
    if ((!s->writer || s->heard_ms > SILENT_MS) && pfs_mono_ms() >= b->retry_ms)
        lead(r, ref, b);
    return s->writer && wait_for_writer(r, ref, s);
}

/* --- rounds ----------------------------------------------------------------------------------- */

/* The branches of the catalog, and then the volume's own journal. NULL: it has no journal on the
 * safekeepers, and will begin it with the new ones. */
static const struct pfs_branch_ref *journal_at(const struct round *r, const struct pfs_catalog *c,
                                               unsigned i)
{
    static const struct pfs_branch_ref own = {.replicated = true};
    const struct pfs_branch_ref *ref = i < c->n_branches ? &c->branches[i] : &own;

    return ref->replicated || pfs_move_progress_of(&r->mc->progress, ref->id)->seen.generation
               ? ref
               : NULL;
}

static void go_through(struct round *r, const struct pfs_catalog *c)
{
    struct pfs_move_progress *p = &r->mc->progress;
    const struct pfs_branch_ref *ref;
    bool only_writers = true;
    const uint64_t until_ms = pfs_mono_ms() + RETRY_MS;

    for (unsigned i = 0; i <= c->n_branches; i++) {
        if (!(ref = journal_at(r, c, i)))
            continue;
        r->news.branches++;
        r->news.moved += pfs_move_progress_done(p, ref->id);
        r->news.lack_bytes += pfs_move_progress_of(p, ref->id)->seen.lack_bytes;
    }
    if (r->mc->news.branches == 0) /* an election may have to wait */
        pfs_member_change_report(r->mc, &r->news);
    /* With many branches, stop at the deadline, so that the next poll reports progress and sees
     * changes to the catalog. */
    for (unsigned i = 0; i <= c->n_branches && !pfs_canceled(); i++) {
        if (!(ref = journal_at(r, c, i)) || pfs_move_progress_done(p, ref->id))
            continue;
        only_writers &= advance(r, ref);
        if (r->has_led && pfs_mono_ms() > until_ms)
            break;
    }
    r->news.needs_help |= only_writers && r->news.moved < r->news.branches;
}

static int poll_progress(struct round *r)
{
    struct pfs_member_change *mc = r->mc;
    const struct pfs_safekeepers *sk = mc->node->safekeepers;
    const struct pfs_catalog *c = pfs_volume_catalog(mc->node->volume);
    struct pfs_members asked;
    struct pfs_reports reports = {0};
    int err;

    pfs_move_progress_members(&mc->progress, &asked);
    err = pfs_reports_ask_by(&asked, sk->tls, sk->trunks, sk->uuid, ASK_MS, &reports);
    if (!err)
        err = pfs_move_progress_update(&mc->progress, &reports, sk->uuid, c->next_id);
    if (!err) {
        check_members(r, &reports);
        go_through(r, c);
    }
    pfs_reports_release(&reports);
    pfs_volume_catalog_put(mc->node->volume, c);
    return err;
}

/* Make the new set the catalog's, unless a request has replaced it meanwhile. */
static int finish(struct pfs_member_change *mc)
{
    struct pfs_member_sets sets;
    int err = PFS_FAILPOINT("members-moved");

    pthread_mutex_lock(&mc->edit_mu);
    pfs_member_change_sets(mc, &sets);
    if (!err && pfs_members_identical(&sets.next, &mc->seen.next)) {
        err = pfs_volume_set_safekeepers(mc->node->volume, &sets.next, NULL);
        if (!err)
            pfs_log_info("mount", "all branches use the new safekeepers now");
    }
    pthread_mutex_unlock(&mc->edit_mu);
    return err;
}

uint64_t pfs_member_moves_step(struct pfs_member_change *mc, bool led_left)
{
    const uint64_t began_ns = pfs_mono_ns();
    struct round r = {.mc = mc};
    int err = poll_progress(&r);

    /* A branch that was begun with the old set was led here until this catalog had it. */
    if (!err && !led_left && r.news.moved == r.news.branches && (err = finish(mc)) == 0) {
        pfs_member_change_report(mc, &(struct pfs_change_progress){0});
        return 0;
    }
    if (err)
        wait_for(&r, pfs_path("%s", pfs_err_message()));
    pfs_member_change_report(mc, &r.news);
    if (r.has_led)
        return 0;
    /* Long reports cost the safekeepers time, so they are asked for less often. */
    return pfs_mono_ns() + pfs_min64(PAUSE_NS + 4 * (pfs_mono_ns() - began_ns), 20 * PAUSE_NS);
}
