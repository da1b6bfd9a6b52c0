#include "apps/ha/promotion.h"

#include <string.h>
#include <sys/stat.h>

#include "apps/cli/managers.h"
#include "apps/ha/unlogged_rows.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/locate.h"
#include "fs/client/open_files.h"
#include "pg/cluster/owner.h"
#include "pg/config/cluster_config.h"
#include "pg/config/config_values.h"
#include "pg/instance/branch_servers.h"
#include "pg/instance/systemd_unit.h"
#include "pg/policy/listening.h"
#include "pg/policy/outage.h"
#include "pg/process/role_of_data.h"
#include "pg/replica/catch_up.h"
#include "pg/replica/config_files.h"
#include "pg/replica/pg_replica.h"
#include "pg/replica/slot_handover.h"
#include "pg/replica/succession.h"
#include "pg/sandbox/isolation.h"
#include "pg/sql/commits.h"

#define PATIENCE_MS 60000
#define ENDING_MS   10000 /* a fenced server on this machine gives up its port by then */
#define STANDBYS_MS 30000 /* the synchronous ones have connected to the new primary by then */
#define SYNC_NAMES  "synchronous_standby_names"

struct promotion {
    struct pfs_pg_place *place;
    const struct pfs_pg_options *options;
    struct pfs_consent *consent;
    const char *name;     /* of the replica's branch */
    struct pfs_path of;   /* and of the primary's */
    struct pfs_path root; /* of the replica's branch */
    struct pfs_path url;  /* of a served volume on which the primary has to be fenced; or "" */
    const char *pgdata;   /* below the roots */
    struct pfs_pg_cluster replica, primary;
    struct pfs_pg_server standby;
    struct pfs_pg_replica_record record;

    struct pfs_path primary_root; /* on a served volume, that of a recent state */
    uint32_t primary_id;
    struct pfs_pg_outage old; /* port 0: no primary runs */
    bool is_prepared;         /* as in struct pfs_pg_handover */
    struct pfs_pg_carried carried;
};

/* --- while the primary runs ------------------------------------------------------------------- */

/* Then this very mount writes the branch, and fencing it would end the replica, too. */
static bool is_mounted_branch(const struct pfs_pg_place *p, const char *name)
{
    struct stat st;

    return lstat(pfs_path("%s/branches/%s", p->mount, name).s, &st) == 0 && S_ISLNK(st.st_mode);
}

static int find_replica(struct promotion *pr)
{
    bool is_standby;
    int err = pfs_pg_place_cluster(pr->place, pr->name, pr->options, &pr->root, &pr->replica);

    if (err)
        return err;
    err = pfs_pg_replica_record_read(&pr->replica, &pr->record);
    pr->of = pr->record.source;
    if (err || (err = pfs_check_exists(pr->replica.data, "standby.signal", &is_standby)))
        return err;
    if (!*pr->of.s || strcmp(pr->record.owner, PFS_PG_BY_GATEWAY) == 0)
        return pfs_fail(PFS_EINVAL,
                        "branch %s wasn't made by `pagefs pg replica`, or was already promoted",
                        pr->name);
    pfs_pg_server_inspect(pr->replica.data, &pr->standby);
    if (!pr->standby.ready)
        return pfs_fail(PFS_ENOENT, "its standby doesn't run here: pagefs pg start %s",
                        pfs_shell_word(pr->name).s);
    if (strcmp(pr->name, pr->of.s) != 0 && !is_standby)
        return pfs_fail(PFS_EINVAL, "the server on %s was promoted by hand: make another replica",
                        pr->name);
    pr->pgdata = pr->replica.data + strlen(pr->root.s);
    if (!is_mounted_branch(pr->place, pr->of.s))
        pr->url = pfs_served_url(pr->root.s);
    return 0;
}

static int find_primary(struct promotion *pr)
{
    const struct pfs_pg_place *p = pr->place;
    const struct pfs_pg_primary where = {p->volume, p->mount, pr->of.s, pr->pgdata, NULL};
    struct pfs_pg_primary_state state = {0};
    int err = pfs_pg_branch_named(p->volume, pr->of.s, &pr->primary_id);

    if (!err)
        err = *pr->url.s ? pfs_pg_primary_inspect(&where, &state)
                         : pfs_pg_place_root(p, pr->of.s, &state.root);
    if (err)
        return err;
    pr->primary_root = state.root;
    pr->primary = pr->replica;
    strcpy(pr->primary.data, pfs_path("%s%s", state.root.s, pr->pgdata).s);
    if (*pr->url.s) {
        pr->old.port = *state.writer.s ? state.server.port : 0;
        pr->old.pid = state.server.pid;
        pr->old.bindir = pfs_path("%s", pr->replica.bindir);
    } else {
        if ((err = pfs_pg_server_inspect(pr->primary.data, &state.server)))
            return err;
        if (state.server.pid && !state.server.lost) {
            err = pfs_pg_outage_note(&state.server, &pr->old);
            pfs_pg_unit_find(&pr->old, strcmp(pfs_pg_place_default(pr->place), pr->of.s) == 0);
            return err;
        }
    }
    (void)!pfs_pg_last_spec(pr->primary.data, &pr->old.spec); /* only its manager matters */
    return 0;
}

