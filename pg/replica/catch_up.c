/* Writes the WAL pages that a standby lacks straight into its pg_wal, which the standby checks
 * whenever streaming fails. A restore_command would copy whole segments, and override the user's
 * own command. The WAL receiver may still be writing, but it writes the same bytes to the same
 * places. */
#include "pg/replica/catch_up.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/proc_files.h"
#include "base/progress.h"
#include "fs/postgres/wal/pg_segments.h"
#include "fs/postgres/wal/pg_wal_reader.h"
#include "pg/cluster/owner.h"
#include "pg/replica/pg_replica.h"
#include "wal/lsn.h"

#define WAL_PAGE 8192
#define POLL_MS  50
#define CHUNK    (32 * WAL_PAGE)
#define IS_DELAYED                                                                                 \
    "waits for recovery_min_apply_delay: reset that, or stop the replica and start it with --set " \
    "recovery_min_apply_delay=0. It then replays all commits, including those that it has held "   \
    "back"

struct catch_up {
    struct pfs_path from, to; /* the primary's pg_wal, and the standby's */
    uint64_t segment_bytes, until_ms;
    struct pfs_pg_control control; /* the primary's */
    uint32_t timeline;             /* the primary's */
    pfs_lsn replayed, received;    /* by the standby, at first; LSNs are those of Postgres */
    pfs_lsn end;                   /* of the primary's last page */
    bool archives;
};

static struct pfs_path segment_at(const struct catch_up *u, pfs_lsn lsn)
{
    return pfs_pg_segment_name(u->timeline, lsn, (uint32_t)u->segment_bytes);
}

static int check_time(const struct catch_up *u)
{
    return pfs_mono_ms() < u->until_ms ? 0 : pfs_fail(PFS_EAGAIN, "the standby is too slow");
}

/* --- files, with the owner's rights ----------------------------------------------------------- */

struct pair {
    int from, to;
};

static void close_pair(const struct pair *p)
{
    if (p->from >= 0)
        close(p->from);
    if (p->to >= 0)
        close(p->to);
}

/* Open a file of the primary, and the standby's of that name and size. Close them in any case. */
static int open_pair(const struct catch_up *u, const char *name, struct pair *p)
{
    int err;

    p->from = open(pfs_path("%s/%s", u->from.s, name).s, O_RDONLY | O_CLOEXEC);
    p->to = -1;
    err = p->from < 0 ? pfs_fail_errno(errno, "pg_wal/%s", name)
                      : pfs_pg_open_as_owner(u->to.s, name, O_RDWR | O_CREAT, &p->to);
    if (!err && ftruncate(p->to, lseek(p->from, 0, SEEK_END)) != 0)
        err = pfs_fail_errno(errno, "pg_wal/%s", name);
    return err;
}

static int each_file(struct catch_up *u, int (*cb)(struct catch_up *u, const char *name))
{
    DIR *dir = opendir(u->from.s);
    const struct dirent *entry;
    int err = 0;

    if (!dir)
        return pfs_fail_errno(errno, "%s", u->from.s);
    for (errno = 0; !err && (entry = readdir(dir)); errno = 0)
        if (strspn(entry->d_name, "0123456789ABCDEF") >= 8)
            err = cb(u, entry->d_name);
    if (!err && errno)
        err = pfs_fail_errno(errno, "%s", u->from.s);
    closedir(dir);
    return err;
}

static int check_in_reach(const struct catch_up *u)
{
    const struct pfs_path name = segment_at(u, u->received - 1);
    bool theirs, ours;
    int err;

    if ((err = pfs_check_exists(u->from.s, name.s, &theirs)) ||
        (err = pfs_check_exists(u->to.s, name.s, &ours)))
        return err;
    return theirs && ours
               ? 0
               : pfs_fail(PFS_EAGAIN, "the standby is too far behind, or on another timeline");
}

/* Records have checksums, times and the place of the one before, so a page tells histories
 * apart. */
