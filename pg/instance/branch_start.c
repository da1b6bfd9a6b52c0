#include "pg/instance/branch_start.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/instance/instance.h"
#include "pg/instance/renewal_watch.h"
#include "pg/instance/role_change.h"
#include "pg/instance/systemd_unit.h"
#include "pg/instance/unlogged_notice.h"
#include "pg/policy/cluster_detach.h"
#include "pg/policy/grant_login.h"
#include "pg/policy/import_source.h"
#include "pg/policy/keep_warm.h"
#include "pg/policy/listening.h"
#include "pg/policy/tuning_rules.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/renewal_due.h"
#include "pg/replica/succession.h"
#include "pg/sandbox/isolation.h"

struct start {
    const struct pfs_pg_place *place;
    const struct pfs_pg_options *options;
    const char *name;
    /* A replica's record, with the options of this start in it. `recalled` are the user's options,
     * completed from the record, from which they borrow. */
    struct pfs_pg_replica_record record;
    struct pfs_pg_options recalled;
    bool has_recalled_settings;
    struct pfs_path root;
    struct pfs_path of; /* for a replica, its primary's branch */
    struct pfs_pg_primary primary;
    struct pfs_pg_instance instance;
    struct pfs_pg_started started;
    unsigned usual_port, chosen_port; /* 0: the branch has none; the user has given one */
};

static void add_notice(struct start *s, const char *text)
{
    if (*text)
        s->started.notices = pfs_path("%s%s\n", s->started.notices.s, text);
}

/* --- what it is ------------------------------------------------------------------------------- */

/* The user's word counts for this start even if a served volume's mount hasn't heard of it yet. */
static int find_role(struct start *s)
{
    const struct pfs_pg_options *o = s->options;
    enum pfs_pg_instance_role *role = &s->instance.spec.role;
    int err;

    *role = o->original ? PFS_PG_ORIGINAL : o->copy ? PFS_PG_COPY : PFS_PG_NO_ROLE;
    if (*role)
        return 0;
    if ((err = pfs_pg_data_role(s->started.cluster.data, role)))
        return err;
    if (*role == PFS_PG_COPY && strcmp(pfs_pg_place_default(s->place), s->name) == 0)
        add_notice(s, pfs_path("This cluster is a copy: it archives nothing, and runs no "
                               "subscriptions or jobs. If it replaces its original, stop both, and "
                               "start it with: pagefs pg start %s -V %s --original",
                               pfs_shell_word(s->name).s, pfs_shell_word(s->place->volume).s)
                          .s);
    return 0;
}

/* An original may start on a sealed branch if the successor's branch no longer exists. */
static int check_seal(struct start *s)
{
    const struct pfs_pg_cluster *c = &s->started.cluster;
    struct pfs_path successor;
    int err = pfs_pg_mark_read(c, PFS_PG_MARK_SEAL, &successor);

    if (!err && *successor.s && s->instance.spec.role == PFS_PG_ORIGINAL &&
        !pfs_pg_place_branch_by_id(s->place, strtoull(successor.s, NULL, 10))) {
        s->instance.spec.mode = PFS_PG_PROMOTING;
        err = pfs_pg_succession_resume(s->place->volume, c);
        if (!err)
            err = pfs_pg_mark_read(c, PFS_PG_MARK_SEAL, &successor);
    }
    if (err || !*successor.s)
        return err;
    return pfs_fail(PFS_EPERM,
                    "a replica has taken over from %s, so no server may run on it: make a branch "
                    "of it. If `pagefs pg promote` was interrupted, run that again",
                    s->name);
}

static int check_standby(struct start *s)
{
    if (s->options->copy || *pfs_json_string(pfs_pg_place_branch(s->place, s->name), "owner"))
        return pfs_fail(PFS_EPERM,
                        "%s is a replica, which can't run as a copy: make a branch of it", s->name);
    if (!pfs_exists(s->started.cluster.data, "standby.signal"))
        return pfs_fail(PFS_EINVAL, "this replica was promoted by hand, and has left its primary's "
                                    "history: delete the branch, and make another");
    s->instance.spec.mode = PFS_PG_STANDBY;
    return pfs_pg_data_role(s->started.cluster.data, &s->instance.spec.role);
}

