/* pagefs dev run, diff, psql and log: run other programs on a developer's database. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "apps/cli/db_command.h"
#include "apps/cli/server_options.h"
#include "apps/dev/address/client_worktree.h"
#include "apps/dev/address/dev_address.h"
#include "apps/dev/address/run_mark.h"
#include "apps/dev/commands/cmd_dev.h"
#include "apps/dev/dev_cleanup.h"
#include "apps/dev/dev_scratch.h"
#include "apps/dev/dev_unlogged.h"
#include "apps/dev/git/dev_origin.h"
#include "base/backoff.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "pg/cluster/roles.h"
#include "pg/history/schema_diff.h"
#include "pg/history/schema_dump.h"

#define ARGS_MAX 256

/* --- run -------------------------------------------------------------------------------------- */

static int find_source(struct dev_call *c, struct pfs_path *point)
{
    struct dev_origin origin;
    int err = dev_target_find(&c->project, NULL, &c->target);

    if (err)
        return err;
    if (c->from)
        return dev_point_named(&c->project, &c->target, c->from, point);
    origin.point = c->target.branch;
    if (!c->target.exists) /* copy what it would begin with, rather than create it */
        err = dev_origin_find(&c->project, &c->target, &origin);
    *point = origin.point;
    return err;
}

/* A copy lasts as long as its lock. After that, the next command removes it. */
static int create_branch(struct dev_call *c, const char *source, int *lock_fd)
{
    struct dev_project *p = &c->project;
    int err = dev_branch_create(p, pfs_dev_branch_of(c->name).s, source);

    if (err)
        return err;
    struct pfs_dev_record *record = dev_record_named(p, pfs_dev_branch_of(c->name).s);

    if (!record)
        return pfs_fail(PFS_ENOENT, "another program has deleted %s", c->name);
    record->run = true;
    err = dev_lock_take(p->dir.s, dev_run_lock(record->line_id).s, lock_fd);
    if (!err)
        err = dev_project_save(p);
    return err ? err : dev_volume_keep_no_history(p, pfs_dev_branch_of(c->name).s);
}

static int make_copy(struct dev_call *c, int *lock_fd)
{
    struct dev_source source = {0};
    struct pfs_path point;
    int err = dev_project_enter(&c->project);

    if (!err)
        err = find_source(c, &point);
    if (!err)
        err = dev_source_stop(&c->project, point.s, &c->consent, &source);
    if (!err)
        err = create_branch(c, point.s, lock_fd);
    err = dev_source_restart(&c->project, &source, err);
    return err ? err : dev_call_start(c);
}

/* Let the project's addresses connect the command to the copy, in case its settings are fixed. */
static int offer_at_addresses(const struct dev_call *c, int lock_fd)
{
    const struct pfs_pg_cluster *cluster = &c->db.at.cluster;
    struct pfs_dev_run run = {.pid = getpid(), .data = pfs_path("%s", cluster->data)};

    PFS_SET_TEXT(run.name, c->name);
    PFS_SET_TEXT(run.superuser, pfs_pg_role_choose(cluster, true).name);
    pfs_dev_run_write(lock_fd, &run);
    return c->project.state.n_addresses > 0 ? dev_login_all_by_socket(&c->db.at) : 0;
}

static int run_on_copy(struct dev_call *c, bool has_scratch, char **argv, int *lock_fd)
{
    const char *given = getenv("PGOPTIONS");
    const struct pfs_path options = pfs_path("%s", given ? given : "");
    struct dev_scratch scratch = {0};
    int err;

    pfs_cancel_on_signals();
    err = make_copy(c, lock_fd);
    if (!err)
        err = offer_at_addresses(c, *lock_fd);
    if (!err && has_scratch &&
        dev_scratch_begin(&scratch, &c->project, c->db.branch.s, &c->db.at.cluster))
        pfs_notice("warning: new databases will be slower: %s", pfs_err_message());
    err = dev_project_close(&c->project, err);
    if (!err)
        err = pfs_canceled();
    if (!err)
        err = cmd_run_set_variables(c->name, c->db.url.s);
    if (err)
        return cmd_fail(argv, CMD_RUN_FAILED);
    if (given) /* it was removed for our own connections */
        setenv("PGOPTIONS", options.s, 1);
    if (pfs_run_mark_self(c->project.dir.s, c->name))
        pfs_notice("warning: a program that clears its environment would reach the original: %s",
                   pfs_err_message());
    cmd_run_catch_signals();
    return cmd_run_command(argv, NULL, NULL, dev_scratch_watch, &scratch);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const struct pfs_path name = pfs_path("run/%012" PRIx64, pfs_random_id() >> 16);
    struct dev_call c = {.name = name.s, .db.pins = true, .consent.names = "unlogged"};
    bool no_scratch = false;
    const struct pfs_option options[] = {
        {"from", 'f', "NAME[@TIME]", "the database to copy (default: the one that is checked out)",
         .text = &c.from},
        CMD_URL_DATABASE(&c.database),
        CMD_URL_ROLE(&c.role),
        {"no-scratch", 0, NULL, "keep new databases in the volume, like the others",
         .flag = &no_scratch},
        CMD_IGNORE(&c.consent),
        {0}};
    int lock_fd = -1;
    int code =
        cmd_options_and_operands(cmd, argc, argv, options, 1, argc, "the command is missing");

    if (code >= 0)
        return code;
    code = run_on_copy(&c, !no_scratch, argv, &lock_fd);
    if (lock_fd >= 0) { /* without the lock, entering the project removes the copy */
        close(lock_fd);
        pfs_cancel_forget_signal();
        if (dev_project_close(&c.project, dev_project_enter(&c.project)))
            pfs_notice("%s stays until the next command: %s", name.s, pfs_err_message());
    }
    return cmd_run_exit_code(code);
}

