/* pagefs dev: a database for each git branch, on a developer's machine and without root. */
#include "apps/dev/commands/cmd_dev.h"

#include <stdlib.h>
#include <string.h>

#include "apps/cli/server_options.h"
#include "apps/dev/address/dev_address.h"
#include "apps/dev/dev_cleanup.h"
#include "apps/dev/dev_unlogged.h"
#include "apps/dev/dev_upgrade.h"
#include "apps/dev/git/dev_origin.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"

#define AT_COMMIT "@commit:"

/* --- for all commands ------------------------------------------------------------------------- */

int dev_call_start(struct dev_call *c)
{
    struct dev_project *p = &c->project;
    int err = dev_target_find(p, c->name, &c->target);

    c->db.needs_password |= c->db.pins;
    c->db.branch = c->target.branch;
    c->db.database = pfs_path("%s", c->database ? c->database : "");
    c->db.role = pfs_path("%s", c->role ? c->role : "");
    if (!err)
        err = dev_target_provide(p, &c->target, c->from);
    return err ? err : dev_database_start(p, &c->db);
}

static void print_url(const struct dev_call *c)
{
    if (!c->json)
        puts(c->db.url.s);
}

int dev_call_print_url(struct dev_call *c)
{
    int err;

    c->db.pins |= c->name != NULL;
    c->db.needs_password = !dev_address(&c->project);
    err = dev_call_start(c);
    if (!err && !c->name && dev_address(&c->project))
        err = dev_address_url(&c->project, &c->db);
    if (!err)
        print_url(c);
    return err;
}

int dev_call_end(struct dev_call *c, char **argv, dev_encode_fn *encode, int err)
{
    json_t *answer = !err && c->json ? encode(c) : NULL; /* may need the open project */
    int code = CMD_OK;

    if (dev_project_close(&c->project, err))
        code = cmd_fail(argv, CMD_FAILED);
    else if (c->json)
        code = cmd_print_json(argv, answer, false);
    pfs_text_list_release(&c->affected);
    free(c->schema_diff);
    return code;
}

int cmd_dev_verb(const struct cmd *cmd, int argc, char **argv)
{
    const struct dev_verb *verb = cmd->data;
    struct dev_call c = {0};
    const struct pfs_option options[] = {
        {"from", 'f', "NAME[@TIME]", "begin with this database, or with its past", .text = &c.from},
        CMD_URL_DATABASE(&c.database),
        CMD_URL_ROLE(&c.role),
        {"history", 0, NULL, "also delete the history of all databases, to free space",
         .flag = &c.history, .refused_letter = 'a'},
        {"dry-run", 'n', NULL, "only print what would be deleted", .flag = &c.dry_run},
        {"pg-bindir", 'B', "DIR",
         "the new programs (default: pagefs.conf's version, or the newest)", .text = &c.bindir},
        {"old-pg-bindir", 'b', "DIR", "the old programs, if they have moved",
         .text = &c.old_bindir},
        CMD_SCRIPT(&c.script),
        CMD_JSON(&c.json),
        {0},
    };
    const int code = cmd_options_and_operands(cmd, argc, argv, options, verb->min_operands,
                                              verb->max_operands, "which database?");
    int err;

    if (code >= 0)
        return code;
    c.name = optind < argc ? argv[optind] : NULL;
    err = verb->ignores_git && !c.name ? dev_project_open(&c.project, false)
                                       : dev_project_enter(&c.project);
    if (!err)
        err = verb->work(&c);
    return dev_call_end(&c, argv, verb->encode, err);
}

/* --- the work --------------------------------------------------------------------------------- */

static int url(struct dev_call *c)
{
    const struct dev_target *t = &c->target;
    int err = dev_target_find(&c->project, c->name, &c->target);

    if (!err && *t->visit.s && !t->exists && !c->project.state.goes_by_identity)
        return pfs_fail(PFS_EINVAL,
                        "git isn't on a branch: run `pagefs dev up` for a database of this commit, "
                        "or name one, as in `pagefs dev url main`");
    if (!err && c->from && t->exists)
        pfs_notice(
            "it exists already, and keeps its data: `pagefs dev reset --from` replaces that");
    c->db.pins = true;
    if (!err)
        err = dev_call_start(c);
    if (!err)
        print_url(c);
    return err;
}

