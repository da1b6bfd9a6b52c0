#include "pg/replica/other_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/beneath.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "base/json_fields.h"
#include "fs/api/api.h"
#include "fs/client/client.h"
#include "fs/client/compute_mount.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/replica/file_mirror.h"
#include "pg/replica/pg_replica.h"

/* A replica's branch. Paths are relative to its root, and are bytes, even in JSON values. */
struct replica {
    const char *volume;
    const struct pfs_pg_cluster *cluster;
    struct pfs_path root; /* without links */
    json_t *branch;       /* as branch.list describes it */
    json_t *parts;        /* an array: how the paths in the cluster's parts begin, as "data/" */
    json_t *logs;         /* an array: the log files that its server has open */
};

static bool begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static const char *text_at(const json_t *array, size_t i)
{
    return json_string_value(json_array_get(array, i));
}

/* --- which files belong to the cluster -------------------------------------------------------- */

/* Append a path and a suffix to `list`, if the path exists on the branch. */
static int add_if_on_branch(const struct replica *r, json_t *list, const char *path,
                            const char *suffix)
{
    const struct pfs_path root = pfs_path("%s/", r->root.s);
    struct pfs_path real;

    if (!realpath(path, real.s))
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path);
    real = pfs_path("%s%s", real.s, suffix);
    if (begins_with(real.s, root.s) &&
        json_array_append_new(list, json_string_nocheck(real.s + strlen(root.s))) != 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

/* Clusters of other versions may share a tablespace's directory. */
static int add_part(void *ctx, const char *data, const char *name)
{
    const struct replica *r = ctx;
    const struct pfs_path suffix =
        begins_with(name, "pg_tblspc/") ? pfs_path("/PG_%s_", r->cluster->version) : pfs_path("/");

    return add_if_on_branch(r, r->parts, pfs_path("%s/%s", data, name).s, suffix.s);
}

/* Each line of current_logfiles has a format and a path. */
static int find_logs(const struct replica *r)
{
    const char *data = r->cluster->data;
    char path[1024];
    FILE *f;
    int err = 0;

    if (pfs_pg_read_as_owner(data, "current_logfiles", &f))
        return 0;
    while (!err && fscanf(f, "%*s %1023[^\n]", path) == 1)
        err =
            add_if_on_branch(r, r->logs, *path == '/' ? path : pfs_path("%s/%s", data, path).s, "");
    fclose(f);
    return err;
}

static int find_branch(struct replica *r)
{
    const uint32_t id = pfs_client_branch_id(r->root.s);
    json_t *reply = NULL, *branch;
    size_t i;
    const int err = pfs_client_ask_new(r->volume, json_pack("{s:s}", "op", "branch.list"), &reply);

    json_array_foreach(json_object_get(reply, "branches"), i, branch)
        if (pfs_json_uint(branch, "id") == id)
            r->branch = json_incref(branch);
    json_decref(reply);
    return err || r->branch ? err : pfs_fail(PFS_ESTALE, "the branch in %s is gone", r->root.s);
}

/* Call close_replica() in any case. */
static int open_replica(struct replica *r, const char *volume, const struct pfs_pg_cluster *c,
                        const char *root)
{
    int err;

    *r = (struct replica){
        .volume = volume, .cluster = c, .parts = json_array(), .logs = json_array()};
    if (!realpath(root, r->root.s))
        return pfs_fail_errno(errno, "%s", root);
    err = add_if_on_branch(r, r->parts, c->data, "/");
    if (!err)
        err = pfs_pg_cluster_each_part(c->data, add_part, r);
    return err ? err : find_logs(r);
}

static void close_replica(struct replica *r)
{
    json_decref(r->branch);
    json_decref(r->parts);
    json_decref(r->logs);
}

/* Besides the cluster's parts, each server has its own sockets and logs. */
static bool is_other_file(const struct replica *r, const char *path)
{
    const struct pfs_path as_directory = pfs_path("%s/", path);

    for (size_t i = 0; i < json_array_size(r->parts); i++)
        if (begins_with(as_directory.s, text_at(r->parts, i)))
            return false;
    for (size_t i = 0; i < json_array_size(r->logs); i++)
        if (strcmp(path, text_at(r->logs, i)) == 0)
            return false;
    return !begins_with(basename(path), ".s.PGSQL.") && strcmp(path, ".") != 0 &&
           strcmp(path, "..") != 0 && strcmp(path, ".pagefs") != 0 &&
           strcmp(path, PFS_HA_PASSWORD_FILE) != 0;
}

static bool contains_part(const struct replica *r, const char *directory)
{
    for (size_t i = 0; i < json_array_size(r->parts); i++)
        if (begins_with(text_at(r->parts, i), directory))
            return true;
    return false;
}

/* Most branches have no other files, and then need no diff, which takes longer the more the
 * cluster has written. directory: "" or a path that ends with a slash. */
static bool may_have_other_files(const struct replica *r, const char *root, const char *directory)
{
    DIR *dir = opendir(pfs_path("%s/%s", root, directory).s);
    const struct dirent *entry;
    bool found = false;

    if (!dir)
        return true;
    for (errno = 0; !found && (entry = readdir(dir)); errno = 0) {
        const struct pfs_path path = pfs_path("%s%s", directory, entry->d_name);
        const struct pfs_path below = pfs_path("%s/", path.s);

        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            is_other_file(r, path.s))
            found = !contains_part(r, below.s) || may_have_other_files(r, root, below.s);
    }
    found |= errno != 0;
    closedir(dir);
    return found;
}

