/* The publisher's statistics, and how old the data is that the store lacks.
 *
 * A branch's lag is the age of its oldest write that no root object (root.h) covers. So it measures
 * the writes that would be lost with this machine right now. It is 0 for an idle, fully uploaded
 * branch, however old its last write is. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/log.h"
#include "base/path.h"
#include "base/problems.h"
#include "base/waiting.h"
#include "fs/publish/publish_impl.h"

#define GRACE_NS (25 * PFS_NS_PER_S) /* a lag of one interval and this much more is a problem */
#define STALL_NS (5 * PFS_NS_PER_S)  /* so is a commit that waits for this long */

/* After a crash, only opening a branch tells what it has. With safekeepers that could wait for a
 * quorum, and nothing is at risk. */
static void open_if_unknown(struct pfs_publisher *p, const struct pfs_catalog *c, uint32_t id)
{
    static const struct pfs_mirrored anything = {.end = PFS_LSN_MAX};
    struct pfs_store *store;

    if (p->settled || c->safekeepers.n > 0)
        return;
    if (pfs_mirror_borrow(p->config.volume, id, &anything, &store) == 0 && store)
        pfs_mirror_borrow_end(p->config.volume, store);
}

void pfs_publisher_backlogs(struct pfs_publisher *p, pfs_backlog_cb *cb, void *ctx)
{
    struct pfs_volume *vol = p->config.volume;
    const struct pfs_catalog *c;
    uint32_t *ids;
    unsigned n;

    if (p->config.hold != PFS_HOLD_HOME || pfs_pub_busy(p, &ids, &n))
        return;
    c = pfs_volume_catalog(vol);
    for (unsigned i = 0; i < n; i++) {
        const struct pfs_branch_ref *ref = pfs_catalog_branch(c, ids[i]);
        const struct pub_branch *b = ref ? pfs_pub_branch(p, ids[i]) : NULL;
        struct pfs_backlog backlog;

        if (!b)
            continue;
        if (ref->made)
            open_if_unknown(p, c, b->id);
        backlog = pfs_mirror_backlog(vol, b->id, pfs_max64(b->end, ref->start));
        cb(ctx, ref, pfs_mirror_is_production(vol, c, b->id), &backlog);
    }
    pfs_volume_catalog_put(vol, c);
    free(ids);
}

struct lag {
    uint64_t bytes;                    /* of all branches */
    uint64_t ns;                       /* the longest of production */
    char branch[PFS_REF_NAME_MAX + 1]; /* which has that */
};

static void add_backlog(void *ctx, const struct pfs_branch_ref *ref, bool is_production,
                        const struct pfs_backlog *backlog)
{
    const uint64_t ns = pfs_backlog_age_ns(backlog);
    struct lag *lag = ctx;

    lag->bytes += backlog->to - backlog->from;
    if (is_production && ns > lag->ns) {
        lag->ns = ns;
        strcpy(lag->branch, ref->name);
    }
}

/* With safekeepers, a lag puts no commit at risk, so it is a problem only if writers wait. */
static bool is_overdue(const struct pfs_publisher *p, const struct pfs_catalog *c, uint64_t lag_ns)
{
    if (p->config.max_lag_ns)
        return lag_ns > p->config.max_lag_ns;
    return c->safekeepers.n == 0 && lag_ns > GRACE_NS && lag_ns - GRACE_NS > p->config.interval_ns;
}

static void report_lag(struct pfs_publisher *p, const struct pfs_catalog *c, const struct lag *lag)
{
    struct pfs_problems *problems = pfs_volume_problems(p->config.volume);
    const unsigned long long s = lag->ns / PFS_NS_PER_S;

    if (!is_overdue(p, c, lag->ns)) {
        pfs_problem_clear(problems, PFS_PROBLEM_UPLOAD, p);
        if (atomic_exchange(&p->is_overdue, false))
            pfs_log_info("remote", "%s has caught up", p->config.store->url);
        return;
    }
    pfs_problem_set(problems, PFS_PROBLEM_UPLOAD, p, 0,
                    "object storage lacks the last %llu s of branch %s%s", s, lag->branch,
                    p->config.max_lag_ns ? ", so its writers wait (max_upload_lag)" : "");
    if (!atomic_exchange(&p->is_overdue, true))
        pfs_log_warn("remote", "%s lacks the last %llu s of branch %s", p->config.store->url, s,
                     lag->branch);
}

