/* pagefs pg upgrade: change the major version of Postgres on a branch, or revert such a change. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/server_options.h"
#include "apps/cli/target.h"
#include "apps/mistakes/commands/cmd_pg_log.h"
#include "apps/upgrade/upgrade.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/api/api.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "wal/lsn.h"

#define SHOWN_MAX 10 /* of the commits that a rollback loses */

/* The commits of an upgraded cluster. */
struct losses {
    uint64_t n;
    uint64_t first_ns, last_ns;
    json_t *shown;
    bool is_counted;
    bool may_be_more; /* some history since the upgrade has expired */
};

struct command {
    struct pfs_pg_upgrade u;
    bool dry_run, rollback, json;
    struct losses losses;
};

static double seconds(uint64_t ns)
{
    return (double)ns / PFS_NS_PER_S;
}

/* --- upgrading -------------------------------------------------------------------------------- */

static int upgrade(struct command *c)
{
    struct pfs_pg_upgrade *u = &c->u;
    int err = pfs_pg_upgrade_rehearse(u);

    if (!err && !c->json) {
        printf("The copy was upgraded to Postgres %s. Expect about %.0f s of downtime.\n",
               u->programs.version, seconds(u->expected_ns) + 1);
        fflush(stdout);
    }
    if (!err)
        err = pfs_pg_obstacles_check(&u->obstacles);
    if (err)
        pfs_context(err, "nothing was changed");
    else if (!c->dry_run)
        err = pfs_pg_upgrade_run(u);
    pfs_pg_obstacles_report(&u->obstacles);
    return err;
}

/* --- going back ------------------------------------------------------------------------------- */

static int begin_list(void *ctx, json_t *answer, const char *key)
{
    (void)ctx;
    (void)answer;
    (void)key;
    return 0;
}

static int add_commit(void *ctx, json_t *commit)
{
    struct losses *l = ctx;

    l->last_ns = pfs_json_uint(commit, "time_ns");
    if (l->n == 0)
        l->first_ns = l->last_ns;
    if (l->n++ < SHOWN_MAX)
        json_array_append(l->shown, commit);
    json_decref(commit);
    return 0;
}

static bool has_whole_history(const json_t *branch)
{
    pfs_lsn fork, horizon;

    return pfs_lsn_parse(pfs_json_string(branch, "fork"), &fork) == 0 &&
           pfs_lsn_parse(pfs_json_string(branch, "horizon"), &horizon) == 0 && horizon <= fork;
}

/* The history of an upgraded cluster begins with the upgrade. */
static int count_losses(struct command *c, const char *branch)
{
    const char *volume = c->u.deployment.place.volume;
    const struct cmd_log_filter all = {.branch = branch, .pgdata = c->u.current.pgdata};
    const struct pfs_api_list list = {begin_list, add_commit, &c->losses};
    struct pfs_client *client = NULL;
    json_t *request, *reply = NULL;
    int err = cmd_pg_log_request(volume, &all, &request);

    pfs_notice("looking for commits since the upgrade");
    json_decref(c->losses.shown);
    c->losses = (struct losses){.shown = json_array()};
    c->losses.may_be_more = !has_whole_history(pfs_pg_place_branch(&c->u.deployment.place, branch));
    if (!err)
        err = pfs_client_open(volume, &client);
    if (!err)
        err = pfs_client_stream(client, request, &list, &reply);
    pfs_client_close(client);
    json_decref(request);
    json_decref(reply);
    return err ? pfs_context(err, "listing the commits since the upgrade") : 0;
}

static void print_losses(const struct losses *l, const char *branch, const char *verb)
{
    printf("Going back %s %" PRIu64 " commit%s", verb, l->n, l->n == 1 ? "" : "s");
    if (l->n > 0) {
        printf(", from %s to %s", pfs_time(l->first_ns).s, pfs_time(l->last_ns).s);
        puts(l->n > SHOWN_MAX ? ". The first ones:" : ":");
        cmd_pg_log_titles();
    } else {
        puts(".");
    }
    for (size_t i = 0; i < json_array_size(l->shown); i++)
        cmd_pg_log_print(json_array_get(l->shown, i), false);
    if (l->n > SHOWN_MAX)
        cmd_advise(stdout, "To list all: pagefs pg log %s\n", pfs_shell_word(branch).s);
    if (l->may_be_more)
        puts("Earlier commits since the upgrade go, too, but can't be counted: their history has "
             "expired.");
    puts("Sequences, unlogged tables and all other files of the branch go back, too.");
}

