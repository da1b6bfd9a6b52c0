/* Updates a project's databases after git branches were renamed or deleted: gathers the facts about
 * each database, and does what apps/dev/dev_rules.h decides. git doesn't announce its changes, so
 * this runs at the start of every command, and whenever a worktree's proxy (dev_address.h) looks up
 * its server. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "apps/dev/dev_cleanup.h"
#include "apps/dev/dev_database.h"
#include "apps/dev/git/git_origin.h"
#include "base/json_fields.h"
#include "base/notice.h"

/* --- reading git ------------------------------------------------------------------------------ */

static int provide_token(struct pfs_dev_state *state)
{
    struct pfs_pg_password random;
    int err;

    if (*state->token)
        return 0;
    err = pfs_pg_password_make(&random);
    if (!err)
        snprintf(state->token, sizeof(state->token), "%.8s", random.s);
    return err;
}

/* A new clone in the old one's place has no records, though nobody has deleted its branches. */
static void untie_all(const struct pfs_dev_state *state)
{
    for (struct pfs_dev_record *record = state->records; record; record = record->next)
        if (record->tie == PFS_DEV_TIED)
            record->tie = PFS_DEV_UNTIED;
}

/* git keeps the record of a branch that it overwrites. After `git branch -M old new`, new has two,
 * and the right one is that of the database which isn't called new yet. */
static void keep_one_record(const struct dev_project *p, struct pfs_git_branch *git)
{
    const struct pfs_dev_branch *same_name =
        pfs_dev_branch_named(&p->catalog, pfs_dev_branch_of(git->name).s);
    const uint64_t overwritten = same_name ? same_name->line_id : 0;

    git->database = overwritten;
    for (size_t i = 0; i < git->n_records; i++) {
        const struct pfs_dev_record *record = pfs_dev_record_find(&p->state, git->records[i]);

        if (record && record->line_id != overwritten && record->tie == PFS_DEV_TIED)
            git->database = record->line_id;
    }
    if (pfs_git_record(&p->git, p->state.token, git->name, git->database))
        pfs_notice("warning: %s", pfs_err_message());
}

static int read_git(struct dev_project *p)
{
    struct pfs_git_branches *all = &p->git_branches;
    int err = provide_token(&p->state);

    pfs_git_branches_release(all);
    if (!err)
        err = pfs_git_branches_read(p->state.token, all);
    if (err)
        return err;
    if (!all->has_token)
        untie_all(&p->state);
    for (size_t i = 0; i < all->n; i++)
        if (all->items[i].n_records > 1)
            keep_one_record(p, &all->items[i]);
    return 0;
}

/* --- one database ----------------------------------------------------------------------------- */

struct decision {
    enum pfs_dev_action action;
    const char *same_name; /* the git branch that has the database's name; or NULL */
    const char *other;     /* another one that has its record; or NULL */
};

/* escaped: for each of p->git_branches, the name that its database would have in the volume. */
static struct decision decide(const struct dev_project *p, const struct pfs_dev_branch *database,
                              const struct pfs_text_list *escaped)
{
    struct pfs_dev_facts facts = {.tie = dev_record_of(p, database)->tie,
                                  .goes_by_identity = p->state.goes_by_identity,
                                  .tie_failed = dev_record_of(p, database)->tie_failed};
    struct decision d = {0};

    assert(escaped->n == p->git_branches.n);
    for (size_t i = 0; i < escaped->n; i++) {
        const struct pfs_git_branch *git = &p->git_branches.items[i];
        const bool has_record = git->database == database->line_id;

        if (!git->exists)
            continue;
        if (strcmp(escaped->items[i], database->name) == 0) {
            d.same_name = git->name;
            facts.same_name_exists = true;
            facts.same_name_has_record = has_record;
        } else if (has_record) {
            d.other = git->name;
            facts.other_has_record = true;
        }
    }
    d.action = pfs_dev_action_for(&facts);
    return d;
}

/* The token is stored before git gets a record with it. If git's configuration can't be written,
 * the database stays untied, and is found by its name alone. */
static void tie(struct dev_project *p, struct pfs_dev_record *record, const char *name)
{
    int err = dev_project_save(p);

    if (!err)
        err = pfs_git_record(&p->git, p->state.token, name, record->line_id);
    record->tie = err ? PFS_DEV_UNTIED : PFS_DEV_TIED;
    record->tie_failed = err != 0;
    PFS_SET_TEXT(record->birth, pfs_git_birth(name).s);
}