/* --- diff ------------------------------------------------------------------------------------- */

/* The first schema stays empty if the database didn't exist then. */
static int dump_schemas(struct pfs_pg_side sides[2], const char *database,
                        struct pfs_pg_schema schemas[2])
{
    int err = pfs_pg_side_connect(&sides[1], database, true);

    if (err)
        return err;
    err = pfs_pg_side_connect(&sides[0], database, true);
    if (err != PFS_ENOENT)
        return err ? err : pfs_pg_schema_dump(sides, 2, schemas);
    pfs_notice("database %s was added on this branch, so its whole schema is new", database);
    return pfs_pg_schema_dump(&sides[1], 1, &schemas[1]);
}

/* Both schemas are dumped from temporary copies, where no client holds a lock. */
static int compare(const char *volume, const char *const points[2], const struct dev_database *db,
                   char **text)
{
    const struct pfs_pg_options o = {.pgdata = "data", .bindir = db->at.cluster.bindir};
    struct pfs_pg_schema schemas[2] = {0};
    struct pfs_pg_side sides[2];
    int err = pfs_pg_sides_start(volume, points, 2, &o, sides);

    if (!err)
        err = dump_schemas(sides, db->database.s, schemas);
    if (!err)
        err = pfs_pg_schema_diff(&schemas[0], &schemas[1], text);
    pfs_pg_schema_release(&schemas[0]);
    pfs_pg_schema_release(&schemas[1]);
    return pfs_pg_sides_end(sides, 2, err);
}

static int diff(struct dev_call *c)
{
    struct dev_project *p = &c->project;
    struct pfs_dev_branch branch;
    struct pfs_path begin;
    int err = dev_target_find(p, c->name, &c->target);

    if (!err && c->name)
        err = dev_target_check(&c->target);
    if (!err)
        err = dev_call_start(c);
    if (!err)
        err = dev_branch_get(p, c->db.branch.s, &branch);
    if (!err)
        err = dev_baseline_point(p, branch.name, &begin);
    if (err)
        return err;
    (void)dev_project_close(p, 0); /* clients needn't wait */
    pfs_cancel_on_signals();
    err = compare(p->volume.s, PFS_ARGS(begin.s, c->db.branch.s), &c->db, &c->schema_diff);
    if (!err && !c->json)
        cmd_print_schema_text(c->schema_diff);
    return err;
}

static json_t *encode_diff(const struct dev_call *c)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "name", c->target.name.s);
    pfs_json_set_text(j, "text", c->schema_diff);
    return j;
}

/* --- other commands --------------------------------------------------------------------------- */

/* Run a program with the user's arguments after ours. A Ctrl-C is for that program. */
static int forward(char **argv, const char *const *ours, char *const *theirs)
{
    const char *args[ARGS_MAX + 1] = {0};
    struct pfs_child child = {.args = args, .keeps_files = true, .death_signal = SIGTERM};
    unsigned n = 0;
    int err;

    while (*ours)
        args[n++] = *ours++;
    while (*theirs && n < ARGS_MAX)
        args[n++] = *theirs++;
    pfs_cancel_on_signals();
    err = *theirs ? pfs_fail(PFS_EINVAL, "too many arguments") : pfs_child_run(&child);
    if (err)
        return cmd_fail(argv, CMD_FAILED);
    return WIFEXITED(child.status) ? WEXITSTATUS(child.status) : CMD_FAILED;
}

/* Everybody can read a command line, so the password isn't on it. If the user has chosen the
 * password, we don't know it, but the server's socket needs none. */
static int psql(const struct dev_database *db, char **argv)
{
    setenv("PGHOST", *db->password.s ? DEV_HOST : db->at.server.sockets, 1);
    setenv("PGPORT", pfs_path("%u", db->at.server.port).s, 1);
    setenv("PGUSER", db->role.s, 1);
    setenv("PGPASSWORD", db->password.s, 1);
    return forward(argv, PFS_ARGS(pfs_path("%s/psql", db->at.cluster.bindir).s), argv + 1);
}

