/* pagefs follow, cutover and unfollow: replicate a production Postgres server into a volume, switch
 * over to the volume, or stop replicating. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/server_options.h"
#include "apps/follow/cutover/cutover.h"
#include "apps/follow/follow.h"
#include "apps/follow/verify_follower.h"
#include "apps/undo/undo.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"

static json_t *encode_follower(const struct pfs_follow *f, bool is_paused)
{
    return json_pack("{s:o, s:o, s:s, s:o, s:o, s:b}", "dir", pfs_json_text(f->dir.s), "source",
                     pfs_json_text(f->settings.shown), "kind", pfs_follow_kinds[f->kind], "branch",
                     pfs_json_text(f->branch.s), "unit", pfs_json_text(pfs_follow_unit(f).s),
                     "paused", is_paused);
}

/* In this file, `result` is the object that --json prints, or NULL to print text for people. */
static int follow(struct pfs_follow *f, const struct pfs_follow_options *order, bool foreground,
                  json_t *result)
{
    const struct pfs_path dir = pfs_shell_word(f->dir.s);
    int err = pfs_follow_set_up(f, order);

    if (!err && f->settings.has_fenced)
        pfs_notice("warning: " PFS_FOLLOW_FENCED);
    if (!err && pfs_pg_version_is_unknown(f->data.s, ""))
        pfs_notice("warning: %s", pfs_err_message());
    if (err || foreground)
        return err ? err : pfs_follow_agent(f);
    if ((err = pfs_follow_resume(f)))
        return err;
    if (result) {
        json_object_update_new(result, encode_follower(f, false));
        return 0;
    }
    printf("%s follows %s (%s)\n"
           "query it: pagefs psql -V %s %s\n"
           "keep it following after a reboot: systemctl enable --now %s\n",
           dir.s, f->settings.shown, pfs_follow_kinds[f->kind], dir.s,
           pfs_shell_word(f->branch.s).s, pfs_shell_word(pfs_follow_unit(f).s).s);
    return 0;
}

static int pause_follower(struct pfs_follow *f, json_t *result)
{
    const int err = pfs_follow_pause(f);

    if (!err && result)
        json_object_update_new(result, encode_follower(f, true));
    return err;
}

static int rehearse_undo(const struct pfs_follow *f, const char *on, FILE *out)
{
    const struct pfs_pg_options o = {.pgdata = "data", .bindir = pfs_follow_bindir(f)};
    json_t *limits = json_array(), *limit;
    const int err = pfs_pg_undo_rehearse(f->place.volume, f->branch.s, on, &o, limits);

    if (!err)
        fprintf(out, "an undo with this --on would work%s\n",
                json_array_size(limits) ? ", except:" : "");
    for (size_t i = 0; !err && (limit = json_array_get(limits, i)); i++) {
        fprintf(out, "  %s\n", pfs_shown(pfs_json_string(limit, "repair")));
        fprintf(out, "    to allow it: %s\n", pfs_shown(pfs_json_string(limit, "grant")));
    }
    json_decref(limits);
    return err ? pfs_context(err, "an undo with this --on wouldn't work") : 0;
}

static int verify(struct pfs_follow *f, const struct pfs_follow_options *o, const char *on,
                  bool *is_incomplete, json_t *result)
{
    const uint64_t rate = o->max_rate ? o->max_rate : f->settings.max_rate;
    struct pfs_follower_verdict v = {.out = result ? stderr : stdout};
    int err = pfs_follow_mount(f);

    if (!err)
        err = pfs_follow_unlock(f);
    if (!err && on)
        err = rehearse_undo(f, on, v.out);
    if (err || (err = pfs_follower_verify(f, o->source, rate ? rate : PFS_FOLLOW_RATE, &v)))
        return err;
    if (result) {
        pfs_json_set_uint(result, "n_tables", v.n_tables);
        pfs_json_set_uint(result, "n_rows", v.n_rows);
        pfs_json_set_uint(result, "n_differences", v.n_differences);
        pfs_json_set_uint(result, "n_unchecked", v.n_unchecked);
        pfs_json_set_uint(result, "n_left_out", v.n_left_out);
    }
    fprintf(v.out, "equal: %s%" PRIu64 " tables with %" PRIu64 " rows\n",
            v.n_differences || v.n_unchecked ? "" : "the schema, and ", v.n_tables, v.n_rows);
    if (v.n_differences)
        return pfs_fail(PFS_ECHANGED,
                        "the follower differs from its source. Unless a warning above names the "
                        "same objects, repair it with: pagefs follow --resync %s",
                        pfs_shell_word(f->dir.s).s);
    if (v.n_unchecked)
        pfs_notice("to compare as another role, run: pagefs follow --verify URL %s",
                   pfs_shell_word(f->dir.s).s);
    *is_incomplete = v.n_unchecked || v.n_left_out;
    return 0;
}