static bool stays_copy(const struct promotion *pr)
{
    enum pfs_pg_instance_role role;

    return !pr->options->original && pfs_pg_data_role(pr->replica.data, &role) == 0 &&
           role == PFS_PG_COPY;
}

static bool is_taken(const struct promotion *pr, unsigned port)
{
    struct pfs_pg_server other = pr->standby;
    char addresses[PATH_MAX];
    const bool listens =
        pfs_pg_cluster_setting(&pr->primary, "listen_addresses", addresses, sizeof(addresses)) ||
        *addresses;

    other.port = port;
    return (listens && pfs_pg_port_is_bound(port)) ||
           pfs_pg_conninfo_answers(
               pfs_path("%s connect_timeout=3", pfs_pg_conninfo_local(&other).s).s);
}

/* The ports of both servers become free. */
static int check_port(const struct promotion *pr)
{
    const unsigned port = pr->options->port;

    if (!port || port == pr->standby.port || port == pr->old.port || !is_taken(pr, port))
        return 0;
    return pfs_fail(PFS_EBUSY, "port %u is in use: choose another with --port", port);
}

/* The new primary gets the configuration files of the old one. */
static int check_start(struct promotion *pr)
{
    const struct pfs_pg_settings *given = &pr->options->settings;
    bool configured = false;
    int err = pfs_pg_place_check_quota(pr->place, pr->name);

    if (!err)
        err = pfs_pg_config_check_readable(&pr->primary);
    if (!err)
        err = pfs_pg_cluster_find_config(&pr->primary, given, true);
    if (!err)
        err = pfs_check_exists("", pr->primary.config, &configured);
    if (configured)
        err = pfs_pg_outage_check_config(&pr->primary, given);
    return err ? err : check_port(pr);
}

/* A primary elsewhere is reached as its replica does it. */
static int ask_synchrony(const struct promotion *pr, struct pfs_pg_synchrony *out)
{
    struct pfs_pg_session *s;
    struct pfs_path conninfo;
    int err = pfs_pg_sql_once(&pr->replica, &pr->standby, "show primary_conninfo", conninfo.s,
                              sizeof(conninfo.s));

    if (!*pr->url.s) {
        struct pfs_pg_server server;

        pfs_pg_server_inspect(pr->primary.data, &server);
        conninfo = pfs_pg_conninfo_local(&server);
    }
    if (err || (err = pfs_pg_sql_open(&pr->replica, conninfo.s, &s)))
        return err;
    err = pfs_pg_sql_is_superuser(s)
              ? pfs_pg_commits_synchrony(s, pr->name, out)
              : pfs_fail(PFS_EACCES, "the role %s isn't a superuser", pfs_pg_sql_user(s));
    pfs_pg_sql_close(&s);
    return err;
}

/* The new primary waits for the same standbys as the old one, but can't be its own. Only the user
 * may ask for less, or can know that standbys will find it at another port. */
static int check_synchrony(const struct promotion *pr)
{
    const unsigned port = pr->options->port ? pr->options->port : pr->standby.port;
    struct pfs_pg_synchrony sync;
    char names[PATH_MAX];
    int err;

    if (pfs_pg_settings_find(&pr->options->settings, SYNC_NAMES) ||
        (!pfs_pg_settings_find(&pr->old.settings, SYNC_NAMES) &&
         pfs_pg_cluster_setting(&pr->primary, SYNC_NAMES, names, sizeof(names)) == 0 && !*names))
        return 0;
    if ((err = ask_synchrony(pr, &sync)))
        return pfs_context(err, "without --set " SYNC_NAMES "=..., the primary must be asked about "
                                "its synchronous standbys");
    if (sync.streaming < sync.needed)
        return pfs_fail(PFS_EAGAIN,
                        "its commits would wait for synchronous standbys (" SYNC_NAMES
                        " = '%.200s'): connect another, or give --set " SYNC_NAMES
                        "= to continue without one",
                        sync.names.s);
    if (sync.needed && !*pr->url.s && port != pr->old.port)
        return pfs_fail(PFS_EAGAIN,
                        "its commits would wait for synchronous standbys that connect to port %u: "
                        "give --port %u, or --set " SYNC_NAMES "=... if they will find it anyway",
                        pr->old.port, pr->old.port);
    return 0;
}