int dev_call_find_past(struct dev_call *c, const char *when, struct pfs_path *point)
{
    struct dev_project *p = &c->project;
    struct pfs_dev_metadata metadata;
    struct pfs_path branch;
    int err = dev_past_point(p, c->db.branch.s, when, point);

    if (err)
        return err;
    branch = pfs_path("%.*s", (int)strcspn(point->s, "@"), point->s);
    err = pfs_dev_metadata_read(dev_root(p, branch.s).s, &metadata);
    if (!err)
        err = dev_database_names(p, branch.s, &metadata, &c->db.database, NULL);
    if (!err)
        err = dev_cluster_find(p, branch.s, metadata.bindir, &c->db.at.cluster);
    pfs_dev_metadata_release(&metadata);
    return err;
}

/* One log has the transactions since the last reset. */
static void mention_reset(const struct dev_call *c)
{
    const struct pfs_dev_branch *branch = pfs_dev_branch_named(&c->project.catalog, c->db.branch.s);

    if (branch && branch->line_id != branch->id)
        pfs_notice("it was reset at %s; `pagefs dev log @TIME` lists what came before",
                   pfs_time(branch->created_ns).s);
}

static int run_forwarded(const struct cmd *cmd, int argc, char **argv)
{
    const bool is_past = argc > 1 && *argv[1] == '@';
    struct dev_call c = {0};
    const struct dev_database *db = &c.db;
    struct pfs_path point;
    int err;

    if (argc == 2 &&
        (!strcmp(argv[1], "--help") || !strcmp(argv[1], "-h") || !strcmp(argv[1], "--version")))
        return cmd_options(cmd, argc, argv, (const struct pfs_option[]){{0}});
    err = dev_project_enter(&c.project);
    if (!err)
        err = dev_call_start(&c);
    point = db->branch;
    if (!err && is_past)
        err = dev_call_find_past(&c, argv[1] + 1, &point);
    else if (!err && cmd == &cmd_dev_log)
        mention_reset(&c);
    if (dev_project_close(&c.project, err))
        return cmd_fail(argv, CMD_FAILED);
    setenv("PAGEFS_VOLUME", c.project.volume.s, 1);
    if (cmd == &cmd_dev_log)
        return forward(argv, PFS_ARGS(PFS_SELF, "pg", "log", point.s), argv + 1 + is_past);
    setenv("PGDATABASE", db->database.s, 1);
    if (!is_past)
        return psql(db, argv);
    const struct pfs_pg_role superuser = pfs_pg_role_choose(&db->at.cluster, true);

    return forward(argv,
                   PFS_ARGS(PFS_SELF, "psql", "--pg-bindir", db->at.cluster.bindir, point.s, "-d",
                            db->database.s, "-U", superuser.name),
                   argv + 2);
}

/* --- the commands ----------------------------------------------------------------------------- */

const struct cmd cmd_dev_run = {
    .name = "dev run",
    .summary = "run a command with a copy of the git branch's database",
    .usage = "[OPTION...] -- COMMAND [ARGUMENT...]",
    .help = "Copy a database, run the command, and delete the copy. The command gets\n"
            "DATABASE_URL, PGHOST, PGPORT, PGUSER, PGPASSWORD and PGDATABASE, and the copy's\n"
            "name in PAGEFS_DB. For the command, the URL of `pagefs dev up` also leads to the\n"
            "copy. Signals are passed on.\n"
            "Databases that the command creates are kept in memory, or on disk if memory is\n"
            "short, which makes tests that clone a template faster.\n",
    .exit_codes = CMD_RUN_EXIT_CODES,
    .usage_code = CMD_RUN_FAILED,
    .options_first = true,
    .run = run,
};

const struct cmd cmd_dev_diff = {
    .name = "dev diff",
    .summary = "show how a database's schema has changed",
    .usage = "[NAME] [--database NAME]",
    .help = "Show how the schema of a database, by default that of the current git branch,\n"
            "has changed since it was made, reset or upgraded, in the style of diff -u.\n",
    .shared_options = "database json",
    .run = cmd_dev_verb,
    .data = &(const struct dev_verb){.work = diff, .encode = encode_diff, .max_operands = 1},
};

const struct cmd cmd_dev_psql = {
    .name = "dev psql",
    .summary = "run psql on the git branch's database, or on its past",
    .usage = "[@TIME] [ARGUMENT OF PSQL...]",
    .help = "Run psql on the current git branch's database. With a time, such as @-10min,\n"
            "run it on a temporary copy of that state.\n",
    .exit_codes = "those of psql",
    .run = run_forwarded,
};

const struct cmd cmd_dev_log = {
    .name = "dev log",
    .summary = "list the transactions of the git branch's database",
    .usage = "[@TIME] [OPTION OF PG LOG...]",
    .help = "Run `pagefs pg log` on the current git branch's database, with that command's\n"
            "options, such as --json. With a time, list what led to that state, also if the\n"
            "database was reset since.\n",
    .run = run_forwarded,
};
