/* pagefs dev list, delete and prune: list and remove a project's databases. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/table.h"
#include "apps/dev/address/dev_address.h"
#include "apps/dev/commands/cmd_dev.h"
#include "apps/dev/dev_cleanup.h"
#include "apps/dev/dev_space.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/notice.h"

/* --- list ------------------------------------------------------------------------------------- */

static const struct {
    const char *name, *note;
} kinds[] = {
    [PFS_DEV_KIND_NAMED] = {"named", NULL},
    [PFS_DEV_KIND_BRANCH] = {"branch", NULL},
    [PFS_DEV_KIND_ORPHANED] = {"orphaned", "its git branch is deleted"},
    [PFS_DEV_KIND_DETACHED] = {"detached", "a detached HEAD"},
    [PFS_DEV_KIND_LEFT] = {"orphaned", "its commit isn't checked out"},
    [PFS_DEV_KIND_RUN] = {"run", "for dev run"},
    [PFS_DEV_KIND_KEPT] = {"kept", "before a reset"},
};

static bool is_listed(const struct pfs_dev_branch *branch)
{
    return *branch->name && !branch->is_default && !pfs_dev_is_retired(branch, pfs_wall_ns());
}

/* NULL: there is nothing to say. */
static const char *note_on(const struct dev_project *p, const struct pfs_dev_usage *u)
{
    const enum pfs_dev_kind kind = pfs_dev_kind_of(u);

    if (u->is_current)
        return "checked out";
    /* Prune leaves such a database alone, though it may be a leftover from release 0.5. */
    if (kind == PFS_DEV_KIND_NAMED && p->git.found &&
        !pfs_git_branch_exists(&p->git_branches, pfs_dev_name_of(u->branch.name).s))
        return "no git branch has this name";
    return kinds[kind].note;
}

static json_t *encode_database(const struct dev_call *c, const struct pfs_dev_branch *branch)
{
    const struct pfs_dev_usage usage = dev_usage_of(&c->project, &c->target, branch);
    json_t *j = json_object();
    struct pfs_pg_server server;
    uint64_t port;

    dev_server_status(&c->project, branch->name, &server);
    port = server.pid ? server.port : branch->port;
    pfs_json_set_text(j, "name", pfs_dev_name_of(branch->name).s);
    pfs_json_set_text(j, "branch", branch->name);
    pfs_json_set_text(j, "state", server.pid && !server.lost ? "running" : "stopped");
    if (port)
        pfs_json_set_uint(j, "port", port);
    pfs_json_set_uint(j, "created_ns", branch->created_ns);
    pfs_json_set_uint(j, "expires_ns", branch->expires_ns);
    pfs_json_set_text(j, "kind", kinds[pfs_dev_kind_of(&usage)].name);
    pfs_json_set_bool(j, "current", usage.is_current);
    pfs_json_set_text(j, "note", note_on(&c->project, &usage));
    return j;
}

static json_t *encode_databases(const struct dev_call *c)
{
    const struct pfs_dev_catalog *all = &c->project.catalog;
    json_t *databases = json_array();

    for (size_t i = 0; i < all->n_branches; i++)
        if (is_listed(&all->branches[i]))
            json_array_append_new(databases, encode_database(c, &all->branches[i]));
    return databases;
}

static bool is_served(const struct dev_project *p, const struct pfs_dev_address *address)
{
    return dev_lock_holder(p->dir.s, dev_address_lock(address->worktree).s) != 0;
}

static json_t *encode_address(const struct dev_project *p, const struct pfs_dev_address *address)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "address", dev_address_text(address).s);
    pfs_json_set_text(j, "worktree", address->dir);
    pfs_json_set_bool(j, "running", is_served(p, address));
    return j;
}

static json_t *encode_list(const struct dev_call *c)
{
    const struct dev_project *p = &c->project;
    json_t *j = json_object(), *addresses = json_array();

    for (size_t i = 0; i < p->state.n_addresses; i++)
        json_array_append_new(addresses, encode_address(p, &p->state.addresses[i]));
    json_object_set_new(j, "databases", encode_databases(c));
    json_object_set_new(j, "addresses", addresses);
    pfs_json_set_text(j, "volume", p->volume.s);
    pfs_json_set_uint(j, "disk_bytes", dev_disk_bytes(p));
    return j;
}