/* Marks are files that a branch's users may write, so they never give its server more than a copy
 * has. A copy needs no promotion, since detaching it ends its recovery. */
static int find_spec(struct start *s)
{
    const struct pfs_pg_cluster *c = &s->started.cluster;
    struct pfs_pg_spec *spec = &s->instance.spec;
    int err;

    if ((err = find_role(s)) || (err = check_seal(s)) ||
        (err = pfs_pg_mark_read(c, PFS_PG_MARK_REPLICA, &s->of)) || !*s->of.s)
        return err;
    if (strcmp(s->of.s, s->name) != 0)
        return check_standby(s);
    spec->mode = spec->role == PFS_PG_COPY ? PFS_PG_PRIMARY : PFS_PG_PROMOTING;
    return pfs_pg_replica_stop_streaming(c);
}

/* --- how a replica ran before ----------------------------------------------------------------- */

/* Complete the options of a replica's start from its record. */
static int recall_options(struct start *s)
{
    const struct pfs_pg_options *given = s->options;
    struct pfs_pg_replica replica = {.record = pfs_pg_replica_record("", given->needs.manager)};
    struct pfs_path notice;
    int err = 0;

    if (pfs_json_bool(pfs_pg_place_branch(s->place, s->name), "standby"))
        err = pfs_pg_replica_find(s->place, s->name, given->pgdata, &replica);
    if (err)
        pfs_pg_settings_release(&replica.record.settings);
    s->record = err ? pfs_pg_replica_record("", given->needs.manager) : replica.record;
    if (!err || err == PFS_EINVAL)
        err = pfs_pg_replica_record_update(&s->record, given, &s->has_recalled_settings, &notice);
    if (err)
        return err;
    add_notice(s, notice.s);
    s->recalled = *given;
    s->recalled.port = s->record.port;
    s->recalled.settings = s->record.settings;
    /* The usual places come first, since they may have a newer minor release by now. */
    if (!given->bindir && *s->record.bindir.s && pfs_pg_cluster_programs(&replica.cluster, NULL))
        s->recalled.bindir = s->record.bindir.s;
    s->options = &s->recalled;
    s->instance.given = &s->record.settings;
    s->instance.port = s->record.port;
    return 0;
}

/* Only options with which the replica has started are recorded. */
static int save_record(struct start *s)
{
    s->record.source = s->of;
    return pfs_pg_replica_record_write(&s->started.cluster, &s->record);
}

/* --- where it listens ------------------------------------------------------------------------- */

static int choose_port(struct start *s)
{
    struct pfs_pg_instance *i = &s->instance;
    int err;

    if (i->port)
        return 0;
    s->usual_port = (unsigned)pfs_json_uint(pfs_pg_place_branch(s->place, s->name), "port");
    err = pfs_pg_choose_port(i->cluster, i->plan.own_port,
                             json_object_get(s->place->list, "branches"), s->usual_port,
                             &s->chosen_port);
    if (i->plan.own_port)
        i->port = s->chosen_port;
    return err;
}

/* Keep the port from other branches while this server is stopped. The clients of a server on
 * request never see its own port. */
static void keep_port(struct start *s)
{
    const unsigned port = s->started.server.port;
    const bool is_its_own = port == s->chosen_port || s->instance.spec.mode == PFS_PG_STANDBY;
    int err;

    if (!is_its_own || port == s->usual_port || s->options->needs.is_relayed)
        return;
    if (s->usual_port) {
        add_notice(
            s,
            pfs_path("The branch's usual port, %u, is in use by another server.", s->usual_port).s);
        return;
    }
    err = pfs_client_ask_new(
        s->place->volume,
        json_pack("{s:s, s:s, s:i}", "op", "branch.set", "name", s->name, "port", (int)port), NULL);
    if (err && !pfs_client_field_is_refused(err))
        add_notice(s, pfs_path("Its next start may get another port: %s", pfs_err_message()).s);
}

