#include "pg/copy/replica_renewal.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "fs/client/open_files.h"
#include "pg/config/cluster_config.h"
#include "pg/config/config_values.h"
#include "pg/copy/replica_trial.h"
#include "pg/copy/temp_lifecycle.h"
#include "pg/instance/systemd_unit.h"
#include "pg/replica/config_files.h"
#include "pg/replica/other_files.h"
#include "pg/replica/renewal_due.h"
#include "pg/replica/renewal_ready.h"
#include "pg/scratch/scratch_databases.h"
#include "pg/sql/commits.h"

#define UNUSED_MS 5000  /* time without a login before a renewal, unless idle sessions may end */
#define LULL_MS   10000 /* the wait for a moment without a query, if they may */
#define TURN_MS   60000 /* the wait for another renewal */
#define START_MS  60000 /* for the fresh replica, after which the old one runs again */
#define STOP_S    60

struct renewal {
    struct pfs_pg_place *place;
    struct pfs_pg_replica *old;
    bool ends_idle;
    bool is_upgrade; /* the primary has another cluster, so the old replica is of no use */

    struct pfs_pg_session *session; /* with the old server */
    struct pfs_pg_session *hold;    /* keeps the primary's WAL, in case it has to run again */
    struct pfs_pg_outage was;       /* pid 0: no server runs */
    struct pfs_path conninfo;       /* by which it streams */
    struct pfs_pg_options options;  /* of the next start, beyond those in the record */

    struct pfs_temp_name draft; /* the fresh branch until it has the name; "": there is none */
    struct pfs_path retired;    /* the old branch after it has lost the name; or "" */
};

static int delete_branch(const struct pfs_pg_place *p, const char *name)
{
    return pfs_client_ask_new(p->volume,
                              json_pack("{s:s, s:s}", "op", "branch.delete", "name", name), NULL);
}

/* --- the first start -------------------------------------------------------------------------- */

static int create_child(const struct pfs_pg_place *p, const char *of, const char *name)
{
    const int err = pfs_pg_capture_and_ask_new(
        p->volume, json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name", name, "from", of),
        NULL);

    if (!err) /* refused to users with a grant; the replica still works */
        (void)!pfs_client_ask_new(
            p->volume,
            json_pack("{s:s, s:s, s:b}", "op", "branch.set", "name", name, "standby", true), NULL);
    return err;
}

/* A primary that was just promoted by others may take minutes for its first checkpoint. If it makes
 * one for us, the child is made again. */
static int prepare_child(struct pfs_pg_place *p, const char *of, const char *name,
                         const struct pfs_pg_options *o)
{
    const struct pfs_pg_replica_record record = pfs_pg_replica_record(of, o->needs.manager);
    struct pfs_pg_cluster c;
    struct pfs_path root, why;
    int err;

    if ((err = pfs_pg_place_refresh(p)) || (err = pfs_pg_place_cluster(p, name, o, &root, &c)) ||
        (err = pfs_pg_replica_prepare(&c, &record)) != PFS_EAGAIN)
        return err;
    why = pfs_path("%s", pfs_err_message());
    if (pfs_exists(c.data, "standby.signal") ||
        pfs_pg_primary_checkpoint(
            &c,
            &(struct pfs_pg_primary){p->volume, p->mount, of, c.data + strlen(root.s), o->primary}))
        return pfs_fail(err, "%s", why.s);
    if ((err = delete_branch(p, name)) || (err = create_child(p, of, name)) ||
        (err = pfs_pg_place_refresh(p)))
        return err;
    return pfs_pg_replica_prepare(&c, &record);
}

int pfs_pg_replica_create(struct pfs_pg_place *p, const char *of, const char *given,
                          const struct pfs_pg_options *o, struct pfs_pg_started *out)
{
    struct pfs_path name = given ? pfs_path("%s", given) : pfs_path("%s-replica", of);
    int err;

    if (!pfs_pg_place_branch(p, of))
        return PFS_ENOENT;
    for (unsigned n = 2; !given && pfs_pg_place_branch(p, name.s); n++)
        name = pfs_path("%s-replica-%u", of, n);
    pfs_cancel_on_signals();
    if ((err = create_child(p, of, name.s)))
        return err;
    if ((err = prepare_child(p, of, name.s, o)) || (err = pfs_pg_branch_start(p, name.s, o, out)))
        pfs_temp_discard(p->volume, name.s);
    return err;
}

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

/* Someone may have restarted the server with pg_ctl and other options. So the record is made to
 * agree with the running server, before that is stopped. */
static int record_running_server(struct renewal *r)
{
    struct pfs_pg_replica_record *record = &r->old->record;
    int err = pfs_pg_outage_note(&r->old->server, &r->was);

    if (err)
        return err;
    if (!r->is_upgrade &&
        (!r->was.spec.is_recorded || !pfs_pg_spec_is_by(&r->was.spec, PFS_PG_BY_USER)))
        return pfs_fail(PFS_EBUSY, "it wasn't started by `pagefs pg replica` or `pagefs pg start`");
    pfs_pg_unit_find(&r->was, false);
    record->port = r->was.port;
    record->bindir = r->was.bindir;
    pfs_pg_settings_release(&record->settings);
    err = pfs_pg_outage_given(&r->was, &record->settings);
    return err ? err : pfs_pg_replica_record_write(&r->old->cluster, record);
}

