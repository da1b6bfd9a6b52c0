/* Computes and applies retention: how far back history is kept. The retention window is given in
 * time and in bytes, for the volume or for a branch.
 *
 * If a branch has replaced another (restore, promote), its earlier history is in that predecessor.
 * The predecessor keeps history as far as the successor's window reaches below the fork, even if
 * the predecessor has no name any more. Below the *horizon*, the LSN at which the window begins, a
 * branch keeps only the states that a snapshot, a fork or a reader needs. */
#include "fs/volume/retention/retention.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/log.h"
#include "base/problems.h"
#include "base/timetext.h"
#include "fs/store/marks/marks.h"
#include "fs/volume/volume_impl.h"

#define SLEEP_MAX_NS (3600 * PFS_NS_PER_S) /* the clock may be set, or the machine suspended */

/* A search for the horizon of one store. */
struct search {
    struct pfs_volume *vol;
    const struct pfs_catalog *c;
    struct pfs_store *store;
    const struct pfs_short_window *shorter; /* or NULL */
    struct pfs_wanted_horizon *want;
};

__attribute__((format(printf, 2, 3))) static void say(struct pfs_wanted_horizon *w, const char *fmt,
                                                      ...)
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

static bool has_own_window(const struct pfs_branch_ref *ref)
{
    return ref->retention_ns || ref->retention_bytes;
}

static bool is_strict(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    return c->retention_is_strict || has_own_window(ref);
}

bool pfs_short_window_applies(const struct pfs_short_window *window, const struct pfs_catalog *c,
                              const struct pfs_branch_ref *ref)
{
    if (!window || !*ref->name || (window->at_quota && window->at_quota != ref->id))
        return false;
    if (!window->of_production && pfs_limits_class(c, ref) == PFS_CLASS_PRODUCTION)
        return false;
    return !is_strict(c, ref) || (window->at_quota && ref->quota_trims);
}

