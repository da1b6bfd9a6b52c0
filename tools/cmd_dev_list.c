/* pagefs dev list, delete and prune: what a project has, and getting rid of it. */
#include <string.h>
#include <unistd.h>

#include "base/human_text.h"
#include "base/interrupt.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "pg/cluster/run_tool.h"
#include "pg/dev/dev_rules.h"
#include "tools/cli/table.h"
#include "tools/cmd_dev.h"
#include "tools/dev/dev_address.h"

enum kind { NAMED, OF_BRANCH, ORPHANED, DETACHED, LEFT, OF_RUN, KEPT };

static const struct {
    const char *name, *note;
} kinds[] = {
    [NAMED] = {"named", NULL},
    [OF_BRANCH] = {"branch", NULL},
    [ORPHANED] = {"orphaned", "its git branch is deleted"},
    [DETACHED] = {"detached", "a detached HEAD"},
    [LEFT] = {"orphaned", "its commit isn't checked out"},
    [OF_RUN] = {"run", "for dev run"},
    [KEPT] = {"kept", "before a reset"},
};

static bool is_current(const struct dev_call *c, const json_t *branch)
{
    return c->target.exists && strcmp(c->target.branch.s, pfs_json_string(branch, "name")) == 0;
}

/* Another worktree's detached HEAD is taken to be there for as long as that worktree is. */
static enum kind kind_of(struct dev_call *c, const json_t *branch)
{
    const json_t *record = dev_record(&c->project, branch);
    const char *git_dir = pfs_json_string(record, "git_dir");
    const uint64_t tie = pfs_json_uint(record, "tie");

    if (strcmp(pfs_json_string(branch, "purpose"), "kept") == 0)
        return KEPT;
    if (pfs_json_bool(record, "run"))
        return OF_RUN;
    if (strcmp(git_dir, c->project.git.dir.s) == 0)
        return is_current(c, branch) ? DETACHED : LEFT;
    if (*git_dir)
        return access(git_dir, F_OK) == 0 ? DETACHED : LEFT;
    return tie == PFS_DEV_ORPHANED ? ORPHANED : tie == PFS_DEV_TIED ? OF_BRANCH : NAMED;
}

/* --- list ------------------------------------------------------------------------------------- */

/* An earlier release hasn't noted whether a name was a git branch's, so such a one isn't pruned. */
static const char *note_on(const struct dev_call *c, const json_t *branch, enum kind kind)
{
    const json_t *present = c->project.branches.present;

    if (is_current(c, branch))
        return "checked out";
    if (kind == NAMED && present &&
        !json_object_get(present, pfs_dev_name_of(pfs_json_string(branch, "name")).s))
        return "no git branch has this name";
    return kinds[kind].note;
}

static json_t *describe(struct dev_call *c, const json_t *branch)
{
    const char *name = pfs_json_string(branch, "name");
    const enum kind kind = kind_of(c, branch);
    json_t *j = json_object();
    struct pfs_pg_server server;

    dev_server_status(&c->project, name, &server);
    if (!server.pid)
        server.port = (unsigned)pfs_json_uint(branch, "port");
    pfs_json_set_text(j, "name", pfs_dev_name_of(name).s);
    pfs_json_set_text(j, "branch", name);
    pfs_json_set_text(j, "state", server.pid && !server.lost ? "running" : "stopped");
    if (server.port)
        pfs_json_set_uint(j, "port", server.port);
    pfs_json_set_uint(j, "created_ns", pfs_json_uint(branch, "created_ns"));
    pfs_json_set_uint(j, "expires_ns", pfs_json_uint(branch, "expires_ns"));
    pfs_json_set_text(j, "kind", kinds[kind].name);
    pfs_json_set_bool(j, "current", is_current(c, branch));
    pfs_json_set_text(j, "note", note_on(c, branch, kind));
    return j;
}

static json_t *describe_addresses(const struct dev_project *p)
{
    json_t *all = json_array();
    const json_t *address;
    const char *worktree;

    json_object_foreach(json_object_get(p->state, "addresses"), worktree, address) {
        const bool runs = dev_lock_holder(p->dir.s, dev_address_lock(worktree).s) != 0;

        json_array_append_new(all, json_pack("{s:s, s:s, s:b}", "address",
                                             dev_address_text(address).s, "worktree",
                                             pfs_json_string(address, "dir"), "running", runs));
    }
    return all;
}