static int note_how_it_runs(struct renewal *r)
{
    struct pfs_pg_cluster *c = &r->old->cluster;
    const struct pfs_pg_replica_record *record = &r->old->record;
    int err = r->old->server.pid ? record_running_server(r) : 0;

    if (!err)
        err = pfs_pg_cluster_programs(c, *record->bindir.s ? record->bindir.s : NULL);
    if (!err)
        err = pfs_pg_cluster_find_config(c, &record->settings, true);
    if (!err)
        err = pfs_pg_cluster_setting(c, "primary_conninfo", r->conninfo.s, sizeof(r->conninfo.s));
    r->options = (struct pfs_pg_options){.pgdata = r->old->pgdata.s,
                                         .bindir = c->bindir,
                                         .primary = *r->conninfo.s ? r->conninfo.s : NULL};
    return err;
}

/* The old branch is deleted, with all that users have written there. */
static int check_no_own_files(const struct renewal *r, const char *root)
{
    struct pfs_path path;
    const int err =
        pfs_pg_other_files_find_changed(r->place->volume, &r->old->cluster, root, NULL, &path);

    if (err || !*path.s)
        return err;
    return pfs_fail(PFS_EBUSY,
                    "files that were written on its branch, such as %s, would be lost: move them "
                    "elsewhere",
                    pfs_shown(path.s));
}

static int check_can_stop(const struct renewal *r)
{
    const struct pfs_pg_replica *old = r->old;
    struct pfs_path root;
    int err = pfs_pg_place_root(r->place, old->name.s, &root);

    if (!err)
        err = pfs_check_open_files(root.s, old->name.s, &r->was.pid, r->was.pid != 0);
    if (err || r->is_upgrade || (err = check_no_own_files(r, root.s)))
        return err;
    if (!*r->was.unit && pfs_pg_unit_depends_on(r->was.pid))
        return pfs_fail(PFS_EBUSY, "it runs in a systemd service that pagefs can't start again");
    return pfs_pg_renewal_check_branch(r->place->volume, old->name.s, old->record.source.s);
}

static int check_ready(const struct renewal *r)
{
    const uint64_t until_ms = pfs_mono_ms() + (r->ends_idle ? LULL_MS : 0);
    int err;

    do {
        pfs_pg_pause();
        if ((err = pfs_canceled()) ||
            (err = pfs_pg_renewal_check_server(r->session, r->old->cluster.data)))
            return err;
        err = pfs_pg_renewal_check_clients(r->session, r->ends_idle);
    } while (err == PFS_EBUSY && pfs_mono_ms() < until_ms);
    return err;
}

