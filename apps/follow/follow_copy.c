/* Copies the source server's data into the follower's branch, for the first time or for a resync. A
 * later copy stores only what differs, unless the source may be another cluster by now. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "apps/follow/follow_server.h"
#include "apps/follow/slot_wait.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "base/remove_tree.h"
#include "fs/api/follower_report.h"
#include "fs/volume/catalog/catalog.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/copy/temp_lifecycle.h"
#include "pg/logical/subscriber.h"
#include "pg/policy/follower_gaps.h"
#include "pg/policy/import_source.h"

/* Transactions are found by number only in a branch's current cluster. */
static int keep_old_cluster(const struct pfs_follow *f)
{
    const uint64_t now_ns = pfs_wall_ns();
    struct pfs_path name = pfs_path("%s-%.19s", f->branch.s, pfs_time(now_ns).s);
    int err;

    for (char *at = name.s; (at = strchr(at, ':'));)
        *at = '-';
    err = pfs_temp_send(
        f->place.volume,
        pfs_temp_request(name.s, f->branch.s, PFS_FOR_KEPT, now_ns + PFS_RETENTION_NS_DEFAULT),
        NULL);
    if (!err)
        pfs_notice("for a week, `pagefs pg log %s` lists the transactions so far",
                   pfs_shell_word(name.s).s);
    return err == PFS_EEXIST ? 0 : err;
}

static int source_time(struct pfs_pg_session *s, uint64_t *ns)
{
    char text[32];
    const int err = pfs_pg_sql(s, "select (extract(epoch from clock_timestamp()) * 1e6)::int8",
                               NULL, text, sizeof(text));

    *ns = strtoull(text, NULL, 10) * 1000;
    return err;
}

/* --- logical ---------------------------------------------------------------------------------- */

struct start {
    const struct pfs_follow *f;
    struct pfs_slot_wait wait;
    bool is_waiting;
    struct pfs_follow_report report; /* from before the copy */
};

/* If the agent makes this copy, nobody reads its notices. */
static void report_wait(const struct start *start)
{
    struct pfs_follow_report report = start->report;

    if (!report.is_copying || report.pid != (uint64_t)getpid())
        return;
    if (*start->wait.text.s)
        PFS_SET_TEXT(report.problem,
                     pfs_path("%s, but %s", start->report.problem, start->wait.text.s).s);
    report.checked_ns = pfs_wall_ns();
    pfs_follow_report_write(start->f->place.volume, &report);
}

static void watch_start(void *ctx)
{
    struct start *start = ctx;

    if (!start->is_waiting)
        return;
    pfs_slot_wait_poll(&start->wait);
    report_wait(start);
}

static int start_over(struct start *start, struct pfs_subscriber *s, uint64_t as_of_ns)
{
    start->report = pfs_follow_report_read(start->f->place.volume);
    start->is_waiting = true;
    const int err = pfs_subscriber_start_over(s, as_of_ns);

    start->is_waiting = false;
    pfs_slot_wait_end(&start->wait);
    report_wait(start);
    return err;
}

/* Fill the database of a running server from a new slot. */
static int subscribe(const struct pfs_follow *f, const struct pfs_pg_cluster *c,
                     struct pfs_pg_session *source, uint64_t as_of_ns)
{
    struct pfs_logical_scope scope = pfs_follow_scope(f, c);
    struct start start = {.f = f, .wait = {.scope = &scope}};
    struct pfs_subscriber *s;
    int err;

    scope.tick = watch_start;
    scope.ctx = &start;
    err = pfs_subscriber_open(&scope, source, f->server_dir.s, PFS_FOLLOWER_PORT, &s);
    if (!err)
        err = pfs_subscriber_adopt(s, "");
    if (!err && f->settings.event_trigger)
        err = pfs_subscriber_add_triggers(source, scope.name);
    if (!err)
        err = start_over(&start, s, as_of_ns);
    if (!err)
        err = pfs_subscriber_fill(s);
    pfs_subscriber_close(&s);
    pfs_pg_sql_on_wait(source, NULL, NULL);
    if (!err && pfs_pg_gaps_read(c->data, PFS_PG_GAPS_ALL).n)
        pfs_notice("warning: the follower may differ from the source in %s",
                   pfs_pg_gaps_read(c->data, PFS_PG_GAPS_ALL).text);
    return err;
}

static int fill_new_cluster(const struct pfs_pg_import *im)
{
    return subscribe(im->fill_ctx, &im->transfer.to, im->conn, 0);
}

/* The cluster stays the same, so its XIDs do, and earlier mistakes can still be undone. */
static int merge_into_cluster(const struct pfs_follow *f, struct pfs_pg_session *source,
                              uint64_t as_of_ns)
{
    struct pfs_follow_server server = {0};
    int err = pfs_follow_server_run(f, &server);

    if (!err)
        err = subscribe(f, &server.cluster, source, as_of_ns);
    pfs_follow_server_stop(&server, SIGINT);
    return err;
}

/* Only a new cluster gets these. */
static bool has_large_objects(struct pfs_pg_session *source)
{
    return pfs_pg_sql_runf(source, "select from pg_largeobject_metadata limit 1") ||
           pfs_pg_sql_rows(source) > 0;
}

