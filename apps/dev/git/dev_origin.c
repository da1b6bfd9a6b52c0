#include "apps/dev/git/dev_origin.h"

#include <stdlib.h>
#include <string.h>

#include "apps/dev/dev_database.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/timetext.h"

#define SERIES_NS (15 * 60 * PFS_NS_PER_S)

/* --- the parent ------------------------------------------------------------------------------- */

/* The line_id of the database of this name; or 0. */
static uint64_t line_of(const struct dev_project *p, const char *name)
{
    const struct pfs_dev_record *record = dev_record_named(p, pfs_dev_branch_of(name).s);

    return record ? record->line_id : 0;
}

/* Add a name if it has a database, and keep the list sorted by the databases' age. */
static int add_candidate(const struct dev_project *p, const char *name, struct pfs_text_list *names)
{
    const uint64_t line_id = line_of(p, name);
    int err;

    if (!line_id || pfs_text_list_has(names, name))
        return 0;
    err = pfs_text_list_add(names, name);
    if (err)
        return err;
    for (size_t i = names->n - 1; i > 0 && line_of(p, names->items[i - 1]) >= line_id; i--) {
        char *newer = names->items[i - 1];

        names->items[i - 1] = names->items[i];
        names->items[i] = newer;
    }
    return 0;
}

/* The git branches that have a database, including deleted ones; the oldest database first. */
static int list_candidates(const struct dev_project *p, struct pfs_text_list *names)
{
    int err = 0;

    for (size_t i = 0; !err && i < p->git_branches.n; i++)
        if (p->git_branches.items[i].exists)
            err = add_candidate(p, p->git_branches.items[i].name, names);
    for (size_t i = 0; !err && i < p->catalog.n_branches; i++) {
        const struct pfs_dev_branch *branch = &p->catalog.branches[i];
        const struct pfs_dev_record *record = dev_record_of(p, branch);

        if (record && record->tie == PFS_DEV_ORPHANED)
            err = add_candidate(p, pfs_dev_name_of(branch->name).s, names);
    }
    return err;
}

static struct pfs_git_origin origin_in_git(const struct dev_project *p, const struct dev_target *t,
                                           const struct pfs_text_list *candidates)
{
    const uint64_t recorded = pfs_git_branch_database(&p->git_branches, t->name.s);

    if (*t->visit.s)
        return pfs_git_origin_of_head(&t->checkout, candidates);
    /* `git branch --copy` copies the record of its original's database. */
    for (size_t i = 0; i < candidates->n; i++)
        if (line_of(p, candidates->items[i]) == recorded)
            return (struct pfs_git_origin){.branch = pfs_path("%s", candidates->items[i])};
    if (pfs_git_branch_exists(&p->git_branches, t->name.s))
        return pfs_git_origin_of_branch(&p->git_branches, candidates, t->name.s);
    return (struct pfs_git_origin){0}; /* the user has made up the name */
}

/* *out is NULL if it has none. */
static int find_parent(const struct dev_project *p, const struct dev_target *t,
                       const struct pfs_dev_branch **out)
{
    const struct pfs_path detached = pfs_dev_branch_of(dev_detached_name(p).s);
    struct pfs_text_list candidates = {0};
    struct pfs_git_origin origin = {0};
    const int err = list_candidates(p, &candidates);

    if (!err)
        origin = origin_in_git(p, t, &candidates);
    pfs_text_list_release(&candidates);
    *out = NULL;
    /* A git branch that was made on a detached HEAD continues with that visit's data. */
    if (*origin.visit.s && dev_is_of_visit(p, detached.s, origin.visit.s))
        *out = pfs_dev_branch_named(&p->catalog, detached.s);
    else if (*origin.branch.s)
        *out = pfs_dev_branch_named(&p->catalog, pfs_dev_branch_of(origin.branch.s).s);
    return err;
}

/* --- the commit ------------------------------------------------------------------------------- */

