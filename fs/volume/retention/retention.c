/* Computes and applies retention: how far back history is kept. The retention window is given in
 * time and in bytes, for the volume or for a branch.
 *
 * If a branch has replaced another (restore, promote), its earlier history is in that predecessor.
 * The predecessor keeps history as far as the successor's window reaches below the fork, even if
 * the predecessor has no name any more. Below the *horizon*, the LSN at which the window begins, a
 * branch keeps only the states that a snapshot, a fork or a reader needs. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/log.h"
#include "base/path.h"
#include "base/problems.h"
#include "base/timetext.h"
#include "base/waiting.h"
#include "fs/store/marks/marks.h"
#include "fs/store/merge/store_sample.h"
#include "fs/store/space/reserve.h"
#include "fs/volume/volume_impl.h"

#define SLEEP_MAX_NS (3600 * PFS_NS_PER_S) /* the clock may be set, or the machine suspended */

/* The horizon that is wanted, and why. */
struct want {
    pfs_lsn horizon;
    uint64_t window_ns; /* of the window that begins there; 0: time doesn't move it */
    char why[PFS_GC_WHY_MAX];
    bool full; /* `why` is full, and ends with "..." */
};

__attribute__((format(printf, 2, 3))) static void say(struct want *w, const char *fmt, ...)
{
    static const char more[] = ", ...";
    const size_t len = strlen(w->why), capacity = sizeof(w->why) - sizeof(more);
    va_list ap;
    int n;

    if (w->full)
        return;
    va_start(ap, fmt);
    n = vsnprintf(w->why + len, capacity - len, fmt, ap);
    va_end(ap);
    w->full = n < 0 || len + (size_t)n >= capacity;
    if (w->full) /* instead of part of a name */
        memcpy(w->why + len, more, sizeof(more));
}

/* --- windows ---------------------------------------------------------------------------------- */

static void window_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref, uint64_t *ns,
                      uint64_t *bytes)
{
    bool own = ref->retention_ns || ref->retention_bytes;

    *ns = own ? ref->retention_ns : c->retention_ns;
    *bytes = own ? ref->retention_bytes : c->retention_bytes;
}

/* The head of a branch, or the start of its journal if the branch isn't open. */
static pfs_lsn head_of(struct pfs_volume *vol, const struct pfs_branch_ref *ref)
{
    struct pfs_store *store;
    pfs_lsn head = ref->start;

    pfs_epoch_begin();
    store = pfs_volume_peek(vol, ref->id);
    if (store) {
        head = pfs_store_head(store);
        pfs_volume_put(vol, store);
    }
    pfs_epoch_end();
    return head;
}

/* Find where the window of branch `of` begins in a store that it sees up to `limit`. */
static int window_begin(struct pfs_volume *vol, const struct pfs_catalog *c,
                        const struct pfs_branch_ref *of, struct pfs_store *store, pfs_lsn limit,
                        pfs_lsn *out)
{
    uint64_t ns, bytes;
    pfs_lsn by_time = limit, by_bytes = 0, head;
    int err;

    window_of(c, of, &ns, &bytes);
    if (bytes) {
        head = head_of(vol, of);
        by_bytes = head > bytes ? head - bytes : 0;
    }
    if (ns == 0 && bytes) { /* only the size counts, not the age */
        by_time = 0;
    } else if (ns) {
        err = pfs_marks_lsn_to_keep(store, pfs_volume_time_before(vol, ns), &by_time);
        if (err == PFS_ENOENT) /* everything is younger */
            by_time = 0;
        else if (err)
            return err;
    }
    *out = by_time > by_bytes ? by_time : by_bytes;
    return 0;
}

/* The horizon is where the window of this branch begins. */
static void choose_window(const struct pfs_catalog *c, const struct pfs_branch_ref *of,
                          struct want *want)
{
    uint64_t ns, bytes;

    window_of(c, of, &ns, &bytes);
    want->window_ns = ns;
    if (ns == 0 && bytes == 0) {
        say(want, "no window");
        return;
    }
    say(want, "window of ");
    if (ns)
        say(want, "%s", pfs_duration_print(ns).s);
    if (bytes)
        say(want, "%s%llu bytes", ns ? " and " : "", (unsigned long long)bytes);
    say(want, " of %s", of->name);
}

