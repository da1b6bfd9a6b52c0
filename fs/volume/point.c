/* Parses what a user writes for a point in history. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/log.h"
#include "base/timetext.h"
#include "fs/store/marks/marks.h"
#include "fs/volume/volume_impl.h"

#define FORMS                                                                                      \
    "a point is a branch, a snapshot, or BRANCH@ with an LSN (main@0/16B3748), a time "            \
    "(main@2026-11-23T10:00:00Z), a while ago (main@-5min), an LSN of Postgres "                   \
    "(main@pg:0/3000148), a transaction (main@xid:7421, main@before-xid:7421) or a restore "       \
    "point (main@restore-point:NAME)"

struct pfs_point pfs_point_of_snapshot(const struct pfs_snapshot_ref *snapshot)
{
    return (struct pfs_point){.branch = snapshot->branch,
                              .lsn = snapshot->lsn,
                              .exact = true,
                              .forever = true,
                              .cut = snapshot->cut};
}

static int resolve_name(const struct pfs_catalog *c, const char *name, struct pfs_point *out)
{
    const struct pfs_branch_ref *branch = pfs_catalog_find_branch(c, name);
    const struct pfs_snapshot_ref *snapshot = pfs_catalog_find_snapshot(c, name);

    if (!*name)
        return pfs_fail(PFS_EINVAL, "the point is empty; " FORMS);
    if (branch)
        *out = (struct pfs_point){.branch = branch->id, .lsn = PFS_LSN_MAX, .exact = true};
    else if (snapshot)
        *out = pfs_point_of_snapshot(snapshot);
    else
        return pfs_catalog_no_name(c, PFS_REF_ANY, name);
    return 0;
}

/* Find the branch that is named before the '@'. Without a name, it is the default branch. */
static int resolve_branch(const struct pfs_catalog *c, const char *text, size_t len,
                          const struct pfs_branch_ref **out)
{
    char name[PFS_REF_NAME_MAX + 1];

    if (len == 0) {
        *out = pfs_catalog_branch(c, c->default_branch);
        return 0;
    }
    if (len >= sizeof(name))
        return pfs_fail(PFS_ENAMETOOLONG, "a branch's name can have at most %d bytes",
                        PFS_REF_NAME_MAX);
    memcpy(name, text, len);
    name[len] = '\0';
    if (pfs_catalog_find_snapshot(c, name))
        return pfs_fail(PFS_EINVAL, "'%s' is a snapshot, a single state: name it without '@...'",
                        name);
    return pfs_catalog_get_branch(c, name, out);
}

/* Resolve an LSN of a branch. It must be readable, and is rounded down to the end of a record. */
static int resolve_lsn(struct pfs_volume *vol, const struct pfs_branch_ref *branch, pfs_lsn lsn,
                       struct pfs_point *out)
{
    struct pfs_pin *pin;
    int err = pfs_pin_acquire(vol, branch->id, pfs_min64(lsn, PFS_LSN_MAX - 1), &pin);

    if (err)
        return err;
    *out = (struct pfs_point){.branch = branch->id, .forever = true};
    err = pfs_store_round(pin->entry->store, pin->lsn, &out->lsn);
    out->exact = out->lsn == lsn;
    pfs_pin_drop(vol, pin);
    if (!err && out->lsn <= PFS_LSN_FIRST)
        err = pfs_fail(PFS_ERANGE, "at LSN %s there was nothing yet", pfs_lsn_print(lsn).s);
    return err;
}

/* Search the application's files in the history up to `last`. found->lsn is 0 if they tell nothing;
 * otherwise *out becomes that state. */
static int find_target(struct pfs_volume *vol, const struct pfs_branch_ref *branch, pfs_lsn last,
                       const struct pfs_target *target, struct pfs_target_found *found,
                       struct pfs_point *out)
{
    struct pfs_history h = {.volume = vol, .branch = branch->id, .last = last};
    int err;

    *found = (struct pfs_target_found){0};
    if (!vol->config.find_target)
        return 0;
    err = pfs_volume_horizon(vol, branch->id, &h.first);
    h.first = pfs_max64(h.first, PFS_LSN_FIRST);
    if (err || h.first > last || (target->kind == PFS_TARGET_TIME && h.first > target->near))
        return err; /* only a snapshot keeps that state */
    pfs_epoch_pause();
    err = vol->config.find_target(&h, target, found);
    pfs_epoch_resume();
    if (err) /* it may be one that a failover has replaced */
        return pfs_because(PFS_REASON_OTHER_NAMES, branch->name,
                           pfs_context(err, "branch '%s'", branch->name));
    if (found->lsn)
        err = resolve_lsn(vol, branch, found->lsn, out);
    out->approximate = found->approximate;
    out->cut = found->cut;
    out->cut_pg_lsn = found->pg_lsn;
    return err;
}