/* A time in which a database's code was at one of the new code's ancestors. */
struct fit {
    const struct pfs_dev_branch *database;  /* NULL: there is no such time */
    const struct pfs_git_move *begin, *end; /* end is NULL if it still lasts */
    const struct pfs_commit_log *log;       /* that has these */
    size_t distance;
};

static const struct fit no_fit = {.distance = SIZE_MAX};

static struct fit fit_of(const struct dev_project *p, const struct pfs_dev_branch *database,
                         const struct pfs_text_list *ancestors)
{
    const struct pfs_dev_record *record = pfs_dev_record_find(&p->state, database->line_id);
    const struct pfs_git_move *entry =
        record ? pfs_commit_log_fit(&record->commits, ancestors) : NULL;

    if (!entry || !*database->name)
        return no_fit;
    const struct pfs_git_move *last = &record->commits.entries[record->commits.n - 1];

    return (struct fit){database, entry, entry == last ? NULL : entry + 1, &record->commits,
                        pfs_commit_distance(ancestors, entry->commit)};
}

/* A database's present branch, which a reset may have put in this one's place. */
static const struct pfs_dev_branch *present_of(const struct dev_project *p,
                                               const struct pfs_dev_branch *branch)
{
    const struct pfs_dev_branch *present =
        pfs_dev_branch_at(&p->catalog, &p->state, branch->line_id, UINT64_MAX);

    return present ? present : branch;
}

static struct fit fit_in_lineage(const struct dev_project *p, const struct pfs_dev_branch *branch,
                                 const struct pfs_text_list *ancestors)
{
    for (; branch; branch = pfs_dev_branch_by_id(&p->catalog, branch->parent_id)) {
        const struct fit fit = fit_of(p, present_of(p, branch), ancestors);

        if (fit.database)
            return fit;
    }
    return no_fit;
}

static struct fit fit_among_detached(const struct dev_project *p,
                                     const struct pfs_text_list *ancestors)
{
    struct fit best = no_fit;

    for (size_t i = p->catalog.n_branches; i-- > 0;) {
        const struct pfs_dev_record *record = dev_record_of(p, &p->catalog.branches[i]);

        if (!record || !*record->visit)
            continue;
        const struct fit fit = fit_of(p, &p->catalog.branches[i], ancestors);

        if (fit.distance < best.distance)
            best = fit;
    }
    return best;
}

/* Whether a detached HEAD has been at a commit that the parent's code, at `tip`, lacks. */
static bool is_ahead(const struct fit *detached, const char *tip)
{
    if (!detached->database)
        return false;
    return !*tip || !pfs_git_is_ancestor(detached->begin->commit, tip);
}

/* --- the moment ------------------------------------------------------------------------------- */

/* The described databases, or else the URL's. Those of tests don't count. */
static int list_databases(const struct dev_project *p, const char *branch,
                          struct pfs_text_list *out)
{
    struct dev_gathered_spec described = {0};
    struct pfs_dev_metadata metadata;
    int err = pfs_dev_metadata_read(dev_root(p, branch).s, &metadata);

    if (!err)
        err = dev_spec_last_applied(p, branch, &metadata, &described);
    for (const struct pfs_dev_entry *e = described.all.entries; !err && e; e = e->next)
        if (e->key == PFS_DEV_KEY_DATABASE)
            err = pfs_text_list_add_once(out, e->subject);
    if (!err && out->n == 0)
        err = pfs_text_list_add(out, metadata.database);
    dev_gathered_spec_release(&described);
    pfs_dev_metadata_release(&metadata);
    return err;
}

/* People often commit one piece of work in several steps, within minutes. */
static const char *last_of_series(const struct fit *fit)
{
    const struct pfs_git_move *move = fit->end, *last = &fit->log->entries[fit->log->n - 1];

    while (move < last && move[1].is_commit && move[1].time_ns - fit->end->time_ns < SERIES_NS)
        move++;
    return move->commit;
}