/* Lower the horizon to what is needed by branches that took the place of `id`, directly or through
 * other successors. `limit` is where the first of these successors branched off from `id`. */
static int claims_of_successors(struct pfs_volume *vol, const struct pfs_catalog *c, uint32_t id,
                                struct pfs_store *store, pfs_lsn limit, struct want *want)
{
    const struct pfs_branch_uses uses = pfs_catalog_uses(c, id);
    int err = 0;

    for (unsigned i = 0; uses.children > uses.forks && i < c->n_branches && !err; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        pfs_lsn fork = ref->fork < limit ? ref->fork : limit, begin = fork;

        if (ref->parent != id || !ref->succeeds)
            continue;
        if (*ref->name)
            err = window_begin(vol, c, ref, store, fork, &begin);
        if (!err && begin < fork && begin < want->horizon) {
            want->horizon = begin;
            want->why[0] = '\0';
            want->full = false;
            choose_window(c, ref, want);
        }
        if (!err)
            err = claims_of_successors(vol, c, ref->id, store, fork, want);
    }
    return err;
}

static int find_horizon(struct pfs_volume *vol, const struct pfs_catalog *c,
                        const struct pfs_branch_ref *ref, struct pfs_store *store,
                        struct want *want)
{
    pfs_lsn head = pfs_store_head(store), begin = head;
    int err = 0;

    *want = (struct want){.horizon = head};
    if (*ref->name) {
        err = window_begin(vol, c, ref, store, head, &begin);
        if (!err && begin < head)
            want->horizon = begin;
        choose_window(c, ref, want);
    } else {
        say(want, "deleted");
    }
    return err ? err : claims_of_successors(vol, c, ref->id, store, PFS_LSN_MAX, want);
}

pfs_lsn pfs_rule_wanted_horizon(struct pfs_volume *vol, const struct pfs_catalog *c,
                                struct pfs_branch_entry *entry)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, entry->id);
    struct want want;

    return find_horizon(vol, c, ref, entry->store, &want) ? 0 : want.horizon;
}

/* --- states kept below the horizon ------------------------------------------------------------ */

/* Add to `why` who needs states below the horizon. */
static void say_pins(struct pfs_volume *vol, const struct pfs_catalog *c, uint32_t id,
                     struct want *want)
{
    unsigned readers = 0;
    pfs_lsn lsn;

    for (unsigned i = 0; i < c->n_snapshots; i++) {
        lsn = c->snapshots[i].lsn;
        if (pfs_catalog_origin(c, c->snapshots[i].branch, &lsn) == id && lsn < want->horizon)
            say(want, ", snapshot %s", c->snapshots[i].name);
    }
    for (unsigned i = 0; i < c->n_branches; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];

        lsn = ref->fork;
        if (ref->parent && pfs_catalog_origin(c, ref->parent, &lsn) == id && lsn < want->horizon)
            say(want, ", branch %s", *ref->name ? ref->name : "(nameless)");
    }
    pthread_mutex_lock(&vol->mu);
    for (const struct pfs_pin *pin = vol->pins; pin; pin = pin->next)
        readers += pin->entry->id == id && pin->lsn < want->horizon;
    pthread_mutex_unlock(&vol->mu);
    if (readers)
        say(want, ", %u open for reading", readers);
}

static unsigned pins_below(const struct pfs_retain *rule)
{
    unsigned n = 0;

    while (n < rule->n_pins && rule->pins[n] < rule->horizon)
        n++;
    return n;
}

/* --- collecting ------------------------------------------------------------------------------- */

static uint64_t layer_bytes(struct pfs_store *store)
{
    struct pfs_store_stats stats;

    pfs_store_stats(store, &stats);
    return stats.layer_bytes;
}

/* Where a collection of the whole volume has got to. */
struct gc_progress {
    uint64_t began_ns;
    const char *name;
    unsigned number, count; /* of the branches */
};

/* A pfs_compact_progress. */
static void report(void *ctx, uint64_t done, uint64_t total)
{
    const struct gc_progress *p = ctx;
    const unsigned percent = (unsigned)pfs_min64(done * 100 / pfs_max64(total, 1), 100);

    pfs_waiting_set_work(p->began_ns, pfs_path("gc of branch %s (%u of %u), %u %% done", p->name,
                                               p->number, p->count, percent)
                                          .s);
}