static void print_table(const struct dev_call *c)
{
    static const struct cmd_column columns[] = {{"NAME", cmd_table_text_of, "name"},
                                                {"STATE", cmd_table_text_of, "state"},
                                                {">PORT", cmd_table_number_of, "port"},
                                                {"CREATED", cmd_table_when_of, "created_ns"},
                                                {"EXPIRES", cmd_table_when_of, "expires_ns"},
                                                {"NOTE", cmd_table_text_of, "note"},
                                                {0}};
    json_t *rows = encode_databases(c);

    cmd_table_list(rows, columns, c->script);
    json_decref(rows);
}

static unsigned count_abandoned(const struct dev_call *c)
{
    const struct pfs_dev_catalog *all = &c->project.catalog;
    unsigned n = 0;

    for (size_t i = 0; i < all->n_branches; i++) {
        if (!is_listed(&all->branches[i]))
            continue;
        const struct pfs_dev_usage usage = dev_usage_of(&c->project, &c->target, &all->branches[i]);

        n += pfs_dev_is_abandoned(&usage);
    }
    return n;
}

static void print_footer(const struct dev_call *c)
{
    const struct dev_project *p = &c->project;
    const struct pfs_dev_record *current = dev_record_named(p, c->target.branch.s);
    const unsigned n_abandoned = count_abandoned(c);

    putchar('\n');
    for (size_t i = 0; i < p->state.n_addresses; i++) {
        const struct pfs_dev_address *a = &p->state.addresses[i];

        printf("address: %s for %s%s\n", dev_address_text(a).s, pfs_shown(a->dir),
               is_served(p, a) ? "" : ", down until `pagefs dev up`");
    }
    printf("size: %s on disk\n", pfs_bytes(dev_disk_bytes(p)).s);
    printf("volume: %s\n", p->volume.s);
    fflush(stdout); /* before the notices, which go to stderr */
    if (c->target.exists && current && *current->origin)
        pfs_notice("%s began with %s; `pagefs dev reset --from NAME` gives it newer data",
                   pfs_shown(c->target.name.s), pfs_shown(current->origin));
    if (n_abandoned)
        pfs_notice("`pagefs dev prune` deletes the %u that git no longer needs", n_abandoned);
    if (dev_disk_is_full(p))
        pfs_notice(DEV_FULL_DISK);
}

static int list(struct dev_call *c)
{
    const int err = dev_target_find(&c->project, NULL, &c->target);

    if (err || c->json)
        return err;
    print_table(c);
    if (!c->script)
        print_footer(c);
    return 0;
}

/* --- delete ----------------------------------------------------------------------------------- */

static int check_childless(const struct pfs_dev_catalog *all, const char *parent)
{
    for (size_t i = 0; i < all->n_branches; i++) {
        const struct pfs_dev_branch *branch = &all->branches[i];

        if (strcmp(branch->parent, parent) == 0 && !pfs_dev_is_retired(branch, pfs_wall_ns()))
            return pfs_fail(PFS_EBUSY, "%s was made from it: delete that first",
                            pfs_dev_name_of(branch->name).s);
    }
    return 0;
}

/* Find out whether this worktree's address leads to the database that is to be deleted. */
static int is_at_address(struct dev_call *c, bool *is_there)
{
    struct dev_target checkout;

    *is_there = false;
    if (!dev_address(&c->project))
        return 0;
    const int err = dev_target_find(&c->project, NULL, &checkout);

    *is_there = !err && checkout.exists && strcmp(checkout.branch.s, c->target.branch.s) == 0;
    return err;
}

/* The application's next connection will get a new database without a word, so the old data is kept
 * as after a reset. */
static int delete_but_keep_data(struct dev_call *c)
{
    struct dev_project *p = &c->project;
    const char *branch = c->target.branch.s;
    const struct pfs_path import = pfs_path("%s", pfs_dev_import_point(&p->catalog));
    struct pfs_dev_branch previous;
    struct pfs_path kept;
    int err = dev_branch_drop_snapshots(p, branch);

    if (!err)
        err = dev_branch_replace(p, branch, import.s, &kept);
    if (!err)
        err = dev_branch_get(p, kept.s, &previous);
    if (!err)
        err = dev_branch_remove(p, branch);
    if (err)
        return err;
    pfs_notice("%s is checked out, so its next client gets a new database. Until %.16s UTC, "
               "`pagefs dev reset --from %s` brings the deleted data back",
               pfs_shown(c->target.name.s), pfs_time(previous.expires_ns).s,
               pfs_shell_word(pfs_dev_name_of(kept.s).s).s);
    return 0;
}