/* The configuration may be from another machine, or meant for the user postgres. Since it may trust
 * whoever reaches the socket, only the owner does. Root's original must run as it is configured. */
static int choose_sockets(struct start *s)
{
    static const char *const in_tmp[] = {
        "unix_socket_directories=/tmp", "unix_socket_permissions=0700", "unix_socket_group=", NULL};
    struct pfs_path closed;
    int err;

    if (pfs_pg_settings_find(&s->options->settings, "unix_socket_directories") ||
        (s->instance.spec.role == PFS_PG_ORIGINAL && geteuid() == 0))
        return 0;
    err = pfs_pg_find_closed_sockets(s->instance.cluster, &closed);
    if (err || !*closed.s)
        return err;
    s->instance.own = in_tmp;
    add_notice(
        s, pfs_path("It can't create a socket in %s, so it has one in /tmp, only for its owner.",
                    closed.s)
               .s);
    return 0;
}

/* --- its start -------------------------------------------------------------------------------- */

/* If the user interrupts this, or it takes too long, the server is stopped again. */
static int run(struct start *s)
{
    const struct pfs_pg_cluster *c = &s->started.cluster;
    const uint64_t limit_ns = s->options->limit_ms * (PFS_NS_PER_S / 1000);
    const uint64_t deadline_ns = limit_ns ? pfs_mono_ns() + limit_ns : 0;
    struct pfs_pg_child child;
    int err = pfs_pg_instance_spawn(&s->instance, c->data, &child);

    if (err)
        return err;
    pfs_cancel_at(deadline_ns);
    err = pfs_pg_server_wait(c, &child, &s->started.server);
    pfs_cancel_at(0);
    if (err <= 0)
        return err;
    err = pfs_pg_server_stop(child.pid, SIGINT, 60);
    if (!err && !pfs_is_canceled())
        return pfs_fail(PFS_EBUSY, "it accepted no connections within %u s",
                        (unsigned)(s->options->limit_ms / 1000));
    return err ? err : pfs_fail(PFS_ECANCELED, "interrupted: the server was stopped again");
}

static bool is_local(const char *addresses)
{
    return !addresses || !*addresses || !strcmp(addresses, "localhost") ||
           !strcmp(addresses, "127.0.0.1");
}

/* The original's key or its passphrase may not be had here. A copy can do without TLS if only this
 * machine reaches it, which isn't known of a server on request. */
static bool may_drop_tls(const struct pfs_pg_cluster *c, const struct pfs_pg_options *o)
{
    char ssl[8];

    return !o->needs.is_relayed && !pfs_pg_settings_find(&o->settings, "ssl") &&
           is_local(pfs_pg_settings_find(&o->settings, "listen_addresses")) &&
           is_local(pfs_pg_settings_find(&o->settings, "listen-addresses")) &&
           pfs_pg_cluster_setting(c, "ssl", ssl, sizeof(ssl)) == 0 && strcmp(ssl, "on") == 0;
}

static int run_copy(struct start *s)
{
    const char *workers = pfs_pg_settings_find(&s->instance.block_lines, "max_worker_processes");
    struct pfs_path why;
    int err;

    if (workers && strcmp(workers, "0") == 0 &&
        !pfs_pg_settings_find(&s->options->settings, "max_worker_processes"))
        add_notice(
            s,
            pfs_path("To keep pg_cron before 1.6 from starting jobs, the copy has no workers for "
                     "parallel queries or subscriptions. %s",
                     s->options->keeps
                         ? "See JOBS AND REPLICATION in pagefs-dev(8)."
                         : "With --set max_worker_processes=8 it has them instead of pg_cron.")
                .s);
    if ((err = run(s)) != PFS_EIO || !may_drop_tls(&s->started.cluster, s->options))
        return err;
    why = pfs_path("The copy runs with ssl=off. With its original's TLS settings, %s",
                   pfs_err_message());
    add_notice(s, why.s);
    err = pfs_pg_settings_add(&s->instance.settings, "ssl=off");
    return err ? err : run(s);
}

