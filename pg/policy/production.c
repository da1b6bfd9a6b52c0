#include "pg/policy/production.h"

#include <string.h>

#include "base/json_fields.h"
#include "pg/config/debian_successor.h"
#include "pg/process/role_of_data.h"
#include "pg/sql/admission.h"
#include "pg/sql/commits.h"

#define HEALTH(state, ...)     ((struct pfs_production_health){state, pfs_path(__VA_ARGS__)})
#define VERDICT(state, record) ((struct pfs_production_verdict){state, record})

/* --- deciding --------------------------------------------------------------------------------- */

struct pfs_production_verdict pfs_production_judge(const struct pfs_production_facts *facts)
{
    /* The old cluster may run again after a reboot, but on a port where no client looks. */
    if (facts->has_successor && !facts->has_its_port)
        return VERDICT(PFS_PRODUCTION_ELSEWHERE, PFS_RECORD_KEEP);
    if (facts->runs == PFS_RUNS_ORIGINAL)
        return VERDICT(PFS_PRODUCTION_OK, facts->has_its_port ? PFS_RECORD_KEEP : PFS_RECORD_WRITE);
    if (facts->runs == PFS_RUNS_SEVERAL)
        return VERDICT(PFS_PRODUCTION_UNKNOWN, PFS_RECORD_KEEP);
    if (!facts->is_recorded)
        return VERDICT(PFS_PRODUCTION_NONE, PFS_RECORD_KEEP);
    /* From now on, it is normal that no server runs. */
    if (facts->runs == PFS_RUNS_ON_REQUEST)
        return VERDICT(PFS_PRODUCTION_NONE, PFS_RECORD_REMOVE);
    /* A switch-over may have made it the standby of another machine. */
    if (facts->runs == PFS_RUNS_STANDBY)
        return VERDICT(PFS_PRODUCTION_OK, PFS_RECORD_KEEP);
    return VERDICT(PFS_PRODUCTION_ABSENT, PFS_RECORD_KEEP);
}

/* Why production can't be on this mount; NULL: it can. */
static const char *why_exempt(const struct pfs_mount_facts *m)
{
    if (m->is_follower)
        return "the volume follows a server outside it";
    if (m->is_served && m->root_id && m->root_id != m->default_id)
        return "this isn't a mount of the default branch";
    return NULL;
}

/* --- finding the server ----------------------------------------------------------------------- */

struct server_search {
    const struct pfs_mount_facts *mount;
    enum pfs_production_server runs;
    struct pfs_pg_server server;
    struct pfs_production_record record; /* what would describe that server */
};

static struct pfs_path data_path(const struct pfs_mount_facts *m, const char *pgdata)
{
    return pfs_path("%s%s%s", m->default_root.s, *pgdata ? "/" : "", pgdata);
}

static enum pfs_production_server kind_of(const char *data, const struct pfs_pg_spec *spec)
{
    if (pfs_pg_spec_is_by(spec, PFS_PG_BY_ON_REQUEST))
        return PFS_RUNS_ON_REQUEST;
    if (spec->role == PFS_PG_COPY)
        return PFS_RUNS_COPY;
    return pfs_exists(data, "standby.signal") ? PFS_RUNS_STANDBY : PFS_RUNS_ORIGINAL;
}

static int visit(void *ctx, const char *pgdata)
{
    struct server_search *s = ctx;
    const struct pfs_path data = data_path(s->mount, pgdata);
    enum pfs_production_server kind;
    struct pfs_pg_server server;
    struct pfs_pg_spec spec;
    int err;

    pfs_pg_server_inspect(data.s, &server);
    if (!server.ready) /* until then, its files may describe the previous server */
        return 0;
    err = pfs_pg_last_spec(data.s, &spec);
    if (!err && !spec.role)
        err = pfs_pg_data_role(data.s, &spec.role);
    if (err)
        return err;
    kind = kind_of(data.s, &spec);
    if (s->runs != PFS_RUNS_ORIGINAL && s->runs != PFS_RUNS_SEVERAL) {
        s->runs = kind;
        s->server = server;
        s->record = (struct pfs_production_record){.exists = true, .port = server.port};
        PFS_SET_TEXT(s->record.pgdata, pgdata);
    } else if (kind == PFS_RUNS_ORIGINAL) {
        s->runs = PFS_RUNS_SEVERAL;
    }
    return 0;
}

