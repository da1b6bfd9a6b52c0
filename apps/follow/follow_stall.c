#include "apps/follow/follow_stall.h"

#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/postgres/timeline_history.h"
#include "fs/postgres/wal/pg_segments.h"
#include "pg/sql/sql_bulk.h"
#include "pg/sql/sql_states.h"

#define CHECK_TURNS    4   /* between two diagnoses */
#define DOWNLOAD_TURNS 300 /* between two downloads of a segment from an idle archive */
#define ARCHIVE_TURNS  60  /* for which the archive may fail before a base backup is taken */
#define ANSWER_TRIES   50
#define FETCHED        "base/pgsql_tmp/pgsql_tmp.pagefs" /* its data stays out of the history */

#define TIMELINE_DIGITS 8 /* at the start of a segment's name */

enum { SYSTEM_ID, NEWEST_TIMELINE, WAL_END }; /* the columns of IDENTIFY_SYSTEM */

struct diagnosis {
    struct pfs_follow_stall *stall;
    struct pfs_follow *f;
    const struct pfs_pg_cluster *cluster;
    struct pfs_pg_session *local;
    uint32_t timeline, segment_bytes; /* of the last record that was replayed */
};

static struct pfs_path segment_at(const struct diagnosis *d, pfs_lsn lsn)
{
    return pfs_pg_segment_name(d->timeline, lsn, d->segment_bytes);
}

/* The control file lags behind a change of the timeline. */
static int find_timeline(struct diagnosis *d)
{
    struct pfs_pg_control control;
    glob_t files = {0};
    const int err =
        pfs_pg_sql_runf(d->local, "select pg_size_bytes(current_setting('wal_segment_size'))");

    if (err || pfs_pg_cluster_control(d->cluster, PFS_PG_CONTROL_HEAD, &control))
        return PFS_EIO;
    d->segment_bytes = (uint32_t)pfs_pg_sql_number(d->local, 0);
    d->timeline = pfs_pg_control_timeline(&control);
    if (glob(pfs_path("%s/pg_wal/????????%s", pfs_escaped(d->cluster->data, '[').s,
                      segment_at(d, d->stall->at - 1).s + TIMELINE_DIGITS)
                 .s,
             0, NULL, &files) == 0)
        sscanf(strrchr(files.gl_pathv[files.gl_pathc - 1], '/'), "/%8" SCNx32, &d->timeline);
    globfree(&files);
    return 0;
}

/* --- streaming -------------------------------------------------------------------------------- */

static int check_history(const struct diagnosis *d, struct pfs_pg_session *sender,
                         uint64_t timeline)
{
    const int err = pfs_pg_sql_runf(sender, "TIMELINE_HISTORY %" PRIu64, timeline);
    const pfs_lsn fork = pfs_timeline_find_fork(pfs_pg_sql_value(sender, 0, 1), d->timeline).lsn;

    if (err || fork >= d->stall->at)
        return err;
    d->stall->fork = fork;
    return pfs_fail(PFS_ESTALE,
                    "the source has failed over to timeline %" PRIu64
                    ", which lacks the follower's last commits",
                    timeline);
}

/* Ask for what the standby asks for. */
static int check_wal(const struct diagnosis *d, struct pfs_pg_session *sender)
{
    const pfs_lsn at = d->stall->at;
    struct pfs_pg_wal_message m = {0};
    int err = pfs_pg_sql_runf(sender, "START_REPLICATION %s TIMELINE %u",
                              pfs_lsn_print(at - at % d->segment_bytes).s, d->timeline);

    for (int i = 0; err >= 0 && !m.data && i < ANSWER_TRIES; i++)
        err = pfs_pg_sql_receive(sender, true, &m);
    if (!PFS_PG_FAILED_WITH(sender, err, PFS_SQL_UNDEFINED_FILE))
        return pfs_fail(PFS_EIO,
                        "the follower gets no WAL that continues its own at %s; if the source has "
                        "gone back in time, it needs --resync",
                        pfs_lsn_print(at).s);
    return pfs_fail(*d->f->settings.restore_command && d->stall->turns < ARCHIVE_TURNS ? PFS_EIO
                                                                                       : PFS_ESTALE,
                    "the WAL after %s is lost: the source has removed it", pfs_lsn_print(at).s);
}