/* --- differences ------------------------------------------------------------------------------ */

struct listing {
    const struct replica *replica;
    json_t *files;
};

/* Turn each \xHH in a path of the diff back into its byte. */
static void unescape(json_t *file, const char *key)
{
    const char *text = json_string_value(json_object_get(file, key));
    struct pfs_path path = {""};

    for (size_t n = 0; text && *text && n < sizeof(path.s) - 1; n++) {
        const bool is_escape = *text == '\\' && strnlen(text, 4) == 4;

        path.s[n] = is_escape ? (char)strtol((char[]){text[2], text[3], 0}, NULL, 16) : *text;
        text += is_escape ? 4 : 1;
    }
    if (text)
        json_object_set_new(file, key, json_string_nocheck(path.s));
}

static int begin_files(void *ctx, json_t *answer, const char *key)
{
    (void)ctx, (void)answer, (void)key;
    return 0;
}

static int add_file(void *ctx, json_t *file)
{
    const struct listing *l = ctx;
    int err = 0;

    if (pfs_json_bool(file, "escaped")) {
        unescape(file, "path");
        unescape(file, "from");
    }
    const char *from = pfs_json_string(file, "from");

    if ((is_other_file(l->replica, pfs_json_string(file, "path")) ||
         (*from && is_other_file(l->replica, from))) &&
        json_array_append(l->files, file) != 0)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(file);
    return err;
}

/* Replace the array `files` by the other files that differ between two points. */
static int list_differences(const struct replica *r, const char *a, const char *b, json_t *files)
{
    const struct pfs_api_list list = {begin_files, add_file, &(struct listing){r, files}};
    json_t *request = json_pack("{s:s, s:s, s:s}", "op", "diff", "a", a, "b", b), *reply = NULL;
    struct pfs_client *client = NULL;
    int err = pfs_client_open(r->volume, &client);

    json_array_clear(files);
    if (!err)
        err = pfs_client_stream(client, request, &list, &reply);
    pfs_client_close(client);
    json_decref(request);
    json_decref(reply);
    return err;
}

static bool has(const json_t *file, const char *key, const char *value)
{
    return strcmp(pfs_json_string(file, key), value) == 0;
}

/* List what has changed on the replica's branch since an LSN. */
static int list_changes(const struct replica *r, const char *lsn, json_t *files)
{
    const char *name = pfs_json_string(r->branch, "name");

    return list_differences(r, pfs_path("%s@%s", name, lsn).s, name, files);
}

/* List what users have changed on the replica's branch. Once files were carried to it, their
 * changes can't be told from ours. So the list ends at the LSN in the mark, and is empty if that
 * state has expired. */
