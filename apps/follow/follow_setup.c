/* Sets up a follower, resynchronizes it with a new copy, and stops following. */
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/follow/follow.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "base/start_dir.h"
#include "fs/api/follower_report.h"
#include "fs/client/compute_mount.h"
#include "fs/node/options_list.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/config/cluster_config.h"
#include "pg/config/prerequisites.h"
#include "pg/logical/subscriber.h"
#include "pg/policy/import_source.h"
#include "pg/policy/keep_warm.h"
#include "pg/replica/pg_replica.h"
#include "pg/sql/collations.h"
#include "pg/sql/passwords.h"

#define PGBACKREST "pgbackrest:"

/* --- the source ------------------------------------------------------------------------------- */

static const char *stanza_of(const char *source)
{
    return strncmp(source, PGBACKREST, strlen(PGBACKREST)) == 0 ? source + strlen(PGBACKREST)
                                                                : NULL;
}

static bool changes(const char *setting, const char *text)
{
    return text && strcmp(setting, text) != 0;
}

static void set_if_given(char setting[PATH_MAX], const char *text)
{
    if (text)
        pfs_set_text(setting, PATH_MAX, text);
}

/* The agent reads the settings in another directory. */
static void set_path_if_given(char setting[PATH_MAX], const char *path)
{
    if (path)
        pfs_set_text(setting, PATH_MAX, pfs_absolute(path).s);
}

static int take_options(struct pfs_follow *f, const struct pfs_follow_options *o)
{
    if (f->kind != PFS_FOLLOW_LOGICAL &&
        (o->event_trigger || o->excluded_schemas || o->excluded_extensions))
        return pfs_fail(PFS_EINVAL,
                        "--event-trigger, --exclude-schema and --exclude-extension need --logical");
    if (f->kind != PFS_FOLLOW_ARCHIVE && o->timeline)
        return pfs_fail(PFS_EINVAL, "--timeline is for the follower of an archive");
    if (f->settings.copied && !(o->resync && o->source) &&
        (changes(f->settings.excluded_schemas, o->excluded_schemas) ||
         changes(f->settings.excluded_extensions, o->excluded_extensions)))
        return pfs_fail(
            PFS_EINVAL,
            "changing what is excluded needs a new copy: give --resync and the source's URL");
    set_if_given(f->settings.excluded_schemas, o->excluded_schemas);
    set_if_given(f->settings.excluded_extensions, o->excluded_extensions);
    f->settings.event_trigger |= o->event_trigger;
    if (o->auto_resync || o->no_auto_resync)
        f->settings.never_resyncs = o->no_auto_resync;
    if (o->max_rate)
        f->settings.max_rate = o->max_rate;
    if (o->timeline || o->resync) {
        f->settings.timeline = o->timeline;
        f->settings.other_timeline = 0;
        f->settings.is_timeline_chosen = o->timeline != 0;
    }
    if (o->mount_options)
        set_if_given(f->settings.mount_options, pfs_options_absolute(o->mount_options).s);
    set_if_given(f->settings.restore_command, o->restore_command);
    set_path_if_given(f->settings.bindir, o->pg.bindir);
    set_path_if_given(f->settings.backup_config, o->source ? getenv("PGBACKREST_CONFIG") : NULL);
    if (o->unbounded)
        f->settings.unbounded = true;
    if (o->resync && !o->is_automatic) /* it may have been upgraded */
        f->settings.system[0] = '\0';
    if (pfs_consent_give(&f->settings.consent, o->consent.given))
        return PFS_EINVAL;
    if (o->pg.settings.n)
        pfs_pg_settings_release(&f->settings.set);
    return pfs_pg_settings_append(&f->settings.set, &o->pg.settings);
}