static int diagnose_source(const struct diagnosis *d)
{
    struct pfs_pg_session *sender;
    pfs_lsn end;
    int err = pfs_pg_sql_open(d->cluster, pfs_path("%s replication=true", d->f->settings.source).s,
                              &sender);

    if (!err)
        err = pfs_pg_sql_runf(sender, "IDENTIFY_SYSTEM");
    if (!err && strcmp(pfs_pg_sql_value(sender, 0, SYSTEM_ID), d->f->settings.system) != 0)
        err = pfs_fail(PFS_EIO, "another cluster answers at the source's address");
    if (!err && pfs_pg_sql_number(sender, NEWEST_TIMELINE) > d->timeline)
        err = check_history(d, sender, pfs_pg_sql_number(sender, NEWEST_TIMELINE));
    else if (!err && d->stall->is_source_primary &&
             !(err = pfs_lsn_parse(pfs_pg_sql_value(sender, 0, WAL_END), &end)) &&
             end < d->stall->at)
        err = PFS_ECHANGED;
    if (!err)
        err = check_wal(d, sender);
    pfs_pg_sql_close(&sender);
    return err;
}

bool pfs_follow_stall_has_forked(struct pfs_follow_stall *stall, struct pfs_follow *f,
                                 const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;

    if (pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &control))
        return false;
    const struct diagnosis d = {
        stall, f, c, NULL, pfs_pg_control_timeline(&control), control.shape.segment_bytes};

    *stall =
        (struct pfs_follow_stall){.at = pfs_max64(control.min_recovery, control.checkpoint + 1)};
    return diagnose_source(&d) == PFS_ESTALE && stall->fork;
}

/* --- an archive ------------------------------------------------------------------------------- */

static struct pfs_path command_for(const struct pfs_follow *f, const char *name)
{
    const struct pfs_path command = pfs_follow_restore_command(f);
    struct pfs_path out = {""};

    for (const char *at = command.s; *at; at++) {
        if (*at != '%' || !at[1] || !strchr("fpr%", at[1]))
            out = pfs_path("%s%c", out.s, *at);
        else if (*++at == 'r') /* the oldest segment that is needed */
            out = pfs_path("%s%024d", out.s, 0);
        else
            out = pfs_path("%s%s", out.s, *at == 'f' ? name : *at == 'p' ? FETCHED : "%");
    }
    return out;
}

/* Have the server run its restore_command, in the same surroundings as for itself. The session's
 * result is then the exit code, and a history file's text or the command's last words. */
static int fetch(const struct diagnosis *d, const char *name, bool *found)
{
    const struct pfs_path answer = pfs_path("%s/fetched", d->f->server_dir.s);
    const struct pfs_path program = pfs_path(
        "exec >%s; mkdir -p base/pgsql_tmp; said=$( (%s\n) 2>&1); code=$?; echo $code; "
        "if test $code = 0; then %s " FETCHED
        "; else echo \"$said\" | head -n1; fi | tr -cd '\\t\\n -~'; rm -f " FETCHED,
        pfs_shell_word(answer.s).s, command_for(d->f, name).s, strchr(name, '.') ? "cat" : ":");
    const int err = pfs_pg_sql_runf(
        d->local,
        "set log_min_error_statement = panic; copy (select where false) to program E'%s'; "
        "select split_part(t, E'\\n', 1), btrim(substr(t, strpos(t, E'\\n')), E'\\n') from "
        "pg_read_file(E'%s') t",
        pfs_escaped(program.s, '\'').s, pfs_escaped(answer.s, '\'').s);

    *found = !err && strcmp(pfs_pg_sql_value(d->local, 0, 0), "0") == 0;
    /* The server's message would quote the command, which may have a secret. */
    return err == PFS_EIO ? pfs_fail(err, "its server can't run the restore command") : err;
}

