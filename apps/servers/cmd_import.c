/* pagefs import and export: bring a cluster into a volume, and copy one out as it was at a
 * point. */
#include <stdlib.h>

#include "apps/cli/advice.h"
#include "apps/cli/moment.h"
#include "apps/servers/cmd_pg.h"
#include "base/cancel.h"
#include "base/daemon.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/locate.h"
#include "pg/history/redo_check.h"
#include "pg/import/export.h"
#include "pg/import/import.h"

/* Call `work` with a temporary branch at a point, which may be NULL. Returns the exit code. */
static int on_temp_branch(int argc, char **argv, const char *volume, const char *point,
                          int (*work)(void *ctx, const struct pfs_temp_branch *branch,
                                      const char *target),
                          void *ctx)
{
    struct pfs_temp_branch branch;
    struct pfs_path plain;
    int code;

    pfs_cancel_on_signals();
    if ((point && cmd_point_to_read(volume, point, &plain)) ||
        pfs_temp_branch_make(volume, point ? plain.s : NULL, pfs_daemon_tell, &branch)) {
        (void)!pfs_canceled();
        return cmd_fail(argv, CMD_FAILED);
    }
    code = work(ctx, &branch, argv[argc - 1]) ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
    return pfs_temp_branch_end(&branch) ? cmd_fail(argv, CMD_FAILED) : code;
}

/* --- import ----------------------------------------------------------------------------------- */

struct importing {
    struct pfs_pg_import im;
    const char *volume; /* from pfs_find_volume() */
    bool json;
    json_t *result; /* with --json; printed once the volume has saved everything */
};

static void print_imported(const struct pfs_pg_import *im, const char *given, const char *name)
{
    const struct pfs_path volume = pfs_shell_word(given), branch = pfs_shell_word(name);

    if (im->switches)
        printf("the cluster runs on %s now; the original's files are no longer needed\n",
               im->transfer.to.data);
    else if (!pfs_exists(im->transfer.to.data, PFS_PG_ROLE_FILE))
        printf("imported into the directory data of branch %s\n%s -V %s %s\n", name,
               im->restore ? "query it: pagefs psql"
                           : "start it in place of the original: pagefs pg start",
               volume.s, branch.s);
    else
        printf("imported into the directory data of branch %s, as a copy\n"
               "try it beside the original: pagefs pg start -V %s %s\n"
               "or in place of the original: pagefs pg start -V %s %s --original\n",
               name, volume.s, branch.s, volume.s, branch.s);
}

static int import_to(void *ctx, const struct pfs_temp_branch *place, const char *given)
{
    struct importing *job = ctx;
    struct pfs_pg_import *im = &job->im;
    const char *volume = cmd_volume_name(given, job->volume);
    struct pfs_path name;
    const int err = pfs_pg_import_run(im, place, &name);

    if (err)
        return err;
    if (pfs_pg_version_is_unknown(im->transfer.to.data, ""))
        pfs_notice("warning: %s", pfs_err_message());
    if (job->json)
        job->result =
            json_pack("{s:o, s:o, s:s, s:s, s:b, s:b}", "volume", pfs_json_text(volume), "branch",
                      pfs_json_text(name.s), "version", im->transfer.to.version, "role",
                      pfs_exists(im->transfer.to.data, PFS_PG_ROLE_FILE) ? "copy" : "original",
                      "running", im->switches, "complete", !im->has_failures);
    else
        print_imported(im, volume, name.s);
    return 0;
}

static struct pfs_pg_import import_for(const struct cmd_pg_options *o)
{
    return (struct pfs_pg_import){
        .role = o->pg.original ? PFS_PG_ORIGINAL
                : o->pg.copy   ? PFS_PG_COPY
                               : PFS_PG_NO_ROLE,
        .consent = o->consent,
        .switches = o->switch_over,
        .replaces = o->replace,
        .forces = o->force,
        .keeps_going = o->keep_going,
        .excluded_schemas = *o->excluded_schemas.s ? o->excluded_schemas.s : NULL,
        .excluded_extensions = *o->excluded_extensions.s ? o->excluded_extensions.s : NULL,
        .locale = o->locale,
        .more_dumps = o->more_dumps,
        .n_more_dumps = o->n_more_dumps,
        .initdb = o->initdb,
        .adjust = o->adjust,
        .adjust_ctx = o->adjust_ctx,
        .settings = o->load_settings,
        .configuration = &o->pg.settings,
        .restore = o->logical ? pfs_pg_import_dump : NULL,
        .advice = o->json ? stderr : stdout};
}

int cmd_import_quietly(struct cmd_pg_options *o, const char *source, const char *volume)
{
    struct pfs_pg_import im = import_for(o);
    struct pfs_temp_branch place;
    struct pfs_path branch;
    char *found = NULL;
    int err = pfs_pg_import_find(&im, source, volume, &o->pg, &found);

    pfs_cancel_on_signals();
    if (!err)
        err = pfs_temp_branch_make(found, NULL, pfs_daemon_tell, &place);
    if (!err) {
        const int failed = pfs_pg_import_run(&im, &place, &branch);
        const struct pfs_error why = pfs_err_save();

        err = pfs_temp_branch_end(&place);
        err = failed ? pfs_err_restore(failed, &why) : err;
    }
    o->has_failures = im.has_failures;
    pfs_pg_import_release(&im);
    free(found);
    return err > 0 ? pfs_canceled() : err;
}