struct name_list {
    struct pfs_path all;
    const char **given;
};

static int add_names(void *name_list, const char *names)
{
    struct name_list *list = name_list;

    list->all = pfs_path("%s%s%s", list->all.s, *list->all.s ? "," : "", names);
    *list->given = list->all.s;
    return pfs_path_check(list->all.s);
}

/* Print the result, if there is one, and release it. Returns the exit code. */
static int print_result(char **argv, json_t *result, int code)
{
    if (json_object_size(result) > 0)
        return cmd_print_json(argv, result, false) == CMD_OK ? code : CMD_FAILED;
    json_decref(result);
    return code;
}

static int run_follow(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_follow_options o = {.consent.names = PFS_FOLLOW_OBSTACLES};
    struct name_list schemas = {.given = &o.excluded_schemas},
                     extensions = {.given = &o.excluded_extensions};
    bool foreground = false, pause = false, verifies = false, is_incomplete = false, json = false;
    const char *on = NULL;
    const struct pfs_option options[] = {
        {"logical", 'L', NULL,
         "follow one database by logical replication, as a managed service allows",
         .flag = &o.logical},
        {"restore-command", 0, "COMMAND", "how to fetch WAL from an archive, as for Postgres",
         .text = &o.restore_command},
        {"unbounded-slot", 0, NULL,
         "create a permanent replication slot even if the source has no max_slot_wal_keep_size",
         .flag = &o.unbounded},
        CMD_IGNORE(&o.consent),
        {"resync", 0, NULL, "copy the source again; history and branches stay", .flag = &o.resync},
        {"no-auto-resync", 0, NULL, "never copy it again unasked, even if WAL is lost",
         .flag = &o.no_auto_resync},
        {"auto-resync", 0, NULL, "allow that again", .flag = &o.auto_resync},
        {"max-rate", 0, "SIZE", "read at most this much a second for base backups and --verify",
         .size = &o.max_rate},
        {"timeline", 0, "N", "the timeline in the archive that production is on",
         .number = &o.timeline, .min = 1, .max = UINT32_MAX},
        {"event-trigger", 0, NULL,
         "with --logical: create event triggers that send the source's DDL; its dumps get them, "
         "too",
         .flag = &o.event_trigger},
        {"exclude-schema", 0, "NAME,...", "with --logical: leave these schemas out",
         .take = add_names, .ctx = &schemas},
        {"exclude-extension", 0, "NAME,...", "with --logical: leave these extensions out",
         .take = add_names, .ctx = &extensions},
        {"verify", 0, NULL, "compare its schema and rows with the source's", .flag = &verifies},
        {"on", 0, "URL", "with --verify: also check that `undo --on URL` would work", .text = &on},
        {"options", 'o', "OPTIONS", "mount options, such as metrics=ADDRESS",
         .text = &o.mount_options},
        {"pause", 0, NULL, "stop until the next `pagefs follow DIR`", .flag = &pause},
        {"foreground", 'f', NULL, "stay in the foreground, as pagefs-follow@.service does",
         .flag = &foreground},
        CMD_PG_BINDIR(&o.pg.bindir),
        CMD_PG_SET(&o.pg.settings),
        CMD_JSON(&json),
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 2, NULL);
    struct pfs_path source, command, production;
    struct pfs_follow f;

    if (code < 0 && ((on && !verifies) || (verifies && (pause || foreground || o.resync))))
        code = cmd_usage_error(
            cmd, argv,
            "--on needs --verify, which can't be combined with --pause, --foreground or --resync");
    if (code < 0 && json && foreground)
        code = cmd_usage_error(cmd, argv, "--foreground has no result to print: leave out --json");
    if (code < 0) {
        json_t *result = json ? json_object() : NULL;

        on = cmd_hide_argument(on, &production);
        o.source = cmd_hide_argument(argc - optind == 2 ? argv[optind] : NULL, &source);
        o.restore_command = cmd_hide_argument(o.restore_command, &command);
        pfs_cancel_on_signals();
        code = pfs_follow_open(argv[argc - 1], o.source && !pause && !verifies, &f) ||
                       pfs_follow_check_not_over(&f) ||
                       (pause      ? pause_follower(&f, result)
                        : verifies ? verify(&f, &o, on, &is_incomplete, result)
                                   : follow(&f, &o, foreground, result))
                   ? cmd_fail(argv, CMD_FAILED)
                   : CMD_OK;
        if (code == CMD_OK && is_incomplete)
            code = CMD_INCOMPLETE;
        code = print_result(argv, result, code);
        pfs_follow_close(&f);
    }
    pfs_pg_settings_release(&o.pg.settings);
    return code;
}