/* --- physical --------------------------------------------------------------------------------- */

static int patch_from(const struct pfs_follow *f, struct pfs_pg_import im, const char *root)
{
    const struct pfs_path data = pfs_path("%s/data", root);

    assert(im.replaces);
    im.restore = pfs_pg_import_patch;
    im.backup = data.s;
    return pfs_pg_import_copy(&im, f->root.s);
}

/* The backup may take half of the free space. */
static bool can_stage(const struct pfs_follow *f, const struct pfs_pg_cluster *owner)
{
    struct statvfs disk;
    char used_kib[64];

    return statvfs(f->state.s, &disk) == 0 &&
           pfs_pg_tool_last_line(owner, PFS_ARGS("rsync", "--version"), used_kib,
                                 sizeof(used_kib)) &&
           pfs_pg_tool_last_line(owner, PFS_ARGS("du", "-skL", "--apparent-size", f->data.s),
                                 used_kib, sizeof(used_kib)) &&
           strtoull(used_kib, NULL, 10) * 1024 < (uint64_t)disk.f_bavail * disk.f_frsize / 2;
}

static int take_backup(struct pfs_follow *f, struct pfs_pg_import *im, bool is_same_cluster)
{
    const struct pfs_path staging = pfs_path("%s/backup", f->state.s);
    int err = pfs_subscriber_drop_slot(im->conn, f->settings.name);

    if (err || (err = pfs_follow_keep_slot(f, im->conn, &(struct pfs_follow_slot){0})))
        return err;
    pfs_wal_spool_stop(&f->spool);
    if (pfs_wal_spool_start(&im->from, f->settings.source, pfs_path("%s/wal", f->state.s).s,
                            &f->spool)) {
        pfs_notice("warning: no WAL is received during the copy: %s", pfs_err_message());
        pfs_wal_spool_stop(&f->spool);
    }
    (void)!pfs_remove_tree(staging.s);
    if (!is_same_cluster || !can_stage(f, &im->from))
        return pfs_pg_import_copy(im, f->root.s);
    if (!(err = pfs_pg_import_copy(im, staging.s)))
        err = patch_from(f, *im, staging.s);
    (void)!pfs_remove_tree(staging.s);
    return err;
}

/* Continue from the follower's own state at the fork. Errors: PFS_ERANGE that isn't kept. */
static int go_back(const struct pfs_follow *f, const struct pfs_pg_import *im, pfs_lsn fork)
{
    const struct pfs_path point = pfs_path("%s@pg:%s", f->branch.s, pfs_lsn_print(fork).s);
    const struct pfs_temp_name name = pfs_temp_name(PFS_FOR_SCRATCH);
    const uint64_t expires_ns = pfs_wall_ns() + PFS_RETENTION_NS_DEFAULT;
    int err = pfs_temp_send(f->place.volume,
                            pfs_temp_request(name.s, point.s, PFS_FOR_SCRATCH, expires_ns), NULL);

    if (err)
        return err;
    pfs_notice("going back to %s", point.s);
    err = patch_from(f, *im, pfs_path("%s/branches/%s", f->place.mount, name.s).s);
    pfs_temp_retire(f->place.volume, name.s);
    return err;
}

/* --- all kinds -------------------------------------------------------------------------------- */

static int replace_cluster(struct pfs_follow *f, const struct pfs_follow_options *o,
                           struct pfs_pg_import im)
{
    struct pfs_follow_mark mark = {f->branch_id, f->kind == PFS_FOLLOW_LOGICAL, .as_of_ns = 1};
    int err = pfs_pg_remove_tree_as_owner(&im.from, pfs_path("%s/trial", im.private_dir).s);

    /* From here on the old cluster doesn't match the slot, so it must never follow again. */
    if (err || (im.replaces && (err = pfs_follow_unmark(f))))
        return err;
    if (mark.is_logical && (err = source_time(im.conn, &mark.since_ns)))
        return err;
    const struct pfs_path text = pfs_follow_mark_print(&mark);

    im.mark = text.s;
    im.fill = fill_new_cluster;
    im.fill_ctx = f;
    im.settings = &f->settings.set;
    im.excluded_extensions = f->settings.excluded_extensions;
    im.max_rate = f->settings.max_rate || !o->is_automatic ? f->settings.max_rate : PFS_FOLLOW_RATE;
    if (f->kind != PFS_FOLLOW_STREAMING)
        return pfs_pg_import_copy(&im, f->root.s);
    if (o->fork && (err = go_back(f, &im, o->fork)) != PFS_ERANGE)
        return err;
    return take_backup(f, &im, im.replaces && !o->source);
}

int pfs_follow_copy(struct pfs_follow *f, const struct pfs_follow_options *o,
                    const struct pfs_pg_import *im)
{
    struct pfs_follow_mark old;
    int err = pfs_pg_source_mark(f->data.s, PFS_PG_FOLLOWER_MARK, &old);

    if (err || (old.branch && (err = keep_old_cluster(f))))
        return err;
    if (old.is_logical && old.branch == f->branch_id && !o->source &&
        (o->is_automatic || !has_large_objects(im->conn)))
        return merge_into_cluster(f, im->conn, old.as_of_ns);
    return replace_cluster(f, o, *im);
}
