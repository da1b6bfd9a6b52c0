/* pagefs pg tune: shows and applies the settings with which a cluster is faster on pagefs. */
#include <string.h>

#include "apps/cli/server_options.h"
#include "apps/cli/table.h"
#include "apps/cli/target.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "pg/policy/page_images.h"
#include "pg/policy/tune_cluster.h"
#include "pg/policy/workload.h"

static bool is_in(const json_t *setting, const char *state)
{
    return strcmp(pfs_json_string(setting, "state"), state) == 0;
}

static void add_advice(struct cmd_table *t, const json_t *setting, const char *field)
{
    const char *value = pfs_json_string(setting, field);

    if (pfs_json_bool(setting, "applied"))
        cmd_table_text(
            t,
            pfs_path(pfs_json_bool(setting, "needs_restart") ? "%s from the next start" : "now %s",
                     value)
                .s);
    else if (*value)
        cmd_table_text(t,
                       pfs_path("%sset %s", is_in(setting, "unsafe") ? "UNSAFE: " : "", value).s);
    else
        cmd_table_text(t, is_in(setting, "good") ? "good" : "keep");
}

static void print_consequence(const json_t *setting)
{
    const char *name = pfs_json_string(setting, "name");

    if (*pfs_json_string(setting, "obstacle"))
        printf("Can't set %s: %s.\n", name, pfs_json_string(setting, "obstacle"));
    else if (!pfs_json_bool(setting, "applied") || strcmp(name, "full_page_writes") != 0)
        return;
    else if (is_in(setting, "unsafe"))
        puts("The WAL written so far has no images of pages: take a new base backup.");
    else
        puts("The mount turns full_page_writes on again for pg_basebackup, a standby or an "
             "archive.\n"
             "Turn it on yourself before you copy the cluster's files by other means.");
}

static void print(const struct pfs_pg_tune *t, bool is_copy)
{
    static const struct cmd_column columns[] = {{"SETTING", cmd_table_text_of, "name"},
                                                {"FOUND", cmd_table_text_of, "value"},
                                                {"ADVICE", add_advice, "advised"},
                                                {"WHY", cmd_table_text_of, "reason"},
                                                {0}};
    bool applied = false, open = false;
    const json_t *one;
    size_t i;

    cmd_table_list(t->settings, columns, false);
    json_array_foreach(t->settings, i, one) {
        print_consequence(one);
        applied |= pfs_json_bool(one, "applied");
        open |= *pfs_json_string(one, "advised") && !*pfs_json_string(one, "obstacle");
    }
    if (applied)
        puts(t->server.pid ? "ALTER SYSTEM has set that, and the server keeps running."
                           : "The server reads postgresql.auto.conf at its next start.");
    else if (is_copy && !t->server.pid)
        puts("This is for a start as the original. A copy is tuned by `pagefs pg start`.");
    else if (open)
        puts("Nothing was changed. --apply follows the advice, and stops no server.");
}

static int report(char **argv, const struct pfs_pg_place *p, const char *branch,
                  const struct pfs_pg_tune *t, bool json)
{
    if (json)
        return cmd_print_json(argv,
                              json_pack("{s:s, s:o, s:b, s:O}", "branch", branch, "data",
                                        pfs_json_text(t->cluster.data), "running",
                                        t->server.pid != 0, "settings", t->settings),
                              false);
    print(t, strcmp(branch, pfs_pg_place_default(p)) != 0);
    return CMD_OK;
}

struct tune_options {
    const struct pfs_pg_workload *workload; /* or NULL */
    uint64_t memory_bytes;
    bool apply;
    struct pfs_consent consent;
};

static int add_workload(const struct pfs_pg_place *p, const char *branch,
                        const struct tune_options *w, struct pfs_pg_tune *t)
{
    if (strcmp(branch, pfs_pg_place_default(p)) != 0)
        return pfs_fail(PFS_EINVAL, "--workload is for the server on the default branch, %s",
                        pfs_pg_place_default(p));
    if (*w->workload->price)
        fprintf(stderr, "%s\n", w->workload->price);
    return pfs_pg_workload_advise(w->workload, w->memory_bytes, t);
}

