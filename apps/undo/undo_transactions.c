/* Looks up the transactions to undo in the WAL, and selects transactions by what they did. */
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/cancel.h"
#include "base/json.h"
#include "fs/api/control_socket.h"
#include "fs/client/client.h"

static int find_database(struct pfs_undo_job *job)
{
    const json_t *files = json_object_get(job->transaction, "files");

    job->database = (uint32_t)pfs_json_uint(job->transaction, "database_oid");
    for (size_t i = 0; i < json_array_size(files); i++) {
        const json_t *file = json_array_get(files, i);
        const uint32_t database = (uint32_t)pfs_json_uint(file, "database");

        if (!database || json_array_size(json_object_get(file, "blocks")) == 0)
            continue;
        if (job->database && job->database != database)
            return pfs_fail(PFS_EINVAL, "the transactions ran in several databases; take them back "
                                        "separately, or choose one with --database");
        job->database = database;
    }
    job->files = json_dumps(files, JSON_COMPACT);
    return job->files ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int read_xids(struct pfs_undo_job *job, const json_t *asked)
{
    const json_t *others = json_object_get(job->transaction, "others");
    const uint64_t xid = pfs_json_uint(job->transaction, "xid");
    struct pfs_xid_set *const sets[] = {&job->own, &job->window, &job->writers};
    int err = others ? pfs_xid_set_add_json(&job->xids, asked, xid)
                     : pfs_xid_set_add(&job->xids, xid, xid);

    for (unsigned i = 0; i < 3 && !err; i++)
        if (!(err = pfs_xid_set_add(sets[i], xid, xid)))
            err = pfs_xid_set_add_json(sets[i], json_object_get(job->transaction, "subxids"), xid);
    if (!err && others)
        err = pfs_xid_set_add_json(&job->window, json_object_get(others, "subxids"), xid);
    pfs_json_set_uint(job->result, "xid", xid);
    return err;
}

int pfs_undo_find_transactions(struct pfs_undo_job *job)
{
    const struct pfs_pg_undo *u = job->u;
    const bool several = pfs_xid_set_count(&u->xids) > 1;
    json_t *asked =
        several ? pfs_xid_set_text(&u->xids) : json_integer((json_int_t)u->xids.runs[0].first);
    json_t *request =
        pfs_undo_request(job, several ? "pg.transactions" : "pg.transaction", "branch");
    int err = 0;

    json_object_set_new(request, several ? "xids" : "xid", asked);
    if (json_string_length(asked) > PFS_CONTROL_LINE_MAX - 2 * PATH_MAX)
        err = pfs_fail(PFS_EINVAL, "there are too many transactions for one run; split them with "
                                   "--since and --until, and begin with the newest");
    if (!err && !(err = pfs_client_ask_new(u->volume, json_incref(request), &job->transaction)))
        err = read_xids(job, asked);
    json_decref(request);
    return err ? err : find_database(job);
}

/* --- choosing transactions by what they did --------------------------------------------------- */

static bool drops_file(const struct pfs_undo_job *job, const json_t *commits, uint64_t number)
{
    const json_t *file;

    for (size_t i = 0; (file = json_array_get(json_object_get(commits, "files"), i)); i++)
        if (pfs_json_uint(file, "database") == job->database &&
            pfs_json_uint(file, "number") == number && pfs_json_bool(file, "dropped"))
            return true;
    return false;
}

/* leaf: OID:RELFILENODE. Only the writes in that file can be read. */
static int search_leaf(struct pfs_undo_job *job, const char *leaf, const char *table,
                       const char *condition, struct pfs_xid_set *out)
{
    char *colon;
    const uint32_t oid = (uint32_t)strtoul(leaf, &colon, 10);
    const uint64_t file = strtoull(colon + 1, NULL, 10);

    if (drops_file(job, job->transaction, file) ||
        drops_file(job, json_object_get(job->transaction, "others"), file))
        return pfs_fail(PFS_ENOTSUP,
                        "%s was rewritten, truncated or dropped in that time; choose the times "
                        "after and before that separately, with --since and --until",
                        table);
    return pfs_undo_replay_writers(job, oid, condition, out);
}

static int find_writers(struct pfs_undo_job *job, const char *table, const char *condition,
                        struct pfs_xid_set *out)
{
    static const char leaves_query[] =
        "select string_agg(oid || ':' || relfilenode, ' '), bool_or(relispartition) and "
        "exists (select from jsonb_path_query($2, 'strict $.** ? (@.inserted > 0)') f "
        "  where f->>'number' = pg_relation_filenode('pg_inherits')::text and f->>'database' = "
        "  (select oid::text from pg_database where datname = current_database())) from pg_class "
        "where relkind = 'r' and oid >= 16384 and "
        "exists (select from pg_temp.undo_is_named(oid, encode(convert_to($1, 'UTF8'), 'hex')))";
    struct pfs_pg_side *before = &job->sides[PFS_UNDO_BEFORE];
    const char *point = pfs_json_string(job->transaction, "before");
    char *writes = json_dumps(job->transaction, JSON_COMPACT), *leaves, *rest;
    int err = writes ? pfs_pg_sides_start(job->u->volume, &point, 1, &job->u->pg, before)
                     : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err)
        err = pfs_undo_load_survey(job, before);
    if (!err)
        err = pfs_pg_sql_run(before->sql, "set client_encoding = 'UTF8'", 0, NULL);
    if (!err)
        err = pfs_pg_sql_run(before->sql, leaves_query, 2, PFS_ARGS(table, writes));
    free(writes);
    if (err)
        return err;
    if (*pfs_pg_sql_value(before->sql, 0, 1) == 't')
        return pfs_fail(PFS_ENOTSUP,
                        "a partition of %s may have been created or attached in that time; choose "
                        "the times after and before that separately, with --since and --until",
                        table);
    if (!pfs_pg_sql_nullable(before->sql, 0, 0))
        return pfs_fail(PFS_ENOENT, "there was no table %s before these transactions", table);
    if (!(rest = leaves = strdup(pfs_pg_sql_value(before->sql, 0, 0))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (const char *leaf; !err && (leaf = strsep(&rest, " "));)
        err = search_leaf(job, leaf, table, condition, out);
    free(leaves);
    pfs_xid_set_sort(out);
    return err;
}

/* Add the transaction of which this is a part. `seen` gets all its parts. */
static int add_whole(struct pfs_undo_job *job, uint64_t xid, struct pfs_xid_set *seen,
                     struct pfs_xid_set *out)
{
    json_t *request, *reply = NULL;
    int err;

    if (pfs_xid_set_has(&job->xids, (uint32_t)xid))
        return pfs_xid_set_add(out, xid, xid);
    if (pfs_xid_set_has(seen, (uint32_t)xid))
        return 0;
    request = pfs_undo_request(job, "pg.transaction", "branch");
    pfs_json_set_uint(request, "xid", xid);
    err = pfs_client_ask_new(job->u->volume, request, &reply);
    if (!err)
        err = pfs_undo_add_xid(job, out, pfs_json_uint(reply, "xid"));
    if (!err)
        err = pfs_xid_set_add_json(seen, json_object_get(reply, "subxids"), xid);
    pfs_xid_set_sort(seen);
    json_decref(reply);
    return err ? err : pfs_canceled();
}

int pfs_pg_undo_choose(const struct pfs_pg_undo *u, const char *table, const char *condition,
                       struct pfs_xid_set *out)
{
    struct pfs_undo_job job = {.u = u, .result = json_object()};
    struct pfs_xid_set writers = {0}, seen = {0};
    int err;

    pfs_progress_show(u->progress, "finding the transactions");
    err = pfs_undo_find_transactions(&job);
    if (!err)
        err = find_writers(&job, table, condition, &writers);
    for (size_t i = 0; i < writers.n; i++)
        for (uint64_t xid = writers.runs[i].first; xid <= writers.runs[i].last && !err; xid++)
            err = add_whole(&job, xid, &seen, out);
    pfs_xid_set_sort(out);
    pfs_xid_set_release(&writers);
    pfs_xid_set_release(&seen);
    pfs_undo_release(&job);
    err = pfs_pg_sides_end(job.sides, PFS_UNDO_SIDES, err);
    pfs_progress_clear(u->progress);
    json_decref(job.transaction);
    json_decref(job.result);
    return err;
}