/* The database's own URL stays valid: it keeps its password, and a pinned server is restarted. */
static int rename_database(struct dev_project *p, const char *branch, const char *name)
{
    struct dev_database db = {.branch = pfs_dev_branch_of(name),
                              .pins = dev_server_is_pinned(p, branch)};
    struct pfs_dev_record *record = dev_record_named(p, branch);
    int err;

    assert(record);
    if (!*record->first_name)
        PFS_SET_TEXT(record->first_name, branch);
    err = dev_project_save(p);
    if (!err)
        err = dev_branch_rename(p, branch, db.branch.s);
    if (err)
        return err;
    pfs_notice("the database of %s goes with its git branch, to %s", pfs_dev_name_of(branch).s,
               name);
    if (db.pins && dev_database_start(p, &db))
        pfs_notice("warning: %s", pfs_err_message());
    return 0;
}

static int carry_out(struct dev_project *p, const struct pfs_dev_branch *database,
                     const struct decision *d)
{
    const struct pfs_path branch = pfs_path("%s", database->name); /* outlasts the catalog */
    struct pfs_dev_record *record = dev_record_of(p, database);
    int err = 0;

    switch (d->action) {
    case PFS_DEV_LEAVE:
        break;
    case PFS_DEV_MARK_TIED:
        record->tie = PFS_DEV_TIED;
        break;
    case PFS_DEV_TIE:
        assert(d->same_name);
        tie(p, record, d->same_name);
        break;
    case PFS_DEV_RENAME:
        assert(d->other);
        err = rename_database(p, branch.s, d->other);
        break;
    case PFS_DEV_ORPHAN:
        err = dev_server_stop(p, branch.s);
        if (!err)
            record->tie = PFS_DEV_ORPHANED;
        break;
    case PFS_DEV_SET_ASIDE:
        err = dev_branch_set_aside(p, branch.s);
        if (!err)
            record->tie = PFS_DEV_ORPHANED;
        break;
    }
    return err;
}

/* --- all databases ---------------------------------------------------------------------------- */

enum pass { ONLY_RENAMES, ALL_ACTIONS };

static int reconcile(struct dev_project *p, const struct pfs_text_list *escaped, enum pass pass)
{
    struct pfs_dev_catalog all;
    int err = pfs_dev_catalog_copy(&p->catalog, &all);

    for (size_t i = 0; !err && i < all.n_branches; i++) {
        /* An earlier step may have set it aside, so get its present name. */
        const struct pfs_dev_branch *branch = pfs_dev_branch_by_id(&p->catalog, all.branches[i].id);

        if (!pfs_dev_is_database(branch))
            continue;
        const struct decision d = decide(p, branch, escaped);

        if (pass == ALL_ACTIONS || d.action == PFS_DEV_RENAME)
            err = carry_out(p, branch, &d);
    }
    pfs_dev_catalog_release(&all);
    return err;
}

/* Only the reflog shows a rename if the database is from release 0.5, which kept no records, if the
 * repository is read-only, or if git has renamed the branch but not yet its record. */
static int follow_unrecorded_rename(struct dev_project *p, const char *name)
{
    const struct pfs_git_branch *git = pfs_git_branch_find(&p->git_branches, name);
    struct pfs_text_list former;
    int err = 0;

    assert(git);
    if (git->n_records > 0 || dev_branch_exists(p, pfs_dev_branch_of(name).s))
        return 0;
    former = pfs_git_former_names(name);
    for (size_t i = 0; i < former.n; i++) {
        const char *old = former.items[i];
        const struct pfs_path branch = pfs_dev_branch_of(old);
        struct pfs_dev_record *record = dev_record_named(p, branch.s);

        /* If the old name is in use again, the database may be that git branch's. */
        if (!record || pfs_git_branch_exists(&p->git_branches, old))
            continue;
        if (record->tie == PFS_DEV_UNTIED ||
            pfs_git_branch_database(&p->git_branches, old) == record->line_id) {
            record->tie = PFS_DEV_UNTIED; /* so that it gets a record under its new name */
            err = rename_database(p, branch.s, name);
            break;
        }
    }
    pfs_text_list_release(&former);
    return err;
}

/* Whether a database that git has no record of has lost its branch. */
static bool misses_a_branch(const struct dev_project *p, const struct pfs_text_list *escaped)
{
    for (size_t i = 0; i < p->catalog.n_branches; i++) {
        const struct pfs_dev_branch *database = &p->catalog.branches[i];
        const struct pfs_dev_record *record = dev_record_of(p, database);

        if (record && record->tie_failed && !pfs_text_list_has(escaped, database->name))
            return true;
    }
    return false;
}

/* Each reflog takes a run of git. So all are read only before a database would count as
 * orphaned. */
