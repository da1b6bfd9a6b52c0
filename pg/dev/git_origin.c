#include "pg/dev/git_origin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HEAD_ENTRIES "-n1000"
#define DEPTH_MAX    8 /* of branches that were made from each other and have no database */

#define NAME "%1023s" /* no name of a branch has a blank */

/* --- reflogs ---------------------------------------------------------------------------------- */

struct entry {
    unsigned long long time_s;
    char commit[65];
    const char *message;
};

/* The newest entry first. A ref may have no log, or no commit yet. */
static json_t *read_log(const char *ref, const char *limit)
{
    json_t *lines;

    (void)!pfs_git_ask(PFS_ARGS("log", "-g", limit, "--no-show-signature", "--date=unix",
                                "--format=%gd %H %gs", ref, "--"),
                       &lines);
    return lines;
}

static json_t *log_of_branch(const char *branch)
{
    return read_log(pfs_path("refs/heads/%s", branch).s, "--max-count=-1");
}

/* A line is "REF@{TIME} COMMIT MESSAGE". */
static struct entry entry_at(const json_t *log, size_t i)
{
    const char *line = json_string_value(json_array_get(log, i));
    const char *at = line ? strstr(line, "@{") : NULL;
    struct entry e = {.message = ""};
    int len = 0;

    if (at && sscanf(at, "@{%llu} %64s %n", &e.time_s, e.commit, &len) == 2)
        e.message = at + len;
    return e;
}

static bool is_checkout(const struct entry *e, struct pfs_path *from, struct pfs_path *to)
{
    return sscanf(e->message, "checkout: moving from " NAME " to " NAME, from->s, to->s) == 2;
}

static json_t *former_names_in(const json_t *log)
{
    json_t *names = json_array();
    struct pfs_path name;

    for (size_t i = 0; i < json_array_size(log); i++) {
        const char *message = entry_at(log, i).message;

        if (sscanf(message, "Branch: copied " NAME, name.s) == 1) /* the rest is another's */
            break;
        if (sscanf(message, "Branch: renamed refs/heads/" NAME, name.s) == 1)
            json_array_append_new(names, json_string_nocheck(name.s));
    }
    return names;
}

json_t *pfs_git_former_names(const char *branch)
{
    json_t *log = log_of_branch(branch), *names = former_names_in(log);

    json_decref(log);
    return names;
}

/* The visit that was going on at this entry of HEAD's log. */
static struct pfs_path visit_at(const json_t *log, size_t i)
{
    struct pfs_path from, to;

    for (; i < json_array_size(log); i++) {
        const struct entry e = entry_at(log, i);

        if (is_checkout(&e, &from, &to))
            return pfs_path("%llu %.12s %s", e.time_s, from.s, e.commit);
    }
    const struct entry first = entry_at(log, json_array_size(log) - 1); /* a new worktree's */

    return pfs_path("%llu %s", first.time_s, first.commit);
}

struct pfs_path pfs_git_visit(void)
{
    json_t *log = read_log("HEAD", HEAD_ENTRIES);
    struct pfs_path visit =
        json_array_size(log) ? visit_at(log, 0) : pfs_git_line(PFS_ARGS("rev-parse", "HEAD"));

    json_decref(log);
    for (char *c = visit.s; *c; c++) /* it may have half a character of a name */
        *c = *c & 0x80 ? '?' : *c;
    return visit;
}

/* --- by commits ------------------------------------------------------------------------------- */

static bool is_among(const json_t *names, const char *name)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        if (strcmp(json_string_value(json_array_get(names, i)), name) == 0)
            return true;
    return false;
}

/* The candidate that lacks the fewest of a commit's ancestors, and the oldest of those. `preferred`
 * wins if it lacks none. only_ancestors: one that has other commits doesn't count. */
static struct pfs_path nearest(const json_t *candidates, const char *commit, const char *preferred,
                               bool only_ancestors)
{
    struct pfs_path best = {""};
    unsigned long fewest = ULONG_MAX, lacks, extra;

    for (size_t i = 0; i < json_array_size(candidates); i++) {
        const char *name = json_string_value(json_array_get(candidates, i));
        const struct pfs_path counts =
            pfs_git_line(PFS_ARGS("rev-list", "--count", "--left-right",
                                  pfs_path("%s...refs/heads/%s", commit, name).s, "--"));

        if (sscanf(counts.s, "%lu %lu", &lacks, &extra) != 2 || (only_ancestors && extra))
            continue;
        if (lacks < fewest || (lacks == 0 && strcmp(name, preferred) == 0)) {
            best = pfs_path("%s", name);
            fewest = lacks;
        }
    }
    return best;
}

/* `git worktree add -b` leaves no trace of where it was run. */
static const char *checked_out_at(const struct pfs_git_branches *all, const json_t *candidates,
                                  const char *commit)
{
    const json_t *head;
    const char *name;

    json_object_foreach(all->checked_out, name, head) {
        if (strcmp(json_string_value(head), commit) == 0 && is_among(candidates, name))
            return name;
    }
    return "";
}

/* --- branches --------------------------------------------------------------------------------- */

