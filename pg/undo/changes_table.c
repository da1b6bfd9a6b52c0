/* A comparison of two sides pairs rows by their keys. But a mistake may have removed a row and put
 * another in its place, as fixtures do. Later work on that one doesn't concern the first. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "fs/client/client.h"
#include "pg/undo/undo_stages.h"

int pfs_undo_read_window(const struct pfs_undo_job *job, const char *point,
                         struct pfs_row_versions *v)
{
    json_t *request = pfs_undo_request(job, "pg.writes", "branch");
    int err;

    pfs_json_set_text(request, "branch",
                      point ? point : pfs_json_string(job->transaction, "after"));
    json_object_set_new(request, "xids",
                        json_pack("[[I, I]]", (json_int_t)job->window.runs[0].first,
                                  (json_int_t)job->window.runs[job->window.n - 1].last));
    err = pfs_row_versions_read(v, request);
    json_decref(request);
    return err;
}

/* What the mistakes did to a table's file; or NULL. */
static const json_t *find_file(const struct pfs_undo_job *job, const struct pfs_pg_table *t)
{
    const json_t *files = json_object_get(job->transaction, "files"), *file;
    const char *slash = strrchr(t->file, '/');

    for (size_t i = 0; slash && (file = json_array_get(files, i)); i++)
        if (pfs_json_uint(file, "database") == job->database &&
            pfs_json_uint(file, "number") == strtoull(slash + 1, NULL, 10))
            return file;
    return NULL;
}

/* Returns 1 if so. A rewrite gives a table a new file, too, but keeps its rows. */
static int was_truncated(struct pfs_undo_job *job, uint32_t oid)
{
    const json_t *commits, *commit, *ddl;

    if (!job->truncations) {
        json_t *request = pfs_undo_request(job, "pg.log", "until");
        int err;

        pfs_json_set_text(request, "since", pfs_json_string(job->transaction, "before"));
        pfs_json_set_text(request, "until", pfs_json_string(job->transaction, "after"));
        pfs_json_set_text(request, "kinds", "truncate");
        if ((err = pfs_client_ask_new(job->sides[0].branch.volume, request, &job->truncations)))
            return err;
    }
    commits = json_object_get(job->truncations, "transactions");
    for (size_t i = 0; (commit = json_array_get(commits, i)); i++)
        for (size_t k = 0; (ddl = json_array_get(json_object_get(commit, "ddl"), k)); k++)
            if (pfs_json_uint(ddl, "oid") == oid &&
                pfs_json_uint(ddl, "database_oid") == job->database &&
                strcmp(pfs_json_string(ddl, "kind"), "truncate") == 0)
                return 1;
    return 0;
}

/* Rows can't be followed through a rewrite, by the mistakes or by their reversal. The WAL has the
 * rewritten rows as inserts, so those in the new file prove nothing. */
static int put_untraced(struct pfs_undo_job *job, const struct pfs_pg_table *before)
{
    struct pfs_pg_table after = {0};
    const int err = pfs_pg_table_load(job->sides[PFS_UNDO_AFTER].sql, before->oid, &after);
    const json_t *old = find_file(job, before);
    const json_t *new =
        err || strcmp(before->file, after.file) == 0 ? NULL : find_file(job, &after);
    const uint64_t deleted = pfs_json_uint(old, "deleted") + pfs_json_uint(new, "deleted");

    if (deleted && (pfs_json_uint(old, "inserted") || pfs_json_uint(new, "inserted")))
        fprintf(job->script, "CALL pg_temp.undo_untraced_deletes(%" PRIu64 ");\n", deleted);
    pfs_pg_table_release(&after);
    return err;
}

static int mark_inserts(struct pfs_undo_job *job, uint32_t oid, struct pfs_row_versions *marks)
{
    int err;

    marks->base = &job->sides[PFS_UNDO_BEFORE];
    marks->only_marks_new = true;
    err = pfs_row_versions_watch(marks, marks->base->sql, oid, NULL);
    return err ? err : pfs_undo_read_window(job, NULL, marks);
}

int pfs_undo_identify(struct pfs_undo_job *job, const struct pfs_pg_table *const tables[2],
                      struct pfs_row_versions *marks, enum pfs_undo_identity *out)
{
    const json_t *file = find_file(job, tables[0]);

    *out = PFS_UNDO_SAME_ROWS;
    if (!tables[1] || !tables[0]->has_key || (job->u->merge && !job->u->renumber))
        return 0;
    if (tables[0]->oid != tables[1]->oid || strcmp(tables[0]->file, tables[1]->file) != 0) {
        const int emptied =
            tables[0]->oid != tables[1]->oid ? 1 : was_truncated(job, tables[0]->oid);

        if (emptied <= 0)
            return emptied ? emptied : put_untraced(job, tables[0]);
        *out = PFS_UNDO_OTHER_ROWS;
    } else if (pfs_json_uint(file, "inserted") && pfs_json_uint(file, "deleted")) {
        const bool changes_rows = pfs_json_uint(file, "updated") || job->migration;

        *out = changes_rows ? PFS_UNDO_MARKED_ROWS : PFS_UNDO_OTHER_ROWS;
    }
    return *out == PFS_UNDO_MARKED_ROWS ? mark_inserts(job, tables[0]->oid, marks) : 0;
}