/* --- by time ---------------------------------------------------------------------------------- */

static int before_all(struct pfs_volume *vol, struct pfs_store *store,
                      const struct pfs_branch_ref *branch, uint64_t ns,
                      const struct pfs_time_mark *first)
{
    struct pfs_time_mark at;
    pfs_lsn begins;
    int err;

    if (first->lsn == 0)
        return pfs_fail(PFS_ERANGE, "branch '%s' has no recorded times yet", branch->name);
    err = pfs_volume_horizon(vol, branch->id, &begins);
    if (err)
        return err;
    begins = pfs_max64(begins, first->before);
    if ((begins == first->before || pfs_marks_corrected_at_lsn(store, begins, &at)) &&
        pfs_marks_corrected_at_lsn(store, first->lsn, &at))
        at = *first;
    return pfs_fail(PFS_ERANGE,
                    "branch '%s' didn't exist at %s, or that state is no longer kept: its history "
                    "begins at LSN %s (%s)",
                    branch->name, pfs_time_print(ns).s, pfs_lsn_print(begins).s,
                    pfs_time_print(at.time_ns).s);
}

/* A branch may be created from an older state of its parent. What the parent wrote between that
 * state and the creation isn't part of the branch's past, so the branch has nothing from that
 * time. */
static int check_gap(struct pfs_volume *vol, const struct pfs_branch_ref *branch, uint64_t ns)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *parent = pfs_catalog_branch(c, branch->parent);
    const char *name = parent ? parent->name : "";
    const struct pfs_time_str at = pfs_time_print(ns);
    struct pfs_time_mark mark;
    struct pfs_store *store;
    pfs_lsn lsn;
    int err = 0;

    if (parent && ns < branch->created_ns && vol->role->open_marks(vol, parent, &store) == 0) {
        if (pfs_marks_lsn_of_time(store, ns, &lsn, &mark) == 0 &&
            pfs_marks_at_lsn(store, lsn, &mark) == 0 && mark.lsn > branch->fork)
            err = pfs_fail(PFS_ERANGE,
                           "branch '%s' was made at %s from an older state, so it has no state of "
                           "%s; that state is %s%s%s%s",
                           branch->name, pfs_time_print(branch->created_ns).s, at.s,
                           *name ? "in the past of another branch: " : "deleted", name,
                           *name ? "@" : "", *name ? at.s : "");
        pfs_volume_put(vol, store);
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* Before a fail-over a branch was a standby, which lagged. What was acknowledged then is in the
 * branch that it has replaced. Follow these back to the one that had the name at that time. */
static int primary_at(struct pfs_volume *vol, uint64_t ns, struct pfs_branch_ref *branch)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = branch;
    int err = 0;

    while (ref && ref->replaced && ns < ref->replaced_ns)
        ref = pfs_catalog_branch(c, ref->replaced);
    if (!ref || !*ref->name)
        err = pfs_fail(PFS_ERANGE,
                       "the state of '%s' at %s is no longer kept: it was in a branch that a "
                       "fail-over has replaced, and that was deleted",
                       branch->name, pfs_time_print(ns).s);
    else if (ref != branch)
        *branch = *ref;
    pfs_volume_catalog_put(vol, c);
    return err;
}

static bool is_of_later_epoch(const struct pfs_time_mark *mark, uint64_t epoch_lsn)
{
    return mark->epoch_lsn > epoch_lsn;
}

/* The application has noted times as the clock showed them. Put the target's time, which is a right
 * one if is_right, in these terms, and find the last state before the clock was next set. */
static int as_shown(struct pfs_store *store, bool is_right, struct pfs_target *target,
                    pfs_lsn *last)
{
    struct pfs_time_mark shown, right, newest;
    int err;

    *last = pfs_store_head(store);
    if ((err = pfs_marks_at_lsn(store, target->near, &shown)) ||
        (err = pfs_marks_corrected_at_lsn(store, target->near, &right)) ||
        (err = pfs_marks_at_lsn(store, *last, &newest)))
        return err;
    target->before = shown.before;
    if (is_right)
        target->value += shown.time_ns - right.time_ns;
    if (!is_of_later_epoch(&newest, shown.epoch_lsn))
        return 0;
    err = pfs_marks_search(store, shown.lsn, is_of_later_epoch, shown.epoch_lsn, &newest);
    *last = pfs_max64(newest.before, target->near);
    return err;
}