static int check_same_history(const struct catch_up *u)
{
    const pfs_lsn page = (u->received - 1) / WAL_PAGE * WAL_PAGE;
    const struct pfs_path name = segment_at(u, page);
    const off_t at = (off_t)(page % u->segment_bytes);
    const size_t len = u->received - page;
    char theirs[WAL_PAGE], ours[WAL_PAGE];
    struct pair p;
    int err = check_in_reach(u);

    if (err)
        return err;
    err = open_pair(u, name.s, &p);
    if (!err && (pread(p.from, theirs, len, at) != (ssize_t)len ||
                 pread(p.to, ours, len, at) != (ssize_t)len))
        err = pfs_fail(PFS_EIO, "pg_wal/%s can't be read", name.s);
    else if (!err && memcmp(theirs, ours, len) != 0)
        err = pfs_fail(PFS_EINVAL, "the standby has WAL that differs from the primary's at %s",
                       pfs_lsn_print(page).s);
    close_pair(&p);
    return err;
}

static bool is_page_at(const unsigned char *page, pfs_lsn lsn)
{
    return memcmp(page + offsetof(struct pfs_pg_page_header, lsn), &lsn, sizeof(lsn)) == 0;
}

/* Copy a file from `at` on. With an LSN, only as far as its pages continue the WAL from there: the
 * rest of a segment is empty, or from an earlier use. */
static int copy_file(const struct catch_up *u, const char *name, off_t at, pfs_lsn *lsn)
{
    static unsigned char chunk[CHUNK];
    struct pair p;
    int err = open_pair(u, name, &p);

    for (ssize_t len = CHUNK; !err && len == CHUNK; at += len) {
        const ssize_t n = pread(p.from, chunk, CHUNK, at);

        for (len = lsn ? 0 : n; lsn && len + WAL_PAGE <= n && is_page_at(chunk + len, *lsn);
             len += WAL_PAGE)
            *lsn += WAL_PAGE;
        errno = n < 0 ? errno : EIO; /* a read that an error has cut short sets none */
        if (n < 0 || (n < CHUNK && at + n != lseek(p.from, 0, SEEK_END)) ||
            pwrite(p.to, chunk, (size_t)len, at) != len)
            err = pfs_fail_errno(errno, "copying pg_wal/%s", name);
        else
            err = check_time(u);
    }
    close_pair(&p);
    return err;
}

/* A segment that ends early may have been switched, so the WAL ends before one without any page. */
static int copy_tail(struct catch_up *u)
{
    int err = check_same_history(u);

    u->end = u->received;
    for (pfs_lsn lsn = u->received / WAL_PAGE * WAL_PAGE; !err;) {
        const pfs_lsn start = lsn - lsn % u->segment_bytes;

        err = copy_file(u, segment_at(u, lsn).s, (off_t)(lsn - start), &lsn);
        if (lsn == start)
            return err == PFS_ENOENT ? 0 : err;
        u->end = lsn;
        lsn = start + u->segment_bytes;
    }
    return err;
}

/* A standby marks each segment that it receives as archived, which would leave gaps. */
static int hand_over_archiving(struct catch_up *u, const char *name)
{
    const struct pfs_path done = pfs_path("archive_status/%s.done", name);
    const struct pfs_path ready = pfs_path("archive_status/%s.ready", name);
    const struct pfs_path last = segment_at(u, u->end - 1);
    const bool is_finished =
        strlen(name) == 24 && strncmp(name, last.s, 8) == 0 && strcmp(name, last.s) < 0;
    bool is_here, is_whole, is_done, is_ready;
    int err;

    if ((err = pfs_check_exists(u->to.s, name, &is_here)) ||
        (err = pfs_check_exists(u->to.s, done.s, &is_whole)) ||
        (err = pfs_check_exists(u->from.s, done.s, &is_done)) ||
        (err = pfs_check_exists(u->from.s, ready.s, &is_ready)))
        return err;
    if (is_done ? !is_here : !is_ready && !is_finished)
        return 0;
    is_whole &= is_here;
    err = is_done || is_whole ? 0 : copy_file(u, name, 0, NULL);
    if (err || (is_done && is_whole))
        return err;
    if (unlink(pfs_path("%s/%s", u->to.s, is_done ? ready.s : done.s).s) != 0 && errno != ENOENT)
        return pfs_fail_errno(errno, "pg_wal/%s", done.s);
    return pfs_pg_append_in(u->to.s, is_done ? done.s : ready.s, "");
}