static int prepare_slots(struct promotion *pr)
{
    struct pfs_pg_handover h = {.primary = &pr->primary,
                                .successor = &pr->replica,
                                .primary_root = pr->primary_root.s,
                                .successor_root = pr->root.s};
    const int err = pfs_pg_slots_prepare(&h);

    pr->is_prepared = h.is_prepared;
    return err;
}

/* A crash has emptied them already. */
static int check_unlogged_of_stopped(const struct promotion *pr)
{
    struct pfs_pg_control control;

    if (pfs_pg_cluster_control(&pr->primary, PFS_PG_CONTROL_HEAD, &control) ||
        control.state != PFS_PG_SHUT_DOWN)
        return 0;
    return pfs_ha_check_unlogged(&pr->primary, pr->consent);
}

/* Copy the files beside the cluster now, so that the outage only has to copy later changes. */
static int prepare_files(struct promotion *pr)
{
    const struct pfs_pg_succession s = {.volume = pr->place->volume,
                                        .root = pr->root.s,
                                        .replica = &pr->replica,
                                        .carried = &pr->carried,
                                        .consent = pr->consent};
    const char *state = *pr->url.s ? basename(pr->primary_root.s) : pr->of.s;

    return pfs_pg_succession_carry(&s, state, pr->primary_root.s);
}

static int check_all(struct promotion *pr)
{
    const bool is_here = !*pr->url.s;
    int err = check_start(pr);

    if (!err)
        err = check_synchrony(pr);
    if (!err)
        err = pfs_ha_check_unlogged(&pr->primary, pr->consent);
    if (!err && is_here)
        err = pfs_check_open_files(pr->primary_root.s, pr->of.s, &pr->old.pid, 1);
    /* This shortens the outage, and removes the WAL that the shutdown would, so that the check sees
     * what will be left. It may be refused to us. */
    if (!err && is_here)
        (void)!pfs_pg_servers_checkpoint(pr->place->volume, pr->of.s);
    if (!err)
        err = pfs_pg_catch_up_check(&pr->replica, pr->root.s, &pr->primary, pr->primary_root.s,
                                    is_here, PATIENCE_MS);
    if (!err) /* its next start replays the WAL from here */
        (void)!pfs_pg_sql_once(&pr->replica, &pr->standby, "checkpoint", NULL, 0);
    if (!err)
        err = prepare_slots(pr);
    if (!err)
        err = prepare_files(pr);
    return err ? pfs_context(err, "the primary keeps running, since the replica can't take over")
               : 0;
}

/* --- the outage ------------------------------------------------------------------------------- */

/* The fenced server may be on this machine. Postgres takes even a zombie for its socket's user. */
static bool is_ending_here(const struct promotion *pr)
{
    return is_taken(pr, pr->old.port) ||
           (pfs_exists("/proc", pfs_path("%d", (int)pr->old.pid).s) &&
            pfs_exists(pr->standby.sockets, pfs_path(".s.PGSQL.%u.lock", pr->old.port).s));
}

/* The fenced server has left its postmaster.pid, and a process here may have that pid. */
static int remove_lock(const struct promotion *pr)
{
    struct pfs_pg_server server;
    struct pfs_pg_cluster c;
    struct pfs_path root;
    int err = pfs_pg_place_cluster(pr->place, pr->of.s, pr->options, &root, &c);

    if (err || (err = pfs_pg_server_inspect(c.data, &server)))
        return err;
    return server.pid ? 0 : pfs_pg_remove_as_owner(&c, "postmaster.pid");
}

static int start_again(const struct promotion *pr, const struct pfs_pg_outage *old)
{
    struct pfs_pg_started started;
    int err = pfs_pg_place_refresh(pr->place);

    if (!err)
        err = pfs_pg_branch_start_again(pr->place, pr->of.s, pr->pgdata, old, &started);
    if (err)
        pfs_notice("The old primary failed to restart: %s", pfs_err_message());
    return err;
}