static int collect(struct pfs_volume *vol, struct pfs_branch_entry *entry, struct want *want,
                   struct gc_progress *progress, struct pfs_gc_branch *out)
{
    int err = pfs_rule_apply(vol, entry, want->horizon);
    uint64_t after;

    if (err)
        return err;
    /* Flush first, so that only layers are compared. If there is no disk space for the flush,
     * merging may free some. */
    err = pfs_store_flush(entry->store);
    if (err && err != PFS_ENOSPC)
        return err;
    out->layer_bytes = layer_bytes(entry->store);
    err = pfs_store_compact(entry->store, PFS_COMPACT_FULL, report, progress);
    (void)pfs_store_drop_spares(entry->store);
    after = layer_bytes(entry->store);
    out->reclaimed_bytes = out->layer_bytes > after ? out->layer_bytes - after : 0;
    return err;
}

enum gc_mode { GC_COLLECT, GC_DRY_RUN, GC_SURVEY };

#define SURVEY_PERCENT 10                   /* a survey ignores less garbage than this */
#define SURVEY_BYTES   (UINT64_C(16) << 20) /* in branches from this size on */

static int estimate(struct pfs_volume *vol, struct pfs_store *store, const struct pfs_retain *rule,
                    enum gc_mode mode, struct gc_progress *progress, struct pfs_gc_branch *out)
{
    const bool is_damaged = pfs_problem_exists(vol->io->problems, PFS_PROBLEM_DAMAGE, NULL);

    if (mode == GC_SURVEY && vol->config.remote_branches && out->layer_bytes >= SURVEY_BYTES &&
        !is_damaged) {
        unsigned percent;
        const int err = pfs_store_sample_garbage(store, rule, SURVEY_PERCENT, &percent);

        if (err || percent < SURVEY_PERCENT)
            return err;
    }
    return pfs_store_gc_estimate(store, rule, is_damaged, report, progress, &out->reclaimed_bytes);
}

static int gc_branch(struct pfs_volume *vol, const struct pfs_catalog *c,
                     const struct pfs_branch_ref *ref, enum gc_mode mode,
                     struct gc_progress *progress, struct pfs_gc_branch *out)
{
    struct pfs_branch_entry *entry;
    struct pfs_retain rule;
    struct want want;
    int err = pfs_entry_acquire(vol, ref->id, &entry);

    if (err)
        return err;
    *out = (struct pfs_gc_branch){.branch = ref->id,
                                  .horizon_before = pfs_store_horizon(entry->store),
                                  .layer_bytes = layer_bytes(entry->store)};
    snprintf(out->name, sizeof(out->name), "%s", ref->name);
    err = find_horizon(vol, c, ref, entry->store, &want);
    if (!err)
        err = pfs_rule_make(vol, entry, want.horizon, &rule);
    if (!err) {
        if (rule.horizon < want.horizon)
            say(&want, ", states that other machines read");
        want.horizon = rule.horizon;
        say_pins(vol, c, ref->id, &want);
        out->n_pins = pins_below(&rule);
        err = mode == GC_COLLECT ? collect(vol, entry, &want, progress, out)
                                 : estimate(vol, entry->store, &rule, mode, progress, out);
        out->horizon_after = rule.horizon;
        snprintf(out->why, sizeof(out->why), "%s", want.why);
        pfs_retain_release(&rule);
    }
    pfs_entry_put(vol, entry);
    return err ? pfs_context(err, "branch %s", *ref->name ? ref->name : "(nameless)") : 0;
}

/* Add what pruning frees of a deleted branch to its result. */
static int prune_branch(struct pfs_volume *vol, enum gc_mode mode, struct pfs_gc_branch *of)
{
    const bool roughly = mode == GC_SURVEY && of->layer_bytes >= SURVEY_BYTES;
    uint64_t bytes;
    const int err = mode == GC_COLLECT
                        ? pfs_volume_prune(vol, of->branch, &bytes)
                        : pfs_volume_prune_estimate(vol, of->branch, roughly, &bytes);

    of->reclaimed_bytes =
        mode == GC_COLLECT ? of->reclaimed_bytes + bytes : pfs_max64(of->reclaimed_bytes, bytes);
    if (err == PFS_EBUSY)
        pfs_log_warn("volume", "the unread pages of deleted branch %u stay for now: %s", of->branch,
                     pfs_err_message());
    return err && err != PFS_EBUSY ? pfs_context(err, "branch (nameless)") : 0;
}