/* An address creates a database for its first client, so the user can't know whether it exists. */
static int find_to_reset(struct dev_call *c)
{
    const int err = dev_target_find(&c->project, c->name, &c->target);

    if (!err && !c->name && dev_address(&c->project))
        return dev_target_provide(&c->project, &c->target, NULL);
    return err ? err : dev_target_check(&c->target);
}

/* Snapshots have one namespace, so "before" may be last week's, of another git branch. */
static void warn_of_foreign_snapshot(const struct dev_call *c, const char *point)
{
    const struct pfs_dev_catalog *all = &c->project.catalog;
    const struct pfs_dev_branch *own = pfs_dev_branch_named(all, c->target.branch.s);

    for (size_t i = 0; own && i < all->n_snapshots; i++) {
        const struct pfs_dev_branch *of = pfs_dev_branch_by_id(all, all->snapshots[i].branch_id);

        if (of && of->line_id != own->line_id && strcmp(all->snapshots[i].name, point) == 0)
            pfs_notice("warning: %s is a snapshot of %s, not of %s", point,
                       pfs_dev_name_of(of->name).s, c->target.name.s);
    }
}

static int find_reset_point(struct dev_call *c, struct pfs_path *point)
{
    struct dev_origin origin;
    int err;

    if (strncmp(c->from, AT_COMMIT, strlen(AT_COMMIT)) != 0) {
        err = dev_point_named(&c->project, &c->target, c->from, point);
        warn_of_foreign_snapshot(c, point->s);
        return err;
    }
    err =
        dev_origin_of_commit(&c->project, c->target.branch.s, c->from + strlen(AT_COMMIT), &origin);
    if (err)
        return err;
    pfs_notice("it gets the data of %s", origin.text.s);
    *point = origin.point;
    return 0;
}

/* A typo in the file must not be found only after the data was replaced. */
static int check_description(const struct dev_project *p)
{
    struct dev_gathered_spec described;
    const int err = dev_spec_of_worktree(p, &described);

    dev_gathered_spec_release(&described);
    return err;
}

static int reset(struct dev_call *c)
{
    struct dev_project *p = &c->project;
    const char *branch = c->target.branch.s;
    struct pfs_path origin = pfs_path("%s", pfs_dev_import_point(&p->catalog)), kept;
    struct dev_source source = {0};
    struct pfs_dev_branch previous;
    int err = find_to_reset(c);

    if (!err && !c->name)
        err = check_description(p);
    if (!err && c->from)
        err = find_reset_point(c, &origin);
    if (err)
        return err;
    c->db.pins = dev_server_is_pinned(p, branch);
    c->db.applies = true; /* the import may lack a database that the file has gained since */
    if (strcmp(origin.s, branch) != 0)
        err = dev_source_stop(p, origin.s, NULL, &source);
    if (!err)
        err = dev_branch_replace(p, branch, origin.s, &kept);
    err = dev_source_restart(p, &source, err);
    if (!err)
        err = dev_branch_get(p, kept.s, &previous);
    if (err)
        return err;
    c->kept_as = pfs_dev_name_of(kept.s);
    pfs_notice("the previous data is kept until %.16s UTC, as %s", pfs_time(previous.expires_ns).s,
               c->kept_as.s);
    return dev_call_print_url(c);
}

static int stop(struct dev_call *c)
{
    int err;

    if (!c->name) {
        dev_remove_ended_runs(&c->project);
        return dev_stop_all(&c->project);
    }
    err = dev_target_find(&c->project, c->name, &c->target);
    if (!err)
        err = dev_target_check(&c->target);
    return err ? err : dev_server_stop(&c->project, c->target.branch.s);
}

static int upgrade(struct dev_call *c)
{
    struct dev_gathered_spec described;
    struct pfs_pg_cluster programs;
    const char *bindir = c->bindir;
    int err = dev_spec_of_worktree(&c->project, &described);

    if (!err && !bindir && pfs_dev_spec_find(&described.all, PFS_DEV_KEY_POSTGRES, NULL)) {
        err = dev_gathered_spec_programs(&described, NULL, &programs);
        bindir = programs.bindir;
    }
    dev_gathered_spec_release(&described);
    return err ? err : dev_upgrade(&c->project, bindir, c->old_bindir, &c->affected);
}