static int list_own_changes(const struct replica *r, json_t *files)
{
    const char *name = pfs_json_string(r->branch, "name");
    const char *fork = pfs_json_string(r->branch, "fork");
    struct pfs_path mark;
    const int err = pfs_pg_mark_read(r->cluster, PFS_PG_CARRIED_MARK, &mark);

    if (err || !*mark.s)
        return err ? err : list_changes(r, fork, files);
    if (list_differences(r, pfs_path("%s@%s", name, fork).s, pfs_path("%s@%s", name, mark.s).s,
                         files))
        json_array_clear(files);
    return 0;
}

/* --- carrying --------------------------------------------------------------------------------- */

struct job {
    const struct pfs_pg_carry *carry;
    struct replica successor;
    json_t *differences;
    json_t *kept; /* an object, whose keys are the successor's own paths */
    int err;      /* the first error */
    struct pfs_error why;
};

static void note_error(struct job *j, int err)
{
    if (err && (!j->err || err == PFS_ERANGE)) {
        j->err = err;
        j->why = pfs_err_save();
    }
}

static bool is_spared(void *ctx, const char *path, bool is_removal)
{
    struct job *j = ctx;

    if (!is_other_file(&j->successor, path))
        return true;
    if (!json_object_get(j->kept, path))
        return false;
    if (j->carry->is_late)
        note_error(j, pfs_fail(PFS_ECHANGED, "%s was changed on both branches", pfs_shown(path)));
    return is_removal || j->carry->is_late;
}

static int find_kept(struct job *j)
{
    const struct pfs_pg_carry *c = j->carry;
    json_t *files = json_array(), *file;
    size_t i;
    const int err = c->is_late ? list_changes(&j->successor, c->carried->successor, files)
                               : list_own_changes(&j->successor, files);

    json_array_foreach(files, i, file)
        if (c->is_late ? !has(file, "type", "directory") : has(file, "kind", "added"))
            json_object_set_new_nocheck(j->kept, pfs_json_string(file, "path"), json_true());
    json_decref(files);
    return err;
}

/* The three passes over the differences. The diff doesn't list the contents of a renamed
 * directory, so its old and new paths are removed and copied as a whole. */
enum pass { REMOVE, COPY, COPY_OLD_PATHS, PASSES };

static int apply(struct pfs_mirror *m, enum pass pass, const json_t *file)
{
    const char *path = pfs_json_string(file, "path"), *from = pfs_json_string(file, "from");
    const bool is_removed = has(file, "kind", "removed");

    if (pass == COPY)
        return is_removed ? 0 : pfs_mirror_copy(m, path, *from);
    if (pass == COPY_OLD_PATHS) /* something else may have taken the name */
        return *from ? pfs_mirror_copy(m, from, true) : 0;
    const int err = *from ? pfs_mirror_remove(m, from) : 0;

    return !err && (*from || is_removed) ? pfs_mirror_remove(m, path) : err;
}

static int apply_all(struct job *j)
{
    const struct pfs_pg_carry *c = j->carry;
    struct pfs_mirror m = {.from_fd = open(c->primary_root, O_PATH | O_DIRECTORY | O_CLOEXEC),
                           .to_fd = open(c->successor_root, O_PATH | O_DIRECTORY | O_CLOEXEC),
                           .is_spared = is_spared,
                           .ctx = j,
                           .budget_bytes = c->limit_bytes ? c->limit_bytes : UINT64_MAX,
                           .stuck_ms = c->stuck_ms,
                           .linked = json_object()};
    const bool is_open = m.from_fd >= 0 && m.to_fd >= 0;

    if (!is_open)
        note_error(j, pfs_fail_errno(errno, "opening the branches"));
    for (enum pass pass = REMOVE; is_open && pass < PASSES; pass++)
        for (size_t i = 0; i < json_array_size(j->differences) && j->err != PFS_ERANGE; i++)
            note_error(j, apply(&m, pass, json_array_get(j->differences, i)));
    note_error(j, PFS_FAILPOINT("ha-carried"));
    pfs_close_quietly(m.from_fd);
    pfs_close_quietly(m.to_fd);
    json_decref(m.linked);
    note_error(j, pfs_pg_cluster_sync(c->successor));
    return j->err ? pfs_err_restore(j->err, &j->why) : 0;
}

