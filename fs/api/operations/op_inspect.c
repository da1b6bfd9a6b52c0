/* Requests that look into history: diff, sizes and tree. pagefs(5) describes their answers. */
#include <string.h>
#include <sys/stat.h>

#include "base/cancel.h"
#include "base/epoch.h"
#include "fs/api/operation.h"
#include "fs/api/operations/op_pg_du.h"
#include "fs/api/relation_json.h"
#include "fs/postgres/pg_state_files.h"
#include "fs/store/marks/marks.h"
#include "fs/tree/diff.h"
#include "fs/tree/sizes.h"

/* --- diff ------------------------------------------------------------------------------------- */

struct diffing {
    const struct pfs_api_list *files; /* NULL: only the sums are wanted */
    bool want_pages;
    uint64_t n_files, n_pages;
    struct pfs_pg_state_files *clusters[2]; /* of both points; NULL: no tables are named */
};

static const char *type_of(uint32_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFREG:
        return "file";
    case S_IFDIR:
        return "directory";
    case S_IFLNK:
        return "symlink";
    default:
        return "special";
    }
}

/* File names are bytes, but JSON is UTF-8. Either both paths are escaped, or none. */
static void set_paths(json_t *j, const struct pfs_diff_file *f)
{
    json_t *path = json_string(f->path), *from = f->from ? json_string(f->from) : NULL;

    if (!path || (f->from && !from)) {
        json_decref(path);
        json_decref(from);
        path = pfs_json_escaped(f->path);
        from = f->from ? pfs_json_escaped(f->from) : NULL;
        json_object_set_new(j, "escaped", json_true());
    }
    json_object_set_new(j, "path", path);
    if (from)
        json_object_set_new(j, "from", from);
}

static json_t *runs_json(const struct pfs_diff_file *f)
{
    json_t *list = json_array();

    for (size_t i = 0; i < f->n_runs; i++)
        json_array_append_new(list,
                              json_pack("[I, I]", (json_int_t)f->runs[i].block,
                                        (json_int_t)(f->runs[i].block + f->runs[i].count - 1)));
    return list;
}

/* Files can be compared whatever has become of their contents, so only the names are lost. */
static int if_canceled(int err)
{
    return err == PFS_ECANCELED ? err : 0;
}

/* Name the table of a file of Postgres as the second point does, or else as the first. */
static int set_table(struct diffing *d, const struct pfs_diff_file *f, json_t *j)
{
    struct pfs_pg_relation relation = {0};
    int err = 0;

    if (!S_ISREG(f->mode))
        return 0;
    if (d->clusters[1] && f->kind != PFS_DIFF_REMOVED)
        err = pfs_pg_state_files_name(d->clusters[1], f->path, &relation);
    if (d->clusters[0] && f->kind != PFS_DIFF_ADDED && !err && !relation.oid)
        err = pfs_pg_state_files_name(d->clusters[0], f->from ? f->from : f->path, &relation);
    if (relation.oid) {
        pfs_json_set_table(j, &relation);
        pfs_json_set_text(j, "part", pfs_relation_part(&relation));
    }
    return if_canceled(err);
}

static int on_file(void *ctx, const struct pfs_diff_file *f)
{
    struct diffing *d = ctx;
    json_t *j;
    int err = pfs_canceled();

    if (err)
        return err;
    if (!f->again) {
        d->n_files++;
        d->n_pages += f->pages;
    }
    if (!d->files)
        return 0;
    j = json_object();
    set_paths(j, f);
    if ((err = set_table(d, f, j))) {
        json_decref(j);
        return err;
    }
    pfs_json_set_text(j, "kind", pfs_diff_kind_name(f->kind));
    pfs_json_set_text(j, "type", type_of(f->mode));
    pfs_json_set_uint(j, "size_a", f->size_a);
    pfs_json_set_uint(j, "size_b", f->size_b);
    pfs_json_set_uint(j, "pages_changed", f->pages);
    if (f->only_time)
        pfs_json_set_bool(j, "only_time", true);
    if (d->want_pages) {
        json_object_set_new(j, "pages", runs_json(f));
        pfs_json_set_uint(j, "cut_offset", f->cut_offset);
    }
    return d->files->add(d->files->ctx, j);
}

static void set_place(struct pfs_volume *vol, json_t *answer, const char *key,
                      const struct pfs_point *point, struct pfs_store *view, bool want_pages)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    json_t *j = json_object();
    struct pfs_time_mark mark;

    pfs_json_set_branch(j, "branch", c, point->branch);
    pfs_json_set_lsn(j, "lsn", pfs_store_head(view));
    if (want_pages && pfs_marks_at_lsn(view, pfs_store_head(view), &mark) == 0)
        pfs_json_set_uint(j, "mark_ns", mark.time_ns);
    if (want_pages)
        pfs_json_set_uint(answer, "page_size", pfs_store_page_size(view));
    json_object_set_new(answer, key, j);
    pfs_volume_catalog_put(vol, c);
}