static void print_footer(const struct dev_call *c, unsigned n_orphaned)
{
    const json_t *addresses = json_object_get(c->answer, "addresses");

    putchar('\n');
    for (size_t i = 0; i < json_array_size(addresses); i++) {
        const json_t *a = json_array_get(addresses, i);

        printf("address: %s for %s%s\n", pfs_json_string(a, "address"),
               pfs_shown(pfs_json_string(a, "worktree")),
               pfs_json_bool(a, "running") ? "" : ", down until `pagefs dev up`");
    }
    printf("volume: %s\n", c->project.volume.s);
    fflush(stdout);
    if (n_orphaned)
        pfs_notice("`pagefs dev prune` deletes the %u that git no longer needs", n_orphaned);
    if (dev_disk_is_full(&c->project))
        pfs_notice(DEV_FULL_DISK);
}

static int list(struct dev_call *c)
{
    struct cmd_column columns[] = {{"NAME", cmd_table_text_of, "name"},
                                   {"STATE", cmd_table_text_of, "state"},
                                   {">PORT", cmd_table_number_of, "port"},
                                   {"CREATED", cmd_table_when_of, "created_ns"},
                                   {"EXPIRES", cmd_table_when_of, "expires_ns"},
                                   {"NOTE", cmd_table_text_of, "note"},
                                   {0}};
    const json_t *branches = json_object_get(c->project.place.list, "branches");
    const int err = dev_target_find(&c->project, NULL, &c->target);
    json_t *databases = json_array();
    unsigned n_orphaned = 0;

    for (size_t i = 0; !err && i < json_array_size(branches); i++) {
        const json_t *branch = json_array_get(branches, i);

        if (pfs_json_bool(branch, "default") || dev_is_retired(branch) ||
            !*pfs_json_string(branch, "name"))
            continue;
        json_array_append_new(databases, describe(c, branch));
        n_orphaned += kind_of(c, branch) == ORPHANED || kind_of(c, branch) == LEFT;
    }
    json_object_set_new(c->answer, "databases", databases);
    json_object_set_new(c->answer, "addresses", describe_addresses(&c->project));
    pfs_json_set_text(c->answer, "volume", c->project.volume.s);
    if (err || c->json)
        return err;
    if (c->script) /* scripts rely on five columns */
        columns[5] = (struct cmd_column){0};
    cmd_table_list(databases, columns, c->script);
    if (!c->script)
        print_footer(c, n_orphaned);
    return 0;
}

/* --- delete ----------------------------------------------------------------------------------- */

static int check_childless(const struct dev_call *c)
{
    const json_t *branches = json_object_get(c->project.place.list, "branches");

    for (size_t i = 0; i < json_array_size(branches); i++) {
        const json_t *branch = json_array_get(branches, i);

        if (strcmp(pfs_json_string(branch, "parent"), c->target.branch.s) == 0 &&
            !dev_is_retired(branch))
            return pfs_fail(PFS_EBUSY, "%s was made from it: delete that first",
                            pfs_dev_name_of(pfs_json_string(branch, "name")).s);
    }
    return 0;
}

/* With an address, databases are made from each other without anybody asking for that. */
static int delete_database(struct dev_call *c)
{
    int err = dev_target_find(&c->project, c->name, &c->target);

    if (!err)
        err = dev_target_check(&c->target);
    if (!err && !dev_goes_by_identity(&c->project))
        err = check_childless(c);
    pfs_json_set_text(c->answer, "name", c->name);
    pfs_json_set_bool(c->answer, "deleted", true);
    return err ? err : dev_branch_remove(&c->project, c->target.branch.s);
}

/* --- prune ------------------------------------------------------------------------------------ */

/* An earlier state goes with its database. One that has a server is being looked at. */
static bool is_unneeded(struct dev_call *c, const json_t *all, const json_t *branch)
{
    struct pfs_pg_server server;
    enum kind kind = kind_of(c, branch);

    dev_server_status(&c->project, pfs_json_string(branch, "name"), &server);
    if ((kind == KEPT && server.pid) || is_current(c, branch) ||
        dev_server_is_pinned(&c->project, pfs_json_string(branch, "name")))
        return false;
    if (dev_is_retired(branch) || (kind == KEPT && c->history))
        return true;
    for (size_t i = 0; kind == KEPT && i < json_array_size(all); i++) {
        const json_t *other = json_array_get(all, i);

        if (dev_is_database(other) &&
            pfs_json_uint(other, "line_id") == pfs_json_uint(branch, "line_id"))
            kind = kind_of(c, other);
    }
    return kind == ORPHANED || kind == LEFT;
}