static void window_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref, uint64_t *ns,
                      uint64_t *bytes)
{
    const bool own = has_own_window(ref);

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

/* Find where the history since a time begins in a store that is seen up to `limit`. The time 0
 * stands for no history. */
static int history_begin(const struct search *s, uint64_t time_ns, pfs_lsn limit, pfs_lsn *out)
{
    int err;

    *out = limit;
    err = time_ns ? pfs_marks_lsn_to_keep(s->store, time_ns, out) : 0;
    if (err == PFS_ENOENT) /* everything is younger */
        *out = 0;
    return err == PFS_ENOENT ? 0 : err;
}

/* Find where the window of branch `of` begins in the store, which it sees up to `limit`. */
static int window_begin(const struct search *s, const struct pfs_branch_ref *of, pfs_lsn limit,
                        pfs_lsn *out)
{
    pfs_lsn by_time = 0, by_bytes = 0, by_space = 0;
    uint64_t ns, bytes;
    int err = 0;

    window_of(s->c, of, &ns, &bytes);
    if (bytes) {
        const pfs_lsn head = head_of(s->vol, of);

        by_bytes = head > bytes ? head - bytes : 0;
    }
    if (ns || !bytes) /* otherwise only the size counts, not the age */
        err = history_begin(s, ns ? pfs_max64(pfs_volume_time_before(s->vol, ns), 1) : 0, limit,
                            &by_time);
    if (!err && pfs_short_window_applies(s->shorter, s->c, of))
        err = history_begin(s, s->shorter->begin_ns, limit, &by_space);
    *out = pfs_max64(pfs_max64(by_time, by_bytes), by_space);
    return err;
}

/* The horizon is where the window of this branch begins. */
static void choose_window(const struct search *s, const struct pfs_branch_ref *of)
{
    struct pfs_wanted_horizon *want = s->want;
    uint64_t ns, bytes;

    window_of(s->c, of, &ns, &bytes);
    want->window_ns = ns;
    if (pfs_short_window_applies(s->shorter, s->c, of)) {
        say(want, "shortest window of %s", of->name);
        return;
    }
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
static int claims_of_successors(const struct search *s, const struct pfs_branch_ref *of,
                                pfs_lsn limit)
{
    const struct pfs_branch_uses uses = pfs_catalog_uses(s->c, of->id);
    const struct pfs_branch_ref *end = s->c->branches + s->c->n_branches;
    struct pfs_wanted_horizon *want = s->want;
    unsigned left = uses.children - uses.forks;
    int err = 0;

    for (const struct pfs_branch_ref *ref = of + 1; left > 0 && ref < end && !err; ref++) {
        pfs_lsn fork = ref->fork < limit ? ref->fork : limit, begin = fork;

        if (ref->parent != of->id || !ref->succeeds)
            continue;
        left--;
        if (*ref->name)
            err = window_begin(s, ref, fork, &begin);
        if (!err && begin < fork && begin < want->horizon) {
            want->horizon = begin;
            want->why[0] = '\0';
            want->full = false;
            choose_window(s, ref);
        }
        if (!err)
            err = claims_of_successors(s, ref, fork);
    }
    return err;
}

int pfs_horizon_find(struct pfs_volume *vol, const struct pfs_catalog *c,
                     const struct pfs_branch_entry *entry, const struct pfs_short_window *shorter,
                     struct pfs_wanted_horizon *want)
{
    const struct search s = {vol, c, entry->store, shorter, want};
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, entry->id);
    pfs_lsn head = pfs_store_head(s.store), begin = head;
    int err = 0;

    *want = (struct pfs_wanted_horizon){.horizon = head};
    if (*ref->name) {
        err = window_begin(&s, ref, head, &begin);
        if (!err && begin < head)
            want->horizon = begin;
        choose_window(&s, ref);
    } else {
        say(want, "deleted");
        if (pfs_store_horizon(s.store) == head) /* no window can bring it back */
            return 0;
    }
    return err ? err : claims_of_successors(&s, ref, PFS_LSN_MAX);
}

/* --- states kept below the horizon ------------------------------------------------------------ */

void pfs_horizon_explain(struct pfs_volume *vol, const struct pfs_catalog *c, uint32_t id,
                         const struct pfs_retain *rule, struct pfs_wanted_horizon *want)
{
    unsigned readers = 0;
    pfs_lsn lsn;

    if (rule->horizon < want->horizon)
        say(want, ", states that other machines read");
    want->horizon = rule->horizon;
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

/* --- in the background ------------------------------------------------------------------------ */

/* When time alone can move a horizon that was just set: when the next mark leaves the window. */
static uint64_t movable_at(struct pfs_volume *vol, struct pfs_store *store,
                           const struct pfs_wanted_horizon *want)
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

/* Report it if a branch's history is shorter than its retention for lack of space, and return
 * whether it is. A limit in bytes counts only for a branch with a capacity: any other limit is what
 * its owner has asked for. */
static bool report_short_history(struct pfs_volume *vol, const struct pfs_catalog *c,
                                 const struct pfs_branch_ref *ref, struct pfs_store *store)
{
    const pfs_lsn horizon = pfs_store_horizon(store);
    const uint64_t now = pfs_volume_now(vol);
    struct pfs_time_mark oldest;
    uint64_t ns, bytes, kept_ns;
    bool is_spent, is_trimmed;

    window_of(c, ref, &ns, &bytes);
    is_spent = ref->capacity_bytes && bytes && pfs_store_head(store) - horizon >= bytes;
    is_trimmed = ref->quota_trims ||
                 (!is_strict(c, ref) && c->trimmed_ns && now - pfs_min64(now, c->trimmed_ns) < ns);
    if (!*ref->name || horizon <= ref->start || !(is_spent || is_trimmed) ||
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
    struct pfs_wanted_horizon want;

    if (!entry)
        return PFS_NEVER;
    if (pfs_horizon_find(vol, c, entry, NULL, &want) || pfs_rule_apply(vol, entry, want.horizon))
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

/* Advance the horizons of open branches. The reclaiming task does the rest (reclaim.h). */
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
    draft.retention_is_strict = true;
    return pfs_volume_finish(vol, &draft, 0);
}