static int take_order(struct pfs_follow *f, const struct pfs_follow_options *o)
{
    const bool is_archive = o->source && (stanza_of(o->source) || access(o->source, F_OK) == 0 ||
                                          !strpbrk(o->source, "=:"));
    struct pfs_pg_password random;

    if (!*f->settings.name) {
        if (pfs_pg_password_make(&random))
            return PFS_EIO;
        f->kind = is_archive   ? PFS_FOLLOW_ARCHIVE
                  : o->logical ? PFS_FOLLOW_LOGICAL
                               : PFS_FOLLOW_STREAMING;
        PFS_SET_TEXT(f->settings.name, pfs_path("pagefs_follow_%.8s", random.s).s);
    }
    if ((o->logical && f->kind != PFS_FOLLOW_LOGICAL) ||
        (o->source && is_archive != (f->kind == PFS_FOLLOW_ARCHIVE)))
        return pfs_fail(PFS_EINVAL,
                        "%s is a follower of the kind '%s': use another directory for another kind",
                        f->dir.s, pfs_follow_kinds[f->kind]);
    /* They are saved only after a mount has accepted them. */
    if (changes(f->settings.mount_options, o->mount_options) &&
        changes(f->settings.mount_options, pfs_options_absolute(o->mount_options).s) &&
        pfs_compute_clear(f->dir.s) == PFS_EBUSY)
        return pfs_fail(PFS_EBUSY,
                        "%s is already mounted, so its options can't change: first run "
                        "`pagefs follow --pause %s` and `pagefs umount %s`",
                        f->dir.s, pfs_shell_word(f->dir.s).s, pfs_shell_word(f->dir.s).s);
    return take_options(f, o);
}

static int find_backup(struct pfs_follow *f, const char *source, struct pfs_pg_import *im)
{
    struct pfs_path path = pfs_path("%s", source);

    im->backup = stanza_of(source);
    im->backup_config = f->settings.backup_config;
    im->restore = im->backup ? pfs_pg_import_pgbackrest : pfs_pg_import_base_backup;
    if (!im->backup && (!realpath(source, path.s) || !pfs_exists(path.s, "backup_label")))
        return pfs_fail(PFS_EINVAL,
                        "%s is neither a URL, nor " PGBACKREST
                        "STANZA, nor the directory of an unpacked base backup",
                        source);
    if (!im->backup && !*f->settings.restore_command)
        return pfs_fail(PFS_EINVAL, "a base backup needs its WAL archive: give --restore-command, "
                                    "such as 'cp /archive/%%f %%p'");
    PFS_SET_TEXT(f->settings.source, path.s);
    PFS_SET_TEXT(f->settings.shown, path.s);
    return im->backup ? pfs_pg_import_owner(&im->from)
                      : pfs_pg_cluster_open(path.s, NULL, pfs_follow_bindir(f), &im->from);
}

/* Two addresses may be one server, and the old one may be gone, so nothing is dropped there. */
static void set_address(struct pfs_follow *f, const struct pfs_pg_session *s)
{
    const struct pfs_path now = pfs_path("%s:%s", pfs_pg_sql_host(s), pfs_pg_sql_port(s));
    const char *old = f->settings.shown;

    if (*old && strcmp(old, now.s) != 0)
        pfs_notice("warning: if %s is another server, drop the replication slot%s %s there", old,
                   f->kind == PFS_FOLLOW_LOGICAL ? " and any publication or schema" : "",
                   f->settings.name);
    PFS_SET_TEXT(f->settings.shown, now.s);
}

/* The major version of the programs that the user has chosen; or 0. */
static int version_of_programs(const struct pfs_follow *f, struct pfs_pg_cluster owner)
{
    owner.version[0] = '\0';
    if (pfs_pg_cluster_programs(&owner, pfs_follow_bindir(f)) || pfs_pg_cluster_ask_version(&owner))
        return 0;
    return atoi(owner.version);
}

