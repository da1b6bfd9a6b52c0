#include "pg/dev/git_repo.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define ARGS_MAX 16
#define HEADS    "refs/heads/"

/* --- running it ------------------------------------------------------------------------------- */

int pfs_git_ask(const char *const *args, json_t **lines)
{
    const char *all[ARGS_MAX] = {"git"};
    struct pfs_child child = {
        .args = all, .in = PFS_CHILD_NULL, .out = PFS_CHILD_CAPTURE, .err = PFS_CHILD_CAPTURE};
    int err = 0;

    for (unsigned n = 1; args[n - 1]; n++) {
        assert(n < ARGS_MAX - 1);
        all[n] = args[n - 1];
    }
    if (lines)
        *lines = json_array();
    if (pfs_child_run(&child))
        return PFS_EIO;
    if (child.status != 0)
        err = pfs_fail_lines(WEXITSTATUS(child.status) == 1 ? PFS_ENOENT : PFS_EIO,
                             pfs_path("git %s has failed:", *args).s, child.err_text);
    for (char *rest = child.out_text; !err && lines && rest && *rest;)
        json_array_append_new(*lines, json_string_nocheck(strsep(&rest, "\n")));
    pfs_child_release(&child);
    return err;
}

static const char *line_at(const json_t *lines, size_t i)
{
    return i < json_array_size(lines) ? json_string_value(json_array_get(lines, i)) : "";
}

struct pfs_path pfs_git_line(const char *const *args)
{
    json_t *lines;
    const int err = pfs_git_ask(args, &lines);
    const struct pfs_path line = pfs_path("%s", err ? "" : line_at(lines, 0));

    json_decref(lines);
    return line;
}

/* What follows the prefix; NULL if the text doesn't begin with it. */
static const char *after(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

int pfs_git_find(struct pfs_git *git)
{
    json_t *lines;
    bool resolved;

    git->found = pfs_git_ask(PFS_ARGS("rev-parse", "--git-common-dir", "--git-dir"), &lines) == 0;
    resolved = realpath(git->found ? line_at(lines, 0) : ".", git->common.s) &&
               realpath(git->found ? line_at(lines, 1) : ".", git->dir.s);
    const int err = resolved ? 0 : pfs_fail_errno(errno, "the working directory");

    json_decref(lines);
    if (!err && !git->found)
        git->common = git->dir = pfs_path("%s/.git", git->dir.s);
    return err;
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

/* No command of git tells these two for scripts; its own prompt reads the same files. */
static int find_detached(const struct pfs_git *git, struct pfs_path *ref, struct pfs_path *bisected)
{
    int err = read_state(git, "rebase-merge/head-name", ref);

    if (!err && !*ref->s)
        err = read_state(git, "rebase-apply/head-name", ref);
    return err ? err : read_state(git, "BISECT_START", bisected);
}

int pfs_git_checkout(const struct pfs_git *git, struct pfs_git_checkout *out)
{
    json_t *lines;
    int err = pfs_git_ask(PFS_ARGS("symbolic-ref", "-q", "HEAD"), &lines);
    struct pfs_path ref = pfs_path("%s", line_at(lines, 0));

    json_decref(lines);
    *out = (struct pfs_git_checkout){0};
    if (err == PFS_ENOENT)
        err = find_detached(git, &ref, &out->bisected);
    if (!err && after(ref.s, HEADS))
        out->branch = pfs_path("%s", after(ref.s, HEADS));
    return err;
}

/* --- branches --------------------------------------------------------------------------------- */

static int read_refs(struct pfs_git_branches *b)
{
    json_t *lines;
    const int err =
        pfs_git_ask(PFS_ARGS("for-each-ref", "--format=%(refname:lstrip=2)", HEADS), &lines);

    for (size_t i = 0; i < json_array_size(lines); i++)
        json_object_set_new_nocheck(b->present, line_at(lines, i), json_true());
    json_decref(lines);
    return err;
}

/* Each worktree has a line "HEAD COMMIT", and then "branch REF" unless it is detached. */
static int read_worktrees(struct pfs_git_branches *b)
{
    json_t *lines;
    const int err = pfs_git_ask(PFS_ARGS("worktree", "list", "--porcelain"), &lines);

    for (size_t i = 1; i < json_array_size(lines); i++) {
        const char *commit = after(line_at(lines, i - 1), "HEAD ");
        const char *branch = after(line_at(lines, i), "branch " HEADS);

        if (commit && branch) {
            json_object_set_new_nocheck(b->present, branch, json_true());
            json_object_set_new_nocheck(b->checked_out, branch, json_string_nocheck(commit));
        }
    }
    json_decref(lines);
    return err;
}

static void add_record(struct pfs_git_branches *b, const char *name, json_int_t database)
{
    json_t *earlier = json_object_get(b->records, name);

    if (earlier && !json_object_get(b->rivals, name))
        json_object_set_new_nocheck(b->rivals, name, json_pack("[O]", earlier));
    if (earlier)
        json_array_append_new(json_object_get(b->rivals, name), json_integer(database));
    json_object_set_new_nocheck(b->records, name, json_integer(database));
}

/* Lines such as "branch.fix/v1.2.pagefs-TOKEN 17", and "pagefs.project-TOKEN true". */
static int read_records(const char *token, struct pfs_git_branches *b)
{
    const struct pfs_path pattern = pfs_path("^(branch\\..*\\.pagefs|pagefs\\.project)-%s$", token);
    json_t *lines;
    const int err = pfs_git_ask(PFS_ARGS("config", "--local", "--get-regexp", pattern.s), &lines);

    for (size_t i = 0; i < json_array_size(lines); i++) {
        const char *name = after(line_at(lines, i), "branch.");
        const char *end = name ? strstr(name, pfs_path(".pagefs-%s ", token).s) : NULL;

        b->has_token |= !name;
        if (end)
            add_record(b, pfs_path("%.*s", (int)(end - name), name).s,
                       strtoll(strchr(end, ' '), NULL, 10));
    }
    json_decref(lines);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_git_branches_read(const char *token, struct pfs_git_branches *out)
{
    int err;

    *out = (struct pfs_git_branches){json_object(), json_object(), json_object(), json_object(),
                                     false};
    err = read_refs(out);
    if (!err)
        err = read_worktrees(out);
    return err ? err : read_records(token, out);
}

void pfs_git_branches_release(struct pfs_git_branches *b)
{
    json_decref(b->present);
    json_decref(b->records);
    json_decref(b->rivals);
    json_decref(b->checked_out);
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
    return err ? err
               : configure(pfs_path("branch.%s.pagefs-%s", branch, token).s,
                           pfs_path("%llu", (unsigned long long)database).s);
}