static int find_differences(struct job *j)
{
    const struct pfs_pg_carry *c = j->carry;
    const char *successor = pfs_json_string(j->successor.branch, "name");
    const char *lsn = c->carried ? c->carried->primary : "";
    const struct pfs_path since =
        pfs_path("%.*s@%s", (int)strcspn(c->primary, "@"), c->primary, lsn);

    return list_differences(&j->successor, *lsn ? since.s : successor, c->primary, j->differences);
}

static int get_lsn(const char *volume, const char *point, char lsn[24])
{
    json_t *reply = NULL;
    const int err = pfs_client_ask_new(
        volume, json_pack("{s:s, s:s}", "op", "resolve", "point", point), &reply);

    snprintf(lsn, 24, "%s", pfs_json_string(reply, "lsn"));
    json_decref(reply);
    return err;
}

/* Record where the successor's own changes end, unless an earlier attempt has. */
static int write_mark(const struct replica *r)
{
    struct pfs_path mark;
    int err = pfs_pg_mark_read(r->cluster, PFS_PG_CARRIED_MARK, &mark);

    if (err || *mark.s)
        return err;
    err = get_lsn(r->volume, pfs_json_string(r->branch, "name"), mark.s);
    return err ? err : pfs_pg_mark_write(r->cluster, PFS_PG_CARRIED_MARK, mark.s);
}

static int carry_differences(struct job *j)
{
    int err = find_branch(&j->successor);

    if (!err)
        err = find_differences(j);
    if (err || json_array_size(j->differences) == 0)
        return err;
    err = find_kept(j);
    if (!err)
        err = write_mark(&j->successor);
    return err ? err : apply_all(j);
}

int pfs_pg_other_files_carry(const struct pfs_pg_carry *c)
{
    struct job j = {.carry = c, .differences = json_array(), .kept = json_object()};
    const struct replica *r = &j.successor;
    struct pfs_pg_carried now = {"", ""};
    int err = open_replica(&j.successor, c->volume, c->successor, c->successor_root);

    /* The LSN is taken first, so that whatever changes meanwhile is carried again next time. */
    if (!err && c->carried)
        err = get_lsn(c->volume, c->primary, now.primary);
    if (!err &&
        (may_have_other_files(r, c->primary_root, "") || may_have_other_files(r, r->root.s, "")))
        err = carry_differences(&j);
    if (!err && c->carried && !r->branch)
        err = find_branch(&j.successor);
    if (!err && c->carried &&
        !(err = get_lsn(c->volume, pfs_json_string(r->branch, "name"), now.successor)))
        *c->carried = now;
    close_replica(&j.successor);
    json_decref(j.differences);
    json_decref(j.kept);
    return err;
}

/* --- finding changed files -------------------------------------------------------------------- */

/* The server's earlier logs are beside those that it has open. */
static bool is_log(const struct replica *r, const char *path)
{
    const size_t len = (size_t)(basename(path) - path);

    for (size_t i = 0; i < json_array_size(r->logs); i++) {
        const char *log = text_at(r->logs, i);

        if ((size_t)(basename(log) - log) == len && strncmp(log, path, len) == 0)
            return true;
    }
    return false;
}

int pfs_pg_other_files_find_changed(const char *volume, const struct pfs_pg_cluster *c,
                                    const char *root, const char *before, struct pfs_path *path)
{
    json_t *files = json_array(), *file;
    struct replica r;
    size_t i;
    int err = open_replica(&r, volume, c, root);

    if (!err && may_have_other_files(&r, root, "") && !(err = find_branch(&r)))
        err = before ? list_differences(&r, before, pfs_json_string(r.branch, "name"), files)
                     : list_own_changes(&r, files);
    *path = pfs_path("%s", "");
    json_array_foreach(files, i, file) {
        const char *name = pfs_json_string(file, "path");

        if (!*path->s && has(file, "type", "file") && !has(file, "kind", "meta") &&
            !is_log(&r, name) && pfs_exists(root, name))
            *path = pfs_path("%s", name);
    }
    json_decref(files);
    close_replica(&r);
    return err;
}