/* --- the server ------------------------------------------------------------------------------- */

static int poll_standby(struct catch_up *u, struct pfs_pg_session *conn)
{
    const int err = pfs_pg_sql(conn,
                               "select pg_last_wal_replay_lsn(), "
                               "greatest(pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn()), "
                               "pg_size_bytes(current_setting('wal_segment_size')), "
                               "current_setting('archive_mode') = 'on' where pg_is_in_recovery() "
                               "and current_setting('wal_block_size') = '8192'",
                               NULL, NULL, 0);

    if (err)
        return err;
    if (pfs_pg_sql_rows(conn) != 1 || pfs_lsn_parse(pfs_pg_sql_value(conn, 0, 0), &u->replayed) ||
        pfs_lsn_parse(pfs_pg_sql_value(conn, 0, 1), &u->received))
        return pfs_fail(PFS_EINVAL,
                        "the server isn't a standby, or was built with a different wal_block_size");
    u->segment_bytes = strtoull(pfs_pg_sql_value(conn, 0, 2), NULL, 10);
    u->archives = *pfs_pg_sql_value(conn, 0, 3) == 't';
    return 0;
}

/* Where the primary's last record begins; 0: the standby has replayed it. */
static int find_last_record(const struct catch_up *u, const struct pfs_pg_cluster *primary,
                            pfs_lsn *out)
{
    struct pfs_pg_record last;
    int err;

    *out = 0;
    if (u->replayed >= u->end)
        return 0;
    pfs_pg_owner_begin(primary);
    err = pfs_pg_wal_last(u->from.s, &u->control, u->timeline, u->replayed, &last);
    pfs_pg_owner_end();
    *out = last.lsn;
    return err;
}

/* A receiver may wait for a minute for a host that is gone, and no SQL function ends it. A reload
 * ends recovery's own pauses; one that a user has asked for ends, too. */
static int wake_recovery(const struct pfs_pg_cluster *standby, struct pfs_pg_session *conn)
{
    char pid[16];
    const int err = pfs_pg_sql(conn,
                               "select max(pid), pg_reload_conf(), pg_wal_replay_resume() "
                               "from pg_stat_activity where backend_type = 'walreceiver'",
                               NULL, pid, sizeof(pid));

    if (!err && atoi(pid) > 0 && pfs_proc_belongs_to(atoi(pid), standby->uid))
        kill(atoi(pid), SIGTERM);
    return err;
}

/* The commit that a delayed standby waits for is later than the last one that it has replayed. */
static int check_delay(const struct catch_up *u, struct pfs_pg_session *conn)
{
    char wait_ms[32];
    const int err =
        pfs_pg_sql(conn,
                   "select greatest(0, extract(epoch from "
                   "current_setting('recovery_min_apply_delay')::interval + "
                   "coalesce(pg_last_xact_replay_timestamp() - now(), '0')) * 1000)::bigint "
                   "from pg_stat_activity where wait_event = 'RecoveryApplyDelay'",
                   NULL, wait_ms, sizeof(wait_ms));

    if (err || !*wait_ms || (long long)pfs_mono_ms() + atoll(wait_ms) < (long long)u->until_ms)
        return err;
    return pfs_fail(PFS_EAGAIN, "the standby " IS_DELAYED);
}

static int replay_past(const struct catch_up *u, const struct pfs_pg_cluster *standby,
                       struct pfs_pg_session *conn, pfs_lsn last)
{
    char done[2];
    int err;

    for (int pause_ms = 5;; pause_ms += 5) {
        err = pfs_pg_sql(conn, "select pg_last_wal_replay_lsn() > $1", pfs_lsn_print(last).s, done,
                         sizeof(done));
        if (err || *done == 't' || (err = check_delay(u, conn)) || (err = check_time(u)) ||
            (err = wake_recovery(standby, conn)))
            return err;
        (void)poll(NULL, 0, pause_ms);
    }
}

/* The primary's last checkpoint has removed the WAL before it, which the standby may have received
 * but not replayed. The search for the last record begins where the primary still has WAL. */
static int replay_into_reach(struct catch_up *u, const struct pfs_pg_cluster *standby,
                             struct pfs_pg_session *conn)
{
    bool found;
    int err;

