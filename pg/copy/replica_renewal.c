#include "pg/copy/replica_renewal.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/failpoint.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "fs/client/open_files.h"
#include "pg/cluster/commits.h"
#include "pg/copy/temp_lifecycle.h"
#include "pg/instance/systemd_unit.h"
#include "pg/replica/config_files.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/renewal_due.h"
#include "pg/replica/renewal_ready.h"

#define UNUSED_MS    5000  /* without a client, unless idle sessions may be ended */
#define LULL_MS      10000 /* the wait for a moment without a query, if they may */
#define TURN_MS      60000 /* the wait for another renewal */
#define START_MS     15000 /* in the rehearsal; the real start may take four times as long */
#define STOP_S       60
#define LEFT_OVER_NS (3600 * PFS_NS_PER_S) /* the life of a branch that a kill leaves behind */

struct renewal {
    struct pfs_pg_place *place;
    const struct pfs_pg_running_replica *old;
    bool ends_idle;

    struct pfs_pg_session *session; /* with the old server */
    struct pfs_pg_session *hold;    /* keeps the primary's WAL, in case it has to run again */
    struct pfs_pg_outage was;
    struct pfs_path conninfo;      /* by which it streams */
    struct pfs_pg_options options; /* as it was started */

    struct pfs_temp_name draft; /* the fresh branch until it has the name; "": there is none */
    struct pfs_path retired;    /* the old branch after it has lost the name; or "" */
};

/* --- one at a time ---------------------------------------------------------------------------- */

/* So that a client which knows two replicas always finds one. The caller closes *fd in any case. */
static int take_turn(const struct pfs_pg_place *p, int *fd)
{
    const struct pfs_path dir = pfs_path("%s/branches", p->mount);
    const uint64_t until_ms = pfs_mono_ms() + TURN_MS;

    *fd = open(dir.s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*fd < 0)
        return pfs_fail_errno(errno, "%s", dir.s);
    for (; flock(*fd, LOCK_EX | LOCK_NB) != 0; pfs_pg_pause())
        if (pfs_mono_ms() > until_ms || pfs_is_canceled())
            return pfs_fail(PFS_EBUSY, "a replica on this mount is being renewed: try again later");
    return 0;
}

int pfs_pg_replica_renewals_hold(struct pfs_pg_place *p, int *fd)
{
    const int err = take_turn(p, fd);

    return err ? err : pfs_pg_place_refresh(p);
}

/* A renewal that hangs must not keep the caller from its work. */
int pfs_pg_replica_renewal_hold(struct pfs_pg_place *p, const char *name, int *fd)
{
    *fd = -1;
    if (!pfs_json_bool(pfs_pg_place_branch(p, name), "standby"))
        return 0;
    (void)take_turn(p, fd);
    return pfs_pg_place_refresh(p);
}

/* --- the old server --------------------------------------------------------------------------- */

static int note_how_it_runs(struct renewal *r)
{
    const struct pfs_pg_running_replica *old = r->old;
    struct pfs_pg_outage *was = &r->was;
    int err = pfs_pg_outage_note(&old->server, was);

    if (err)
        return err;
    if (!was->spec.is_recorded || was->spec.manager != PFS_PG_BY_USER)
        return pfs_fail(PFS_EBUSY, "it wasn't started by `pagefs pg replica` or `pagefs pg start`");
    pfs_pg_unit_find(was, false);
    if (!*was->unit && pfs_pg_unit_depends_on(was->pid))
        return pfs_fail(PFS_EBUSY, "it runs in a systemd service that pagefs can't start again");
    err = pfs_pg_sql_open_local(&old->cluster, &old->server, &r->session);
    if (!err)
        err = pfs_pg_sql(r->session, "show primary_conninfo", NULL, r->conninfo.s,
                         sizeof(r->conninfo.s));
    r->options = (struct pfs_pg_options){.pgdata = old->pgdata.s,
                                         .bindir = *was->bindir.s ? was->bindir.s : NULL,
                                         .primary = r->conninfo.s,
                                         .port = was->port,
                                         .limit_ms = 4 * START_MS,
                                         .inherited = was->spec.role};
    return err ? err : pfs_pg_outage_given(was, &r->options.settings);
}

