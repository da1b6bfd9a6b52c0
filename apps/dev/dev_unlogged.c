#include "apps/dev/dev_unlogged.h"

#include <string.h>

#include "apps/dev/dev_database.h"
#include "apps/dev/git/dev_git.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/notice.h"
#include "pg/cluster/unlogged.h"
#include "pg/sql/sql.h"

#define WAIT_S 3 /* for open transactions; an address waits as long for a running statement */

static const char busy_sql[] =
    "select pid from pg_stat_activity where backend_type = 'client backend' and "
    "xact_start is not null and pid <> pg_backend_pid() order by xact_start limit 1";

static bool has_unlogged(const struct dev_project *p, const char *branch)
{
    struct pfs_pg_cluster c;

    return pfs_pg_cluster_find(dev_root(p, branch).s, "data", &c) == 0 &&
           pfs_pg_unlogged_may_exist(&c);
}

/* Whether the server runs only for this worktree's address, whose clients are about to move to
 * another database. Their transactions are rolled back in any case. */
static bool is_being_left(struct dev_project *p, const char *branch, const struct dev_source *s)
{
    struct dev_target current;

    if (s->was_pinned || strcmp(s->on_demand.worktree, p->worktree) != 0)
        return false;
    return dev_target_find(p, NULL, &current) == 0 && strcmp(current.branch.s, branch) != 0;
}

/* Wait for a moment without open transactions. *pid is "", or else the backend of the oldest. */
static int await_no_transaction(const struct dev_project *p, const char *branch,
                                const struct pfs_pg_server *server, struct pfs_path *pid)
{
    const uint64_t deadline_ns = pfs_mono_ns() + WAIT_S * PFS_NS_PER_S;
    struct pfs_pg_started at = {.server = *server};
    const struct pfs_dev_server login = dev_server_of(&at);
    struct pfs_pg_session *s = NULL;
    int err = pfs_pg_cluster_find(dev_root(p, branch).s, "data", &at.cluster);

    if (!err)
        err = pfs_dev_connect(&login, "template1", &s);
    while (!err) {
        err = pfs_pg_sql(s, busy_sql, NULL, pid->s, sizeof(pid->s));
        if (!*pid->s || pfs_mono_ns() > deadline_ns)
            break;
        pfs_pg_pause();
    }
    pfs_pg_sql_close(&s);
    return err ? err : pfs_canceled();
}

int dev_source_stop(struct dev_project *p, const char *point, const struct pfs_consent *consent,
                    struct dev_source *out)
{
    const struct pfs_dev_record *record = dev_record_named(p, point);
    struct pfs_pg_server server;
    struct pfs_path busy = {""};
    int err = 0;

    *out = (struct dev_source){0};
    if (!record) /* a past state, a snapshot or the import */
        return 0;
    dev_server_status(p, point, &server);
    if (!server.pid || !has_unlogged(p, point))
        return 0;
    out->on_demand = record->on_demand;
    out->was_pinned = dev_server_is_pinned(p, point);
    const bool is_needed = server.ready && !is_being_left(p, point, out);

    if (is_needed)
        err = await_no_transaction(p, point, &server, &busy);
    if (err)
        return err;
    if (*busy.s)
        return pfs_consent_require(
            consent, "unlogged",
            "%s has unlogged tables, whose rows are copied only if its server restarts, but "
            "process %s is in a transaction there: wait for that, or end it",
            pfs_dev_name_of(point).s, busy.s);
    if (is_needed) {
        pfs_notice("restarting the server of %s, to copy its unlogged tables",
                   pfs_dev_name_of(point).s);
        out->branch = pfs_path("%s", point);
    }
    return dev_server_stop(p, point);
}

int dev_source_restart(struct dev_project *p, const struct dev_source *source, int err)
{
    struct dev_database db = {.branch = source->branch, .pins = source->was_pinned};

    if (!*source->branch.s)
        return err;
    const struct pfs_error why = pfs_err_save();

    if (dev_database_start(p, &db))
        pfs_notice("warning: restarting %s: %s", pfs_dev_name_of(db.branch.s).s, pfs_err_message());
    struct pfs_dev_record *record = dev_record_named(p, db.branch.s);

    if (record && record->on_demand.pid) /* the same address as before stops it when it is idle */
        memcpy(record->on_demand.worktree, source->on_demand.worktree,
               sizeof(record->on_demand.worktree));
    return err ? pfs_err_restore(err, &why) : 0;
}