/* A logical follower may have a later major version than its source. */
static bool take_newer_programs(const struct pfs_follow *f, struct pfs_pg_import *im)
{
    const struct pfs_error why = pfs_err_save();
    struct pfs_pg_cluster newer = im->from;

    if (f->kind != PFS_FOLLOW_LOGICAL || !pfs_follow_bindir(f))
        return false;
    snprintf(newer.version, sizeof(newer.version), "%d", version_of_programs(f, im->from));
    const bool is_newer = atoi(newer.version) > atoi(im->from.version) &&
                          pfs_pg_cluster_programs(&newer, pfs_follow_bindir(f)) == 0;

    if (is_newer)
        im->from = newer;
    pfs_err_restore(0, &why);
    return is_newer;
}

/* After an upgrade of the source, the programs that were chosen for it earlier no longer fit. */
static int connect_import(struct pfs_follow *f, const struct pfs_follow_options *o,
                          const char *conninfo, struct pfs_pg_import *im)
{
    const int err = pfs_pg_import_connect(im, conninfo, pfs_follow_bindir(f));
    const bool has_connected = *im->from.version;

    if (err && has_connected && take_newer_programs(f, im))
        return 0;
    if (!err || !has_connected || !o->resync || o->is_automatic || o->pg.bindir)
        return err;
    f->settings.bindir[0] = '\0';
    pfs_pg_sql_close(&im->conn);
    return pfs_pg_import_connect(im, conninfo, NULL);
}

/* A copy that the user asks for is refused before it has replaced anything. */
static int check_lock_capacity(const struct pfs_follow *f, const struct pfs_follow_options *o,
                               const struct pfs_pg_import *im)
{
    const struct pfs_logical_scope scope = pfs_follow_scope(f, &im->from);
    const bool copies = !f->settings.copied || (o->resync && !o->is_automatic);

    return f->kind == PFS_FOLLOW_LOGICAL && copies
               ? pfs_logical_check_lock_capacity(&scope, im->conn)
               : 0;
}

/* The password moves into its file only after the checks: an agent may be using that file. */
static int find_server(struct pfs_follow *f, const struct pfs_follow_options *o, const char *source,
                       struct pfs_pg_import *im)
{
    struct pfs_path conninfo = {"connect_timeout=10 tcp_user_timeout=30000"};
    int err;

    if (!pfs_pg_conninfo_merge(&conninfo, source))
        return pfs_fail(PFS_EINVAL, "the source isn't a valid URL or connection string");
    pfs_pg_conninfo_add(&conninfo, "application_name", f->settings.name);
    im->restore = f->kind == PFS_FOLLOW_LOGICAL ? pfs_pg_import_dump : NULL;
    err = connect_import(f, o, conninfo.s, im);
    if (!err && !o->resync)
        err = pfs_follow_check_database(f, im->conn);
    PFS_SET_TEXT(f->settings.source, conninfo.s);
    if (!err)
        err = pfs_follow_check(f, im);
    if (!err)
        err = check_lock_capacity(f, o, im);
    if (err || (err = pfs_pg_conninfo_of(im->conn, f->server_dir.s, &conninfo)))
        return err;
    PFS_SET_TEXT(f->settings.source, conninfo.s);
    pfs_follow_seek_primary(f);
    set_address(f, im->conn);
    return 0;
}

/* --- the copy --------------------------------------------------------------------------------- */

/* Check what a copy or a promotion will need, beyond the follower's own server. */
static int check_libraries(const struct pfs_follow *f, const struct pfs_pg_settings *given,
                           struct pfs_pg_cluster *c)
{
    const char *list = pfs_pg_settings_find(given, "shared_preload_libraries");
    char configured[2048];
    int err;

    if ((err = pfs_follow_cluster(f, c)) || (err = pfs_pg_cluster_find_config(c, given, true)) ||
        (err =
             pfs_pg_cluster_setting(c, "shared_preload_libraries", configured, sizeof(configured))))
        return err;
    return pfs_pg_check_libraries(c, list ? list : configured);
}

/* Programs of another major version need a new cluster, as if the user had named a source. */
static int check_version(const struct pfs_follow *f, const char *source,
                         struct pfs_follow_options *o)
{
    struct pfs_pg_cluster c;

