#include "tools/commands/parent_changes.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "pg/cluster/unlogged.h"
#include "pg/instance/unlogged_notice.h"

struct comparison {
    const char *volume, *parent;
    struct pfs_path fork; /* the point at which the branch was made */
    struct pfs_consent *consent;
};

/* If a file is a cluster's pg_control or WAL, return the data directory as "/PATH/"; otherwise "".
 * A server changes nothing without writing one of these. */
static struct pfs_path cluster_of(const char *path)
{
    struct pfs_path data = pfs_path("/%s", path);
    char *end = strstr(data.s, "/pg_wal/0");

    if (!end)
        end = strstr(data.s, "/global/pg_control");
    data.s[end ? end - data.s + 1 : 0] = '\0';
    return data;
}

/* A server changes its files even without commits, for example when it is stopped. Only the
 * transactions that `pg log` shows count, so automatic ANALYZE doesn't. Commits that can't be
 * listed may exist. */
static void report_commits(const struct comparison *c, const char *data)
{
    json_t *reply = NULL;
    const int err =
        pfs_client_ask_new(c->volume,
                           json_pack("{s:s, s:s, s:s, s:s, s:i}", "op", "pg.log", "since",
                                     c->fork.s, "until", c->parent, "cluster", data, "limit", 1),
                           &reply);
    const json_t *first = json_array_get(json_object_get(reply, "transactions"), 0);

    if (err)
        pfs_consent_report(c->consent, "commits",
                           "%s:%s may have commits that the branch lacks: %s", c->parent, data,
                           pfs_err_message());
    else if (first)
        pfs_consent_report(c->consent, "commits",
                           "%s has commits that the branch lacks, from %s on. To list them: pagefs "
                           "pg log %s --since %s",
                           c->parent, pfs_time(pfs_json_uint(first, "time_ns")).s,
                           pfs_shell_word(c->parent).s, pfs_shell_word(c->fork.s).s);
    json_decref(reply);
}

/* clusters: an object whose keys are from cluster_of(). */
static bool is_servers_file(json_t *clusters, const char *path)
{
    const char *data;
    json_t *unused;

    json_object_foreach(clusters, data, unused) {
        if (strncmp(pfs_path("/%s", path).s, data, strlen(data)) == 0)
            return fnmatch("*.conf", path, 0) != 0;
    }
    return false;
}

static void report_changes(const struct comparison *c, const json_t *files)
{
    json_t *clusters = json_object();
    const json_t *file;
    const char *first = NULL;
    size_t i, n_files = 0;

    json_array_foreach(files, i, file) {
        const struct pfs_path data = cluster_of(pfs_json_string(file, "path"));

        if (!*data.s || json_object_get(clusters, data.s))
            continue;
        json_object_set_new(clusters, data.s, json_true());
        report_commits(c, data.s);
    }
    json_array_foreach(files, i, file) {
        const char *path = pfs_json_string(file, "path");

        /* The mount stores the time of a write later than its data, so possibly after the fork. */
        if (!pfs_json_bool(file, "only_time") && !is_servers_file(clusters, path) && n_files++ == 0)
            first = path;
    }
    if (first)
        pfs_consent_report(
            c->consent, "files",
            "%s has changes to %zu file%s that the branch lacks, such as %s. To list "
            "them: pagefs diff %s %s",
            c->parent, n_files, n_files == 1 ? "" : "s", first, pfs_shell_word(c->fork.s).s,
            pfs_shell_word(c->parent).s);
    json_decref(clusters);
}

/* --- unlogged tables -------------------------------------------------------------------------- */

struct unlogged_check {
    struct pfs_path parent_root, branch_root;
    uint64_t fork_ns;
    struct pfs_pg_cluster parent, branch;
    bool start_empties; /* the branch's next start empties its unlogged tables */
};

/* A table that the branch has dropped isn't missed. */
static int loses_rows(void *ctx, const char *data, const char *name)
{
    const struct unlogged_check *u = ctx;
    struct stat st;

    if (stat(pfs_path("%s/%s", data, name).s, &st) == 0 &&
        pfs_ns_of_timespec(&st.st_mtim) > u->fork_ns)
        return true;
    return pfs_exists(u->branch.data, pfs_path("%s_init", name).s) &&
           (u->start_empties || !pfs_pg_unlogged_has_rows(u->branch.data, name));
}

static int cluster_loses_rows(void *ctx, const char *relative)
{
    struct unlogged_check *u = ctx;

    if (pfs_pg_cluster_find(u->parent_root.s, relative, &u->parent) ||
        pfs_pg_cluster_find(u->branch_root.s, relative, &u->branch))
        return false;
    u->start_empties = pfs_pg_start_empties_unlogged(&u->branch);
    return pfs_pg_unlogged_each_with_rows(&u->parent, loses_rows, u) > 0;
}

/* A branch of a running server loses its unlogged rows in its recovery, and the parent's later
 * changes to such tables aren't in the WAL. This needs a mount. */
static void report_unlogged(const struct comparison *c, const json_t *branch)
{
    struct unlogged_check u = {.fork_ns = pfs_json_uint(branch, "created_ns")};
    char *mount;

    if (pfs_find_mount(c->volume, &mount))
        return;
    u.parent_root = pfs_path("%s/branches/%s", mount, c->parent);
    u.branch_root = pfs_path("%s/branches/%s", mount, pfs_json_string(branch, "name"));
    free(mount);
    if (pfs_pg_cluster_each(u.parent_root.s, NULL, cluster_loses_rows, &u) > 0)
        pfs_consent_report(c->consent, "unlogged",
                           "%s has rows in unlogged tables that the branch lacks. A branch keeps "
                           "them only if it is made while the server is stopped",
                           c->parent);
}

/* --- all of it -------------------------------------------------------------------------------- */

int cmd_parent_changes_report(const char *volume, const json_t *branch, struct pfs_consent *consent)
{
    const char *parent = pfs_json_string(branch, "parent");
    const struct comparison c = {
        volume, parent, pfs_path("%s@%s", parent, pfs_json_string(branch, "fork")), consent};
    json_t *reply = NULL;
    int err;

    /* A branch without a parent is refused by the promotion itself. One that the user has named the
     * original has replaced its parent already. */
    if (!*parent || strcmp(pfs_json_string(branch, "role"), "original") == 0)
        return 0;
    report_unlogged(&c, branch);
    if (pfs_consent_has(consent, "commits") && pfs_consent_has(consent, "files"))
        return 0;
    err = pfs_client_ask_new(
        volume, json_pack("{s:s, s:s, s:s}", "op", "diff", "a", c.fork.s, "b", parent), &reply);
    if (err)
        return pfs_context(
            err,
            "can't tell what %s has that the branch lacks (--ignore commits,files doesn't ask)",
            parent);
    report_changes(&c, json_object_get(reply, "files"));
    json_decref(reply);
    return 0;
}