/* Today's name of a branch that a log mentions; or "". A deleted one may still have a database. */
static const char *name_now(const struct pfs_git_branches *all, const json_t *candidates,
                            const char *name)
{
    if (json_object_get(all->present, name) || is_among(candidates, name))
        return name;
    for (size_t i = 0; i < json_array_size(candidates); i++) {
        const char *candidate = json_string_value(json_array_get(candidates, i));
        json_t *former = pfs_git_former_names(candidate);
        const bool was_it = is_among(former, name);

        json_decref(former);
        if (was_it)
            return candidate;
    }
    return "";
}

/* The local branch that a start point such as main or origin/main stands for; or "". */
static struct pfs_path branch_meant(const struct pfs_git_branches *all, const json_t *candidates,
                                    const char *start)
{
    const struct pfs_path ref =
        pfs_git_line(PFS_ARGS("rev-parse", "--verify", "-q", "--symbolic-full-name", start));
    struct pfs_path name;

    if (sscanf(ref.s, "refs/remotes/%*[^/]/" NAME, name.s) == 1)
        return pfs_path("%s", json_object_get(all->present, name.s) ? name.s : "");
    if (sscanf(ref.s, "refs/heads/" NAME, name.s) == 1)
        return name;
    return pfs_path("%s", name_now(all, candidates, start));
}

/* For `git switch -c`: find the branch that HEAD has left for the new one, or else its visit. */
static void find_switch(const struct pfs_git_branches *all, const json_t *candidates,
                        const struct entry *birth, const char *name, struct pfs_git_origin *out)
{
    json_t *log = read_log("HEAD", HEAD_ENTRIES);
    struct pfs_path from, to;

    for (size_t i = json_array_size(log); i-- > 0;) {
        const struct entry e = entry_at(log, i);

        if (e.time_s < birth->time_s || strcmp(e.commit, birth->commit) != 0 ||
            !is_checkout(&e, &from, &to) || strcmp(to.s, name) != 0)
            continue;
        if (strcmp(from.s, birth->commit) == 0)
            out->visit = visit_at(log, i + 1);
        else
            out->branch = pfs_path("%s", name_now(all, candidates, from.s));
        break;
    }
    json_decref(log);
}

/* Where the log says that the branch was made. False: it wasn't made from anything here, as the
 * first branch of a repository or of a clone. */
static bool find_parent(const struct pfs_git_branches *all, const json_t *candidates,
                        const json_t *log, const char *branch, struct pfs_git_origin *out)
{
    const struct entry birth = entry_at(log, json_array_size(log) - 1);
    struct pfs_path start;

    if (sscanf(birth.message, "branch: Created from " NAME, start.s) != 1)
        return false;
    if (strcmp(start.s, "HEAD") != 0) {
        out->branch = branch_meant(all, candidates, start.s);
        return true;
    }
    json_t *names = former_names_in(log);
    const char *first = json_string_value(json_array_get(names, json_array_size(names) - 1));

    find_switch(all, candidates, &birth, first ? first : branch, out);
    json_decref(names);
    return true;
}

/* One step back. *commit is where the branch began, or "" if the search ends here. */
static struct pfs_git_origin step_back(const struct pfs_git_branches *all, const json_t *candidates,
                                       const char *branch, struct pfs_path *commit)
{
    json_t *log = log_of_branch(branch);
    struct pfs_git_origin origin = {0};

    *commit = (struct pfs_path){""};
    if (json_array_size(log) == 0)
        origin.branch = nearest(candidates, pfs_path("refs/heads/%s", branch).s, "", true);
    else if (find_parent(all, candidates, log, branch, &origin))
        *commit = pfs_path("%s", entry_at(log, json_array_size(log) - 1).commit);
    json_decref(log);
    return origin;
}

struct pfs_git_origin pfs_git_origin_of_branch(const struct pfs_git_branches *all,
                                               const json_t *candidates, const char *branch)
{
    struct pfs_path at = pfs_path("%s", branch), commit;
    struct pfs_git_origin origin;

    for (unsigned depth = 0; depth < DEPTH_MAX; depth++) {
        origin = step_back(all, candidates, at.s, &commit);
        if (!*commit.s || is_among(candidates, origin.branch.s))
            return origin;
        if (!*origin.branch.s || strcmp(origin.branch.s, at.s) == 0) /* as x from origin/x */
            break;
        at = origin.branch;
    }
    origin.branch = nearest(candidates, commit.s, checked_out_at(all, candidates, commit.s), false);
    return origin;
}

/* --- a detached HEAD -------------------------------------------------------------------------- */

/* The candidate that HEAD was last detached at or from; or "". */
static struct pfs_path last_branch(const json_t *candidates)
{
    json_t *log = read_log("HEAD", HEAD_ENTRIES);
    struct pfs_path from, to, found = {""};

    for (size_t i = 0; !*found.s && i < json_array_size(log); i++) {
        const struct entry e = entry_at(log, i);

        if (!is_checkout(&e, &from, &to))
            continue;
        if (is_among(candidates, to.s))
            found = to;
        else if (is_among(candidates, from.s))
            found = from;
    }
    json_decref(log);
    return found;
}

struct pfs_git_origin pfs_git_origin_of_head(const struct pfs_git_checkout *checkout,
                                             const json_t *candidates)
{
    struct pfs_git_origin origin = {.branch = checkout->bisected};

    if (!is_among(candidates, origin.branch.s))
        origin.branch = nearest(candidates, "HEAD", last_branch(candidates).s, false);
    return origin;
}