static int tune(char **argv, struct cmd_pg_options *o, const char *branch,
                const struct tune_options *w)
{
    const bool apply = w->apply;
    struct pfs_pg_place p = {0};
    struct pfs_pg_tune t = {0};
    json_t *status = NULL;
    int code, err = pfs_pg_place_open(o->volume, &p);

    if (!err)
        err = pfs_client_ask_new(p.volume, json_pack("{s:s}", "op", "status"), &status);
    if (!err)
        err = cmd_target_complete(p.volume, (struct cmd_target){&branch, .bindir = &o->pg.bindir});
    if (!err) /* a project may have made the branch just now */
        err = pfs_pg_place_refresh(&p);
    if (!err && !branch)
        branch = pfs_pg_place_default(&p);
    if (!err)
        err = pfs_pg_tune_inspect(&p, status, branch, &o->pg, &w->consent, &t);
    if (!err && w->workload)
        err = add_workload(&p, branch, w, &t);
    if (!err && apply)
        err = pfs_pg_tune_apply(&t);
    code = err ? cmd_fail(argv, CMD_FAILED) : report(argv, &p, branch, &t, o->json);
    if (code == CMD_OK && apply &&
        pfs_pg_tune_count(&t, "slow") + pfs_pg_tune_count(&t, "unsafe")) {
        fflush(stdout);
        pfs_fail(PFS_EPERM, "some settings have to be changed by hand");
        code = cmd_fail(argv, CMD_FAILED);
    }
    pfs_pg_tune_release(&t);
    json_decref(status);
    pfs_pg_place_close(&p);
    return code;
}

static int take_config(void *settings, const char *text)
{
    return strstr(text, "config_file=") == text
               ? cmd_pg_take_setting(settings, text)
               : pfs_fail(PFS_EINVAL, "--set %s: only config_file=PATH can be given here", text);
}

static int take_workload(void *ctx, const char *name)
{
    struct tune_options *w = ctx;

    w->workload = pfs_pg_workload_named(name);
    return w->workload ? 0
                       : pfs_fail(PFS_EINVAL, "--workload %s: must be transactions or scans", name);
}

static int take_memory(void *ctx, const char *text)
{
    struct tune_options *w = ctx;

    if (pfs_parse_size(text, &w->memory_bytes) || w->memory_bytes < PFS_PG_MEMORY_MIN)
        return pfs_fail(PFS_EINVAL, "--memory %s: must be a size of at least 256M, such as 16G",
                        text);
    return 0;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_pg_options o = {0};
    struct tune_options w = {.consent.names = PFS_PG_TORN_PAGES};
    bool dry_run = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&o.volume),
        CMD_PGDATA(&o.pg.pgdata),
        CMD_PG_BINDIR(&o.pg.bindir),
        {"set", 0, "config_file=PATH", "the configuration, if it isn't found", .take = take_config,
         .ctx = &o.pg.settings},
        {"apply", 0, NULL,
         "follow the advice: by ALTER SYSTEM and a reload, or if no server runs, in "
         "postgresql.auto.conf",
         .flag = &w.apply},
        {"dry-run", 'n', NULL, "only show the advice, even with --apply", .flag = &dry_run},
        {"workload", 0, "NAME",
         "also size the memory and choose the caching, for transactions or scans",
         .take = take_workload, .ctx = &w},
        {"memory", 0, "SIZE",
         "with --workload: for the server and its mount (default: all that the server may use)",
         .take = take_memory, .ctx = &w},
        CMD_IGNORE(&w.consent),
        CMD_JSON(&o.json),
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, options, 0, 1, NULL);

    w.apply &= !dry_run;
    if (code < 0 && w.memory_bytes && !w.workload)
        code = cmd_usage_error(cmd, argv, "--memory needs --workload");
    if (code < 0)
        code = tune(argv, &o, optind < argc ? argv[optind] : NULL, &w);
    pfs_pg_settings_release(&o.pg.settings);
    return code;
}

const struct cmd cmd_pg_tune = {
    .name = "pg tune",
    .summary = "show and apply the settings that make Postgres faster here",
    .usage = "[BRANCH] [--workload transactions|scans] [--apply] [--json]",
    .help = "Show which settings would make the cluster on a branch (default: the default\n"
            "branch) faster, and are safe for it, its standbys and its archive; and which are\n"
            "no longer safe. Values that you have set stay, unless they are unsafe. Copies\n"
            "get these settings automatically. full_page_writes is only turned off with\n"
            "--ignore torn-pages.\n",
    .exit_codes = "0 shown or applied, 1 not available or not all applied, 2 wrong usage",
    .run = run,
};