static int report_losses(struct command *c, const char *branch, const char *verb)
{
    const int err = count_losses(c, branch);

    c->losses.is_counted = !err;
    if (!err && !c->json)
        print_losses(&c->losses, branch, verb);
    return err;
}

static int find_commits(void *command)
{
    struct command *c = command;
    const struct losses *l = &c->losses;
    const int err = count_losses(c, c->u.branch);

    c->losses.is_counted = !err;
    if (err || (l->n == 0 && !l->may_be_more))
        return err;
    if (!c->json)
        print_losses(l, c->u.branch, "loses");
    fflush(stdout);
    pfs_pg_obstacles_add(&c->u.obstacles, PFS_OBSTACLE_COMMITS,
                         pfs_path("%" PRIu64 "%s", l->n, l->may_be_more ? " or more" : "").s);
    return 0;
}

/* Clients may commit until the server stops, so only the kept branch has the final list. A dry run
 * is for listing the commits, so they don't make it fail. */
static int roll_back(struct command *c)
{
    struct pfs_pg_upgrade *u = &c->u;
    int err = pfs_pg_rollback_check(u);

    if (!err && c->dry_run)
        err = report_losses(c, u->branch, "loses");
    else if (!err && !pfs_consent_has(&u->obstacles.consent, "commits"))
        err = find_commits(c);
    pfs_pg_obstacles_report(&u->obstacles);
    if (!err)
        err = pfs_pg_obstacles_check(&u->obstacles);
    if (err || c->dry_run)
        return err;
    err = pfs_pg_rollback_run(u);
    /* Even after a Ctrl-C, the user must learn which commits the rollback has lost. */
    (void)pfs_cancel_ignore(PFS_CANCEL_SIGNALS);
    return err ? err : report_losses(c, u->kept.s, "has lost");
}

static int resume(struct command *c)
{
    const int err = pfs_pg_upgrade_resume(&c->u);

    return err || !c->rollback ? err : report_losses(c, c->u.kept.s, "has lost");
}

/* --- the result ------------------------------------------------------------------------------- */

static void print_change(const struct command *c)
{
    const struct pfs_pg_upgrade *u = &c->u;
    const struct pfs_pg_deployment *d = &u->deployment;

    printf("%s has Postgres %s now", u->branch, u->programs.version);
    if (u->downtime_ns)
        printf(", on port %u, after %.1f s of downtime", d->server.port, seconds(u->downtime_ns));
    printf(".\nIts last state in Postgres %s is kept as branch %s, until %s.\n", u->from, u->kept.s,
           u->kept_until_ns ? pfs_time(u->kept_until_ns).s : "you delete it");
    if (!c->rollback)
        cmd_advise(stdout,
                   "Leave Postgres %s installed: earlier history and older branches need it.\n"
                   "To go back: pagefs pg upgrade %s --rollback\n",
                   u->from, pfs_shell_word(u->branch).s);
}

static json_t *describe(const struct command *c)
{
    const struct pfs_pg_upgrade *u = &c->u;
    json_t *doc = json_object(), *obstacles = json_object();

    pfs_json_set_text(doc, "branch", u->branch);
    pfs_json_set_text(doc, "from", u->from);
    pfs_json_set_text(doc, "to", u->programs.version);
    pfs_json_set_bool(doc, "changed", u->has_changed);
    pfs_json_set_text(doc, "kept", u->has_changed ? u->kept.s : NULL);
    pfs_json_set_uint(doc, "expected_ns", u->expected_ns);
    pfs_json_set_uint(doc, "downtime_ns", u->downtime_ns);
    for (enum pfs_pg_obstacle kind = 0; kind < PFS_OBSTACLES; kind++)
        if (*u->obstacles.found[kind])
            pfs_json_set_text(obstacles, pfs_pg_obstacle_name(kind), u->obstacles.found[kind]);
    json_object_set_new(doc, "obstacles", obstacles);
    if (c->losses.is_counted) {
        pfs_json_set_uint(doc, "lost_commits", c->losses.n);
        pfs_json_set_bool(doc, "lost_uncounted", c->losses.may_be_more);
    }
    return doc;
}