/* Damage is reported after the other branches were collected: `why` gets the first message. A
 * branch that was deleted meanwhile is no error. */
static int defer_damage(int err, char *why, size_t why_bytes)
{
    if (err == PFS_ECORRUPT && !*why)
        snprintf(why, why_bytes, "%s", pfs_err_message());
    return err == PFS_ECORRUPT || err == PFS_ENOENT ? 0 : err;
}

static int gc_volume(struct pfs_volume *vol, enum gc_mode mode, pfs_gc_cb *cb, void *ctx)
{
    const bool dry_run = mode != GC_COLLECT;
    const struct pfs_catalog *c;
    struct gc_progress progress = {.began_ns = pfs_mono_ns()};
    struct pfs_gc_branch *results = NULL;
    unsigned n_results = 0;
    char why[512] = "";
    int err = 0;

    if (!vol->role->writes && mode != GC_DRY_RUN)
        return pfs_fail(PFS_EROFS, "%s is open read-only",
                        pfs_volume_dir_path(vol->config.volume_dir));
    if (!dry_run)
        pfs_volume_expire(vol, false, NULL, NULL);
    c = pfs_volume_catalog(vol);
    for (unsigned i = 0; i < c->n_branches && !err; i++) {
        if (!c->branches[i].made)
            continue;
        progress.name = *c->branches[i].name ? c->branches[i].name : "(nameless)";
        progress.number = i + 1;
        progress.count = c->n_branches;
        report(&progress, 0, 1);
        err = pfs_array_grow(&results, n_results, 1, sizeof(*results));
        if (!err)
            err = gc_branch(vol, c, &c->branches[i], mode, &progress, &results[n_results]);
        n_results += !err;
        err = defer_damage(err, why, sizeof(why));
    }
    /* Only now have the horizons of all descendants moved. */
    pfs_waiting_set_work(progress.began_ns, "gc of what deleted branches keep for their children");
    for (unsigned i = n_results; i-- > 0 && !err;)
        if (!*results[i].name)
            err = defer_damage(prune_branch(vol, mode, &results[i]), why, sizeof(why));
    for (unsigned i = 0; i < n_results && cb; i++)
        cb(ctx, &results[i]);
    free(results);
    pfs_waiting_set_work(0, "");
    if (!err && *why)
        err = pfs_fail(PFS_ECORRUPT, "%s", why);
    pfs_volume_catalog_put(vol, c);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    if (!dry_run) /* it may have been used up, and the disk may soon be full again */
        pfs_reserve_make(pfs_volume_dir_reserve(vol->config.volume_dir), vol->io);
    return err ? pfs_fail(err, "%s", why) : 0;
}

int pfs_volume_gc(struct pfs_volume *vol, bool dry_run, pfs_gc_cb *cb, void *ctx)
{
    return gc_volume(vol, dry_run ? GC_DRY_RUN : GC_COLLECT, cb, ctx);
}

int pfs_volume_gc_survey(struct pfs_volume *vol, pfs_gc_cb *cb, void *ctx)
{
    return gc_volume(vol, GC_SURVEY, cb, ctx);
}

/* --- in the background ------------------------------------------------------------------------ */

/* When time alone can move a horizon that was just set: when the next mark leaves the window. */
static uint64_t movable_at(struct pfs_volume *vol, struct pfs_store *store, const struct want *want)
{
    const pfs_lsn horizon = pfs_store_horizon(store);
    struct pfs_time_mark next;
    uint64_t ns = SLEEP_MAX_NS;
    int err;

    if (horizon < want->horizon) /* readers elsewhere hold it back */
        return 0;
    if (want->window_ns == 0 || horizon == pfs_store_head(store))
        return PFS_NEVER;
    err = pfs_marks_corrected_after(store, horizon, &next);
    if (!err) {
        const uint64_t begin_ns = pfs_volume_time_before(vol, want->window_ns);

        ns = pfs_min64(ns, next.time_ns - pfs_min64(next.time_ns, begin_ns));
    }
    return err && err != PFS_ENOENT ? 0 : pfs_mono_ns() + ns;
}

/* Report it if a branch's budget has cut its history short of its retention, and return whether it
 * has. Only a branch with a size has a budget: any other limit is what its owner has asked for. */