/* Whether Debian's tools know the cluster, and would start it as the options say. */
static bool is_for_debian(const struct pfs_pg_cluster *c, const struct pfs_pg_options *o)
{
    char port[16];

    for (unsigned i = 0; i < o->settings.n; i++)
        if (strncmp(o->settings.all[i], "config_file=", strlen("config_file=")) != 0)
            return false;
    if (!*pfs_pg_debian_name(c).s ||
        strcmp(c->bindir, pfs_path("/usr/lib/postgresql/%s/bin", c->version).s) != 0)
        return false;
    /* A configuration that can't be read stops either way of starting it. */
    return !o->port || (pfs_pg_cluster_setting(c, "port", port, sizeof(port)) == 0 &&
                        o->port == (unsigned)atoi(port));
}

static int start_server(struct start *s)
{
    struct pfs_pg_instance *i = &s->instance;
    const struct pfs_pg_cluster *c = i->cluster;
    int err = pfs_pg_instance_prepare(i);
    const bool by_debian = !err && i->spec.role == PFS_PG_ORIGINAL &&
                           i->spec.mode == PFS_PG_PRIMARY && is_for_debian(c, s->options);

    if (!err && !by_debian)
        err = choose_port(s);
    if (!err && !by_debian)
        err = choose_sockets(s);
    if (err || (err = pfs_pg_instance_configure(i)))
        return err;
    return by_debian        ? pfs_pg_debian_start(c, &s->started.server)
           : i->plan.detach ? run_copy(s)
                            : run(s);
}

/* A replica that has run before can start while its primary is away. */
static int start_standby(struct start *s)
{
    const struct pfs_pg_cluster *c = &s->started.cluster;
    struct pfs_pg_control control;
    struct pfs_pg_session *hold;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (err)
        return err;
    err = pfs_pg_replica_stream_from(c, &s->primary, s->name,
                                     s->has_recalled_settings ? &s->record.settings : NULL, &hold);
    if (err != PFS_ECHANGED && (control.state == PFS_PG_SHUT_DOWN_IN_RECOVERY ||
                                control.state == PFS_PG_IN_ARCHIVE_RECOVERY))
        err = 0;
    if (!err)
        err = start_server(s);
    pfs_pg_sql_close(&hold);
    if (!err && save_record(s))
        add_notice(s,
                   pfs_path("Its options aren't kept for its next start: %s", pfs_err_message()).s);
    return err;
}

static int promote(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server)
{
    char standby[2] = "t";
    struct pfs_pg_session *conn = NULL;
    int err = pfs_pg_server_promote(c, server->pid);

    if (!err)
        err = pfs_pg_sql_open_local(c, server, &conn);
    for (; !err && *standby == 't'; pfs_pg_pause())
        err = pfs_pg_sql(conn, "select pg_is_in_recovery()", NULL, standby, sizeof(standby));
    if (!err) /* new replicas need one */
        err = pfs_pg_sql(conn, "checkpoint", NULL, NULL, 0);
    pfs_pg_sql_close(&conn);
    return err;
}

static int start_primary(struct start *s)
{
    const struct pfs_pg_cluster *c = &s->started.cluster;
    const bool loses_rows =
        s->instance.spec.role == PFS_PG_COPY && pfs_pg_start_empties_unlogged(c);
    /* A grant's user may not be allowed into every database, and so gets no names. */
    const struct pfs_pg_server *queried =
        s->options->needs.is_delegated ? NULL : &s->started.server;
    int err = start_server(s);

    if (!err && loses_rows)
        add_notice(s, pfs_pg_unlogged_notice(c, queried).s);
    if (!err && s->instance.spec.mode == PFS_PG_PROMOTING)
        err = promote(c, &s->started.server);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_MARK_REPLICA);
}