/* --- the command line ------------------------------------------------------------------------- */

static int check_volume(const char *given)
{
    char *volume = NULL;
    int err = pfs_find_volume(given, &volume);

    if (!err && cmd_project_of(volume))
        err = pfs_fail(PFS_EINVAL, "this is a project's volume: use `pagefs dev upgrade`");
    if (!err && pfs_client_is_delegated(volume, NULL))
        err = pfs_fail(PFS_EACCES, "this is for root and the volume's owner: use sudo");
    free(volume);
    return err;
}

static int carry_out(struct command *c, char **argv)
{
    int err = check_volume(c->u.volume), code = CMD_OK;

    signal(SIGPIPE, SIG_IGN); /* a pager that ends must not leave the server stopped */
    if (!err)
        err = pfs_pg_upgrade_open(&c->u, c->dry_run);
    if (!err && !c->dry_run && pfs_pg_upgrade_is_half_done(&c->u, c->rollback))
        err = resume(c);
    else if (!err)
        err = c->rollback ? roll_back(c) : upgrade(c);
    if (c->u.has_changed && !c->json)
        print_change(c);
    fflush(stdout);
    if (err)
        code = cmd_fail(argv, c->u.has_changed || c->u.is_undecided ? CMD_INCOMPLETE : CMD_FAILED);
    if (c->json && *c->u.programs.version)
        (void)cmd_print_json(argv, describe(c), false);
    json_decref(c->losses.shown);
    pfs_pg_upgrade_close(&c->u);
    return code;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct command c = {.u = {.obstacles.consent.names = PFS_PG_UPGRADE_OBSTACLES,
                              .find_commits = find_commits,
                              .ctx = &c}};
    struct pfs_pg_upgrade *u = &c.u;
    const struct pfs_option options[] = {
        {"to", 't', "VERSION", "the major version (default: the newest that is installed)",
         .text = &u->version},
        {"dry-run", 'n', NULL, "only rehearse; with --rollback, only list what would be lost",
         .flag = &c.dry_run},
        CMD_IGNORE(&u->obstacles.consent),
        {"rollback", 0, NULL, "return to the moment before the last upgrade", .flag = &c.rollback},
        {"pg-bindir", 'B', "DIR", "the programs of the version to change to", .text = &u->bindir},
        {"old-pg-bindir", 'b', "DIR", "the programs of a stopped cluster's present version",
         .text = &u->current.bindir},
        CMD_PG_SET(&u->current.settings),
        CMD_PGDATA(&u->current.pgdata),
        CMD_VOLUME(&u->volume),
        CMD_JSON(&c.json),
        {0}};
    int code =
        cmd_options_and_operands(cmd, argc, argv, options, 1, 1, "it needs a branch, such as main");

    if (code < 0 && u->version && c.rollback)
        code = cmd_usage_error(cmd, argv, "--to and --rollback can't be combined");
    if (code < 0 && u->version && (!*u->version || u->version[strspn(u->version, "0123456789")]))
        code = cmd_usage_error(cmd, argv, "--to takes a major version, such as 18");
    if (code < 0) {
        u->branch = argv[optind];
        code = carry_out(&c, argv);
    }
    pfs_pg_settings_release(&u->current.settings);
    return code;
}

const struct cmd cmd_pg_upgrade = {
    .name = "pg upgrade",
    .summary = "upgrade to a new major version of Postgres, or take that back",
    .usage = "BRANCH [--to VERSION | --rollback] [--dry-run] [OPTION...]",
    .help = "Rehearse pg_upgrade on a copy while the server runs, and report the downtime and\n"
            "what would fail. Then stop the server, upgrade, and start it as it ran before:\n"
            "with its port, configuration, systemd unit, Debian cluster and replicas. No rows\n"
            "are copied. If the upgrade fails, the old server is started again. If this\n"
            "command is killed, run it again. Under `pagefs ha`, run it on the primary's host.\n"
            "\n"
            "--rollback returns to the old version, without the commits since the upgrade. If\n"
            "there are any, it lists them, and refuses without --ignore commits. They then stay\n"
            "in a branch that doesn't expire.\n",
    .exit_codes =
        "0 done, 1 the version is unchanged, 2 wrong usage, 4 it has changed, but a later "
        "step has failed",
    .run = run,
};