static int run_import(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_pg_options o = {.consent.names = PFS_PG_IMPORT_OBSTACLES, .takes_more_dumps = true};
    char *volume = NULL;
    int code = cmd_pg_read_options(cmd, argc, argv, 2, &o);
    struct pfs_path source;
    struct importing job = {.im = import_for(&o), .json = o.json};

    if (code < 0 && pfs_pg_import_find(&job.im, cmd_hide_argument(argv[optind], &source),
                                       argv[argc - 1], &o.pg, &volume))
        code = cmd_fail(argv, CMD_FAILED);
    job.volume = volume;
    if (code < 0)
        code = on_temp_branch(argc, argv, volume, NULL, import_to, &job);
    if (code == CMD_OK && job.result)
        code = cmd_print_json(argv, json_incref(job.result), false);
    if (code == CMD_OK && job.im.has_failures)
        code = CMD_IMPORT_INCOMPLETE;
    json_decref(job.result);
    pfs_pg_import_release(&job.im);
    pfs_pg_settings_release(&o.pg.settings);
    free(volume);
    return code;
}

const struct cmd cmd_import = {
    .name = "import",
    .from = CMD_FIRST_OPERAND,
    .summary = "bring an existing cluster into a volume",
    .usage = "DATADIR|CONNINFO|DUMP... VOLUME [--switch-over | --original] [OPTION...]",
    .help = "Copy a Postgres cluster, stopped or running, with its tablespaces, WAL and\n"
            "configuration into the default branch of VOLUME, which is created if it doesn't\n"
            "exist. CONNINFO, such as 'host=db1 user=postgres', must name a role with\n"
            "REPLICATION. After an interruption, run the same command again to resume.\n"
            "The result is a copy, unless you give --switch-over or --original.\n"
            "A DUMP is what pg_dump or pg_dumpall has written, in any format, or a script for\n"
            "psql. It may be compressed, or in a zip or tar file; - is standard input.\n"
            "Several are loaded in the order given, and so is a directory of numbered ones.\n",
    .exit_codes = "0 imported, 1 it failed, 2 wrong usage, 4 imported with --keep-going, but some "
                  "statements failed",
    .shared_options = "switch-over logical replace force exclude-schema exclude-extension locale "
                      "keep-going ignore pg-bindir set copy original json",
    .takes_url = true,
    .run = run_import,
};

/* --- export ----------------------------------------------------------------------------------- */

struct exporting {
    const struct cmd_pg_options *options;
    struct pfs_pg_cluster cluster; /* the result */
};

static int export_to(void *ctx, const struct pfs_temp_branch *branch, const char *target)
{
    struct exporting *job = ctx;
    const struct cmd_pg_options *o = job->options;
    const int err = pfs_redo_check_past(branch->volume, branch->branch, branch->root, &o->pg);

    return err ? err : pfs_pg_export(branch, &o->pg, target, o->update, &job->cluster);
}

static int print_exported(char **argv, const struct cmd_pg_options *o,
                          const struct pfs_pg_cluster *c)
{
    if (o->json)
        return cmd_print_json(argv,
                              json_pack("{s:o, s:s, s:o, s:o, s:s}", "data", pfs_json_text(c->data),
                                        "version", c->version, "bindir", pfs_json_text(c->bindir),
                                        "user", pfs_json_text(c->user), "role",
                                        o->pg.original ? "original" : "copy"),
                              false);
    printf("exported to %s, with the original's port\n"
           "start it: sudo -u %s %s/pg_ctl start -D %s\n",
           c->data, c->user, pfs_shell_word(c->bindir).s, pfs_shell_word(c->data).s);
    puts(o->pg.original
             ? "it is the original now: don't start the one in the volume again"
             : "it is a copy, which archives nothing and runs no subscriptions or jobs; to "
               "replace the original, export with --original");
    return CMD_OK;
}

static int run_export(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_pg_options o = {0};
    struct exporting job = {.options = &o};
    char *volume = NULL;
    int code = cmd_pg_read_options(cmd, argc, argv, 2, &o);

    if (code < 0)
        code = pfs_find_volume(o.volume, &volume)
                   ? cmd_fail(argv, CMD_FAILED)
                   : on_temp_branch(argc, argv, volume, argv[optind], export_to, &job);
    if (code == CMD_OK && *job.cluster.data) /* not after --help */
        code = print_exported(argv, &o, &job.cluster);
    pfs_pg_settings_release(&o.pg.settings);
    free(volume);
    return code;
}

const struct cmd cmd_export = {
    .name = "export",
    .from = CMD_FIRST_OPERAND,
    .points_are_operands = true,
    .summary = "copy a cluster out of a volume, to an ordinary directory",
    .usage = "POINT DIR [OPTION...]",
    .help = "Copy the Postgres cluster of a branch, a snapshot or a past state to DIR/data,\n"
            "and its tablespaces to DIR/tablespaces. Its server may keep running; the copy\n"
            "then recovers when it is first started. After an interruption, run the same\n"
            "command again to resume. With --update, an earlier export on which no server has\n"
            "run gets only what has changed since.\n"
            "\n"
            "The export is a copy, unless you give --original. Then it has the original's\n"
            "replication slots and subscriptions if the original was shut down in that state.\n",
    .shared_options = "volume pgdata pg-bindir copy original foreign-servers update json",
    .takes_url = true,
    .run = run_export,
};