/* The branch may be in use or protected, or have snapshots or children. */
static int check_branch_can_go(const struct renewal *r)
{
    struct pfs_path root;
    int err = pfs_pg_place_root(r->place, r->old->name.s, &root);

    if (!err)
        err = pfs_check_open_files(root.s, r->old->name.s, &r->was.pid, 1);
    if (err)
        return err;
    return pfs_client_ask_new(r->place->volume,
                              json_pack("{s:s, s:s, s:s, s:b}", "op", "branch.check_reset", "name",
                                        r->old->name.s, "to", r->old->of.s, "discard", true),
                              NULL);
}

static int check_ready(const struct renewal *r)
{
    const uint64_t until_ms = pfs_mono_ms() + (r->ends_idle ? LULL_MS : 0);
    int err;

    do {
        pfs_pg_pause();
        if ((err = pfs_canceled()) || (err = pfs_pg_renewal_check_server(r->session)))
            return err;
        err = pfs_pg_renewal_check_clients(r->session, r->ends_idle);
    } while (err == PFS_EBUSY && pfs_mono_ms() < until_ms);
    return err;
}

/* --- the fresh branch ------------------------------------------------------------------------- */

static int delete_branch(const struct renewal *r, const char *name)
{
    return pfs_client_ask_new(r->place->volume,
                              json_pack("{s:s, s:s}", "op", "branch.delete", "name", name), NULL);
}

/* Keeps this thread's error message. */
static void drop_draft(struct renewal *r)
{
    const struct pfs_error why = pfs_err_save();

    if (*r->draft.s && delete_branch(r, r->draft.s))
        pfs_temp_retire(r->place->volume, r->draft.s);
    r->draft.s[0] = '\0';
    (void)!pfs_err_restore(PFS_EIO, &why);
}

static int make_draft(struct renewal *r)
{
    const struct pfs_pg_running_replica *old = r->old;
    struct pfs_pg_cluster fresh;
    struct pfs_path root;
    int err;

    r->draft = pfs_temp_name(PFS_FOR_STAGING);
    err = pfs_temp_send(
        r->place->volume,
        pfs_temp_request(r->draft.s, old->of.s, PFS_FOR_STANDBY, pfs_wall_ns() + LEFT_OVER_NS),
        NULL);
    if (!err)
        err = pfs_pg_place_refresh(r->place);
    if (!err)
        err = pfs_pg_place_cluster(r->place, r->draft.s, &r->options, &root, &fresh);
    if (!err)
        err = pfs_pg_replica_prepare(&fresh, old->of.s);
    if (!err)
        err = pfs_pg_config_hand_down(&old->cluster, &fresh);
    return err ? err : pfs_pg_renewal_options_write(&fresh, &old->options);
}

static int show(struct pfs_pg_session *s, const char *statement, struct pfs_path *value)
{
    const int err = pfs_pg_sql_run(s, statement, 0, NULL);

    *value = pfs_path("%s", err ? "" : pfs_pg_sql_value(s, 0, 0));
    return err;
}

/* primary: a session that has logged in just as the replica does. */
static int check_not_synchronous(struct pfs_pg_session *primary)
{
    struct pfs_path names, ours;
    int err = show(primary, "SHOW synchronous_standby_names", &names);

    if (!err)
        err = show(primary, "SHOW application_name", &ours);
    if (!err && pfs_pg_standby_names_match(names.s, ours.s))
        err = pfs_fail(PFS_EBUSY,
                       "its primary's commits may wait for it (synchronous_standby_names)");
    return err;
}

/* The replica's own role may only be allowed to replicate. If neither may, the rehearsal shows
 * whether it can do without. */
static void ask_for_checkpoint(const struct renewal *r)
{
    const struct pfs_pg_running_replica *old = r->old;
    struct pfs_pg_primary primary = {r->place->volume, r->place->mount, old->of.s, old->pgdata.s,
                                     r->conninfo.s};

    if (pfs_pg_primary_checkpoint(&old->cluster, &primary) == 0)
        return;
    primary.conninfo = NULL;
    (void)!pfs_pg_primary_checkpoint(&old->cluster, &primary);
}

/* Only a real start finds all that is in the way. For example, a new standby admits no clients
 * while its primary has a transaction with many subtransactions. */