/* Rule 3. If the WAL or the commits can't be read, any moment may be too late. */
static uint64_t before_migrations(const struct dev_project *p, const struct fit *fit,
                                  const struct pfs_dev_branch *branch, uint64_t end_ns)
{
    const uint64_t begin_ns = pfs_max64(fit->begin->time_ns, branch->created_ns);
    struct pfs_text_list databases = {0};
    struct pfs_commit_diffs diffs = {0};
    int err = pfs_git_diff(fit->begin->commit, last_of_series(fit), &diffs.later);

    if (!err && fit->begin > fit->log->entries)
        err = pfs_git_diff(fit->begin[-1].commit, fit->begin->commit, &diffs.earlier);
    if (!err)
        err = list_databases(p, branch->name, &databases);
    for (size_t i = 0; !err && diffs.later.n > 0 && i < databases.n; i++) {
        struct pfs_schema_changes changes;

        err = dev_volume_schema_changes(p, branch->name, databases.items[i], begin_ns, end_ns,
                                        &changes);
        const uint64_t before_ns = pfs_before_early_migration(&changes, &diffs);

        if (before_ns)
            end_ns = pfs_max64(begin_ns, before_ns);
        free(changes.items);
    }
    pfs_text_list_release(&databases);
    pfs_text_list_release(&diffs.earlier);
    pfs_text_list_release(&diffs.later);
    return err ? begin_ns : end_ns;
}

/* The past before an upgrade belongs to programs that the project no longer uses. */
static bool have_same_version(const struct dev_project *p, const char *a, const char *b)
{
    struct pfs_pg_cluster x, y;

    if (pfs_pg_cluster_find(dev_root(p, a).s, "data", &x) ||
        pfs_pg_cluster_find(dev_root(p, b).s, "data", &y))
        return false;
    return strcmp(x.version, y.version) == 0;
}

/* The last state of a fit that has ended. Errors: PFS_ERANGE it is no longer kept. */
static int find_past(const struct dev_project *p, const struct fit *fit, struct pfs_path *point)
{
    uint64_t ns = pfs_max64(fit->begin->time_ns, fit->end->time_ns - 1);
    const struct pfs_dev_branch *then =
        pfs_dev_branch_at(&p->catalog, &p->state, fit->database->line_id, ns);

    if (!then || !have_same_version(p, then->name, fit->database->name))
        return PFS_ERANGE;
    if (fit->end->is_commit)
        ns = before_migrations(p, fit, then, ns);
    if (ns > then->created_ns)
        *point = pfs_path("%s@%s", then->name, pfs_time_print(ns).s);
    else
        *point = dev_fork_point(then);
    return dev_volume_resolve(p, point->s);
}

/* --- the rules -------------------------------------------------------------------------------- */

struct dev_origin dev_origin_at(const struct dev_project *p, const char *point)
{
    const bool is_import = strcmp(point, pfs_dev_import_point(&p->catalog)) == 0;

    return (struct dev_origin){.point = pfs_path("%s", point),
                               .text = is_import ? pfs_path("the import") : pfs_dev_name_of(point)};
}

static const char *tip_of(const struct dev_project *p, const struct pfs_dev_branch *database)
{
    const struct pfs_dev_record *record = dev_record_of(p, database);

    return record ? pfs_commit_log_last(&record->commits) : "";
}

/* Errors: PFS_ERANGE there is no fit, or its state is no longer kept. */
static int origin_of_fit(const struct dev_project *p, const struct fit *fit, struct dev_origin *out)
{
    if (!fit->database)
        return PFS_ERANGE;
    *out = dev_origin_at(p, fit->database->name);
    if (!fit->end)
        return 0;
    out->is_past = true;
    out->text = pfs_path("%s as it was at commit %.7s", out->text.s, fit->begin->commit);
    return find_past(p, fit, &out->point);
}

