#include "tools/dev/dev_git.h"

#include <string.h>

#include "base/notice.h"
#include "pg/dev/dev_rules.h"
#include "pg/dev/git_origin.h"

/* --- finding it ------------------------------------------------------------------------------- */

/* No name of a git branch has a tilde. */
static struct pfs_path detached_name(const struct dev_project *p)
{
    const bool is_first = strcmp(p->git.dir.s, p->git.common.s) == 0;

    return pfs_path("detached~%s", is_first ? "HEAD" : basename(p->git.dir.s));
}

static bool is_of_visit(struct dev_project *p, const char *branch, const char *visit)
{
    const json_t *record = dev_record(p, pfs_pg_place_branch(&p->place, branch));

    return strcmp(pfs_json_string(record, "visit"), visit) == 0;
}

int dev_target_find(struct dev_project *p, const char *name, struct dev_target *t)
{
    *t = (struct dev_target){.name = pfs_path("%s", name ? name : "main")};
    if (!*t->name.s)
        return pfs_fail(PFS_EINVAL, "a database's name can't be empty");
    if (!name && p->git.found) {
        const int err = pfs_git_checkout(&p->git, &t->checkout);

        if (err)
            return err;
        t->name = *t->checkout.branch.s ? t->checkout.branch : detached_name(p);
        if (!*t->checkout.branch.s)
            t->visit = pfs_git_visit();
    }
    t->branch = pfs_dev_branch_of(t->name.s);
    t->exists = pfs_pg_place_branch(&p->place, t->branch.s) &&
                (!*t->visit.s || is_of_visit(p, t->branch.s, t->visit.s));
    return 0;
}

int dev_target_check(const struct dev_target *t)
{
    if (t->exists)
        return 0;
    return pfs_fail(PFS_ENOENT, "%s has no database: `pagefs dev list` shows those that exist",
                    *t->visit.s ? "this detached HEAD" : t->name.s);
}

/* --- where it begins -------------------------------------------------------------------------- */

/* A git branch's name may have an @, too. So the longest name of a database counts. */
int dev_point_named(struct dev_project *p, const struct dev_target *t, const char *text,
                    struct pfs_path *point)
{
    size_t len = strlen(text);
    struct pfs_path branch;

    for (;; len--) {
        if (text[len] && text[len] != '@')
            continue;
        branch = len ? pfs_dev_branch_of(pfs_path("%.*s", (int)len, text).s) : t->branch;
        if (len == strcspn(text, "@") || pfs_pg_place_branch(&p->place, branch.s))
            break;
    }
    *point = branch;
    return text[len] ? dev_past_point(p, branch.s, text + len + 1, point) : 0;
}

static uint64_t line_of(const struct dev_project *p, const char *name)
{
    const json_t *branch = pfs_pg_place_branch(&p->place, pfs_dev_branch_of(name).s);

    return dev_is_database(branch) ? pfs_json_uint(branch, "line_id") : 0;
}

/* The git branches that have a database, also deleted ones; the oldest database first. */
static json_t *list_candidates(struct dev_project *p)
{
    json_t *names = json_array(), *all = dev_branches(p), *known = json_copy(p->branches.present);
    const json_t *unused;
    const char *name;

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *branch = json_array_get(all, i);

        if (pfs_json_uint(dev_record(p, branch), "tie") == PFS_DEV_ORPHANED)
            json_object_set_new_nocheck(known, pfs_dev_name_of(pfs_json_string(branch, "name")).s,
                                        json_true());
    }
    json_object_foreach(known, name, unused) {
        const uint64_t line = line_of(p, name);
        size_t i = 0;

        while (line && i < json_array_size(names) &&
               line_of(p, json_string_value(json_array_get(names, i))) < line)
            i++;
        if (line)
            json_array_insert_new(names, i, json_string_nocheck(name));
    }
    json_decref(known);
    json_decref(all);
    return names;
}

/* `git branch --copy` copies the record of its original's database. */
static const char *original_of(const struct dev_project *p, const json_t *candidates,
                               const char *name)
{
    for (size_t i = 0; i < json_array_size(candidates); i++) {
        const char *candidate = json_string_value(json_array_get(candidates, i));

        if (line_of(p, candidate) == pfs_json_uint(p->branches.records, name))
            return candidate;
    }
    return "";
}

struct pfs_path dev_target_origin(struct dev_project *p, const struct dev_target *t)
{
    const struct pfs_path detached = pfs_dev_branch_of(detached_name(p).s);
    json_t *candidates = list_candidates(p);
    struct pfs_git_origin origin = {pfs_path("%s", original_of(p, candidates, t->name.s)), {""}};

    if (*t->visit.s)
        origin = pfs_git_origin_of_head(&t->checkout, candidates);
    else if (!*origin.branch.s && json_object_get(p->branches.present, t->name.s))
        origin = pfs_git_origin_of_branch(&p->branches, candidates, t->name.s);
    json_decref(candidates);
    if (*origin.visit.s && is_of_visit(p, detached.s, origin.visit.s))
        return detached;
    return *origin.branch.s ? pfs_dev_branch_of(origin.branch.s)
                            : pfs_path("%s", dev_import_point(p));
}

/* --- making it -------------------------------------------------------------------------------- */

/* A new visit gets a new copy, so one step of a bisect can't spoil the next. */
static int provide_for_visit(struct dev_project *p, const struct dev_target *t, const char *origin)
{
    struct pfs_path kept;
    const int err = pfs_pg_place_branch(&p->place, t->branch.s)
                        ? dev_branch_replace(p, t->branch.s, origin, &kept)
                        : dev_branch_create(p, t->branch.s, origin);

    if (err)
        return err;
    json_t *record = dev_record(p, pfs_pg_place_branch(&p->place, t->branch.s));

    pfs_json_set_text(record, "visit", t->visit.s);
    pfs_json_set_text(record, "git_dir", p->git.dir.s);
    return dev_project_save(p);
}

int dev_target_provide(struct dev_project *p, struct dev_target *t, const char *from)
{
    struct pfs_path origin = pfs_path("%s", dev_import_point(p));
    int err = 0;

    if (t->exists)
        return 0;
    if (from)
        err = dev_point_named(p, t, from, &origin);
    else if (dev_goes_by_identity(p) || *t->visit.s)
        origin = dev_target_origin(p, t);
    if (!err)
        err = *t->visit.s ? provide_for_visit(p, t, origin.s)
                          : dev_branch_create(p, t->branch.s, origin.s);
    if (err)
        return err;
    t->exists = true;
    pfs_notice("created a database for %s, from %s", *t->visit.s ? "this detached HEAD" : t->name.s,
               strcmp(origin.s, dev_import_point(p)) ? pfs_dev_name_of(origin.s).s : "the import");
    return dev_follow_git(p); /* which ties it to its git branch */
}