static int check_none_runs(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_server server;
    const int err = pfs_pg_server_inspect(c->data, &server);

    if (err)
        return err;
    if (server.lost)
        return pfs_fail(
            PFS_EEXIST,
            "a server whose mount is gone still runs, process %d: stop it with `pagefs pg stop "
            "BRANCH`",
            (int)server.pid);
    return server.pid ? pfs_fail(PFS_EEXIST, "a server runs there already: process %d, port %u",
                                 (int)server.pid, server.port)
                      : 0;
}

/* An original stays a standby if it is one, but nothing feeds a branch of a follower. Its recovery
 * ends with the WAL that it has. */
static int end_followers_standby(const struct pfs_pg_cluster *c)
{
    if (!pfs_exists(c->data, "standby.signal"))
        return 0;
    const int err =
        pfs_pg_append_as_owner(c, "postgresql.auto.conf", "restore_command = 'false'\n");

    return err ? err : pfs_pg_cluster_end_recovery(c);
}

/* Record the role that the user has named. A replica has the role of its primary. */
static int change_role(struct start *s)
{
    const struct pfs_pg_options *o = s->options;
    const struct pfs_pg_cluster *c = &s->started.cluster;
    const json_t *branch = pfs_pg_place_branch(s->place, s->name);
    int err;

    if ((!o->copy && !o->original) || pfs_json_bool(branch, "standby"))
        return 0;
    if (o->needs.is_delegated && strcmp(pfs_json_string(branch, "role"), "original") == 0)
        return pfs_fail(PFS_EPERM, "%s holds the original, and a grant only starts copies",
                        s->name);
    const bool has_followed = pfs_exists(c->data, PFS_PG_FOLLOWER_MARK);

    /* The start is refused on a branch that follows a server, so its role must not change. */
    if ((err = check_none_runs(c)) || (err = pfs_pg_source_leave(c)))
        return err;
    if (has_followed && o->original && (err = end_followers_standby(c)))
        return err;
    return pfs_pg_role_change(s->place, s->name, c, o->copy ? PFS_PG_COPY : PFS_PG_ORIGINAL);
}

/* Find the cluster, and what its server is to be. */
static int find_all(struct start *s)
{
    const struct pfs_pg_options *o = s->options;
    const struct pfs_pg_spec *spec = &s->instance.spec;
    struct pfs_pg_cluster *c = &s->started.cluster;
    int err;

    if ((err = pfs_pg_place_check_quota(s->place, s->name)) ||
        (err = pfs_pg_succession_resume_upgrade(s->place, s->name, o->pgdata)) ||
        (err = pfs_pg_place_cluster(s->place, s->name, o, &s->root, c)) || (err = change_role(s)))
        return err;
    s->primary = (struct pfs_pg_primary){s->place->volume, s->place->mount, s->of.s,
                                         c->data + strlen(s->root.s), o->primary};
    if ((err = find_spec(s)) ||
        (err = pfs_pg_cluster_find_config(
             c, &o->settings, spec->role == PFS_PG_COPY || spec->mode != PFS_PG_PRIMARY)))
        return err;
    if ((spec->role != PFS_PG_COPY || spec->mode != PFS_PG_PRIMARY) &&
        pfs_pg_isolation_is_wanted(&o->settings))
        return pfs_fail(
            PFS_EINVAL,
            "--isolated is for copies, and the server on %s isn't one: make a branch of it",
            s->name);
    if (o->renewal && spec->mode != PFS_PG_STANDBY)
        return pfs_fail(PFS_EINVAL, "only replicas are renewed, and %s isn't one", s->name);
    /* In a copy of the past, roles and passwords are valid that the original has dropped since. */
    s->instance.sockets_only =
        (o->needs.is_delegated && !pfs_pg_grant_may_listen(c)) ||
        !json_is_false(json_object_get(pfs_pg_place_branch(s->place, s->name), "of_past"));
    return 0;
}