/* --- for --json ------------------------------------------------------------------------------- */

json_t *dev_encode_url(const struct dev_call *c)
{
    json_t *j = json_object();

    if (*c->kept_as.s)
        pfs_json_set_text(j, "kept_as", c->kept_as.s);
    pfs_json_set_text(j, "name", c->target.name.s);
    pfs_json_set_text(j, "url", c->db.url.s);
    pfs_json_set_text(j, "database", c->db.database.s);
    pfs_json_set_text(j, "role", c->db.role.s);
    return j;
}

json_t *dev_encode_affected(const struct dev_call *c, const char *field)
{
    json_t *names = json_array();

    for (size_t i = 0; i < c->affected.n; i++)
        json_array_append_new(names, pfs_json_text(c->affected.items[i]));
    return json_pack("{s:o}", field, names);
}

static json_t *encode_stop(const struct dev_call *c)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "name", c->name);
    pfs_json_set_text(j, "state", "stopped");
    return j;
}

static json_t *encode_upgrade(const struct dev_call *c)
{
    return dev_encode_affected(c, "upgraded");
}

/* --- the commands ----------------------------------------------------------------------------- */

static const struct cmd url_command = {
    .name = "dev url",
    .summary = "print a URL that stays with one database",
    .usage = "[NAME] [--from NAME[@TIME]] [OPTION...]",
    .help = "Print the URL of a database, by default that of the current git branch. It is\n"
            "created, mounted and started if necessary, and runs until you stop it. Unlike\n"
            "that of `pagefs dev up`, this URL doesn't follow `git switch`.\n",
    .shared_options = "from database role json",
    .run = cmd_dev_verb,
    .data = &(const struct dev_verb){.work = url, .encode = dev_encode_url, .max_operands = 1},
};

static const struct cmd reset_command = {
    .name = "dev reset",
    .summary = "give a database the imported data again",
    .usage = "[NAME] [--from NAME[@TIME]]",
    .help = "Replace the data of a database, by default that of the current git branch, and\n"
            "print its URL. --from @-10min takes it back in time, also to before a reset.\n"
            "After `git reset` over a migration, --from @commit:HEAD gives it data that fits.\n",
    .shared_options = "from json",
    .run = cmd_dev_verb,
    .data = &(const struct dev_verb){.work = reset, .encode = dev_encode_url, .max_operands = 1},
};

static const struct cmd stop_command = {
    .name = "dev stop",
    .summary = "stop one database, or all",
    .usage = "[NAME]",
    .help = "Stop a database's server. Without a name, stop all servers and addresses, and\n"
            "unmount the volume.\n",
    .shared_options = "json",
    .run = cmd_dev_verb,
    .data =
        &(const struct dev_verb){
            .work = stop, .encode = encode_stop, .max_operands = 1, .ignores_git = true},
};

static const struct cmd upgrade_command = {
    .name = "dev upgrade",
    .summary = "carry the databases over to a newer Postgres",
    .usage = "[--pg-bindir DIR] [--old-pg-bindir DIR]",
    .help = "Upgrade the import and all databases to a newer major version of Postgres. This\n"
            "needs the programs of both versions. URLs stay the same, and the old data is\n"
            "kept as after a reset. After an error, run it again.\n",
    .shared_options = "pg-bindir old-pg-bindir json",
    .run = cmd_dev_verb,
    .data = &(const struct dev_verb){.work = upgrade, .encode = encode_upgrade},
};

const struct cmd *const cmd_dev[] = {
    &cmd_dev_init,    &cmd_dev_up,   &url_command,    &reset_command,
    &cmd_dev_list,    &stop_command, &cmd_dev_delete, &cmd_dev_prune,
    &upgrade_command, &cmd_dev_run,  &cmd_dev_diff,   &cmd_dev_psql,
    &cmd_dev_log,     NULL};
