/* Requests and grants renewal permits. A request's name is "pagefs-renewal/TIME/SLOT". The time
 * makes it unique. SLOT is a hash of the name of the standby's replication slot, by which the
 * primary finds the standby's connection: the standby's own name may not fit. The answer is the
 * request's name, a space, and "yes" or a reason. */
#include "apps/ha/renewal_permit.h"

#include <poll.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/progress.h"
#include "fs/node/mountpoint.h"
#include "pg/cluster/owner.h"
#include "pg/replica/pg_replica.h"
#include "pg/sql/commits.h"

#define PREFIX          "pagefs-renewal/"
#define REQUESTS        "from pg_stat_replication where application_name like '" PREFIX "%' "
#define SUSPENDER       "pagefs maintenance" /* an application_name */
#define GRANTED         "yes"
#define POLL_MS         250
#define REQUEST_MAX_S   600 /* from asking until the fresh standby streams */
#define CHECKPOINTS_MAX 4

/* --- the standby ------------------------------------------------------------------------------ */

static int open_request(const struct pfs_agent_view *v, struct pfs_path *name,
                        struct pfs_pg_session **out)
{
    struct pfs_path configured, conninfo = {""};
    char slot[16];
    int err = pfs_pg_sql_once(&v->cluster, &v->server, "show primary_conninfo", configured.s,
                              sizeof(configured.s));

    if (!err)
        err = pfs_pg_sql_once(&v->cluster, &v->server,
                              "select hashtext(slot_name) from pg_stat_wal_receiver", slot,
                              sizeof(slot));
    if (err)
        return err;
    if (!pfs_pg_conninfo_merge(&conninfo, configured.s))
        return pfs_fail(PFS_EINVAL, "its primary_conninfo isn't a connection string");
    *name = pfs_path(PREFIX "%llx/%s", (unsigned long long)pfs_wall_ns(), slot);
    pfs_pg_conninfo_add(&conninfo, "application_name", name->s);
    pfs_pg_conninfo_add(&conninfo, "replication", "true");
    return pfs_pg_sql_open(&v->cluster, conninfo.s, out);
}

/* *out is "" if there is no answer yet. */
static int read_answer(const struct pfs_agent_view *v, const char *name, struct pfs_path *out)
{
    const struct pfs_path mount = pfs_path("%s/" PFS_HIDDEN_NAME, v->ha->dir.s);
    const char *pgdata = v->cluster.data + strlen(v->ha->dir.s);
    const struct pfs_pg_primary where = {v->volume.s, mount.s, v->ha->branch, pgdata, NULL};
    struct pfs_pg_primary_state state;
    struct pfs_ha_request_name answered;
    FILE *f;
    int err = pfs_pg_primary_inspect(&where, &state);

    out->s[0] = '\0';
    if (err)
        return err;
    err = pfs_pg_read_as_owner(pfs_path("%s%s", state.root.s, pgdata).s, PFS_PG_PERMIT_MARK, &f);
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (fscanf(f, "%*u %63s %255[^\n]", answered.s, out->s) != 2 || strcmp(answered.s, name) != 0)
        out->s[0] = '\0';
    fclose(f);
    return 0;
}

static int await_answer(const struct pfs_agent_view *v, const char *name,
                        const struct pfs_pg_session *request)
{
    const uint64_t until_ns = pfs_mono_ns() + REQUEST_MAX_S * PFS_NS_PER_S;
    struct pfs_path answer = {""};
    int err = PFS_FAILPOINT("ha-renewal-asked");

    while (!err && !*answer.s) {
        if (pfs_mono_ns() > until_ns)
            return pfs_fail(PFS_EAGAIN, "the primary's agent doesn't answer");
        err = pfs_cancel_sleep(POLL_MS * PFS_NS_PER_S / 1000);
        if (!err)
            err = pfs_ha_permit_check(request);
        if (!err)
            err = read_answer(v, name, &answer);
    }
    if (err || strcmp(answer.s, GRANTED) == 0)
        return err;
    return pfs_fail(PFS_EAGAIN, "%s", answer.s);
}

int pfs_ha_permit_ask(const struct pfs_agent_view *standby, struct pfs_pg_session **out)
{
    struct pfs_path name = {""};
    int err;

    *out = NULL;
    err = open_request(standby, &name, out);
    if (!err)
        err = await_answer(standby, name.s, *out);
    if (err)
        pfs_pg_sql_close(out);
    return err;
}

/* A server sends nothing on an idle connection, except when it ends it. */
int pfs_ha_permit_check(const struct pfs_pg_session *request)
{
    struct pollfd fd = {.fd = pfs_pg_sql_socket(request), .events = POLLIN};

    return poll(&fd, 1, 0) == 0 ? 0 : pfs_fail(PFS_EAGAIN, "the primary has ended the request");
}

/* --- the primary ------------------------------------------------------------------------------ */