/* An exit code doesn't tell a missing file from a failure, unless the file is known to exist. */
static int check_readable(const struct diagnosis *d)
{
    const pfs_lsn at = d->stall->at - 1;
    pfs_lsn next = at + d->segment_bytes;
    bool has_last, has_later, has_next = true;
    int err = fetch(d, segment_at(d, at).s, &has_last);

    if (!err && !has_last)
        return pfs_fail(PFS_EIO,
                        "the archive can't be read: fetching %s again fails with exit code %s: %s",
                        segment_at(d, at).s, pfs_pg_sql_value(d->local, 0, 0),
                        pfs_pg_sql_value(d->local, 0, 1));
    if (!err && !(err = fetch(d, segment_at(d, next + d->segment_bytes).s, &has_later)) &&
        has_later)
        err = fetch(d, segment_at(d, next).s, &has_next);
    return err || has_next ? err
                           : pfs_fail(PFS_EIO,
                                      "the archive lacks %s, and has later segments; a gap needs a "
                                      "newer backup and --resync",
                                      segment_at(d, next).s);
}

/* A restored server has only WAL from the archive. One that was promoted within a segment that the
 * old primary never archived must have streamed from it. */
static int is_failover(const struct diagnosis *d, pfs_lsn fork, const char *reason, bool *is)
{
    bool was_archived = true;
    int err = 0;

    if (fork >= d->stall->at && fork % d->segment_bytes > sizeof(struct pfs_pg_segment_header) &&
        strcmp(reason, "no recovery target specified") == 0)
        err = fetch(d, segment_at(d, fork).s, &was_archived);
    *is = !err && !was_archived;
    return *is ? check_readable(d) : err;
}

static int check_timelines(const struct diagnosis *d)
{
    struct pfs_follow_settings *settings = &d->f->settings;
    const struct pfs_path dir = pfs_shell_word(d->f->dir.s);
    uint64_t newest =
        pfs_max64(pfs_max64(d->timeline, settings->timeline), settings->other_timeline);
    bool found, fails_over = false;
    struct pfs_timeline_fork fork = {0};
    int err = 0;

    d->stall->doubted = 0;
    while (!err && !fails_over &&
           !(err = fetch(d, pfs_path("%08" PRIX64 ".history", newest + 1).s, &found)) && found) {
        d->stall->doubted = ++newest;
        fork = pfs_timeline_find_fork(pfs_pg_sql_value(d->local, 0, 1), d->timeline);
        err = is_failover(d, fork.lsn, fork.reason, &fails_over);
    }
    if (err || (!d->stall->doubted && !settings->is_timeline_chosen))
        return err;
    if (settings->is_timeline_chosen)
        settings->other_timeline = newest;
    else if (fails_over)
        settings->timeline = newest;
    else
        return pfs_fail(PFS_EIO,
                        "the archive also has timeline %" PRIu64
                        ", perhaps from a restore drill. The follower stays on timeline %u, and "
                        "this warning clears with its next segment. If production is on the other "
                        "one, run: pagefs follow --timeline %" PRIu64 "%s %s",
                        newest, d->timeline, newest, fork.lsn < d->stall->at ? " --resync" : "",
                        dir.s);
    settings->is_timeline_chosen = false;
    d->stall->doubted = 0;
    return pfs_follow_save(d->f);
}

static int diagnose_archive(const struct diagnosis *d)
{
    const int err = check_timelines(d);
    const bool is_due = d->stall->verdict || d->stall->turns % DOWNLOAD_TURNS == 2 * CHECK_TURNS;

    return err || !is_due ? err : check_readable(d);
}

/* --- both ------------------------------------------------------------------------------------- */

int pfs_follow_stall_check(struct pfs_follow_stall *stall, struct pfs_follow *f,
                           const struct pfs_pg_cluster *c, struct pfs_pg_session *local,
                           pfs_lsn replayed)
{
    struct diagnosis d = {.stall = stall, .f = f, .cluster = c, .local = local};

    if (replayed != stall->at) {
        const uint64_t drill = replayed > stall->at ? stall->doubted : 0;

        *stall = (struct pfs_follow_stall){.at = replayed};
        if (!drill)
            return 0;
        pfs_log_warn("follow", "production has continued, so timeline %" PRIu64 " is ignored",
                     drill);
        f->settings.other_timeline = drill;
        return pfs_follow_save(f);
    }
    if (stall->is_starved && ++stall->turns % CHECK_TURNS == 0) {
        const int err = find_timeline(&d);

        stall->verdict = err                             ? err
                         : f->kind == PFS_FOLLOW_ARCHIVE ? diagnose_archive(&d)
                                                         : diagnose_source(&d);
        stall->why = pfs_err_save();
    }
    return pfs_err_restore(stall->verdict, &stall->why);
}