    if (f->kind != PFS_FOLLOW_LOGICAL || !f->settings.copied || !pfs_follow_bindir(f))
        return 0;
    if (pfs_pg_cluster_find(f->root.s, "data", &c)) /* a copy was interrupted */
        return 0;
    const int err = pfs_pg_cluster_programs(&c, pfs_follow_bindir(f));

    if (err && !o->resync && o->pg.bindir)
        return pfs_context(err, "another major version needs --resync");
    if (err)
        o->source = source;
    return 0;
}

static int set_up(struct pfs_follow *f, const struct pfs_follow_options *o,
                  struct pfs_pg_import *im, bool *has_begun)
{
    const struct pfs_path source = pfs_path("%s", o->source ? o->source : f->settings.source);
    const struct pfs_path system = pfs_path("%s", f->settings.system);
    struct pfs_follow_options order = *o;
    const bool copies = o->resync || !f->settings.copied;
    struct pfs_pg_cluster c;
    uint64_t warm_bytes = 0;
    int err = take_order(f, o);

    if (!o->source)
        pfs_follow_clear_environment();
    if (!err && (copies || o->source || o->event_trigger))
        err = f->kind == PFS_FOLLOW_ARCHIVE ? find_backup(f, source.s, im)
                                            : find_server(f, o, source.s, im);
    if (!err) /* all that the source needs is stored now */
        pfs_follow_clear_environment();
    /* Nothing of the old cluster can be used, so this is as if the user had named a source. */
    if (!err && *system.s && strcmp(system.s, f->settings.system) != 0) {
        pfs_notice("the source is another cluster now, so all of it is copied");
        order.source = source.s;
    }
    if (!err && o->event_trigger && !copies)
        err = pfs_subscriber_add_triggers(im->conn, f->settings.name);
    if (err || (err = pfs_follow_mount(f)) || (err = check_version(f, source.s, &order)) ||
        (err = pfs_follow_pause(f)) || (err = pfs_follow_save(f)) || !copies)
        return err;
    *has_begun = true;
    im->replaces = f->settings.copied || pfs_exists(f->data.s, PFS_PG_FOLLOWER_MARK);
    if (im->replaces && !pfs_pg_cluster_find(f->root.s, "data", &c))
        warm_bytes = pfs_pg_warm_limit(&c, f->branch.s);
    if ((err = pfs_follow_copy(f, &order, im)))
        return err;
    if (warm_bytes && (pfs_follow_cluster(f, &c) || pfs_pg_warm_save(&c, f->branch.s, &warm_bytes)))
        pfs_notice("warning: it is no longer kept warm: %s", pfs_err_message());
    f->settings.copied = true;
    f->settings.is_copying = f->settings.is_rewound = false;
    if (check_libraries(f, &(struct pfs_pg_settings){0}, &c))
        pfs_notice("warning: copies won't start yet: %s", pfs_err_message());
    return pfs_follow_save(f);
}

static int clean_source(const struct pfs_follow *f)
{
    struct pfs_pg_session *s = NULL;
    int err = f->kind == PFS_FOLLOW_ARCHIVE ? 0 : pfs_follow_connect(f, &s);

    if (s)
        err = pfs_subscriber_clean_source(s, f->settings.name);
    pfs_pg_sql_close(&s);
    return err ? pfs_context(err, "the source may still have a replication slot%s named %s",
                             f->kind == PFS_FOLLOW_LOGICAL ? ", a publication and a schema" : "",
                             f->settings.name)
               : 0;
}

/* Nobody will read the slot. After a first attempt, the same command must work again. */
static void abandon_copy(struct pfs_follow *f, bool has_begun)
{
    const bool is_first = !f->settings.copied;
    const bool may_have_slot = has_begun || (is_first && pfs_exists(f->state.s, "settings"));

    pfs_wal_spool_stop(&f->spool);
    if ((may_have_slot && clean_source(f)) || (is_first && pfs_follow_remove(f)))
        pfs_notice("run `pagefs unfollow %s`: %s", pfs_shell_word(f->dir.s).s, pfs_err_message());
    else if (is_first && f->has_mounted &&
             pfs_pg_run_tool(NULL, PFS_ARGS(PFS_SELF, "umount", f->dir.s)))
        pfs_notice("warning: %s stays mounted", f->dir.s);
}

