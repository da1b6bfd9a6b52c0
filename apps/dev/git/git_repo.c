#include "apps/dev/git/git_repo.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/array.h"
#include "base/json_fields.h"

#define ARGS_MAX 16
#define HEADS    "refs/heads/"

/* --- running it ------------------------------------------------------------------------------- */

int pfs_git_ask(const char *const *args, struct pfs_text_list *lines)
{
    const char *all[ARGS_MAX] = {"git"};
    struct pfs_child child = {
        .args = all, .in = PFS_CHILD_NULL, .out = PFS_CHILD_CAPTURE, .err = PFS_CHILD_CAPTURE};
    int err;

    for (unsigned n = 1; args[n - 1]; n++) {
        assert(n < ARGS_MAX - 1);
        all[n] = args[n - 1];
    }
    if (lines)
        *lines = (struct pfs_text_list){0};
    err = pfs_child_run(&child);
    if (err)
        return err == PFS_ENOENT ? pfs_fail(PFS_EIO, "git isn't installed, or not in the PATH")
                                 : PFS_EIO;
    if (child.status != 0)
        err = pfs_fail_lines(WEXITSTATUS(child.status) == 1 ? PFS_ENOENT : PFS_EIO,
                             pfs_path("git %s has failed:", *args).s, child.err_text);
    for (char *rest = child.out_text; !err && lines && rest && *rest;)
        err = pfs_text_list_add(lines, strsep(&rest, "\n"));
    pfs_child_release(&child);
    return err;
}

struct pfs_path pfs_git_line(const char *const *args)
{
    struct pfs_text_list lines;
    const int err = pfs_git_ask(args, &lines);
    const struct pfs_path line = pfs_path("%s", err ? "" : pfs_text_list_at(&lines, 0));

    pfs_text_list_release(&lines);
    return line;
}

/* What follows the prefix; NULL if the text doesn't begin with it. */
static const char *after(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* Whether dir/.git is a repository or a link to one, however damaged. An empty directory isn't. */
static bool has_repository(const char *dir)
{
    const struct pfs_path path = pfs_path("%s/.git", dir);
    struct stat st;

    if (lstat(path.s, &st) != 0)
        return false;
    if (!S_ISDIR(st.st_mode) || access(path.s, X_OK) != 0)
        return true;
    return pfs_exists(path.s, "HEAD") || pfs_exists(path.s, "objects");
}

/* Whether git would look for a repository in dir, when it comes from a directory on this device. */
static bool is_searched(const char *dir, dev_t device)
{
    const char *ceilings = getenv("GIT_CEILING_DIRECTORIES");
    struct stat st;

    if (ceilings && strstr(pfs_path(":%s:", ceilings).s, pfs_path(":%s:", dir).s))
        return false;
    return stat(dir, &st) == 0 && st.st_dev == device;
}

/* In a linked worktree, .git is a file with the line "gitdir: COMMON/worktrees/NAME"; that of a
 * submodule names its repository. The path may no longer exist. */
static void follow_gitfile(struct pfs_git *git, const char *top)
{
    FILE *f = fopen(git->dir.s, "re");
    struct pfs_path target;

    if (!f)
        return;
    const bool is_link = fscanf(f, "gitdir: %4000[^\r\n]", target.s) == 1;

    fclose(f);
    if (!is_link)
        return;
    if (*target.s != '/')
        target = pfs_path("%s/%s", top, target.s);
    if (!realpath(target.s, git->dir.s))
        git->dir = target;
    git->common = git->dir;
    const struct pfs_path suffix = pfs_path("/worktrees/%s", basename(git->dir.s));
    const size_t len = strlen(git->dir.s), suffix_len = strlen(suffix.s);

    if (len > suffix_len && strcmp(git->dir.s + len - suffix_len, suffix.s) == 0)
        git->common.s[len - suffix_len] = '\0';
}

/* git has the same exit status outside a repository as for one that it refuses, so look for one. */
static int find_without_git(struct pfs_git *git)
{
    const struct pfs_path reason = pfs_path("%s", pfs_err_message());
    struct pfs_path here, top;
    struct stat st;

    if (!realpath(".", here.s) || stat(here.s, &st) != 0)
        return pfs_fail_errno(errno, "the working directory");
    git->common = git->dir = pfs_path("%s/.git", here.s);
    for (top = here; !has_repository(top.s);) {
        char *slash = strrchr(top.s, '/');

        assert(slash);
        *slash = '\0';
        if (!is_searched(top.s, st.st_dev))
            return 0;
    }
    git->common = git->dir = pfs_path("%s/.git", top.s);
    follow_gitfile(git, top.s);
    git->refusal = reason;
    return 0;
}

int pfs_git_find(struct pfs_git *git)
{
    struct pfs_text_list lines;
    int err = pfs_git_ask(PFS_ARGS("rev-parse", "--git-common-dir", "--git-dir"), &lines);

    *git = (struct pfs_git){.found = !err};
    if (err)
        err = find_without_git(git);
    else if (!realpath(pfs_text_list_at(&lines, 0), git->common.s) ||
             !realpath(pfs_text_list_at(&lines, 1), git->dir.s))
        err = pfs_fail_errno(errno, "the working directory");
    pfs_text_list_release(&lines);
    return err;
}

int pfs_git_check(const struct pfs_git *git)
{
    if (!*git->refusal.s)
        return 0;
    return pfs_fail_lines(PFS_EIO,
                          pfs_path("git doesn't tell what is checked out in %s, so it isn't known "
                                   "which database is meant. Make `git status` work here:",
                                   git->dir.s)
                              .s,
                          git->refusal.s);
}

/* --- what is checked out ---------------------------------------------------------------------- */

/* The first line of one of the worktree's files; "" if there is no such file. */
static int read_state(const struct pfs_git *git, const char *name, struct pfs_path *out)
{
    const struct pfs_path path = pfs_path("%s/%s", git->dir.s, name);
    FILE *f = fopen(path.s, "re");

    *out = (struct pfs_path){""};
    if (!f)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path.s);
    (void)!fgets(out->s, sizeof(out->s), f);
    out->s[strcspn(out->s, "\n")] = '\0';
    fclose(f);
    return 0;
}