static const struct cmd follow_command = {
    .name = "follow",
    .from = CMD_FIRST_OPERAND,
    .summary = "keep a volume in step with a server that stays where it is",
    .usage = "[SOURCE] DIR [OPTION...]",
    .help = "Copy a Postgres server into the volume on DIR, and keep replicating it. The\n"
            "volume is created and mounted if need be. Without SOURCE, resume. SOURCE is:\n"
            "\n"
            "  postgresql://ROLE@HOST   a server or its standby; ROLE needs REPLICATION\n"
            "  pgbackrest:STANZA        its oldest backup, and all WAL since\n"
            "  DIRECTORY                a base backup, with --restore-command\n",
    .exit_codes = "0 done, 1 it failed or differs, 2 wrong usage, 4 --verify has found no "
                  "difference, but hasn't compared everything",
    .run = run_follow,
};

static int rehearse_cutover(struct pfs_follow *f, const struct pfs_cutover_options *o,
                            json_t *result)
{
    uint64_t copy_ms;
    const int err = pfs_cutover_rehearse(f, o, &copy_ms);

    if (err)
        return err;
    if (result) {
        pfs_json_set_uint(result, "copy_ns", copy_ms * 1000000);
        pfs_json_set_text(result, "kept", o->branch);
        return 0;
    }
    printf("a cut-over would work; %.1f s of its pause would go to copying what isn't streamed,\n"
           "and more to comparing the schemas again\n",
           (double)copy_ms / 1000);
    if (o->branch)
        printf("try the result: pagefs pg start -V %s %s\n", pfs_shell_word(f->dir.s).s,
               pfs_shell_word(o->branch).s);
    return 0;
}

static void print_production(const struct pfs_follow *f, const struct pfs_cutover_result *r,
                             FILE *out)
{
    struct pfs_pg_import im = {.transfer.to = r->cluster, .advice = out};

    fprintf(out, "%s is production: Postgres %s accepts commits on port %u\n", f->dir.s,
            r->cluster.version, r->server.port);
    if (r->pause_ms)
        fprintf(out, "the pause was %.1f s\n", (double)r->pause_ms / 1000);
    PFS_SET_TEXT(im.from.bindir, r->cluster.bindir);
    pfs_pg_import_advise_boot(&im, f->place.volume, f->branch.s);
    fflush(out); /* clients can move while the source is checked again */
}

static int cut_over(struct pfs_follow *f, const struct pfs_cutover_options *o, json_t *result)
{
    FILE *out = result ? stderr : stdout;
    struct pfs_cutover_result done;
    int err;

    if (!f->settings.is_production) {
        if ((err = pfs_cutover_run(f, o, &done)))
            return err;
        print_production(f, &done, out);
        if (result) {
            pfs_json_set_uint(result, "port", done.server.port);
            pfs_json_set_uint(result, "pause_ns", done.pause_ms * 1000000);
        }
    }
    if (result)
        pfs_json_set_text(result, "slot", f->settings.name);
    if ((err = pfs_cutover_audit(f)))
        return pfs_context(err, "%s is production, but may lack commits", f->dir.s);
    fprintf(out,
            "nothing was written to the source after the cut-over\n"
            "the slot %s stays there to show that, and keeps WAL. Once all clients have moved:\n"
            "    pagefs unfollow %s\n",
            f->settings.name, pfs_shell_word(f->dir.s).s);
    return 0;
}