static bool report_short_history(struct pfs_volume *vol, const struct pfs_catalog *c,
                                 const struct pfs_branch_ref *ref, struct pfs_store *store)
{
    const pfs_lsn horizon = pfs_store_horizon(store);
    const uint64_t now = pfs_volume_now(vol);
    struct pfs_time_mark oldest;
    uint64_t ns, bytes, kept_ns;
    bool is_spent;

    window_of(c, ref, &ns, &bytes);
    is_spent = ref->capacity_bytes && bytes && pfs_store_head(store) - horizon >= bytes;
    if (!*ref->name || horizon <= ref->start || !(is_spent || ref->quota_trims) ||
        pfs_marks_corrected_at_lsn(store, horizon, &oldest))
        return false;
    kept_ns = now - pfs_min64(now, oldest.time_ns);
    if (kept_ns >= ns - ns / 16) /* marks are coarse */
        return false;
    pfs_problem_set(vol->io->problems, PFS_PROBLEM_HISTORY, vol, 0,
                    "branch %s has room for only %s of history, but its retention is %s", ref->name,
                    pfs_duration_print(kept_ns - kept_ns % PFS_NS_PER_S).s,
                    pfs_duration_print(ns).s);
    return true;
}

/* *is_short is set if its history is cut short. */
static uint64_t move_horizon(struct pfs_volume *vol, const struct pfs_catalog *c,
                             const struct pfs_branch_ref *ref, bool *is_short)
{
    struct pfs_branch_entry *entry = pfs_entry_peek(vol, ref->id);
    uint64_t next_ns = 0;
    struct want want;

    if (!entry)
        return PFS_NEVER;
    if (find_horizon(vol, c, ref, entry->store, &want) || pfs_rule_apply(vol, entry, want.horizon))
        pfs_log_warn("volume", "branch %s: the horizon can't be moved: %s", ref->name,
                     pfs_err_message());
    else
        next_ns = movable_at(vol, entry->store, &want);
    if (report_short_history(vol, c, ref, entry->store)) {
        *is_short = true;
        next_ns = 0; /* time alone ends that */
    }
    pfs_entry_put(vol, entry);
    return next_ns;
}

/* Advance the horizons of open branches. Their compactors do the rest. */
uint64_t pfs_volume_move_horizons(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    uint64_t next_ns = PFS_NEVER;
    bool is_short = false;

    for (unsigned i = 0; i < c->n_branches; i++) {
        pfs_epoch_begin();
        next_ns = pfs_min64(next_ns, move_horizon(vol, c, &c->branches[i], &is_short));
        pfs_epoch_end();
    }
    if (!is_short)
        pfs_problem_clear(vol->io->problems, PFS_PROBLEM_HISTORY, vol);
    pfs_volume_catalog_put(vol, c);
    return next_ns;
}

int pfs_volume_horizon(struct pfs_volume *vol, uint32_t id, pfs_lsn *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    struct pfs_branch_entry *entry;
    pfs_lsn limit = PFS_LSN_MAX;
    int err = ref ? 0 : pfs_fail(PFS_ENOENT, "the volume has no branch with number %u", id);

    *out = PFS_LSN_MAX;
    pfs_epoch_begin();
    while (!err && ref) {
        pfs_lsn horizon = ref->fork;

        if (ref->made && pfs_branch_archive_record(vol, ref)) {
            horizon = ref->archived.horizon;
        } else if (ref->made) {
            err = pfs_entry_acquire(vol, ref->id, &entry);
            if (err)
                break;
            horizon = pfs_store_horizon(entry->store);
            pfs_entry_put(vol, entry);
        }
        if (horizon > limit && horizon > ref->start) /* below that, only the fork is kept */
            break;
        *out = pfs_min64(horizon, limit);
        if (!ref->parent || horizon > ref->start)
            break;
        *out = limit = pfs_min64(limit, ref->fork);
        ref = pfs_catalog_branch(c, ref->parent);
    }
    pfs_epoch_end();
    pfs_volume_catalog_put(vol, c);
    return err;
}

int pfs_volume_set_retention(struct pfs_volume *vol, uint64_t retention_ns,
                             uint64_t retention_bytes)
{
    struct pfs_catalog draft;
    int err = pfs_volume_edit(vol, &draft);

    if (err)
        return err;
    draft.retention_ns = retention_ns;
    draft.retention_bytes = retention_bytes;
    return pfs_volume_finish(vol, &draft, 0);
}