/* Find the branch that is being rebased or bisected. git has no command that tells scripts; its
 * own shell prompt reads the same files. */
static int find_detached(const struct pfs_git *git, struct pfs_path *ref, struct pfs_path *bisected)
{
    int err = read_state(git, "rebase-merge/head-name", ref);

    if (!err && !*ref->s)
        err = read_state(git, "rebase-apply/head-name", ref);
    return err ? err : read_state(git, "BISECT_START", bisected);
}

int pfs_git_checkout(const struct pfs_git *git, struct pfs_git_checkout *out)
{
    struct pfs_text_list lines;
    int err = pfs_git_ask(PFS_ARGS("symbolic-ref", "-q", "HEAD"), &lines);
    struct pfs_path ref = pfs_path("%s", pfs_text_list_at(&lines, 0));

    pfs_text_list_release(&lines);
    *out = (struct pfs_git_checkout){0};
    if (err == PFS_ENOENT)
        err = find_detached(git, &ref, &out->bisected);
    if (!err && after(ref.s, HEADS))
        out->branch = pfs_path("%s", after(ref.s, HEADS));
    return err;
}

/* --- commits ---------------------------------------------------------------------------------- */

int pfs_git_ancestors(const char *commit, struct pfs_text_list *out)
{
    return pfs_git_ask(PFS_ARGS("rev-list", "--date-order", "-n20000", commit, "--"), out);
}

bool pfs_git_is_ancestor(const char *from, const char *to)
{
    return pfs_git_ask(PFS_ARGS("merge-base", "--is-ancestor", from, to), NULL) == 0;
}

int pfs_git_diff(const char *from, const char *to, struct pfs_text_list *out)
{
    struct pfs_text_list all;
    int err = pfs_git_ask(
        PFS_ARGS("diff-tree", "-r", "-p", "-U10", "--no-prefix", from, to, "--", ":/"), &all);

    *out = (struct pfs_text_list){0};
    for (size_t i = 0; !err && i < all.n; i++)
        if (!isalpha((unsigned char)*all.items[i])) /* not git's own, such as "new file mode" */
            err = pfs_text_list_add(out, all.items[i]);
    pfs_text_list_release(&all);
    return err;
}

bool pfs_git_adds_files(const char *from, const char *to)
{
    const struct pfs_path base = pfs_git_line(PFS_ARGS("merge-base", from, to));
    struct pfs_text_list names;
    const int err = pfs_git_ask(PFS_ARGS("diff-tree", "-r", "--name-only", "--diff-filter=A",
                                         *base.s ? base.s : from, to, "--", ":/"),
                                &names);
    const bool adds = err || names.n > 0;

    pfs_text_list_release(&names);
    return adds;
}

/* --- branches --------------------------------------------------------------------------------- */

struct pfs_git_branch *pfs_git_branch_find(const struct pfs_git_branches *b, const char *name)
{
    for (size_t i = 0; i < b->n; i++)
        if (strcmp(b->items[i].name, name) == 0)
            return &b->items[i];
    return NULL;
}

bool pfs_git_branch_exists(const struct pfs_git_branches *b, const char *name)
{
    const struct pfs_git_branch *branch = pfs_git_branch_find(b, name);

    return branch && branch->exists;
}

uint64_t pfs_git_branch_database(const struct pfs_git_branches *b, const char *name)
{
    const struct pfs_git_branch *branch = pfs_git_branch_find(b, name);

    return branch ? branch->database : 0;
}

