#include "fs/api/operations/op_pg_du.h"

#include "base/bytes.h"
#include "base/path.h"
#include "fs/api/operation.h"
#include "fs/api/relation_json.h"
#include "fs/postgres/pg_usage.h"
#include "fs/store/marks/marks.h"

#define DEFAULT_LIMIT 1000
#define DEPTH_MAX     256 /* of a data directory */

static void set_usage(json_t *j, const struct pfs_space_used *usage)
{
    pfs_json_set_uint(j, "size_bytes", usage->size_bytes);
    pfs_json_set_uint(j, "history_bytes", usage->history_bytes);
    pfs_json_set_uint(j, "writes", usage->writes);
}

static struct pfs_path path_of(const struct pfs_file_usages *files, uint64_t ino)
{
    const struct pfs_file_usage *dir = pfs_file_usages_find(files, ino);
    struct pfs_path path = {""};

    for (int i = 0; dir && i < DEPTH_MAX; i++) {
        path = pfs_path("/%s%s", dir->name, path.s);
        dir = pfs_file_usages_find(files, dir->parent);
    }
    return *path.s ? path : pfs_path("/");
}

static json_t *row_json(const struct pfs_pg_usage *all, const struct pfs_pg_usage_row *row)
{
    static const char *const kinds[] = {"table", "file", "catalogs", "wal", "other"};
    const struct pfs_pg_relation *relation = &row->relation;
    json_t *j = json_object();

    pfs_json_set_text(j, "kind", kinds[row->kind]);
    if (row->cluster)
        pfs_json_set_text(j, "cluster", path_of(&all->files, row->cluster).s);
    if (relation->database_oid)
        pfs_json_set_uint(j, "database_oid", relation->database_oid);
    if (*relation->database)
        pfs_json_set_text(j, "database", relation->database);
    if (row->kind == PFS_PG_USAGE_TABLE) {
        pfs_json_set_table(j, relation);
        pfs_json_set_bool(j, "dropped", relation->is_table_gone);
    } else if (row->kind == PFS_PG_USAGE_FILE) {
        pfs_json_set_uint(j, "number", row->number);
    }
    set_usage(j, &row->usage);
    return j;
}

static void set_rows(const struct pfs_pg_usage *all, uint64_t limit, json_t *answer)
{
    json_t *rows = json_array(), *sum = json_object();
    struct pfs_space_used total = {0};

    for (size_t i = 0; i < all->n_rows; i++) {
        pfs_pg_usage_add(&total, &all->rows[i].usage);
        if (!limit || i < limit)
            json_array_append_new(rows, row_json(all, &all->rows[i]));
    }
    pfs_json_set_uint(answer, "omitted", all->n_rows - json_array_size(rows));
    json_object_set_new(answer, "rows", rows);
    set_usage(sum, &total);
    json_object_set_new(answer, "total", sum);
}

/* Find the branch, and the part of its history that counts: its own, or from `since` on. */
static int find_range(struct pfs_volume *vol, const json_t *request, json_t *answer,
                      struct pfs_history *h, struct pfs_usage_range *range)
{
    const char *name = pfs_arg_text(request, "branch");
    const struct pfs_branch_ref *ref = NULL;
    const struct pfs_catalog *c;
    struct pfs_point since;
    int err = pfs_arg_point(vol, request, "since", &since);

    if (err)
        return err;
    c = pfs_volume_catalog(vol);
    if (name)
        err = pfs_catalog_get_branch(c, name, &ref);
    else if (!(ref = pfs_catalog_branch(c, since.branch)))
        err = pfs_fail(PFS_ENOENT, "the branch has been deleted");
    if (ref && !err) {
        h->branch = ref->id;
        range->fork = range->since = ref->fork;
        pfs_json_set_branch(answer, "branch", c, ref->id);
        if (pfs_arg_given(request, "since")) {
            range->since = since.lsn;
            if (pfs_catalog_common(c, since.branch, since.lsn, ref->id, PFS_LSN_MAX) != since.lsn)
                err = pfs_fail(PFS_EINVAL, "'%s' is not in the history of branch '%s'",
                               pfs_arg_text(request, "since"), ref->name);
        }
    }
    pfs_volume_catalog_put(vol, c);
    if (err || (err = pfs_volume_horizon(vol, h->branch, &h->first)))
        return err;
    h->first = pfs_max64(h->first, PFS_LSN_FIRST);
    if (pfs_arg_given(request, "since") && range->since < h->first)
        return pfs_fail(PFS_ERANGE, "the history since '%s' is no longer kept; omit --since",
                        pfs_arg_text(request, "since"));
    range->first = pfs_max64(h->first, pfs_min64(range->fork, range->since));
    range->since = pfs_max64(range->since, range->first);
    return 0;
}

int pfs_op_pg_du(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_history h = {.volume = node->volume};
    struct pfs_usage_range range = {0};
    struct pfs_pg_usage usage;
    struct pfs_time_mark mark;
    struct pfs_store *view;
    uint64_t limit = DEFAULT_LIMIT;
    int err;

    if ((err = find_range(h.volume, request, answer, &h, &range)) ||
        (err = pfs_volume_at(h.volume, h.branch, PFS_LSN_MAX, &view)))
        return err;
    h.last = pfs_store_head(view);
    h.first = pfs_min64(h.first, h.last);
    range.since = pfs_min64(range.since, h.last);
    pfs_json_set_lsn(answer, "since", range.since);
    if (pfs_marks_corrected_at_lsn(view, range.since, &mark) == 0)
        pfs_json_set_uint(answer, "since_ns", mark.time_ns);
    (void)pfs_arg_uint(request, "limit", &limit);
    err = pfs_pg_usage_measure(&h, view, &range, &usage);
    if (!err)
        set_rows(&usage, limit, answer);
    pfs_pg_usage_release(&usage);
    pfs_volume_put(h.volume, view);
    return err ? pfs_context(err, "branch '%s'", pfs_json_string(answer, "branch")) : 0;
}