    while ((err = pfs_check_exists(u->from.s, segment_at(u, u->replayed - 1).s, &found)) == 0 &&
           !found) {
        struct catch_up now = *u;

        if ((err = replay_past(u, standby, conn, u->replayed)) || (err = poll_standby(&now, conn)))
            break;
        u->replayed = now.replayed;
    }
    return err;
}

/* Read from the control file: an interrupted promotion may have left files of a newer timeline. */
static int find_timeline(struct catch_up *u, const struct pfs_pg_cluster *primary)
{
    const int err = pfs_pg_cluster_control(primary, PFS_PG_CONTROL_ALL, &u->control);

    u->timeline = pfs_pg_control_timeline(&u->control);
    return err;
}

/* pg_wal may be a link to another directory of the branch, by a path that leads to the
 * standby's. */
static int find_wal(struct catch_up *u, const char *data, const char *root,
                    const char *primary_root)
{
    char real[PATH_MAX];

    if (!realpath(root, real) || !realpath(pfs_path("%s/pg_wal", data).s, u->to.s))
        return pfs_fail_errno(errno, "%s/pg_wal", data);
    if (strncmp(u->to.s, real, strlen(real)) != 0)
        return pfs_fail(PFS_EINVAL, "%s is not in the branch", u->to.s);
    u->from = pfs_path("%s%s", primary_root, u->to.s + strlen(real));
    return 0;
}

/* Replay pauses where the primary has raised a limit above the standby's, and resuming it would end
 * the server. */
static int check_limits(const struct catch_up *u, struct pfs_pg_session *conn)
{
    char value[16];
    int err = 0;

    for (unsigned i = 0; i < PFS_PG_LIMITS && !err; i++) {
        const struct pfs_pg_limit *limit = &u->control.limits[i];

        err = pfs_pg_sql(conn, "select current_setting($1)", limit->setting, value, sizeof(value));
        if (!err && strtoul(value, NULL, 10) < limit->value)
            err = pfs_fail(PFS_EAGAIN,
                           "the primary has raised %s to %u, and the standby has %s: `pagefs pg "
                           "stop` and `pagefs pg start` give it the new limit",
                           limit->setting, limit->value, value);
    }
    return err;
}

/* The caller closes *conn in any case. */
static int begin(struct catch_up *u, const struct pfs_pg_cluster *standby, const char *standby_root,
                 const struct pfs_pg_cluster *primary, const char *primary_root,
                 struct pfs_pg_session **conn)
{
    struct pfs_pg_server server;
    int err = find_wal(u, standby->data, standby_root, primary_root);

    *conn = NULL;
    pfs_pg_server_inspect(standby->data, &server);
    if (!err)
        err = pfs_pg_replica_check_primary(standby, primary->data);
    if (!err)
        err = find_timeline(u, primary);
    if (!err)
        err = pfs_pg_sql_open_local(standby, &server, conn);
    if (!err)
        err = check_limits(u, *conn);
    return err ? err : poll_standby(u, *conn);
}

/* --- while the primary runs ------------------------------------------------------------------- */

/* What a standby is doing. Asking ends a pause of its replay, as a promotion would. */
struct activity {
    bool streams; /* in the primary's timeline */
    bool is_idle; /* it has replayed all that it can */
    uint64_t delay_ms;
};

static int poll_activity(const struct catch_up *u, struct pfs_pg_session *conn,
                         struct activity *out)
{
    const int err = pfs_pg_sql(
        conn,
        "select exists (select from pg_stat_wal_receiver where status = 'streaming' and "
        "received_tli = $1), coalesce(max(wait_event), ''), (select setting from pg_settings where "
        "name = 'recovery_min_apply_delay'), pg_wal_replay_resume(), "
        "has_function_privilege('pg_reload_conf()', 'execute') "
        "from pg_stat_activity where backend_type = 'startup'",
        pfs_path("%u", u->timeline).s, NULL, 0);
    const char *event;

