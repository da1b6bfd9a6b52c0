#include "apps/dev/config/dev_spec_sources.h"

#include <stdlib.h>
#include <string.h>

#include "apps/dev/git/dev_git.h"
#include "base/json_fields.h"
#include "base/textfile.h"
#include "pg/import/import.h"

#define OWN_FILE_VARIABLE "PAGEFS_DEV_CONF"
#define FILE_BYTES_MAX    (64 << 10)

struct pfs_path dev_worktree_top(const struct dev_project *p)
{
    if (p->git.found)
        return pfs_git_line(PFS_ARGS("rev-parse", "--show-toplevel"));
    return pfs_path("%.*s", (int)(strlen(p->git.dir.s) - strlen("/.git")), p->git.dir.s);
}

/* --- the sources ------------------------------------------------------------------------------ */

static int add_options(const struct dev_project *p, const struct pfs_dev_metadata *data,
                       struct dev_gathered_spec *out)
{
    struct pfs_dev_metadata import;
    int err = pfs_dev_metadata_read(dev_root(p, PFS_DEV_IMPORTED).s, &import);

    if (!err)
        err = pfs_dev_spec_add_options(&out->all, pfs_dev_metadata_options(&import), data);
    pfs_dev_metadata_release(&import);
    return err;
}

static int add_text(const char *text, const char *path, struct dev_gathered_spec *out)
{
    const struct pfs_dev_entry *last = out->all.entries;
    int err;

    while (last && last->next)
        last = last->next;
    out->text = strdup(text);
    if (!out->text)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_dev_spec_parse(&out->all, text, path, out->is_trusted);
    /* A file with nothing but a policy for rehearsals says nothing about the project. */
    out->has_file = (last ? last->next : out->all.entries) ||
                    !strcasestr(text, "[" PFS_CONF_REHEARSE_SECTION "]");
    return err;
}

static int add_committed(const char *top, struct dev_gathered_spec *out)
{
    const struct pfs_path path = pfs_path("%s/" PFS_CONF_FILE, top);
    char *text = NULL;
    int err = *top ? pfs_conf_read(path.s, &text) : 0;

    if (text)
        err = add_text(text, path.s, out);
    free(text);
    return err;
}

static int add_own(struct dev_gathered_spec *out)
{
    const char *path = getenv(OWN_FILE_VARIABLE);
    struct pfs_buf text;
    int err;

    if (!path || !*path)
        return 0;
    if (*path != '/')
        return pfs_fail(PFS_EINVAL, OWN_FILE_VARIABLE " must be an absolute path");
    out->has_file = true;
    pfs_buf_init(&text, FILE_BYTES_MAX);
    err = pfs_textfile_read(path, &text);
    if (!err)
        err = pfs_dev_spec_parse(&out->all, (char *)text.data, path, true);
    pfs_buf_release(&text);
    return err;
}

/* A misspelt owner must not become a second role. */
static int check_owners(const struct pfs_dev_spec *d)
{
    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next)
        if (e->key == PFS_DEV_KEY_OWNER && !pfs_dev_spec_find(d, PFS_DEV_KEY_ROLE, e->value))
            return pfs_fail(PFS_EINVAL, "%s: owner: there is no section [role %s]", e->where,
                            e->value);
    return 0;
}

/* --- all of them ------------------------------------------------------------------------------ */

static int add_files(const char *top, struct dev_gathered_spec *out)
{
    int err = add_committed(top, out);

    if (!err)
        err = add_own(out);
    return err ? err : check_owners(&out->all);
}

int dev_spec_of_worktree(const struct dev_project *p, struct dev_gathered_spec *out)
{
    *out = (struct dev_gathered_spec){.is_trusted = true};
    return add_files(dev_worktree_top(p).s, out);
}

/* The copy of a `dev run` is for the code that is checked out, too. */
static bool is_checked_out(struct dev_project *p, const char *branch)
{
    const struct pfs_dev_record *record = dev_record_named(p, branch);
    struct dev_target target;

    if (record && record->run)
        return true;
    return dev_target_find(p, NULL, &target) == 0 && strcmp(target.branch.s, branch) == 0;
}

int dev_spec_last_applied(const struct dev_project *p, const char *branch,
                          const struct pfs_dev_metadata *metadata, struct dev_gathered_spec *out)
{
    int err;

    *out = (struct dev_gathered_spec){0};
    err = add_options(p, metadata, out);
    if (!err && metadata->conf) /* named as `git show` would take it */
        err = add_text(metadata->conf, pfs_path("%s:" PFS_CONF_FILE, pfs_dev_name_of(branch).s).s,
                       out);
    return err ? err : add_own(out);
}

int dev_spec_of_branch(struct dev_project *p, const char *branch,
                       const struct pfs_dev_metadata *metadata, bool trusts,
                       struct dev_gathered_spec *out)
{
    const struct pfs_path top = dev_worktree_top(p);
    int err;

    if (!*top.s || !is_checked_out(p, branch))
        return dev_spec_last_applied(p, branch, metadata, out);
    *out = (struct dev_gathered_spec){.is_trusted = trusts};
    err = add_options(p, metadata, out);
    return err ? err : add_files(top.s, out);
}

void dev_gathered_spec_release(struct dev_gathered_spec *d)
{
    pfs_dev_spec_release(&d->all);
    free(d->text);
    d->text = NULL;
}

int dev_gathered_spec_programs(const struct dev_gathered_spec *d, const char *bindir,
                               struct pfs_pg_cluster *out)
{
    const struct pfs_dev_entry *version = pfs_dev_spec_find(&d->all, PFS_DEV_KEY_POSTGRES, NULL);
    int err;

    *out = (struct pfs_pg_cluster){0};
    err = pfs_pg_import_owner(out);
    if (err)
        return err;
    PFS_SET_TEXT(out->version, version ? version->value : "");
    err = pfs_pg_cluster_programs(out, bindir);
    if (!err || !version)
        return err;
    return pfs_fail(
        PFS_ENOENT,
        "%s: Postgres %s isn't %s%s: install it (on Debian, postgresql-%s), and put its "
        "programs on PATH or name them with --pg-bindir of `pagefs dev init`",
        version->where, out->version, bindir ? "in " : "found", bindir ? bindir : "", out->version);
}
