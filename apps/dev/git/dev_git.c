#include "apps/dev/git/dev_git.h"

#include <assert.h>
#include <string.h>

#include "apps/dev/dev_unlogged.h"
#include "apps/dev/git/dev_origin.h"
#include "apps/dev/git/git_origin.h"
#include "base/json_fields.h"
#include "base/notice.h"

/* --- finding it ------------------------------------------------------------------------------- */

/* No name of a git branch has a tilde. */
struct pfs_path dev_detached_name(const struct dev_project *p)
{
    const bool is_first = strcmp(p->git.dir.s, p->git.common.s) == 0;

    return pfs_path("detached~%s", is_first ? "HEAD" : basename(p->git.dir.s));
}

bool dev_is_of_visit(const struct dev_project *p, const char *branch, const char *visit)
{
    const struct pfs_dev_record *record = dev_record_named(p, branch);

    return record && strcmp(record->visit, visit) == 0;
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
        t->name = *t->checkout.branch.s ? t->checkout.branch : dev_detached_name(p);
        if (!*t->checkout.branch.s)
            t->visit = pfs_git_visit();
    }
    t->branch = pfs_dev_branch_of(t->name.s);
    if (*t->visit.s)
        t->exists = dev_is_of_visit(p, t->branch.s, t->visit.s);
    else
        t->exists = dev_branch_exists(p, t->branch.s);
    return 0;
}

int dev_target_check(const struct dev_target *t)
{
    if (t->exists)
        return 0;
    return pfs_fail(PFS_ENOENT, "%s has no database: `pagefs dev list` shows those that exist",
                    *t->visit.s ? "this detached HEAD" : t->name.s);
}

/* --- points ----------------------------------------------------------------------------------- */

/* A git branch's name may have an @, too. So the longest name of a database counts: "fix@2@-1h"
 * is fix@2 an hour ago if that exists. Otherwise the name ends at the first @. */
size_t dev_name_length(const struct dev_project *p, const char *text)
{
    const size_t shortest = strcspn(text, "@");

    for (size_t len = strlen(text); len > shortest; len--) {
        if (text[len] && text[len] != '@')
            continue;
        if (dev_branch_exists(p, pfs_dev_branch_of(pfs_path("%.*s", (int)len, text).s).s))
            return len;
    }
    return shortest;
}

int dev_point_named(struct dev_project *p, const struct dev_target *t, const char *text,
                    struct pfs_path *point)
{
    const size_t len = dev_name_length(p, text);
    const struct pfs_path name = pfs_path("%.*s", (int)len, text);
    struct pfs_path branch = len ? pfs_dev_branch_of(name.s) : t->branch;

    /* `pg log` prints points with the volume's spelling, such as fix%2Flogin@before-xid:7. */
    if (strchr(name.s, '%') && !dev_branch_exists(p, branch.s) && dev_branch_exists(p, name.s))
        branch = name;
    *point = branch;
    return text[len] ? dev_past_point(p, branch.s, text + len + 1, point) : 0;
}

/* --- making it -------------------------------------------------------------------------------- */

/* A new visit gets a new copy, so one step of a bisect can't spoil the next. */
static int provide_for_visit(struct dev_project *p, const struct dev_target *t, const char *origin)
{
    struct pfs_path kept;
    int err = dev_branch_exists(p, t->branch.s) ? dev_branch_replace(p, t->branch.s, origin, &kept)
                                                : dev_branch_create(p, t->branch.s, origin);

    if (err)
        return err;
    struct pfs_dev_record *record = dev_record_named(p, t->branch.s);

    if (!record) /* the user has given the branch an expiry or another purpose */
        return 0;
    assert(strlen(t->visit.s) < sizeof(record->visit));
    PFS_SET_TEXT(record->visit, t->visit.s);
    PFS_SET_TEXT(record->git_dir, p->git.dir.s);
    /* The previous visit's data has ended now, however long ago the checkout was. */
    struct pfs_git_move begin = {.time_ns =
                                     pfs_dev_branch_named(&p->catalog, t->branch.s)->created_ns};

    PFS_SET_TEXT(begin.commit, pfs_git_line(PFS_ARGS("rev-parse", "HEAD")).s);
    err = pfs_commit_log_add(&record->commits, begin);
    return err ? err : dev_project_save(p);
}

static int find_origin(struct dev_project *p, const struct dev_target *t, const char *from,
                       struct dev_origin *out)
{
    struct pfs_path point = pfs_path("%s", pfs_dev_import_point(&p->catalog));
    int err = 0;

    if (from)
        err = dev_point_named(p, t, from, &point);
    else if (p->state.goes_by_identity || *t->visit.s)
        return dev_origin_find(p, t, out);
    *out = dev_origin_at(p, point.s);
    return err;
}

int dev_target_provide(struct dev_project *p, struct dev_target *t, const char *from)
{
    struct pfs_dev_record *record;
    struct dev_source source = {0};
    struct dev_origin origin;
    int err;

    if (t->exists)
        return 0;
    err = find_origin(p, t, from, &origin);
    if (!err && strcmp(origin.point.s, t->branch.s) != 0) /* a reset stops that one anyway */
        err = dev_source_stop(p, origin.point.s, NULL, &source);
    if (!err)
        err = *t->visit.s ? provide_for_visit(p, t, origin.point.s)
                          : dev_branch_create(p, t->branch.s, origin.point.s);
    err = dev_source_restart(p, &source, err);
    if (err)
        return err;
    t->exists = true;
    record = dev_record_named(p, t->branch.s);
    if (record && origin.is_past) /* an address only logs the notice, so `dev list` tells this */
        PFS_SET_TEXT(record->origin, origin.text.s);
    pfs_notice("created a database for %s, from %s", *t->visit.s ? "this detached HEAD" : t->name.s,
               origin.text.s);
    return dev_follow_git(p); /* which ties it to its git branch */
}