static int run_cutover(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_cutover_options o = {.consent.names = PFS_CUTOVER_OBSTACLES,
                                    .wait_ns = 10 * PFS_NS_PER_S};
    bool rehearses = false, json = false;
    const struct pfs_option options[] = {
        {"dry-run", 'n', NULL, "only try it on a branch, while following goes on",
         .flag = &rehearses},
        {"rehearse", 0, NULL, "the same as --dry-run", .flag = &rehearses},
        {"keep", 0, "NAME", "with --dry-run: keep the result as a new branch", .text = &o.branch},
        {"no-rehearsal", 0, NULL, "don't begin with a rehearsal, which reads all tables",
         .flag = &o.skips_rehearsal},
        {"fence", 0, NULL, "make the source's database read-only, and end its sessions",
         .flag = &o.fences},
        {"wait", 0, "SPAN", "how long its clients may take to leave (default: 10s)",
         .span = &o.wait_ns},
        {"passwords", 0, "FILE", "lines of ROLE:PASSWORD, if the source's can't be read",
         .text = &o.passwords},
        CMD_IGNORE(&o.consent),
        {"without", 0, "NAME,...", "the same as --ignore", .take = pfs_consent_give,
         .ctx = &o.consent},
        {"port", 'p', "PORT", "the new server's port (default: the source's)", .number = &o.port,
         .min = 1, .max = UINT16_MAX},
        {"set", 0, "NAME=VALUE", "a setting for its postgresql.conf; repeatable",
         .take = cmd_pg_take_setting, .ctx = &o.settings},
        CMD_JSON(&json),
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1, NULL);
    struct pfs_follow f;

    if (code < 0 && (rehearses ? o.skips_rehearsal : o.branch != NULL))
        code = cmd_usage_error(
            cmd, argv, "--keep needs --dry-run, which can't be combined with --no-rehearsal");
    if (code < 0) {
        pfs_cancel_on_signals();
        json_t *result = json ? json_object() : NULL;
        int err = pfs_follow_open(argv[optind], false, &f);

        if (!err)
            err = rehearses ? rehearse_cutover(&f, &o, result) : cut_over(&f, &o, result);
        code = print_result(argv, result, err ? cmd_fail(argv, CMD_FAILED) : CMD_OK);
        pfs_follow_close(&f);
    }
    pfs_pg_settings_release(&o.settings);
    return code;
}

static const struct cmd cutover = {
    .name = "cutover",
    .summary = "let a logical follower take its source's place",
    .usage = "DIR [--dry-run] [--fence] [OPTION...]",
    .help = "Compare the follower on DIR with its source, wait for the source's last commit,\n"
            "bring over what isn't streamed, and start the follower as production. Stop the\n"
            "source's clients, or give --fence. Run it again to complete an interrupted\n"
            "cut-over, or to check that nobody has written to the source since.\n",
    .run = run_cutover,
};

/* After a cut-over, the slot is the only record of what was written to the source too late. */
static int check_unfollow(const struct pfs_follow *f, bool force)
{
    if (f->settings.has_fenced && !f->has_taken_over)
        pfs_notice("warning: " PFS_FOLLOW_FENCED);
    if (!f->has_taken_over)
        return 0;
    const int err =
        f->settings.is_production
            ? pfs_cutover_audit(f)
            : pfs_fail(PFS_EBUSY, "its cut-over isn't complete: run `pagefs cutover %s`",
                       pfs_shell_word(f->dir.s).s);

    if (err && !force)
        return pfs_fail(err, "%s; --force drops the slot anyway", pfs_err_message());
    if (err)
        pfs_notice("warning: %s", pfs_err_message());
    return 0;
}

static int run_unfollow(const struct cmd *cmd, int argc, char **argv)
{
    bool force = false;
    const struct pfs_option options[] = {{"force", 0, NULL,
                                          "even if the source or the volume is unavailable",
                                          .flag = &force, .refused_letter = 'f'},
                                         {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1, NULL);
    struct pfs_follow f;

    if (code >= 0)
        return code;
    code = pfs_follow_open(argv[optind], false, &f) || check_unfollow(&f, force) ||
                   pfs_follow_end(&f, force)
               ? cmd_fail(argv, CMD_FAILED)
               : CMD_OK;
    if (code == CMD_OK)
        printf("%s no longer follows %s. Its data, history and branches stay.\n", f.dir.s,
               f.settings.shown);
    pfs_follow_close(&f);
    return code;
}

static const struct cmd unfollow = {
    .name = "unfollow",
    .summary = "stop following, and clean up the source",
    .usage = "DIR [--force]",
    .help = "Stop following for good. Drop all that the follower has created on the\n"
            "source, and delete the saved password. The volume stays as it is.\n",
    .run = run_unfollow,
};

const struct cmd *const cmd_follow[] = {&follow_command, &cutover, &unfollow, NULL};