/* On a served volume the primary's own mount is fenced for good, so it is started here. */
static int start_old_here(const struct promotion *pr)
{
    const uint64_t until_ms = pfs_mono_ms() + ENDING_MS;
    const struct pfs_pg_outage old = {.port = pr->old.port, .bindir = pr->old.bindir};
    uint32_t named;
    int err = pfs_pg_branch_named(pr->place->volume, pr->of.s, &named);

    if (err || named != pr->primary_id)
        return err ? err : pfs_fail(PFS_ESTALE, "a replica has taken the name %s", pr->of.s);
    if (pr->old.port == pr->standby.port) /* as is usual on two machines */
        err = pfs_pg_server_stop(pr->standby.pid, SIGINT, 300);
    while (!err && is_ending_here(pr) && pfs_mono_ms() < until_ms)
        pfs_pg_pause();
    if (!err)
        err = remove_lock(pr);
    return err ? err : start_again(pr, &old);
}

static int start_old(const struct promotion *pr, const struct pfs_pg_succession *s)
{
    struct pfs_pg_server server;
    int err;

    if (*pr->url.s) /* otherwise it still runs, or a second attempt needs the standby */
        return s->only_fenced ? start_old_here(pr) : PFS_EBUSY;
    if ((err = pfs_pg_server_inspect(pr->primary.data, &server)))
        return err;
    if (server.pid)
        return server.ready ? 0 : PFS_EBUSY;
    err = pfs_pg_succession_undo(pr->place->volume, pr->of.s, &pr->primary, pr->primary_id);
    if (err || !pfs_pg_spec_is_restarted(&pr->old.spec))
        return err ? err : PFS_EBUSY;
    return start_again(pr, &pr->old);
}

static int take_over(struct promotion *pr)
{
    const struct pfs_path log = pfs_path("%s/fence.log", pr->place->volume);
    struct pfs_compute fence = {0};
    struct pfs_pg_succession s = {.volume = pr->place->volume,
                                  .name = pr->of.s,
                                  .root = pr->root.s,
                                  .replica = &pr->replica,
                                  .url = *pr->url.s ? pr->url.s : NULL,
                                  .primary_root = pr->primary_root.s,
                                  .fence = &fence,
                                  .fence_log = log.s,
                                  .patience_ms = PATIENCE_MS,
                                  .carried = &pr->carried,
                                  .consent = pr->consent,
                                  .is_prepared = pr->is_prepared};
    const int err = pfs_pg_succession_run(&s);
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    if (!err)
        return 0;
    if (pr->old.port && start_old(pr, &s) == 0)
        return pfs_fail(err, "the replica couldn't take over, so branch %s runs here again: %s",
                        pr->of.s, why.s);
    if (!s.unfit)
        return pfs_fail(err, "%s", why.s);
    return pfs_fail(err,
                    "the primary has stopped, but the replica can't take over; `pagefs pg start "
                    "%s` restarts it without data loss: %s",
                    pfs_shell_word(pr->of.s).s, why.s);
}

/* Nothing fences a branch on this mount, so programs could write files there until the rename. */
static int carry_late_changes(struct promotion *pr)
{
    struct pfs_pg_cluster successor;
    struct pfs_path root, old_root;
    int err = pfs_pg_place_refresh(pr->place);
    const struct pfs_path old = pfs_path(
        "%s", pfs_json_string(pfs_pg_place_branch_by_id(pr->place, pr->primary_id), "name"));

    if (!err)
        err = pfs_pg_place_root(pr->place, old.s, &old_root);
    if (!err)
        err = pfs_pg_place_root(pr->place, pr->of.s, &root);
    if (!err)
        err = pfs_pg_cluster_find(root.s, pr->pgdata, &successor);
    if (!err)
        err = pfs_pg_other_files_carry(&(struct pfs_pg_carry){.volume = pr->place->volume,
                                                              .primary = old.s,
                                                              .primary_root = old_root.s,
                                                              .successor = &successor,
                                                              .successor_root = root.s,
                                                              .carried = &pr->carried,
                                                              .is_late = true});
    if (!err || pfs_consent_has(pr->consent, "files"))
        return 0;
    pfs_notice("%s lacks changes to files that were written during the promotion. They are in "
               "branch %s, until that expires: %s",
               pr->of.s, old.s, pfs_err_message());
    return err;
}

/* There is no way back now. If the user's options are in the way, it starts without them. */
static int start_new(const struct promotion *pr, const struct pfs_pg_settings *kept,
                     struct pfs_pg_started *out)
{
    struct pfs_pg_options o = *pr->options, plain = o;
    struct pfs_path why;
    /* The path of its files has changed, so an orderly shutdown would end in a panic. */
    int err = pfs_pg_server_stop(pr->standby.pid, SIGQUIT, 300);