static int prune_one(struct dev_call *c, const json_t *branch, json_t *deleted)
{
    const char *name = pfs_json_string(branch, "name");
    const bool is_there = pfs_pg_place_branch(&c->project.place, name); /* it may have expired */
    const int err = c->dry_run || !is_there ? 0 : dev_branch_remove(&c->project, name);

    if (err || dev_is_retired(branch))
        return err;
    json_array_append_new(deleted, pfs_json_text(pfs_dev_name_of(name).s));
    if (!c->json)
        printf("%s %s\n", c->dry_run ? "would delete" : "deleted",
               pfs_shown(pfs_dev_name_of(name).s));
    return 0;
}

/* Collect with no retention, and then keep history again. After a kill, the next command does. */
static int drop_history(struct dev_project *p)
{
    json_t *before = NULL;
    int err = pfs_client_ask_new(p->place.volume, json_pack("{s:s}", "op", "keep"), &before);

    if (!err) {
        json_object_set_new(p->state, "retention",
                            json_pack("{s:I, s:I}", "keep_ns",
                                      (json_int_t)pfs_json_uint(before, "keep_ns"), "keep_bytes",
                                      (json_int_t)pfs_json_uint(before, "keep_bytes")));
        if (dev_project_save(p)) /* the disk may be too full for that */
            pfs_notice("warning: if this is killed, history stays off: %s", pfs_err_message());
        pfs_catch_interrupts();
        err = dev_change(p,
                         json_pack("{s:s, s:i, s:i}", "op", "keep", "keep_ns", 0, "keep_bytes", 0));
    }
    if (!err)
        err = dev_change(p, json_pack("{s:s}", "op", "gc"));
    const struct pfs_error why = pfs_err_save();
    const int restore_err = dev_restore_retention(p);

    json_decref(before);
    return err ? pfs_err_restore(err, &why) : restore_err;
}

/* A load that has filled the disk has left its files in the import's branch. */
static int drop_failed_load(const struct dev_project *p)
{
    const struct pfs_path work = pfs_path("%s/.incomplete", dev_root(p, PFS_DEV_IMPORTED).s);

    if (dev_lock_holder(p->dir.s, "load"))
        return 0;
    return pfs_pg_run_tool(NULL, PFS_ARGS("rm", "-rf", work.s));
}

static int prune(struct dev_call *c)
{
    json_t *all = dev_branches(&c->project), *deleted = json_array();
    const bool drops_history = c->history && !c->dry_run;
    int err = dev_target_find(&c->project, NULL, &c->target);

    json_object_set_new(c->answer, "deleted", deleted);
    for (size_t i = json_array_size(all); !err && i-- > 0;) { /* children before their parents */
        const json_t *branch = json_array_get(all, i);
        const char *name = pfs_json_string(branch, "name");

        if (*name && is_unneeded(c, all, branch))
            err = prune_one(c, branch, deleted);
        else if (drops_history && dev_is_database(branch))
            err = dev_branch_drop_snapshots(&c->project, name);
    }
    json_decref(all);
    if (err || !drops_history)
        return err;
    err = drop_failed_load(&c->project);
    return err ? err : drop_history(&c->project);
}

/* --- the commands ----------------------------------------------------------------------------- */

const struct cmd cmd_dev_list = {
    .name = "dev list",
    .summary = "list this repository's databases",
    .usage = "[-H | --json]",
    .help = "List the databases of this git repository and the addresses of its worktrees,\n"
            "and print where its volume is.\n",
    .shared_options = "script json",
    .run = cmd_dev_verb,
    .data = &(const struct dev_verb){.work = list},
};

const struct cmd cmd_dev_delete = {
    .name = "dev delete",
    .summary = "delete a database",
    .usage = "NAME",
    .help = "Stop a database's server, and delete its data and history.\n",
    .shared_options = "json",
    .run = cmd_dev_verb,
    .data = &(const struct dev_verb){.work = delete_database, .min_operands = 1, .max_operands = 1},
};

const struct cmd cmd_dev_prune = {
    .name = "dev prune",
    .summary = "delete the databases of deleted git branches",
    .usage = "[--history] [--dry-run]",
    .help = "Delete the databases whose git branch is deleted, or whose detached HEAD was\n"
            "left. On a full disk, --history frees more: the other databases keep their\n"
            "present data, but lose their past, their snapshots and what resets have kept.\n",
    .shared_options = "history dry-run json",
    .run = cmd_dev_verb,
    .data = &(const struct dev_verb){.work = prune},
};