/* Raise or clear the problem that a branch's commits wait, and add it to the statistics. */
static void report_stall(struct pfs_publisher *p, const struct pfs_catalog *c, struct pub_branch *b,
                         struct pfs_publisher_stats *stats)
{
    struct pfs_problems *problems = pfs_volume_problems(p->config.volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, b->id);
    struct pub_tail *t = &b->tail;
    const char *why;
    uint64_t s = 0;

    pthread_mutex_lock(&t->mu);
    if (ref && t->waits_since_ns && pfs_mono_ns() - t->waits_since_ns >= STALL_NS)
        s = (pfs_mono_ns() - t->waits_since_ns) / PFS_NS_PER_S;
    why = *t->error ? t->error : stats->error;
    if (s)
        pfs_problem_set(problems, PFS_PROBLEM_UPLOAD, t, 0,
                        "commits of branch %s have been waiting for object storage for %llu s%s%s",
                        ref->name, (unsigned long long)s, *why ? ": " : "", why);
    else if (t->is_reported)
        pfs_problem_clear(problems, PFS_PROBLEM_UPLOAD, t);
    t->is_reported = s != 0;
    pthread_mutex_unlock(&t->mu);
    stats->stall_s = pfs_max64(stats->stall_s, s);
}

static void report_stalls(struct pfs_publisher *p, struct pfs_publisher_stats *stats)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);

    for (struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        report_stall(p, c, b, stats);
    pfs_volume_catalog_put(p->config.volume, c);
}

/* The bytes of the catalog's changes that the current root doesn't show. */
static uint64_t lag_of_catalog(struct pfs_publisher *p, const struct pfs_catalog *c)
{
    uint64_t sent;
    size_t len = 0;
    char *text;

    pthread_mutex_lock(&p->mu);
    sent = p->stats.catalog;
    pthread_mutex_unlock(&p->mu);
    if (sent != c->generation &&
        pfs_volume_change_text(p->config.volume, pfs_catalog_is_large(c) ? sent : 0, c, &text,
                               &len) == 0)
        free(text);
    return len;
}

void pfs_publisher_stats(struct pfs_publisher *p, struct pfs_publisher_stats *out)
{
    struct lag lag = {0};

    if (p->config.hold == PFS_HOLD_HOME) {
        const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);

        lag.bytes = lag_of_catalog(p, c);
        pfs_publisher_backlogs(p, add_backlog, &lag);
        report_lag(p, c, &lag);
        pfs_volume_catalog_put(p->config.volume, c);
    }
    pthread_mutex_lock(&p->mu);
    *out = p->stats;
    strcpy(out->error, p->errors[*p->errors[PUB_JOURNAL] ? PUB_JOURNAL : PUB_LAYERS]);
    out->lag_bytes = lag.bytes;
    out->lag_s = lag.ns / PFS_NS_PER_S;
    out->layers = out->bytes = 0;
    for (const struct pub_branch *b = p->branches; b; b = b->next) {
        if (!out->error[0])
            strcpy(out->error, b->damage);
        out->layers += b->sent.layers.n;
        for (unsigned i = 0; i < b->sent.layers.n; i++)
            out->bytes += b->sent.layers.at[i].size_bytes;
    }
    pthread_mutex_unlock(&p->mu);
    if (p->config.commits_wait)
        report_stalls(p, out);
}

pfs_lsn pfs_publisher_end(struct pfs_publisher *p, uint32_t branch)
{
    const struct pub_branch *b = pfs_pub_branches(p);

    while (b && b->id != branch)
        b = b->next;
    return b ? b->end : 0;
}

void pfs_pub_show_progress(uint64_t began_ns, uint64_t left_bytes)
{
    pfs_waiting_set_work(began_ns, pfs_path("uploading, %s left", pfs_bytes(left_bytes).s).s);
}