    if (err || (err = pfs_pg_place_refresh(pr->place)))
        return err;
    plain.port = pr->standby.port;
    plain.settings = *kept;
    for (unsigned i = 0; i < kept->n && o.settings.n < PFS_PG_SETTINGS_MAX; i++)
        o.settings.all[o.settings.n++] = kept->all[i];
    o.port = o.port ? o.port : plain.port;
    err = pfs_pg_branch_start(pr->place, pr->of.s, &o, out);
    if (!err || (o.port == plain.port && o.settings.n == kept->n))
        return err;
    why = pfs_path("%s", pfs_err_message());
    if (pfs_pg_branch_start(pr->place, pr->of.s, &plain, out))
        return err;
    pfs_notice("%s", why.s);
    return pfs_fail(err, "it has taken over, but runs without the given --port and --set");
}

/* What the old primary's command line has promised about commits stays, unless it is overridden. So
 * does the isolation of a copy. */
static int keep_promises(const struct promotion *pr, struct pfs_pg_settings *kept)
{
    static const char *const names[] = {SYNC_NAMES, "synchronous_commit", PFS_PG_ISOLATED};
    const unsigned n = stays_copy(pr) ? 3 : 2;
    int err = 0;

    for (unsigned i = 0; i < n && !err; i++) {
        const char *value = pfs_pg_settings_find(&pr->old.settings, names[i]);

        if (value && !pfs_pg_settings_find(&pr->options->settings, names[i]))
            err = pfs_pg_settings_add(kept, "%s=%s", names[i], value);
    }
    return err;
}

/* The old primary's standbys follow the new one, and may need the images that it wrote. */
static int keep_images(const struct promotion *pr, struct pfs_pg_settings *kept)
{
    static const char name[] = "full_page_writes";
    json_t *old = pfs_pg_values_of_line(&pr->old.settings);
    json_t *given = pfs_pg_values_of_line(&pr->options->settings);
    const bool keeps =
        !pfs_pg_value_is_off(pfs_pg_value(old, name, "off")) && !pfs_pg_value(given, name, NULL);

    json_decref(given);
    json_decref(old);
    return keeps ? pfs_pg_settings_add(kept, "%s=on", name) : 0;
}

static void report_missing(const struct pfs_pg_settings *before, const struct pfs_pg_settings *now,
                           const char *whose)
{
    const struct pfs_path names = pfs_pg_settings_missing(before, now);

    if (*names.s)
        pfs_notice("warning: the new primary lacks what %s had on its command line: %s. Use ALTER "
                   "SYSTEM for what it still needs.",
                   whose, names.s);
}

/* The new primary has the old one's configuration files, but a command line of its own. */
static void report_lost_settings(const struct promotion *pr, const struct pfs_pg_server *server)
{
    struct pfs_pg_settings given = {0};
    struct pfs_pg_outage now;

    if (pfs_pg_outage_note(server, &now) == 0 && pfs_pg_outage_given(&pr->old, &given) == 0) {
        report_missing(&given, &now.settings, "the old one");
        report_missing(&pr->record.settings, &now.settings, "the replica");
    }
    pfs_pg_settings_release(&now.settings);
    pfs_pg_settings_release(&given);
}

int pfs_pg_promote(struct pfs_pg_place *p, const char *name, const struct pfs_pg_options *o,
                   struct pfs_consent *consent, struct pfs_pg_started *out, bool *lacks_files)
{
    struct promotion pr = {.place = p, .options = o, .consent = consent, .name = name};
    struct pfs_pg_settings kept = {0};
    int err = find_replica(&pr);
    const bool has_name = strcmp(name, pr.of.s) == 0; /* an earlier attempt came that far */

    if (!err && !has_name)
        err = find_primary(&pr);
    if (!err && !has_name)
        err = pr.old.port ? check_all(&pr) : check_unlogged_of_stopped(&pr);
    if (!err)
        err = keep_promises(&pr, &kept);
    if (!err)
        err = keep_images(&pr, &kept);
    if (!err && pr.old.port)
        pfs_pg_outage_begin();
    if (!err && !has_name)
        err = take_over(&pr);
    *lacks_files = !err && !*pr.url.s && *pr.carried.primary && carry_late_changes(&pr) != 0;
    if (!err)
        err = start_new(&pr, &kept, out);
    pfs_pg_outage_end();
    if (!err)
        report_lost_settings(&pr, &out->server);
    if (!err && (err = pfs_pg_commits_await(&out->cluster, &out->server, STANDBYS_MS)))
        pfs_context(err, "it has taken over, but accepts no commits yet");
    pfs_pg_settings_release(&pr.old.settings);
    pfs_pg_settings_release(&pr.record.settings);
    pfs_pg_settings_release(&kept);
    return err;
}