static int follow_unrecorded_renames(struct dev_project *p, const struct pfs_text_list *escaped)
{
    const struct pfs_git_branches *git = &p->git_branches;
    const bool reads_all = misses_a_branch(p, escaped);
    int err = 0;

    for (size_t i = 0; !err && i < git->n; i++)
        if (reads_all || pfs_text_list_has(&git->checked_out, git->items[i].name))
            err = follow_unrecorded_rename(p, git->items[i].name);
    return err;
}

/* git leaves a branch's record in place when `git update-ref -d` deletes it, or `git branch -M`
 * overwrites it, so the next branch of that name would get its database. That is only right if the
 * new branch was made from the old one, as when its commits are squashed. */
static void drop_inherited_record(const struct dev_project *p, struct pfs_git_branch *git)
{
    struct pfs_dev_record *record = dev_record_named(p, pfs_dev_branch_of(git->name).s);

    if (!record || record->line_id != git->database || !*git->tip)
        return;
    /* Each reflog takes a run of git, so skip the branches that are at rest. */
    if (strcmp(git->tip, pfs_commit_log_last(&record->commits)) == 0 &&
        !pfs_text_list_has(&p->git_branches.checked_out, git->name))
        return;
    const struct pfs_path birth = pfs_git_birth(git->name);
    const bool has_changed = *record->birth && strcmp(record->birth, birth.s) != 0;

    if (!has_changed || !pfs_git_began_elsewhere(&p->git_branches, git->name))
        PFS_SET_TEXT(record->birth, birth.s);
    else if (pfs_git_record(&p->git, p->state.token, git->name, 0) == 0)
        git->database = 0;
}

/* ref: whose moves the database follows. visit: as for pfs_git_moves_read(). */
static int record_moves(const struct dev_project *p, const struct pfs_dev_branch *database,
                        const char *ref, const char *visit)
{
    struct pfs_commit_log *log = &dev_record_of(p, database)->commits;
    struct pfs_git_moves moves;
    int err = pfs_git_moves_read(&p->git, ref, visit, &moves);

    if (!err)
        err = pfs_commit_log_catch_up(log, &moves, database->created_ns);
    free(moves.items);
    return err;
}

/* Note which commits the databases have been at. */
static int record_commits(const struct dev_project *p, const struct pfs_text_list *escaped)
{
    const struct pfs_dev_branch *detached =
        pfs_dev_branch_named(&p->catalog, pfs_dev_branch_of(dev_detached_name(p).s).s);
    int err = 0;

    for (size_t i = 0; !err && i < escaped->n; i++) {
        const struct pfs_git_branch *git = &p->git_branches.items[i];
        const struct pfs_dev_branch *database =
            pfs_dev_branch_named(&p->catalog, escaped->items[i]);
        const struct pfs_dev_record *record = dev_record_of(p, database);

        if (!record || !*git->tip)
            continue;
        /* One that is checked out may have moved and come back. */
        if (strcmp(git->tip, pfs_commit_log_last(&record->commits)) != 0 ||
            pfs_text_list_has(&p->git_branches.checked_out, git->name))
            err = record_moves(p, database, pfs_path("refs/heads/%s", git->name).s, NULL);
    }
    if (!err && pfs_dev_is_database(detached))
        err = record_moves(p, detached, "HEAD", dev_record_of(p, detached)->visit);
    return err;
}

static int follow_branches(struct dev_project *p)
{
    const struct pfs_git_branches *git = &p->git_branches;
    struct pfs_text_list escaped = {0};
    int err = read_git(p);

    for (size_t i = 0; !err && i < git->n; i++)
        err = pfs_text_list_add(&escaped, pfs_dev_branch_of(git->items[i].name).s);
    if (!err)
        err = follow_unrecorded_renames(p, &escaped);
    /* Renames come first, so that no database is tied to a name that another is about to get. */
    if (!err)
        err = reconcile(p, &escaped, ONLY_RENAMES);
    for (size_t i = 0; !err && p->state.goes_by_identity && i < git->n; i++)
        drop_inherited_record(p, &git->items[i]);
    if (!err)
        err = reconcile(p, &escaped, ALL_ACTIONS);
    if (!err)
        err = record_commits(p, &escaped);
    pfs_text_list_release(&escaped);
    return err;
}

int dev_follow_git(struct dev_project *p)
{
    int err = pfs_git_check(&p->git);

    if (!err)
        err = dev_project_add_records(p);
    /* A project without an import has no databases, and is left as it is. */
    if (err || !dev_has_import(p))
        return err;
    dev_clean_up(p);
    return p->git.found ? follow_branches(p) : 0;
}

int dev_project_enter(struct dev_project *p)
{
    const int err = dev_project_open(p, false);

    return err ? err : dev_follow_git(p);
}