    if (err)
        return err;
    event = pfs_pg_sql_value(conn, 0, 1);
    out->streams = *pfs_pg_sql_value(conn, 0, 0) == 't';
    out->is_idle =
        !strcmp(event, "RecoveryWalStream") || !strcmp(event, "RecoveryRetrieveRetryInterval");
    out->delay_ms =
        strcmp(event, "RecoveryApplyDelay") ? 0 : strtoull(pfs_pg_sql_value(conn, 0, 2), NULL, 10);
    if (*pfs_pg_sql_value(conn, 0, 4) != 't')
        return pfs_fail(PFS_EACCES, "the role %s isn't a superuser: name one in PGUSER",
                        pfs_pg_sql_user(conn));
    return 0;
}

/* A standby that streams has been checked by Postgres. */
static int check_history(const struct catch_up *u, const struct pfs_pg_cluster *standby,
                         bool is_live)
{
    int err;

    pfs_pg_owner_begin(standby);
    err = is_live ? check_same_history(u) : check_in_reach(u);
    pfs_pg_owner_end();
    return err;
}

/* Wait until the standby has replayed what it had received at first. */
static int wait_until_close(struct catch_up *u, const struct pfs_pg_cluster *standby,
                            struct pfs_pg_session *conn, bool is_live,
                            struct pfs_progress *progress)
{
    const pfs_lsn target = u->received;
    struct activity now;
    int err;

    while ((err = poll_activity(u, conn, &now)) == 0) {
        if (!now.streams && (err = check_history(u, standby, is_live)))
            break;
        if (u->replayed >= target || now.is_idle)
            break;
        if (pfs_mono_ms() + now.delay_ms >= u->until_ms)
            return pfs_fail(PFS_EAGAIN, "the standby has replayed up to %s of %s, and %s",
                            pfs_lsn_print(u->replayed).s, pfs_lsn_print(u->received).s,
                            now.delay_ms ? IS_DELAYED : "is too slow: try again later");
        pfs_progress_waiting(progress, "the standby to replay what it has received");
        (void)poll(NULL, 0, POLL_MS);
        if ((err = poll_standby(u, conn)))
            break;
    }
    return err;
}

int pfs_pg_catch_up_check(const struct pfs_pg_cluster *standby, const char *standby_root,
                          const struct pfs_pg_cluster *primary, const char *primary_root,
                          bool is_live, uint64_t patience_ms)
{
    struct catch_up u = {.until_ms = pfs_mono_ms() + patience_ms};
    struct pfs_progress progress;
    struct pfs_pg_session *conn;
    int err = begin(&u, standby, standby_root, primary, primary_root, &conn);

    pfs_progress_start(&progress, true);
    if (!err)
        err = wait_until_close(&u, standby, conn, is_live, &progress);
    pfs_progress_clear(&progress);
    pfs_pg_sql_close(&conn);
    return err;
}

/* --- when it has ended ------------------------------------------------------------------------ */

int pfs_pg_catch_up(struct pfs_pg_handover *h, uint64_t patience_ms)
{
    const struct pfs_pg_cluster *standby = h->successor, *primary = h->primary;
    struct catch_up u = {.until_ms = pfs_mono_ms() + patience_ms};
    struct pfs_pg_session *conn;
    pfs_lsn last;
    int err = begin(&u, standby, h->successor_root, primary, h->primary_root, &conn);

    pfs_pg_owner_begin(standby);
    if (!err)
        err = copy_tail(&u);
    pfs_pg_owner_end();
    if (!err)
        err = replay_into_reach(&u, standby, conn);
    if (!err)
        err = find_last_record(&u, primary, &last);
    if (!err)
        err = replay_past(&u, standby, conn, last);
    if (!err)
        err = pfs_pg_sql(conn, "show primary_slot_name", NULL, h->own_slot, sizeof(h->own_slot));
    h->end = u.end;
    h->archives = u.archives;
    pfs_pg_sql_close(&conn);
    pfs_pg_owner_begin(standby);
    if (!err && u.archives)
        err = each_file(&u, hand_over_archiving);
    pfs_pg_owner_end();
    if (!err)
        pfs_log_info(
            "ha", "the standby had WAL up to %s, and has read the pages up to %s from the volume",
            pfs_lsn_print(u.received).s, pfs_lsn_print(u.end).s);
    return err ? err : pfs_pg_cluster_sync(standby);
}