/* Find a point's clusters, and say if their files may lack changes. */
static int open_clusters(struct pfs_volume *vol, const struct pfs_point *point,
                         const struct pfs_store *view, json_t *place,
                         struct pfs_pg_state_files **out)
{
    const pfs_lsn lsn = pfs_store_head(view);
    bool lags = false;
    int err = pfs_pg_state_files_create(&(struct pfs_history){vol, point->branch, lsn, lsn}, out);

    if (!err)
        err = pfs_pg_state_files_lag(*out, &lags);
    if (lags)
        pfs_json_set_bool(place, "unwritten", true);
    return if_canceled(err);
}

static int diff_views(struct pfs_store *a, struct pfs_store *b, pfs_lsn common, struct diffing d,
                      json_t *answer)
{
    json_t *stat;
    int err = d.files ? d.files->begin(d.files->ctx, answer, "files") : 0;

    if (!err)
        err = pfs_tree_diff(a, b, common, on_file, &d);
    stat = json_object();
    pfs_json_set_uint(stat, "files", d.n_files);
    pfs_json_set_uint(stat, "pages", d.n_pages);
    pfs_json_set_uint(stat, "bytes", d.n_pages * pfs_store_page_size(a));
    json_object_set_new(answer, "stat", stat);
    return err;
}

static pfs_lsn common_lsn(struct pfs_volume *vol, const struct pfs_point points[2],
                          struct pfs_store *const views[2])
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const pfs_lsn common = pfs_catalog_common(c, points[0].branch, pfs_store_head(views[0]),
                                              points[1].branch, pfs_store_head(views[1]));

    pfs_volume_catalog_put(vol, c);
    return common;
}

static int diff(struct pfs_node *node, const json_t *request, json_t *answer,
                const struct pfs_api_list *files)
{
    struct pfs_volume *vol = node->volume;
    static const char *const keys[2] = {"a", "b"};
    struct pfs_store *views[2] = {NULL, NULL};
    struct pfs_point points[2];
    struct diffing d = {.files = pfs_json_bool(request, "stat") ? NULL : files,
                        .want_pages = pfs_json_bool(request, "pages")};
    int err = 0;

    for (int i = 0; i < 2 && !err; i++) {
        err = pfs_arg_point(vol, request, keys[i], &points[i]);
        if (!err)
            err = pfs_volume_at(vol, points[i].branch, points[i].lsn, &views[i]);
        if (err)
            break;
        set_place(vol, answer, keys[i], &points[i], views[i], d.want_pages);
        if (pfs_json_bool(request, "tables"))
            err = open_clusters(vol, &points[i], views[i], json_object_get(answer, keys[i]),
                                &d.clusters[i]);
    }
    if (!err)
        err = diff_views(views[0], views[1], common_lsn(vol, points, views), d, answer);
    for (int i = 0; i < 2; i++) {
        pfs_pg_state_files_destroy(d.clusters[i]);
        if (views[i])
            pfs_volume_put(vol, views[i]);
    }
    return err;
}

/* --- sizes ------------------------------------------------------------------------------------ */

/* The record of a branch that is archived, or else of the archived one that has written its head;
 * or NULL. */
static const struct pfs_archive_record *archive_of(struct pfs_volume *vol,
                                                   const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    pfs_lsn lsn = ref ? ref->fork : 0;

    if (ref && !ref->made && !pfs_branch_archive_record(vol, ref))
        ref = pfs_catalog_branch(c, pfs_catalog_origin(c, ref->parent, &lsn));
    return pfs_branch_archive_record(vol, ref);
}

/* A branch that was never opened has nothing of its own. If its parent is archived, it gets the
 * size of the parent's files, since only fetching the parent would tell the size at the fork. */
static struct pfs_sizes recorded_sizes(const struct pfs_branch_ref *ref,
                                       const struct pfs_archive_record *record)
{
    return (struct pfs_sizes){.files = record->files,
                              .logical_bytes = record->logical_bytes,
                              .unique_bytes = ref->made ? record->unique_bytes : 0,
                              .history_bytes = ref->made ? record->history_bytes : 0};
}

static int add_sizes(struct pfs_volume *vol, const struct pfs_catalog *c,
                     const struct pfs_branch_ref *ref, json_t *list)
{
    const struct pfs_archive_record *record = archive_of(vol, c, ref->id);
    struct pfs_sizes sizes;
    json_t *j;
    int err = pfs_canceled();

    if (record)
        sizes = recorded_sizes(ref, record);
    else if (!err)
        err = pfs_branch_sizes(vol, ref, &sizes);
    if (err)
        return err;
    j = json_object();
    pfs_json_set_branch(j, "name", c, ref->id);
    pfs_json_set_uint(j, "id", ref->id);
    pfs_json_set_uint(j, "files", sizes.files);
    pfs_json_set_uint(j, "logical_bytes", sizes.logical_bytes);
    pfs_json_set_uint(j, "unique_bytes", sizes.unique_bytes);
    pfs_json_set_uint(j, "history_bytes", sizes.history_bytes);
    pfs_json_set_uint(j, "journal_bytes", sizes.journal_bytes);
    json_array_append_new(list, j);
    return 0;
}

