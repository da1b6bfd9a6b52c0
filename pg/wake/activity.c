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

/* The start of a file in /proc, up to a null byte and without blanks at its end; or "". */
static struct pfs_path read_proc(const char *pid, const char *name)
{
    FILE *f = fopen(pfs_path("/proc/%s/%s", pid, name).s, "re");
    struct pfs_path text = {""};

    if (!f)
        return text;
    (void)!fread(text.s, 1, sizeof(text.s) - 1, f);
    fclose(f);
    for (size_t len = strlen(text.s); len > 0 && text.s[len - 1] == ' '; len--)
        text.s[len - 1] = '\0';
    return text;
}

/* How often a process has begun to wait, as a session does after each statement. */
static uint64_t waits_of(const char *pid)
{
    static const char field[] = "\nvoluntary_ctxt_switches:";
    const struct pfs_path status = read_proc(pid, "status");
    const char *at = strstr(status.s, field);

    return at ? strtoull(at + strlen(field), NULL, 10) : 0;
}

struct pfs_pg_activity pfs_pg_activity_sample(pid_t postmaster, pid_t ignored)
{
    FILE *f = fopen(pfs_path("/proc/%d/task/%d/children", postmaster, postmaster).s, "re");
    struct pfs_pg_activity a = {.n[PFS_PG_PROCESS_OTHER] = !f};
    char pid[16];

    while (f && fscanf(f, "%15s", pid) == 1) {
        const enum pfs_pg_process kind = atoi(pid) == ignored
                                             ? PFS_PG_PROCESS_SERVICE
                                             : pfs_pg_process_of(read_proc(pid, "cmdline").s);

        a.n[kind]++;
        if (kind == PFS_PG_PROCESS_IDLE || kind == PFS_PG_PROCESS_BUSY)
            a.trace += (strtoull(pid, NULL, 10) << 32) + waits_of(pid);
    }
    if (f)
        fclose(f);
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