static int add_branch(struct pfs_git_branches *b, const char *name, bool exists)
{
    const int err = pfs_array_grow(&b->items, b->n, 1, sizeof(*b->items));

    if (err)
        return err;
    b->items[b->n] = (struct pfs_git_branch){.name = strdup(name), .exists = exists};
    if (!b->items[b->n].name)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->n++;
    return 0;
}

/* NULL: out of memory. */
static struct pfs_git_branch *find_or_add(struct pfs_git_branches *b, const char *name)
{
    struct pfs_git_branch *branch = pfs_git_branch_find(b, name);

    if (branch)
        return branch;
    return add_branch(b, name, false) ? NULL : &b->items[b->n - 1];
}

static int read_refs(struct pfs_git_branches *b)
{
    struct pfs_text_list lines;
    int err = pfs_git_ask(
        PFS_ARGS("for-each-ref", "--format=%(objectname) %(refname:lstrip=2)", HEADS), &lines);

    for (size_t i = 0; !err && i < lines.n; i++) {
        char *name = lines.items[i];
        const char *commit = strsep(&name, " ");

        err = add_branch(b, name ? name : "", true);
        if (!err)
            PFS_SET_TEXT(b->items[b->n - 1].tip, commit);
    }
    pfs_text_list_release(&lines);
    return err;
}

static int add_checkout(struct pfs_git_branches *b, const char *name)
{
    struct pfs_git_branch *branch = find_or_add(b, name);

    if (!branch)
        return PFS_ENOMEM;
    branch->exists = true; /* before its first commit, it has no ref */
    return pfs_text_list_add_once(&b->checked_out, name);
}

/* Each worktree has a line "branch REF", unless it is detached. */
static int read_worktrees(struct pfs_git_branches *b)
{
    struct pfs_text_list lines;
    int err = pfs_git_ask(PFS_ARGS("worktree", "list", "--porcelain"), &lines);

    for (size_t i = 0; !err && i < lines.n; i++) {
        const char *name = after(lines.items[i], "branch " HEADS);

        if (name)
            err = add_checkout(b, name);
    }
    pfs_text_list_release(&lines);
    return err;
}

static int add_record(struct pfs_git_branches *b, const char *name, uint64_t database)
{
    struct pfs_git_branch *branch = find_or_add(b, name);
    int err;

    if (!branch)
        return PFS_ENOMEM;
    err = pfs_array_grow(&branch->records, branch->n_records, 1, sizeof(database));
    if (err)
        return err;
    branch->records[branch->n_records++] = database;
    branch->database = database;
    return 0;
}

/* Lines such as "branch.fix/v1.2.pagefs-TOKEN 17", and "pagefs.project-TOKEN true". */
static int read_records(const char *token, struct pfs_git_branches *b)
{
    const struct pfs_path pattern = pfs_path("^(branch\\..*\\.pagefs|pagefs\\.project)-%s$", token);
    const struct pfs_path suffix = pfs_path(".pagefs-%s ", token);
    struct pfs_text_list lines;
    int err = pfs_git_ask(PFS_ARGS("config", "--local", "--get-regexp", pattern.s), &lines);

    for (size_t i = 0; !err && i < lines.n; i++) {
        const char *name = after(lines.items[i], "branch.");
        const char *end = name ? strstr(name, suffix.s) : NULL;

        if (!name)
            b->has_token = true;
        else if (end)
            err = add_record(b, pfs_path("%.*s", (int)(end - name), name).s,
                             strtoull(end + strlen(suffix.s), NULL, 10));
    }
    pfs_text_list_release(&lines);
    return err == PFS_ENOENT ? 0 : err; /* no variable matches */
}

int pfs_git_branches_read(const char *token, struct pfs_git_branches *out)
{
    int err;

    assert(*token);
    *out = (struct pfs_git_branches){0};
    err = read_refs(out);
    if (!err)
        err = read_worktrees(out);
    return err ? err : read_records(token, out);
}

void pfs_git_branches_release(struct pfs_git_branches *b)
{
    for (size_t i = 0; i < b->n; i++) {
        free(b->items[i].name);
        free(b->items[i].records);
    }
    free(b->items);
    pfs_text_list_release(&b->checked_out);
    *b = (struct pfs_git_branches){0};
}

static int configure(const char *name, const char *value)
{
    return pfs_git_ask(PFS_ARGS("config", "--local", "--replace-all", name, value), NULL);
}

int pfs_git_record(const struct pfs_git *git, const char *token, const char *branch,
                   uint64_t database)
{
    struct stat st;
    int err;

    /* git replaces the file, so under sudo it would become root's. */
    if (stat(pfs_path("%s/config", git->common.s).s, &st) != 0 || st.st_uid != geteuid())
        return pfs_fail(PFS_EACCES, "%s/config isn't yours", git->common.s);
    err = configure(pfs_path("pagefs.project-%s", token).s, "true");
    if (err)
        return err;
    return configure(pfs_path("branch.%s.pagefs-%s", branch, token).s,
                     pfs_path("%llu", (unsigned long long)database).s);
}