/* is_now: all that has arrived is meant, even if the branch follows a source that is further on. */
static int resolve_time(struct pfs_volume *vol, const struct pfs_branch_ref *named, uint64_t ns,
                        bool is_now, struct pfs_point *out)
{
    struct pfs_branch_ref then = *named, *branch = &then;
    struct pfs_target target = {.kind = PFS_TARGET_TIME, .value = ns};
    struct pfs_target_found found = {0};
    struct pfs_time_mark first;
    struct pfs_store *store;
    struct pfs_error why;
    pfs_lsn last = 0, head;
    bool is_right;
    int err, source_err;

    if (ns > pfs_wall_ns())
        return pfs_fail(PFS_ERANGE, "%s lies in the future", pfs_time_print(ns).s);
    err = primary_at(vol, ns, branch);
    if (!err)
        err = vol->role->open_marks(vol, branch, &store);
    if (err)
        return err;
    err = pfs_marks_lsn_of_time(store, ns, &target.near, &first);
    is_right = err != PFS_ENOENT;
    if (!is_right) /* maybe a wrong clock showed it */
        err = pfs_marks_lsn_as_shown(store, ns, &target.near, &first);
    if (!err)
        err = as_shown(store, is_right, &target, &last);
    if (err == PFS_ENOENT)
        err = before_all(vol, store, branch, ns, &first);
    head = pfs_store_head(store);
    pfs_volume_put(vol, store);
    if (err && err != PFS_ERANGE)
        return err;
    if (!err && target.near >= branch->fork && (err = check_gap(vol, branch, ns)))
        return err;
    why = pfs_err_save(); /* a follower may have times from before the branch */
    source_err = is_now ? 0
                        : find_target(vol, branch, head,
                                      &(struct pfs_target){PFS_TARGET_SOURCE_TIME, ns,
                                                           .near = err ? 0 : target.near},
                                      &found, out);
    out->exact = true;
    if (source_err || found.lsn)
        return source_err;
    err = err ? pfs_err_restore(err, &why) : resolve_lsn(vol, branch, target.near, out);
    if (!err)
        err = find_target(vol, branch, last, &target, &found, out);
    out->exact = true; /* this is the state at that time */
    return err;
}

static int resolve_ago(struct pfs_volume *vol, const struct pfs_branch_ref *branch,
                       const char *text, struct pfs_point *out)
{
    uint64_t now = pfs_wall_ns(), ago;
    int err = pfs_duration_parse(text, 0, &ago);

    if (!err)
        err = resolve_time(vol, branch, ago < now ? now - ago : 0, ago == 0, out);
    out->forever = false; /* a moment later it means another state */
    return err;
}

/* --- by a place in Postgres' WAL -------------------------------------------------------------- */

static int resolve_target(struct pfs_volume *vol, const struct pfs_branch_ref *branch,
                          struct pfs_target *target, uint64_t *record, struct pfs_point *out)
{
    const bool is_lsn = target->kind == PFS_TARGET_PG_LSN;
    struct pfs_target_found found = {0};
    struct pfs_time_mark last = {0};
    struct pfs_store *store;
    bool is_marked;
    pfs_lsn head;
    int err = vol->role->open_marks(vol, branch, &store);

    if (err)
        return err;
    (void)!pfs_marks_at_lsn(store, pfs_store_head(store), &last);
    err = pfs_marks_lsn_of_pg(store, is_lsn ? target->value : last.pg_lsn, &target->near);
    head = pfs_store_head(store);
    pfs_volume_put(vol, store);
    is_marked = err != PFS_ENOENT;
    if (!err || !is_marked)
        err = find_target(vol, branch, head, target, &found, out);
    *record = found.record;
    if (pfs_target_is_unreadable(err) && is_lsn && is_marked && !target->dir && !target->within) {
        pfs_log_info("volume", "a point is only approximate: %s", pfs_err_message());
        err = resolve_lsn(vol, branch, target->near, out);
        out->approximate = true;
    } else if (!err &&
               !found.lsn) { /* WAL without a cluster: the marks tell how far it was written */
        if (!is_lsn)
            return pfs_fail(PFS_ERANGE, "branch '%s' has no Postgres cluster with its WAL%s%s",
                            branch->name, target->dir ? " in " : "",
                            target->dir ? target->dir : "");
        if (!is_marked || target->dir || target->within)
            return pfs_fail(
                PFS_ERANGE, "branch '%s' has no Postgres WAL up to %s: its pg_wal ends at %s",
                branch->name, pfs_lsn_print(target->value).s, pfs_lsn_print(last.pg_lsn).s);
        err = resolve_lsn(vol, branch, target->near, out);
        out->approximate = true;
    }
    out->exact = true;
    out->forever = target->kind != PFS_TARGET_RESTORE_POINT; /* its name may be used again */
    return err;
}

/* Of the branches that have replaced each other by fail-overs, the first that has the WAL has
 * written it. */