static int find_and_start(struct start *s)
{
    const struct pfs_pg_spec *spec = &s->instance.spec;
    struct pfs_pg_cluster *c = &s->started.cluster;
    int lock, err;

    if ((err = recall_options(s)) || (err = find_all(s)))
        return err;
    if (!(err = pfs_pg_server_lock(c, &lock)) && !(err = check_none_runs(c)))
        err = spec->mode == PFS_PG_STANDBY ? start_standby(s) : start_primary(s);
    pfs_close_quietly(lock);
    if (err == PFS_EROFS)
        pfs_context(err,
                    "branch %s can't be written here (`pagefs cluster status` shows its writer)",
                    s->name);
    s->started.sandboxed = pfs_pg_sandbox_exists(&c->sandbox);
    pfs_pg_instance_release(&s->instance);
    return err;
}

int pfs_pg_branch_start(const struct pfs_pg_place *p, const char *name,
                        const struct pfs_pg_options *given, struct pfs_pg_started *out)
{
    struct start s = {.place = p, .options = given, .name = name};
    const struct pfs_pg_spec *spec = &s.instance.spec;
    struct pfs_pg_cluster *c = &s.started.cluster;
    int err;

    s.instance = (struct pfs_pg_instance){.needs = given->needs,
                                          .cluster = c,
                                          .root = s.root.s,
                                          .keeps = given->keeps,
                                          .may_be_lazy = true};
    pfs_cancel_on_signals();
    err = find_and_start(&s);
    pfs_pg_settings_release(&s.record.settings);
    s.options = given;
    if (err)
        return err;
    if (spec->mode != PFS_PG_STANDBY && spec->role == PFS_PG_ORIGINAL)
        pfs_pg_tuning_warn(c, &given->settings);
    if (spec->mode != PFS_PG_STANDBY)
        (void)pfs_pg_warm_resume(c, p->volume, name, s.primary.pgdata, true);
    else if (pfs_pg_spec_is_by(spec, PFS_PG_BY_USER) &&
             s.record.renewal.after_ns != PFS_PG_RENEW_NEVER &&
             pfs_pg_renewal_watch_start(p, name, s.primary.pgdata))
        add_notice(&s, pfs_path("It won't be renewed: %s", pfs_err_message()).s);
    keep_port(&s);
    *out = s.started;
    out->branch = pfs_path("%s", name);
    out->spec = *spec;
    out->sockets_only = s.instance.sockets_only;
    out->wants_tcp = given->port && !pfs_pg_settings_find(&given->settings, "listen_addresses");
    return 0;
}

static int start_by_unit(const struct pfs_pg_place *p, const char *name, const char *unit,
                         const struct pfs_pg_options *o, struct pfs_pg_started *out)
{
    struct pfs_pg_outage now = {0};
    struct pfs_path root;
    int err;

    *out = (struct pfs_pg_started){.branch = pfs_path("%s", name)};
    err = pfs_pg_place_cluster(p, name, o, &root, &out->cluster);
    if (!err)
        err = pfs_pg_unit_start(unit, out->cluster.data, &out->server);
    if (!err)
        err = pfs_pg_outage_note(&out->server, &now);
    out->spec = now.spec;
    if (!err && !now.spec.is_recorded)
        err = pfs_pg_data_role(out->cluster.data, &out->spec.role);
    out->notices = pfs_path("systemd has started it, as %s.\n", unit);
    pfs_pg_settings_release(&now.settings);
    return err;
}

int pfs_pg_branch_start_again(const struct pfs_pg_place *p, const char *name, const char *pgdata,
                              const struct pfs_pg_outage *was, struct pfs_pg_started *out)
{
    const struct pfs_path data = pfs_path("/%s", pgdata + strspn(pgdata, "/"));
    struct pfs_pg_options o = {
        .pgdata = data.s,
        .bindir = *was->bindir.s ? was->bindir.s : NULL,
        .port = was->port,
        .needs = pfs_pg_user_needs(pfs_pg_spec_is_by(&was->spec, PFS_PG_BY_GRANT))};
    int err = pfs_pg_outage_given(was, &o.settings);

    if (!err)
        err = *was->unit ? start_by_unit(p, name, was->unit, &o, out)
                         : pfs_pg_branch_start(p, name, &o, out);
    pfs_pg_settings_release(&o.settings);
    return err;
}