static int check_unused(const struct renewal *r)
{
    uint64_t logins = 0;
    int err = pfs_pg_renewal_check_logins(r->session, &logins);

    if (err == PFS_EBUSY || !err) /* the first call only begins to count */
        err = pfs_cancel_sleep(UNUSED_MS * (PFS_NS_PER_S / 1000));
    return err ? err : pfs_pg_renewal_check_logins(r->session, &logins);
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

/* The replica's own role may only be allowed to replicate. If neither role may ask for a
 * checkpoint, the trial shows whether the fresh replica can do without. */
static int checkpoint_and_try(const struct renewal *r)
{
    const struct pfs_pg_replica *old = r->old;
    struct pfs_pg_primary primary = {r->place->volume, r->place->mount, old->record.source.s,
                                     old->pgdata.s, r->options.primary};

    if (pfs_pg_primary_checkpoint(&old->cluster, &primary)) {
        primary.conninfo = NULL;
        (void)!pfs_pg_primary_checkpoint(&old->cluster, &primary);
    }
    return pfs_pg_replica_trial(&primary, pfs_temp_name(PFS_FOR_STAGING).s, &old->cluster,
                                &old->record.settings);
}

/* Steps 1 and 2. */
static int prepare(struct renewal *r)
{
    const struct pfs_pg_replica *old = r->old;
    int err = note_how_it_runs(r);

    if (!err)
        err = check_can_stop(r);
    if (!err)
        err = pfs_pg_sql_open_local_with(&old->cluster, &old->server, PFS_PG_CHECK_LOGIN,
                                         &r->session);
    if (!err)
        err = check_ready(r);
    if (!err && !r->ends_idle)
        err = check_unused(r);
    if (!err)
        err = pfs_pg_sql_hold_wal(&old->cluster, r->conninfo.s, &r->hold);
    if (!err)
        err = check_not_synchronous(r->hold);
    if (!err && !*r->was.unit)
        err = pfs_pg_unit_join(r->was.pid);
    return err ? err : checkpoint_and_try(r);
}

/* --- the exchange ----------------------------------------------------------------------------- */

static int stop_server(const struct renewal *r)
{
    return *r->was.unit ? pfs_pg_unit_stop(r->was.unit)
                        : pfs_pg_server_end(r->was.pid, SIGINT, STOP_S);
}

/* After an upgrade, the old replica's configuration is that of another major version. So the fresh
 * replica then gets only the connection string from it. */
static int make_draft(struct renewal *r)
{
    const struct pfs_pg_replica *old = r->old;
    struct pfs_pg_cluster fresh;
    struct pfs_path root;
    int err;

    r->draft = pfs_temp_name(PFS_FOR_STAGING);
    err = pfs_temp_send(r->place->volume,
                        pfs_temp_request(r->draft.s, old->record.source.s, PFS_FOR_STANDBY,
                                         pfs_wall_ns() + PFS_PG_RENEWAL_LEFT_NS),
                        NULL);
    if (!err)
        err = pfs_pg_place_refresh(r->place);
    if (!err)
        err = pfs_pg_place_root(r->place, r->draft.s, &root);
    if (!err)
        err = pfs_pg_cluster_open(root.s, old->pgdata.s, r->options.bindir, &fresh);
    if (!err)
        err = pfs_pg_replica_prepare(&fresh, &old->record);
    if (!err && r->is_upgrade)
        return pfs_pg_values_change(&fresh, "primary_conninfo", NULL, r->options.primary);
    return err ? err : pfs_pg_config_hand_down(&old->cluster, &fresh);
}

static int start_server(struct renewal *r, struct pfs_pg_started *out)
{
    const char *name = r->old->name.s;
    int err = pfs_pg_place_set_purpose(r->place, name, PFS_FOR_STANDBY);

    if (!err)
        err = pfs_pg_place_refresh(r->place);
    if (err)
        return err;
    if (!*r->was.unit || r->is_upgrade)
        return pfs_pg_branch_start(r->place, name, &r->options, out);
    return pfs_pg_branch_start_again(r->place, name, r->old->pgdata.s, &r->was, out);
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
    return err ? err : pfs_temp_renew(r->place->volume, r->retired.s, PFS_PG_RENEWAL_LEFT_NS);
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
        err = delete_branch(r->place, name);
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
    if (*r->draft.s)
        pfs_temp_discard(r->place->volume, r->draft.s);
    if (err && !r->is_upgrade)
        return go_back(r, err);
    if (!err && delete_branch(r->place, r->retired.s)) {
        pfs_notice("The old replica stays as branch %s for now: %s", r->retired.s,
                   pfs_err_message());
        (void)!pfs_pg_place_set_purpose(r->place, r->retired.s, PFS_FOR_KEPT);
    }
    return err;
}

int pfs_pg_replica_renew(struct pfs_pg_place *p, struct pfs_pg_replica *replica, bool ends_idle,
                         struct pfs_pg_started *out)
{
    struct renewal r = {
        .place = p, .old = replica, .ends_idle = ends_idle || replica->record.renewal.ends_idle};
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
        r.options.limit_ms = START_MS;
        pfs_pg_outage_begin();
        err = exchange(&r, out);
        pfs_pg_outage_end();
    }
    pfs_pg_sql_close(&r.hold);
    pfs_close_quietly(turn);
    pfs_pg_settings_release(&r.was.settings);
    return err;
}

int pfs_pg_replica_replace(struct pfs_pg_place *p, struct pfs_pg_replica *replica,
                           const char *bindir, struct pfs_pg_started *out)
{
    struct renewal r = {.place = p, .old = replica, .is_upgrade = true};
    int turn, err = take_turn(p, &turn);

    if (!err)
        err = note_how_it_runs(&r);
    if (!err)
        err = check_can_stop(&r);
    replica->record.bindir = pfs_path("%s", bindir);
    r.options.bindir = bindir;
    if (!err)
        err = exchange(&r, out);
    pfs_close_quietly(turn);
    pfs_pg_settings_release(&r.was.settings);
    return err;
}

/* --- all that are due ------------------------------------------------------------------------- */

static int renew_if_due(struct pfs_pg_place *p, const char *name)
{
    struct pfs_pg_replica replica;
    struct pfs_pg_started started;
    const char *reason = NULL;
    int err = 0;

    if (pfs_pg_replica_find(p, name, NULL, &replica) == 0 && replica.server.ready &&
        !replica.server.lost && replica.record.renewal.after_ns != PFS_PG_RENEW_NEVER)
        err = pfs_pg_renewal_is_due(p->volume, name, replica.record.source.s, 0, &reason);
    if (reason) {
        pfs_notice("Renewing the replica %s: %s.", name, reason);
        err = pfs_pg_replica_renew(p, &replica, false, &started);
    }
    pfs_pg_settings_release(&replica.record.settings);
    return err;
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
    for (size_t i = 0; (branch = json_array_get(branches, i)); i++)
        if (pfs_json_bool(branch, "standby") && renew_if_due(&p, pfs_json_string(branch, "name")))
            pfs_notice("%s", pfs_err_message());
    json_decref(branches);
    pfs_pg_place_close(&p);
    sigprocmask(SIG_SETMASK, &blocked, NULL); /* Ctrl-C ends the caller again */
    return pfs_canceled();
}