static int resolve_at_primary(struct pfs_volume *vol, const struct pfs_branch_ref *branch,
                              struct pfs_target *target, struct pfs_point *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    uint64_t record, same;
    const int err = resolve_target(vol, branch, target, &record, out);
    struct pfs_point earlier;

    while (!err && !target->within && (branch = pfs_catalog_branch(c, branch->replaced)) &&
           *branch->name && resolve_target(vol, branch, target, &same, &earlier) == 0 &&
           same == record && earlier.approximate <= out->approximate)
        *out = earlier;
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* Whether the text begins with the word for a target; then *value is what follows. */
static bool is_target(const char *text, enum pfs_target_kind *kind, const char **value)
{
    static const char *const words[] = {[PFS_TARGET_PG_LSN] = "pg:",
                                        [PFS_TARGET_XID] = "xid:",
                                        [PFS_TARGET_BEFORE_XID] = "before-xid:",
                                        [PFS_TARGET_RESTORE_POINT] = "restore-point:"};

    for (*kind = PFS_TARGET_PG_LSN; *kind <= PFS_TARGET_RESTORE_POINT; ++*kind) {
        if (strncmp(text, words[*kind], strlen(words[*kind])) == 0) {
            *value = text + strlen(words[*kind]);
            return true;
        }
    }
    return false;
}

/* scope: what stood before the target's word: nothing, a directory, or the LSN of a write. */
static int parse_target(const char *scope, const char *value, struct pfs_target *target)
{
    char *end;

    if (*scope == '/')
        target->dir = scope;
    else if (*scope && pfs_lsn_parse(scope, &target->within))
        return pfs_fail(PFS_EINVAL,
                        "'%s' is not understood; a cluster is named by its directory "
                        "in the branch: main@/data:xid:7421",
                        scope);
    target->name = value;
    if (target->kind == PFS_TARGET_PG_LSN)
        return pfs_lsn_parse(value, &target->value);
    if (target->kind == PFS_TARGET_RESTORE_POINT)
        return 0;
    errno = 0;
    target->value = strtoull(value, &end, 10);
    if (*value < '0' || *value > '9' || *end || errno || (uint32_t)target->value < 3)
        return pfs_fail(PFS_EINVAL,
                        "'%s' is not the number of a transaction, as shown by pg_current_xact_id() "
                        "or the xmin column",
                        value);
    return 0;
}

static int resolve_at(struct pfs_volume *vol, const struct pfs_branch_ref *branch, const char *at,
                      struct pfs_point *out)
{
    const char *colon = strchr(at, ':'), *value;
    struct pfs_target target = {0};
    char why[256], scope[PATH_MAX] = "";
    bool found = is_target(at, &target.kind, &value);
    uint64_t ns;
    pfs_lsn lsn;

    if (!found && colon && (found = is_target(colon + 1, &target.kind, &value)))
        snprintf(scope, sizeof(scope), "%.*s", (int)(colon - at), at);
    if (found) {
        const int err = parse_target(scope, value, &target);

        return err ? err : resolve_at_primary(vol, branch, &target, out);
    }
    if (at[0] == '-')
        return resolve_ago(vol, branch, at + 1, out);
    if (pfs_lsn_parse(at, &lsn) == 0)
        return resolve_lsn(vol, branch, lsn, out);
    if (pfs_time_parse(at, &ns) == 0)
        return resolve_time(vol, branch, ns, false, out);
    if (at[0] < '0' || at[0] > '9')
        return pfs_fail(PFS_EINVAL, "'@%s' is not understood; " FORMS, at);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    return pfs_fail(PFS_EINVAL, "%s; " FORMS, why);
}

int pfs_point_resolve(struct pfs_volume *vol, const char *text, struct pfs_point *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *branch;
    const char *at = strchr(text, '@'), *value;
    enum pfs_target_kind kind;
    pfs_lsn lsn;
    int err;

    if (at && memmem(text, (size_t)(at - text), "://", 3)) { /* a password may precede its '@' */
        err = pfs_fail(PFS_ENOENT, "%s is a URL, and not a branch or a point in history", text);
    } else if (!at) {
        const bool lacks_at =
            *text == '-' || is_target(text, &kind, &value) || pfs_lsn_parse(text, &lsn) == 0;

        err = resolve_name(c, text, out);
        if (err == PFS_ENOENT && lacks_at)
            err = pfs_fail(
                PFS_EINVAL,
                "there is no branch or snapshot '%s'; for a point on the default branch, use '@%s'",
                text, text);
    } else {
        pfs_epoch_begin();
        err = resolve_branch(c, text, (size_t)(at - text), &branch);
        if (!err)
            err = resolve_at(vol, branch, at + 1, out);
        pfs_epoch_end();
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}