static int sizes_of(struct pfs_volume *vol, const char *name, json_t **out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    int err = 0;

    *out = json_array();
    if (name) {
        err = pfs_catalog_get_branch(c, name, &ref);
        if (!err)
            err = add_sizes(vol, c, ref, *out);
    }
    for (unsigned i = 0; i < c->n_branches && !name && !err; i++)
        err = pfs_volume_unless_deleted(vol, c->branches[i].id,
                                        add_sizes(vol, c, &c->branches[i], *out));
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int sizes(struct pfs_node *node, const json_t *request, json_t *answer)
{
    json_t *list;
    const int err = sizes_of(node->volume, pfs_arg_text(request, "branch"), &list);

    json_object_set_new(answer, "branches", list);
    return err;
}

/* --- tree ------------------------------------------------------------------------------------- */

/* Add the time of a state, if it is known. */
static void set_time(struct pfs_volume *vol, const struct pfs_catalog *c, json_t *j,
                     const char *key, uint32_t branch, pfs_lsn lsn)
{
    struct pfs_time_mark mark;
    struct pfs_store *view;

    if (archive_of(vol, c, branch) || pfs_volume_at(vol, branch, PFS_LSN_MAX, &view))
        return;
    if (pfs_marks_corrected_at_lsn(view, lsn, &mark) == 0)
        pfs_json_set_uint(j, key, mark.time_ns);
    pfs_volume_put(vol, view);
}

static void set_times(struct pfs_volume *vol, json_t *answer)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    json_t *j;

    for (size_t i = 0; (j = json_array_get(json_object_get(answer, "branches"), i)); i++) {
        const struct pfs_branch_ref *ref =
            pfs_catalog_branch(c, (uint32_t)json_integer_value(json_object_get(j, "id")));

        if (ref && ref->parent)
            set_time(vol, c, j, "fork_ns", ref->id, ref->fork);
    }
    for (size_t i = 0; (j = json_array_get(json_object_get(answer, "snapshots"), i)); i++) {
        const char *name = json_string_value(json_object_get(j, "name"));
        const struct pfs_snapshot_ref *ref = name ? pfs_catalog_find_snapshot(c, name) : NULL;

        if (ref)
            set_time(vol, c, j, "time_ns", ref->branch, ref->lsn);
    }
    pfs_volume_catalog_put(vol, c);
}

static int tree(struct pfs_node *node, const json_t *request, json_t *answer)
{
    json_t *list;
    int err;

    if ((err = pfs_operation_find("branch.list")->run(node, request, answer)) ||
        (err = pfs_operation_find("snapshot.list")->run(node, request, answer)))
        return err;
    set_times(node->volume, answer);
    err = sizes_of(node->volume, NULL, &list);
    json_object_set_new(answer, "sizes", list);
    return err;
}

/* clang-format off */
const struct pfs_operation pfs_inspect_operations[] = {
    {"diff", .stream = diff, .reads = true, .place = PFS_AT_READER,
     .fields = {{"a", PFS_FIELD_POINT, "the first point"},
                {"b", PFS_FIELD_POINT, "the second point"},
                {"pages", PFS_FIELD_BOOL}, {"stat", PFS_FIELD_BOOL},
                {"tables", PFS_FIELD_BOOL}},
     .role = PFS_MAY_READ,
     .token = {PFS_TOKEN_HISTORY, "list the files that differ between two points"}},
    {"sizes", sizes, .reads = true,
     .summary = "show how much space each branch and its history take",
     .fields = {{"branch", PFS_FIELD_TEXT, "only this branch"}},
     .role = PFS_MAY_READ, .token = {PFS_TOKEN_LIST, .branch = "branch"}},
    {"pg.du", pfs_op_pg_du, .reads = true,
     .fields = {{"branch", PFS_FIELD_TEXT, "the branch's name"},
                {"since", PFS_FIELD_POINT, "the point from which writes count"},
                {"limit", PFS_FIELD_COUNT, "the number of rows"}},
     .role = PFS_MAY_READ,
     .token = {PFS_TOKEN_HISTORY, "show which tables take the most space", .whole = true}},
    {"tree", tree, .reads = true, .role = PFS_MAY_READ, .grant = {PFS_GRANT_LIST},
     .token = {PFS_TOKEN_LIST, "list branches and snapshots, with their times and sizes"}},
    {0},
};