int pfs_follow_set_up(struct pfs_follow *f, const struct pfs_follow_options *order)
{
    struct pfs_pg_import im = {.private_dir = f->server_dir.s};
    bool has_begun = false;
    int err = set_up(f, order, &im, &has_begun);
    const struct pfs_error why = pfs_err_save();

    pfs_pg_import_release(&im);
    if (!err)
        return 0;
    err = pfs_is_canceled() ? PFS_ECANCELED : err;
    pfs_cancel_forget_signal();
    abandon_copy(f, has_begun);
    return pfs_err_restore(err, &why);
}

/* --- the end ---------------------------------------------------------------------------------- */

/* The source comes first: it is cleaned up even if the volume is lost. */
int pfs_follow_end(struct pfs_follow *f, bool force)
{
    int err = pfs_follow_pause(f);

    pfs_follow_clear_environment();
    if (!err && (err = clean_source(f))) {
        if (!force)
            return pfs_context(err, "it is paused; try again, or give --force");
        pfs_notice("warning: %s", pfs_err_message());
        /* An upgrade makes another cluster, and takes along what has our name. */
        f->settings.system[0] = '\0';
        if (err == PFS_ECHANGED && clean_source(f) == 0)
            pfs_notice("the cluster that is now at %s has none of that", f->settings.shown);
        err = 0;
    }
    if (!err && !f->settings.is_production && !(err = pfs_follow_mount(f)))
        err = pfs_follow_unmark(f);
    return err && !force ? err : pfs_follow_remove(f);
}

/* The WAL must end with a shutdown, and that must be the last one. An agent that has been running
 * since it last talked to the source has seen any restart. */
static int check_complete(const struct pfs_follow *f, const struct pfs_pg_cluster *c)
{
    const struct pfs_follow_report report = pfs_follow_report_read(f->place.volume);
    const pfs_lsn seen = report.source_lsn;
    struct pfs_pg_record last;
    const int err = pfs_pg_import_find_shutdown(c, &last, &(bool){false});

    if (err || seen <= last.end)
        return err;
    return pfs_fail(PFS_EAGAIN,
                    "the source has WAL up to %s, and the follower only to %s: start the source, "
                    "and let the follower catch up",
                    pfs_lsn_print(seen).s, pfs_lsn_print(last.end).s);
}

static int check_promotion(const struct pfs_follow *f, const struct pfs_pg_options *o,
                           struct pfs_pg_cluster *c)
{
    const struct pfs_follow_report report = pfs_follow_report_read(f->place.volume);
    const bool has_watched =
        pfs_follow_report_is_live(&report) && report.source_lsn && !report.needs_resync;
    const bool has_seen_primary = report.has_seen_primary;
    int err;