bool pfs_ha_permit_is_wanted(struct pfs_pg_session *primary, struct pfs_ha_request_name *name)
{
    /* The one that was answered comes first for as long as it is there. */
    static const char first_sql[] =
        "select application_name " REQUESTS "order by application_name <> $1, backend_start";
    static const char expire_sql[] = "select pg_terminate_backend(pid) " REQUESTS
                                     "and backend_start < now() - $1 * interval '1s'";
    struct pfs_ha_request_name first;

    if (pfs_pg_sql(primary, first_sql, name->s, first.s, sizeof(first.s)) || !*first.s)
        return false;
    if (strcmp(first.s, name->s) == 0) {
        (void)!pfs_pg_sql(primary, expire_sql, pfs_path("%d", REQUEST_MAX_S).s, NULL, 0);
        return false;
    }
    *name = first;
    return true;
}

static int check_not_suspended(struct pfs_pg_session *s)
{
    const int err = pfs_pg_sql(s,
                               "select from pg_stat_activity join pg_roles on oid = usesysid "
                               "where rolsuper and application_name = $1",
                               SUSPENDER, NULL, 0);

    if (err || pfs_pg_sql_rows(s) == 0)
        return err;
    return pfs_fail(PFS_EAGAIN, "`pagefs pg upgrade` or `pagefs ha restart` is running");
}

/* The server's synchronous_commit doesn't matter here, since any session may raise it. */
static int check_not_needed(struct pfs_pg_session *s, const char *request)
{
    static const char standby_sql[] =
        "select application_name from pg_stat_replication join pg_replication_slots on "
        "active_pid = pid where hashtext(slot_name)::text = split_part($1, '/', 3)";
    struct pfs_pg_synchrony sync;
    char standby[64];
    int err = pfs_pg_sql(s, standby_sql, request, standby, sizeof(standby));

    if (!err)
        err = pfs_pg_commits_synchrony(s, standby, &sync);
    if (err || !*sync.names.s)
        return err;
    if (!*standby)
        return pfs_fail(PFS_EAGAIN, "it uses no replication slot, so the primary can't tell "
                                    "whether commits wait for it");
    if (sync.streaming < pfs_pg_standby_names_count(sync.names.s))
        return pfs_fail(PFS_EAGAIN, "commits would wait for it: add another synchronous standby, "
                                    "or run `pagefs ha restart` at a quiet time");
    return 0;
}

static int check_may_leave(struct pfs_pg_session *s, const char *request)
{
    const int err = check_not_suspended(s);

    return err ? err : check_not_needed(s, request);
}

/* Recovery begins where the last checkpoint began. Each one writes only what has changed since the
 * one before began, so they get shorter. */
static int make_short_checkpoint(struct pfs_pg_session *s, uint64_t limit_ms)
{
    for (unsigned i = 0; i < CHECKPOINTS_MAX; i++) {
        const uint64_t began_ms = pfs_mono_ms();
        const int err = pfs_pg_sql(s, "checkpoint", NULL, NULL, 0);

        if (err || pfs_mono_ms() - began_ms <= limit_ms)
            return err;
    }
    return pfs_fail(PFS_EAGAIN, "the primary's checkpoints take longer than its --timeout, so a "
                                "fail-over without the standby would be slow");
}

int pfs_ha_permit_answer(const struct pfs_agent_view *primary,
                         const struct pfs_ha_request_name *name)
{
    struct pfs_pg_session *s;
    struct pfs_path answer;
    int err = pfs_pg_sql_open_local(&primary->cluster, &primary->server, &s);

    if (!err)
        err = check_may_leave(s, name->s);
    if (!err)
        err = make_short_checkpoint(s, primary->ha->timeout_ms);
    if (!err) /* another standby may have failed meanwhile */
        err = check_may_leave(s, name->s);
    answer = pfs_path("%s %s", name->s, err ? pfs_err_message() : GRANTED);
    pfs_pg_sql_close(&s);
    /* The server may have been stopped for an upgrade, during which no file may change. */
    if (err && err != PFS_EAGAIN)
        return err;
    return pfs_pg_mark_write(&primary->cluster, PFS_PG_PERMIT_MARK, answer.s);
}

bool pfs_ha_permit_is_request(const char *application_name)
{
    return strncmp(application_name, PREFIX, strlen(PREFIX)) == 0;
}

int pfs_ha_permits_suspend(struct pfs_pg_session *primary)
{
    struct pfs_progress progress;
    int err = pfs_pg_sql_run(primary, "set application_name = '" SUSPENDER "'", 0, NULL);

    pfs_progress_start(&progress, true);
    while (!err) {
        err = pfs_pg_sql_run(primary, "select " REQUESTS, 0, NULL);
        if (err || pfs_pg_sql_rows(primary) == 0)
            break;
        pfs_progress_waiting(&progress, "the renewal of a standby");
        (void)poll(NULL, 0, POLL_MS);
        err = pfs_canceled();
    }
    pfs_progress_clear(&progress);
    return err;
}