static int rehearse(struct renewal *r)
{
    static const char *const apart[] = {"listen_addresses=", "unix_socket_directories=.",
                                        "shared_buffers=128MB", "huge_pages=off", NULL};
    struct pfs_pg_options o = r->options;
    struct pfs_pg_started started;
    int err = make_draft(r);

    o.settings = (struct pfs_pg_settings){0};
    o.manager = PFS_PG_BY_COMMAND;
    o.limit_ms = START_MS;
    if (!err)
        err = pfs_pg_settings_append(&o.settings, &r->options.settings);
    if (!err)
        err = pfs_pg_settings_add_list(&o.settings, apart);
    if (!err)
        err = pfs_pg_branch_start(r->place, r->draft.s, &o, &started);
    if (!err)
        err = pfs_pg_server_end(started.server.pid, SIGQUIT, STOP_S);
    pfs_pg_settings_release(&o.settings);
    drop_draft(r);
    return err ? pfs_context(err, "a fresh one would not start") : 0;
}

/* Steps 1 and 2. */
static int prepare(struct renewal *r)
{
    int err = note_how_it_runs(r);

    if (!err)
        err = check_branch_can_go(r);
    if (!err)
        err = check_ready(r);
    if (!err && !r->ends_idle)
        err = pfs_pg_renewal_check_unused(r->session, UNUSED_MS);
    if (!err)
        err = pfs_pg_sql_hold_wal(&r->old->cluster, r->conninfo.s, &r->hold);
    if (!err)
        err = check_not_synchronous(r->hold);
    if (!err && !*r->was.unit)
        err = pfs_pg_unit_join(r->was.pid);
    if (err)
        return err;
    ask_for_checkpoint(r);
    return rehearse(r);
}

/* --- the exchange ----------------------------------------------------------------------------- */

static int stop_server(const struct renewal *r)
{
    return *r->was.unit ? pfs_pg_unit_stop(r->was.unit)
                        : pfs_pg_server_end(r->was.pid, SIGINT, STOP_S);
}

static int start_server(struct renewal *r, struct pfs_pg_started *out)
{
    const char *name = r->old->name.s;
    int err = pfs_pg_place_set_purpose(r->place, name, PFS_FOR_STANDBY);

    if (!err)
        err = pfs_pg_place_refresh(r->place);
    if (err)
        return err;
    if (!*r->was.unit)
        return pfs_pg_branch_start(r->place, name, &r->options, out);
    return pfs_pg_branch_start_again(r->place, name, r->old->pgdata.s, &r->was, r->was.spec.role,
                                     out);
}

static int pass_name(struct renewal *r)
{
    json_t *reply;
    int err = pfs_client_ask_new(r->place->volume,
                                 json_pack("{s:s, s:s, s:s, s:b}", "op", "branch.reset", "name",
                                           r->old->name.s, "to", r->draft.s, "adopt", true),
                                 &reply);

    if (err)
        return err;
    r->draft.s[0] = '\0';
    r->retired = pfs_path("%s", pfs_json_string(reply, "kept_as"));
    json_decref(reply);
    /* As a kept branch it might be over its quota, and then unable to run again. */
    err = pfs_pg_place_set_purpose(r->place, r->retired.s, PFS_FOR_STANDBY);
    return err ? err : pfs_temp_renew(r->place->volume, r->retired.s, LEFT_OVER_NS);
}

/* The port and the expiry time have gone to the fresh branch with the name. */
static int take_name_back(struct renewal *r)
{
    const char *volume = r->place->volume, *name = r->old->name.s;
    int err = pfs_pg_place_refresh(r->place);
    const json_t *fresh = err ? NULL : pfs_pg_place_branch(r->place, name);

    if (!err && *r->was.unit)
        err = pfs_pg_unit_stop(r->was.unit); /* it would try again and again */
    if (!err)
        err = pfs_client_ask_new(volume,
                                 json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name",
                                           r->retired.s, "expires_ns",
                                           (json_int_t)pfs_json_uint(fresh, "expires_ns")),
                                 NULL);
    if (!err)
        err = delete_branch(r, name);
    if (!err)
        err = pfs_client_ask_new(
            volume,
            json_pack("{s:s, s:s, s:s}", "op", "branch.rename", "name", r->retired.s, "to", name),
            NULL);
    if (err || !pfs_json_uint(fresh, "port"))
        return err;
    return pfs_client_ask_new(volume,
                              json_pack("{s:s, s:s, s:O}", "op", "branch.set", "name", name, "port",
                                        json_object_get(fresh, "port")),
                              NULL);
}