    if (f->kind == PFS_FOLLOW_LOGICAL)
        return pfs_fail(PFS_ENOTSUP,
                        "only a streaming follower is promoted. A logical one takes over while its "
                        "source runs, with `pagefs cutover %s`. If the source is lost, continue "
                        "with what it has: pagefs unfollow --force %s; pagefs pg start %s --copy",
                        pfs_shell_word(f->dir.s).s, pfs_shell_word(f->dir.s).s,
                        pfs_shell_word(f->branch.s).s);
    if (f->kind != PFS_FOLLOW_STREAMING)
        return pfs_fail(PFS_ENOTSUP,
                        "only a streaming follower is known to have all commits. To continue with "
                        "what it has: pagefs unfollow %s; pagefs pg start %s --copy",
                        pfs_shell_word(f->dir.s).s, pfs_shell_word(f->branch.s).s);
    if (has_watched && !has_seen_primary)
        return pfs_fail(PFS_EAGAIN,
                        "the source is a standby, whose primary may have later commits: follow the "
                        "primary first, with `pagefs follow URL %s`",
                        pfs_shell_word(f->dir.s).s);
    if ((err = pfs_pg_collations_check(f->settings.collations)))
        return pfs_fail(err, "%s" PFS_PG_COLLATION_ADVICE, pfs_err_message());
    if ((err = check_libraries(f, &o->settings, c)) ||
        (err = pfs_pg_outage_check_config(c, &o->settings)))
        return err;
    if (pfs_pg_conninfo_answers(f->settings.source))
        return pfs_fail(PFS_EBUSY,
                        "the source, %s, still runs: stop it in fast mode, and run this again",
                        f->settings.shown);
    return has_watched
               ? 0
               : pfs_fail(
                     PFS_EAGAIN,
                     "the follower hasn't seen the source shut down, so it may lack commits: start "
                     "the source, wait until `pagefs status` shows no problem, and stop it again");
}

/* Of an unlogged relation, a standby has only the file `_init`. */
static bool has_unlogged_relations(const struct pfs_pg_cluster *c)
{
    glob_t found = {0};

    (void)glob(pfs_path("%s/base/*/*_init", c->data).s, GLOB_NOSORT, NULL, &found);
    (void)glob(pfs_path("%s/pg_tblspc/*/*/*/*_init", c->data).s, GLOB_NOSORT | GLOB_APPEND, NULL,
               &found);
    const bool has_any = found.gl_pathc > 0;

    globfree(&found);
    return has_any;
}

/* The source has stopped, so its slots are those that the agent has last seen. */
static int check_unreplicated(const struct pfs_follow *f, const struct pfs_pg_cluster *c,
                              struct pfs_consent *consent)
{
    static const char advice[] = "To keep them, move the source with `pagefs import`";
    const struct pfs_follow_report report = pfs_follow_report_read(f->place.volume);

    if (*report.logical_slots)
        pfs_consent_report(consent, "slots",
                           "the source's logical replication slots would be lost, with the changes "
                           "that their consumers haven't read: %s. %s",
                           report.logical_slots, advice);
    if (has_unlogged_relations(c))
        pfs_consent_report(consent, "unlogged",
                           "the rows of the source's unlogged tables would be lost. %s", advice);
    return pfs_consent_check(consent);
}

int pfs_follow_promote(struct pfs_follow *f, const struct pfs_pg_options *o,
                       struct pfs_consent *consent, struct pfs_pg_started *out)
{
    struct pfs_pg_options start = *o;
    struct pfs_pg_cluster c;
    int err;

    pfs_follow_clear_environment();
    if ((err = pfs_follow_mount(f)) || (err = check_promotion(f, o, &c)) ||
        (err = check_complete(f, &c)) || (err = check_unreplicated(f, &c, consent)) ||
        (err = pfs_follow_pause(f)))
        return err;
    if ((err = check_complete(f, &c)))
        return pfs_context(err, "it is paused, until `pagefs follow %s`",
                           pfs_shell_word(f->dir.s).s);
    /* A replica of its own branch is promoted by its next start. */
    if ((err = pfs_pg_mark_write(&c, PFS_PG_MARK_REPLICA, f->branch.s)) ||
        (err = pfs_follow_unmark(f)) || (err = pfs_follow_remove(f)))
        return err;
    pfs_notice("Make sure that nothing starts the source again. Its standbys need new replication "
               "slots here.");
    start.original = true;
    start.pgdata = "data";
    start.bindir = o->bindir ? o->bindir : pfs_follow_bindir(f);
    err = pfs_pg_branch_start(&f->place, f->branch.s, &start, out);
    return err ? pfs_context(
                     err,
                     "it has all commits; `pagefs pg start %s --original` completes the promotion",
                     pfs_shell_word(f->branch.s).s)
               : 0;
}
