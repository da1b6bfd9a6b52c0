/* Classifies Postgres processes by their titles. A title is "postgres: ", the cluster's name and ":
 * " if it has one, and then the kind of process or, for a session, "ROLE DATABASE HOST ACTIVITY".
 * HOST is "[local]" or ends with "(PORT)". With update_process_title=off there is no ACTIVITY, so
 * every session counts as busy. */
#include "pg/wake/activity.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/notice.h"
#include "base/proc_files.h"
#include "pg/policy/keep_warm.h"
#include "pg/sql/sql.h"

static const struct {
    const char *pattern;
    enum pfs_pg_process kind;
} titles[] = {
    {"* \\[local\\] idle", PFS_PG_PROCESS_IDLE},
    {"*([0-9]*) idle", PFS_PG_PROCESS_IDLE},
    {"* \\[local\\]*", PFS_PG_PROCESS_BUSY},
    {"*([0-9]*)*", PFS_PG_PROCESS_BUSY},
    {"*: autovacuum worker*", PFS_PG_PROCESS_WORK},
    {"*: autovacuum launcher", PFS_PG_PROCESS_SERVICE},
    {"*: archiver*", PFS_PG_PROCESS_SERVICE},
    {"*: background writer", PFS_PG_PROCESS_SERVICE},
    {"*: checkpointer*", PFS_PG_PROCESS_SERVICE},
    {"*: io worker*", PFS_PG_PROCESS_SERVICE},
    {"*: logger", PFS_PG_PROCESS_SERVICE},
    {"*: logical replication launcher", PFS_PG_PROCESS_SERVICE},
    {"*: startup*", PFS_PG_PROCESS_SERVICE},
    {"*: stats collector", PFS_PG_PROCESS_SERVICE},
    {"*: walreceiver*", PFS_PG_PROCESS_SERVICE},
    {"*: walsummarizer*", PFS_PG_PROCESS_SERVICE},
    {"*: walwriter", PFS_PG_PROCESS_SERVICE},
    /* Workers of common extensions that only start others, or keep statistics. */
    {"*: autoprewarm leader", PFS_PG_PROCESS_SERVICE},
    {"*: autoprewarm master", PFS_PG_PROCESS_SERVICE},
    {"*: pg_cron launcher", PFS_PG_PROCESS_SERVICE},
    {"*: pg_wait_sampling collector", PFS_PG_PROCESS_SERVICE},
    {"*: TimescaleDB Background Worker Launcher", PFS_PG_PROCESS_SERVICE},
    {"*: TimescaleDB Background Worker Scheduler*", PFS_PG_PROCESS_SERVICE},
    {"postgres: *", PFS_PG_PROCESS_OTHER},
};

enum pfs_pg_process pfs_pg_process_of(const char *title)
{
    for (size_t i = 0; i < sizeof(titles) / sizeof(*titles); i++)
        if (fnmatch(titles[i].pattern, title, 0) == 0)
            return titles[i].kind;
    return PFS_PG_PROCESS_WORK; /* it still has the postmaster's command line */
}

static enum pfs_pg_process kind_of(pid_t pid)
{
    struct pfs_path title;

    (void)pfs_proc_read(pfs_proc_path(pid, "cmdline").s, title.s, sizeof(title.s));
    for (size_t len = strlen(title.s); len > 0 && title.s[len - 1] == ' '; len--)
        title.s[len - 1] = '\0';
    return pfs_pg_process_of(title.s);
}

/* How often a process has begun to wait, as a session does after each statement. */
static uint64_t waits_of(pid_t pid)
{
    return pfs_proc_number(pfs_proc_path(pid, "status").s, "voluntary_ctxt_switches:", 10, 0);
}

struct pfs_pg_activity pfs_pg_activity_sample(pid_t postmaster, pid_t ignored)
{
    struct pfs_proc_file children =
        pfs_proc_open(pfs_path("/proc/%d/task/%d/children", postmaster, postmaster).s, ' ');
    struct pfs_pg_activity a = {.n[PFS_PG_PROCESS_OTHER] = !children.f};

    for (const char *child; (child = pfs_proc_next(&children));) {
        const pid_t pid = atoi(child);
        const enum pfs_pg_process kind = pid == ignored ? PFS_PG_PROCESS_SERVICE : kind_of(pid);

        a.n[kind]++;
        if (kind == PFS_PG_PROCESS_IDLE || kind == PFS_PG_PROCESS_BUSY)
            a.trace += ((uint64_t)pid << 32) + waits_of(pid);
    }
    pfs_proc_close(&children);
    return a;
}

#define ASK_AGAIN_S 60 /* after a login that has failed */

/* Ask whether any process is in a statement or a transaction, or sends WAL. */
static int ask(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server, bool *at_work)
{
    char answer[2] = "";
    const int err =
        pfs_pg_sql_once(c, server,
                        "select case when pg_has_role('pg_read_all_stats', 'usage') then "
                        "count(*) > 0 end from pg_stat_activity where pid <> pg_backend_pid() "
                        "and (xact_start is not null or state = 'active' "
                        "or backend_type = 'walsender')",
                        answer, sizeof(answer));

    *at_work = *answer == 't';
    return err || *answer ? err : pfs_fail(PFS_EACCES, "the role needs pg_read_all_stats");
}

static bool workers_are_busy(struct pfs_pg_use *use)
{
    bool at_work;
    int err;

    if (pfs_mono_ns() < use->ask_ns)
        return true;
    err = ask(use->cluster, use->server, &at_work);
    if (err)
        pfs_notice("The server stays up, since it can't be asked whether its background workers "
                   "are busy. Let the user %s log in, by peer or ~/.pgpass: %s",
                   use->cluster->user, pfs_err_message());
    use->ask_ns = pfs_mono_ns() + (err ? ASK_AGAIN_S : 1) * PFS_NS_PER_S;
    return err || at_work;
}

/* Work that no client waits for only postpones the stop, and doesn't count as use: autovacuum comes
 * by so often that a server would never be idle for long enough. */
bool pfs_pg_is_idle(struct pfs_pg_use *use, pid_t postmaster, uint64_t idle_ns)
{
    const struct pfs_pg_activity a = pfs_pg_activity_sample(
        postmaster, use->cluster ? pfs_pg_warm_backend(use->cluster, use->server) : 0);
    const bool is_used = a.n[PFS_PG_PROCESS_BUSY] || a.trace != use->trace;

    use->trace = a.trace;
    if (is_used)
        use->used_ns = pfs_mono_ns();
    if (is_used || pfs_mono_ns() - use->used_ns < idle_ns || a.n[PFS_PG_PROCESS_WORK])
        return false;
    return !a.n[PFS_PG_PROCESS_OTHER] || !use->cluster || !workers_are_busy(use);
}