static int delete_database(struct dev_call *c)
{
    struct dev_project *p = &c->project;
    bool is_checked_out = false;
    int err = dev_target_find(p, c->name, &c->target);

    if (!err)
        err = dev_target_check(&c->target);
    /* An address makes databases from each other unasked, so there a child is no obstacle. */
    if (!err && !p->state.goes_by_identity)
        err = check_childless(&p->catalog, c->target.branch.s);
    if (!err)
        err = is_at_address(c, &is_checked_out);
    if (err)
        return err;
    if (is_checked_out && !dev_disk_is_full(p))
        return delete_but_keep_data(c);
    if (is_checked_out)
        pfs_notice("the disk is full, so the data of %s isn't kept", pfs_shown(c->target.name.s));
    return dev_branch_remove(p, c->target.branch.s);
}

static json_t *encode_delete(const struct dev_call *c)
{
    return json_pack("{s:o, s:b}", "name", pfs_json_text(c->name), "deleted", true);
}

/* --- prune ------------------------------------------------------------------------------------ */

static int report(struct dev_call *c, const char *verb, const char *branch)
{
    const struct pfs_path name = pfs_dev_name_of(branch);

    if (!c->json)
        printf("%s %s\n", verb, pfs_shown(name.s));
    return pfs_text_list_add(&c->affected, name.s);
}

/* The branch may have expired since the plan was made. */
static int remove_if_there(struct dev_project *p, const char *branch)
{
    return dev_branch_exists(p, branch) ? dev_branch_remove(p, branch) : 0;
}

static int take_step(struct dev_call *c, const struct pfs_dev_prune_step *step)
{
    int err = 0;

    switch (step->action) {
    case PFS_DEV_PRUNE_NOTHING:
        break;
    case PFS_DEV_PRUNE_REPORT:
        err = report(c, "would delete", step->branch);
        break;
    case PFS_DEV_PRUNE_DELETE:
        err = remove_if_there(&c->project, step->branch);
        if (!err)
            err = report(c, "deleted", step->branch);
        break;
    case PFS_DEV_PRUNE_DELETE_RETIRED:
        err = remove_if_there(&c->project, step->branch);
        break;
    case PFS_DEV_PRUNE_SNAPSHOTS:
        err = dev_branch_drop_snapshots(&c->project, step->branch);
        break;
    }
    return err;
}

static int prune(struct dev_call *c)
{
    const struct pfs_dev_prune_options options = {.history = c->history, .dry_run = c->dry_run};
    struct dev_project *p = &c->project;
    const size_t n = p->catalog.n_branches;
    struct pfs_dev_prune_plan plan;
    struct pfs_dev_usage *all;
    int err = dev_target_find(p, NULL, &c->target);

    if (err)
        return err;
    assert(n > 0); /* the import is always there */
    all = calloc(n, sizeof(*all));
    if (!all)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < n; i++)
        all[i] = dev_usage_of(p, &c->target, &p->catalog.branches[i]);
    err = pfs_dev_prune_plan(all, n, options, &plan);
    for (size_t i = 0; !err && i < plan.n_steps; i++)
        err = take_step(c, &plan.steps[i]);
    if (!err && plan.drops_history)
        err = dev_drop_history(p);
    free(plan.steps);
    free(all);
    return err;
}

static json_t *encode_prune(const struct dev_call *c)
{
    return dev_encode_affected(c, "deleted");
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
    .data = &(const struct dev_verb){.work = list, .encode = encode_list},
};

const struct cmd cmd_dev_delete = {
    .name = "dev delete",
    .summary = "delete a database",
    .usage = "NAME",
    .help = "Stop a database's server, and delete its data and history.\n",
    .shared_options = "json",
    .run = cmd_dev_verb,
    .data =
        &(const struct dev_verb){
            .work = delete_database, .encode = encode_delete, .min_operands = 1, .max_operands = 1},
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
    .data = &(const struct dev_verb){.work = prune, .encode = encode_prune},
};