static int go_back(struct renewal *r, int cause)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_pg_started started;
    int err = *r->retired.s ? take_name_back(r) : 0;

    drop_draft(r);
    r->options.limit_ms = 0;
    if (!err)
        err = start_server(r, &started);
    if (!err)
        return pfs_context(pfs_err_restore(cause, &why), "the old replica runs again");
    pfs_notice("The old replica can't be started again: %s", pfs_err_message());
    return pfs_context(pfs_err_restore(cause, &why),
                       "the replica is down; try `pagefs pg start %s`",
                       pfs_shell_word(r->old->name.s).s);
}

/* Steps 3 to 5. */
static int exchange(struct renewal *r, struct pfs_pg_started *out)
{
    int err = stop_server(r);

    if (!err)
        err = make_draft(r);
    if (!err)
        err = PFS_FAILPOINT("renewal-drafted");
    if (!err)
        err = pass_name(r);
    if (!err)
        err = PFS_FAILPOINT("renewal-named");
    if (!err)
        err = start_server(r, out);
    if (err)
        return go_back(r, err);
    if (delete_branch(r, r->retired.s))
        pfs_notice("The old replica stays as branch %s for now: %s", r->retired.s,
                   pfs_err_message());
    return 0;
}

int pfs_pg_replica_renew(struct pfs_pg_place *p, const struct pfs_pg_running_replica *replica,
                         bool ends_idle, struct pfs_pg_started *out)
{
    struct renewal r = {
        .place = p, .old = replica, .ends_idle = ends_idle || replica->options.ends_idle};
    int turn = -1, err;

    pfs_cancel_on_signals();
    err = prepare(&r);
    if (!err)
        err = take_turn(p, &turn);
    if (!err)
        err = check_ready(&r);
    pfs_pg_sql_close(&r.session);
    if (err) {
        err = pfs_context(err, "%s is left as it is", replica->name.s);
    } else {
        pfs_pg_outage_begin();
        err = exchange(&r, out);
        pfs_pg_outage_end();
    }
    pfs_pg_sql_close(&r.hold);
    pfs_close_quietly(turn);
    pfs_pg_settings_release(&r.options.settings);
    pfs_pg_settings_release(&r.was.settings);
    return err;
}

/* --- all that are due ------------------------------------------------------------------------- */

static int renew_if_due(struct pfs_pg_place *p, const struct pfs_pg_running_replica *replica)
{
    struct pfs_pg_replica_cost cost;
    struct pfs_pg_started started;
    const char *reason;
    const int err = pfs_pg_replica_cost_measure(p->volume, replica->name.s, replica->of.s, &cost);

    if (err || !(reason = pfs_pg_renewal_reason(&cost, 0)))
        return err;
    pfs_notice("Renewing the replica %s: %s.", replica->name.s, reason);
    return pfs_pg_replica_renew(p, replica, false, &started);
}

int pfs_pg_replicas_renew_due(const char *volume)
{
    struct pfs_pg_place p = {0};
    json_t *branches = NULL;
    const json_t *branch;
    sigset_t blocked;

    sigprocmask(SIG_BLOCK, NULL, &blocked);
    if (pfs_pg_place_open(volume, &p) == 0)
        branches = json_incref(json_object_get(p.list, "branches"));
    for (size_t i = 0; (branch = json_array_get(branches, i)); i++) {
        struct pfs_pg_running_replica replica;

        if (!pfs_json_bool(branch, "standby") ||
            pfs_pg_running_replica_find(&p, pfs_json_string(branch, "name"), NULL, &replica))
            continue;
        if (replica.options.after_ns != PFS_PG_RENEW_NEVER && renew_if_due(&p, &replica))
            pfs_notice("%s", pfs_err_message());
    }
    json_decref(branches);
    pfs_pg_place_close(&p);
    sigprocmask(SIG_SETMASK, &blocked, NULL); /* Ctrl-C ends the caller again */
    return pfs_canceled();
}