/* Rule 4. parent may be NULL. */
static struct dev_origin without_history(const struct dev_project *p,
                                         const struct pfs_dev_branch *parent, const char *commit)
{
    struct dev_origin import = dev_origin_at(p, pfs_dev_import_point(&p->catalog));

    if (!parent)
        return import;
    if (!pfs_git_adds_files(commit, tip_of(p, parent)))
        return dev_origin_at(p, parent->name);
    import.is_past = true;
    import.text = pfs_path("the import, since its code is older than the history of %s",
                           pfs_dev_name_of(parent->name).s);
    return import;
}

static int choose(const struct dev_project *p, const struct dev_target *t,
                  const struct pfs_dev_branch *parent, const struct pfs_text_list *ancestors,
                  struct dev_origin *out)
{
    const struct fit detached = *t->checkout.bisected.s ? no_fit : fit_among_detached(p, ancestors);
    const char *tip = tip_of(p, parent);
    struct fit fit = fit_in_lineage(p, parent, ancestors);
    const bool lacks_commits =
        *tip && ancestors->n > 0 && pfs_commit_distance(ancestors, tip) == SIZE_MAX;
    int err;

    if (detached.distance < fit.distance && is_ahead(&detached, tip)) {
        fit = detached;
        parent = detached.database;
    } else if (parent && !lacks_commits) {
        *out = dev_origin_at(p, parent->name);
        return 0;
    }
    err = origin_of_fit(p, &fit, out);
    if (err != PFS_ERANGE)
        return err;
    *out = without_history(p, parent, pfs_text_list_at(ancestors, 0));
    return 0;
}

/* "" for a name that the user has made up, and before the first commit. */
static const char *commit_of(const struct dev_project *p, const struct dev_target *t)
{
    const struct pfs_git_branch *branch = pfs_git_branch_find(&p->git_branches, t->name.s);

    if (*t->visit.s)
        return "HEAD";
    return branch ? branch->tip : "";
}

int dev_origin_find(const struct dev_project *p, const struct dev_target *t, struct dev_origin *out)
{
    const char *commit = commit_of(p, t);
    struct pfs_text_list ancestors = {0};
    const struct pfs_dev_branch *parent;
    int err = find_parent(p, t, &parent);

    if (!err && *commit)
        err = pfs_git_ancestors(commit, &ancestors);
    if (!err)
        err = choose(p, t, parent, &ancestors, out);
    pfs_text_list_release(&ancestors);
    return err;
}

/* After `git reset`, the log's last entry is an old commit with the newer data. So it doesn't
 * count. */
static struct fit earlier_fit(const struct dev_project *p, const struct pfs_dev_branch *database,
                              const struct pfs_text_list *ancestors)
{
    struct pfs_commit_log log = dev_record_of(p, database)->commits;

    log.n -= log.n > 0;
    const struct pfs_git_move *entry = pfs_commit_log_fit(&log, ancestors);

    if (entry)
        return (struct fit){database, entry, entry + 1,
                            .log = &dev_record_of(p, database)->commits};
    return fit_in_lineage(p, pfs_dev_branch_by_id(&p->catalog, database->parent_id), ancestors);
}

int dev_origin_of_commit(const struct dev_project *p, const char *branch, const char *revision,
                         struct dev_origin *out)
{
    const struct pfs_dev_branch *database = pfs_dev_branch_named(&p->catalog, branch);
    const struct pfs_path commit =
        pfs_git_line(PFS_ARGS("rev-parse", "--verify", "-q", pfs_path("%s^{commit}", revision).s));
    struct pfs_text_list ancestors;
    int err;

    if (*revision == '-' || !*commit.s || !pfs_dev_is_database(database))
        return pfs_fail(PFS_ENOENT, "git knows no commit %s of this database", revision);
    err = pfs_git_ancestors(commit.s, &ancestors);
    const struct fit fit = earlier_fit(p, database, &ancestors);

    if (!err)
        err = fit.database == database && !fit.end ? PFS_ERANGE : origin_of_fit(p, &fit, out);
    pfs_text_list_release(&ancestors);
    if (err == PFS_ERANGE)
        return pfs_fail(
            err, "history has no earlier data for %s: `pagefs dev reset` begins with the import",
            revision);
    return err;
}