static int find_server(const struct pfs_mount_facts *m, const char *pgdata,
                       struct server_search *out)
{
    int err = 0;

    *out = (struct server_search){.mount = m};
    if (pfs_mount_facts_has_postgres(m, m->default_id))
        err = pfs_pg_cluster_each(m->default_root.s, pgdata, visit, out);
    return err == PFS_ENOENT ? 0 : err;
}

/* --- asking it -------------------------------------------------------------------------------- */

static struct pfs_production_health cannot_ask(const char *data)
{
    return HEALTH(PFS_PRODUCTION_UNKNOWN, "the server in %s runs, but can't be asked: %s", data,
                  pfs_err_message());
}

/* Postgres also flags a setting that its command line overrides, which no restart would change. */
static const char state_sql[] =
    "select (select string_agg(name, ', ' order by name) from pg_settings "
    "        where pending_restart and source <> 'command line'), "
    "       exists (select from pg_stat_wal_receiver where status = 'streaming')";

static struct pfs_production_health ask_session(struct pfs_pg_session *session, const char *data)
{
    char pending[1024];
    int err;

    if (!pfs_pg_sql_is_superuser(session)) /* others don't see the state of replication */
        err = pfs_fail(PFS_EPERM, "%s isn't a superuser", pfs_pg_sql_user(session));
    else
        err = pfs_pg_sql(session, state_sql, NULL, pending, sizeof(pending));
    if (err)
        return cannot_ask(data);
    if (*pfs_pg_sql_value(session, 0, 1) == 't')
        return HEALTH(PFS_PRODUCTION_OK, "the server in %s streams from its primary", data);
    err = pfs_pg_commits_check(session);
    if (err == PFS_EAGAIN || err == PFS_EROFS)
        return HEALTH(PFS_PRODUCTION_NO_PRIMARY, "production in %s accepts no commits: %s", data,
                      pfs_err_message());
    if (err)
        return cannot_ask(data);
    if (*pending)
        return HEALTH(PFS_PRODUCTION_RESTART, "production in %s needs a restart to apply %s", data,
                      pending);
    return HEALTH(PFS_PRODUCTION_OK, "the server in %s accepts commits", data);
}

static struct pfs_production_health ask_server(const struct server_search *s)
{
    const struct pfs_path data = data_path(s->mount, s->record.pgdata);
    struct pfs_production_health health;
    struct pfs_pg_session *session;
    struct pfs_pg_cluster c;
    int err;

    if (pfs_pg_cluster_find(s->mount->default_root.s, s->record.pgdata, &c))
        return cannot_ask(data.s);
    err = pfs_pg_admission_open(&c, &s->server, "", &session);
    if (err == PFS_EBUSY)
        return HEALTH(PFS_PRODUCTION_NO_CLIENTS, "production in %s admits no clients: %s", data.s,
                      pfs_err_message());
    if (err)
        return cannot_ask(data.s);
    health = ask_session(session, data.s);
    pfs_pg_sql_close(&session);
    return health;
}

/* --- the check -------------------------------------------------------------------------------- */

static struct pfs_production_health describe(enum pfs_production_state state,
                                             const struct server_search *s, const char *pgdata,
                                             const char *successor)
{
    switch (state) {
    case PFS_PRODUCTION_OK:
        return ask_server(s);
    case PFS_PRODUCTION_ELSEWHERE:
        return HEALTH(state,
                      "production has left the volume for Debian's cluster %s, so it gets no "
                      "history or backups, and copies have old data. `pagefs import` brings it "
                      "back; for major upgrades, use `pagefs pg upgrade`",
                      successor);
    case PFS_PRODUCTION_ABSENT:
        return HEALTH(state, "production is down: %s in %s",
                      s->runs == PFS_RUNS_COPY ? "only a copy runs" : "no server is ready",
                      data_path(s->mount, pgdata).s);
    case PFS_PRODUCTION_UNKNOWN:
        return HEALTH(state, "several servers run on the default branch: choose one with `pagefs "
                             "pg production --set -D PATH`");
    default:
        return HEALTH(state, "no cluster is recorded as production");
    }
}

/* If the user has changed the record during the check, that change stays. */
static int update_record(const struct pfs_mount_facts *m, const struct pfs_production_record *old,
                         const struct pfs_production_record *next)
{
    struct pfs_production_record now;
    const int err = pfs_production_read(m, &now);

    if (err || now.retired || strcmp(now.pgdata, old->pgdata) != 0)
        return err;
    return pfs_production_write(m, next);
}

static int check_against(const struct pfs_mount_facts *m,
                         const struct pfs_production_record *record, bool may_record,
                         struct pfs_production_health *out)
{
    const struct pfs_path successor = pfs_pg_debian_successor(m, (unsigned)record->port);
    struct pfs_production_facts facts = {.is_recorded = record->exists,
                                         .has_successor = *successor.s != '\0'};
    struct pfs_production_verdict verdict;
    struct server_search s;
    int err = find_server(m, record->exists ? record->pgdata : NULL, &s);

    if (err)
        return err;
    facts.runs = s.runs;
    facts.has_its_port = record->exists && s.server.port == record->port;
    verdict = pfs_production_judge(&facts);
    if (may_record && verdict.record != PFS_RECORD_KEEP) {
        s.record.exists = verdict.record == PFS_RECORD_WRITE;
        err = update_record(m, record, &s.record);
    }
    if (!err)
        *out = describe(verdict.state, &s, record->pgdata, successor.s);
    return err;
}

int pfs_production_check(const struct pfs_mount_facts *m, bool may_record,
                         struct pfs_production_health *out)
{
    const char *exemption = why_exempt(m);
    struct pfs_production_record record;
    int err = pfs_production_read(m, &record);

    if (err)
        return err;
    if (exemption)
        *out = HEALTH(PFS_PRODUCTION_NONE, "%s", exemption);
    else if (record.retired)
        *out = HEALTH(PFS_PRODUCTION_RETIRED,
                      "production is retired; `pagefs pg production --set` undoes that");
    else
        err = check_against(m, &record, may_record, out);
    return err;
}

struct pfs_production_health pfs_production_check_unrecorded(const struct pfs_mount_facts *m)
{
    const struct server_search nothing = {.mount = m};
    struct pfs_production_facts facts = {0};
    struct pfs_production_record record;
    struct pfs_path successor = {""};

    if (!why_exempt(m) && pfs_production_read(m, &record) == 0 && !record.exists)
        successor = pfs_pg_debian_successor(m, 0);
    facts.has_successor = *successor.s != '\0';
    return describe(pfs_production_judge(&facts).state, &nothing, "", successor.s);
}

int pfs_production_set(const struct pfs_mount_facts *m, const char *pgdata)
{
    const char *exemption = why_exempt(m);
    struct server_search s;
    int err;

    if (exemption)
        return pfs_fail(PFS_EINVAL, "production can't be here: %s", exemption);
    err = find_server(m, pgdata, &s);
    if (err)
        return err;
    if (s.runs == PFS_RUNS_SEVERAL)
        return pfs_fail(PFS_EINVAL, "several servers run in %s: choose one with -D",
                        m->default_root.s);
    if (s.runs != PFS_RUNS_ORIGINAL)
        return pfs_fail(PFS_EINVAL,
                        "no primary runs in %s: start it first. Copies, servers that start on "
                        "request and those in other containers don't count",
                        data_path(m, pgdata ? pgdata : "").s);
    return pfs_production_write(m, &s.record);
}
