/* Finds out which parent rows of the restored rows were deleted or had their key changed since the
 * first mistake (transaction to undo).
 *
 * The parent rows are tracked through the WAL, starting from a *base* server: first the side
 * (temporary server) before the mistakes, then the side after them, and then a new side after each
 * commit that gave a parent table a new file. The last base keeps running, so that the real run on
 * the branch's server can read further WAL once it has locked the parents. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/undo/lost_keys.h"
#include "apps/undo/undo_stages.h"
#include "base/embed.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "pg/history/open_xacts.h"

PFS_EMBED(source_watched_sql, "apps/undo/source_watched.sql");

/* The keys, in each partition, that the columns in job->restored refer to. */
static const char declared_query[] =
    "select distinct leaf, (select jsonb_agg(l.attnum order by array_position(confkey, a.attnum)) "
    "  from pg_attribute a join pg_attribute l using (attname) "
    "  where a.attrelid = confrelid and a.attnum = any (confkey) and l.attrelid = leaf) "
    "from pg_constraint c, "
    "  unnest(confrelid || array(select relid::oid from pg_partition_tree(confrelid))) leaf "
    "where contype = 'f' and ($1::jsonb -> conrelid::text) ?| conkey::text[]";

/* The primary keys of the tables in job->changes that have updates; see undo_trust_rows(). */
static const char updated_query[] =
    "select conrelid, to_jsonb(array(select unnest(conkey) order by 1)) from pg_constraint "
    "where contype = 'p' and $1::jsonb -> conrelid::text ->> 'updated' <> '0'";

/* The keys that a column may refer to without a foreign key, in the given files and tables. */
static const char undeclared_query[] =
    "select c.oid, jsonb_build_array(indkey[0]) from pg_index join pg_class c on c.oid = indrelid "
    "where indisunique and indnkeyatts = 1 and indkey[0] > 0 and indpred is null and c.oid >= "
    "16384 "
    "and ((indisprimary or $1::jsonb ? ('parent ' || c.oid)) and "
    " $1::jsonb ?| array['file ' || relfilenode, 'table ' || c.oid] or "
    " $1::jsonb ?& array['shrunk ' || relfilenode, 'parent ' || c.oid])";

struct pfs_undo_parents {
    struct pfs_undo_job *job;
    struct pfs_lost_keys lost;
    json_t *declared;      /* those of lost.tables that foreign keys refer to */
    json_t *log;           /* the reply to pg.log for later truncations and rewrites */
    struct pfs_path since; /* the position of the base's commit in the WAL */
};

static bool takes_back_part(const struct pfs_undo_job *job)
{
    return job->u->tables[0] || job->u->where;
}

/* plan_identity.sql explains the kinds. The script itself judges the rows that it writes. */
static const char *classify(void *ctx, uint32_t xid, bool gives)
{
    const struct pfs_undo_job *job = ctx;

    if (pfs_xid_set_has(&job->later.neutral, xid))
        return gives ? "back" : "mistake";
    if (gives || pfs_xid_set_has(&job->later.forgotten, xid))
        return NULL;
    if (pfs_xid_set_has(&job->own, xid))
        return takes_back_part(job) ? "mistake" : NULL;
    return pfs_xid_set_has(&job->window, xid) ? "between" : "later";
}

static int ask(const struct pfs_undo_parents *p, json_t *request, json_t **reply)
{
    return pfs_client_ask_new(p->job->sides[0].branch.volume, request, reply);
}

static const json_t *item(const json_t *reply, const char *list, size_t i)
{
    return json_array_get(json_object_get(reply, list), i);
}

/* The OID of the table to which an entry of a commit's DDL gives a new file in this way; or "". */
static struct pfs_path refiled(const struct pfs_undo_parents *p, const json_t *ddl,
                               const char *kinds)
{
    if (pfs_json_uint(ddl, "database_oid") != p->job->database ||
        !strstr(kinds, pfs_json_string(ddl, "kind")))
        return (struct pfs_path){""};
    return pfs_path("%" PRIu64, pfs_json_uint(ddl, "oid"));
}

/* --- choosing the keys ------------------------------------------------------------------------ */

static int add_keys(struct pfs_undo_parents *p, unsigned side, const char *query, const json_t *arg)
{
    struct pfs_pg_session *sql = p->job->sides[side].sql;
    char *text = json_dumps(arg, JSON_COMPACT);
    const int err = text ? pfs_pg_sql_run(sql, query, 1, PFS_ARGS(text))
                         : pfs_fail(PFS_ENOMEM, "out of memory");

    for (int i = 0; !err && i < pfs_pg_sql_rows(sql); i++)
        pfs_lost_keys_add(&p->lost, pfs_pg_sql_value(sql, i, 0), pfs_pg_sql_value(sql, i, 1));
    free(text);
    return err;
}

static int add_declared(struct pfs_undo_parents *p)
{
    int err = add_keys(p, PFS_UNDO_BEFORE, declared_query, p->job->restored);

    if (!err)
        err = add_keys(p, PFS_UNDO_NOW, declared_query, p->job->restored);
    if (!err && p->job->live.is_logical && p->job->u->keep)
        err = add_keys(p, PFS_UNDO_NOW, updated_query, p->job->changes);
    for (const struct pfs_undo_step *s = NULL; (s = pfs_undo_step(p->job, "returning", s));)
        pfs_lost_keys_add(&p->lost, pfs_path("%u", s->oid).s, s->pages);
    p->declared = json_copy(p->lost.tables);
    return err;
}

/* Add the files in which the counts of writes allow that a key was used again, or was lost. */
static void list_files(const json_t *files, bool any_table, json_t *names)
{
    const json_t *file;

    for (size_t i = 0; (file = json_array_get(files, i)); i++) {
        const uint64_t number = pfs_json_uint(file, "number");
        const bool deletes = pfs_json_uint(file, "deleted"), moves = pfs_json_uint(file, "moved");

        if (any_table && (moves || (deletes && pfs_json_uint(file, "inserted"))))
            pfs_json_set_bool(names, pfs_path("file %" PRIu64, number).s, true);
        if (moves || deletes)
            pfs_json_set_bool(names, pfs_path("shrunk %" PRIu64, number).s, true);
    }
}

static int list_churned(struct pfs_undo_parents *p, json_t *names)
{
    const json_t *files;
    const int err = pfs_undo_later_files(p->job, &files);

    list_files(files, true, names);
    if (takes_back_part(p->job))
        list_files(json_object_get(p->job->transaction, "files"), false, names);
    for (const struct pfs_undo_step *s = NULL; (s = pfs_undo_step(p->job, "parent", s));)
        pfs_json_set_bool(names, pfs_path("parent %u", s->oid).s, true);
    return err;
}

static void list_truncated(const struct pfs_undo_parents *p, json_t *names)
{
    const json_t *commit, *ddl;

    for (size_t i = 0; (commit = item(p->log, "transactions", i)); i++)
        for (size_t k = 0; (ddl = item(commit, "ddl", k)); k++)
            if (!pfs_xid_set_has(&p->job->later.neutral, (uint32_t)pfs_json_uint(commit, "xid")))
                pfs_json_set_bool(names, pfs_path("table %s", refiled(p, ddl, "truncate").s).s,
                                  true);
}

/* Any table may be a parent. It gets no base after each truncation, but one comparison. */
static int add_undeclared(struct pfs_undo_parents *p)
{
    const struct pfs_undo_job *job = p->job;
    json_t *names = json_object(), *tables = p->lost.tables;
    int err = list_churned(p, names);

    list_truncated(p, names);
    if (!err)
        err = add_keys(p, PFS_UNDO_NOW, undeclared_query, names);
    for (void *i = json_object_iter(tables); i && !err; i = json_object_iter_next(tables, i)) {
        const char *oid = json_object_iter_key(i);

        if (json_object_get(names, pfs_path("table %s", oid).s) &&
            !json_object_get(p->declared, oid))
            err = pfs_lost_keys_compare(&p->lost, &job->sides[PFS_UNDO_AFTER],
                                        &job->sides[PFS_UNDO_NOW], oid, p->lost.near_xid, "later");
    }
    json_decref(names);
    return err;
}

/* --- following their rows --------------------------------------------------------------------- */

/* Read up to a point (NULL: the end) what these transactions wrote (NULL: all since the base). */
static int read_writes(struct pfs_undo_parents *p, const char *point,
                       const struct pfs_xid_set *xids)
{
    json_t *request = pfs_undo_request(p->job, "pg.writes", "branch");
    int err;

    if (point)
        pfs_json_set_text(request, "branch", point);
    if (xids)
        json_object_set_new(request, "xids", pfs_xid_set_text(xids));
    else
        pfs_json_set_text(request, "since_pg_lsn", p->since.s);
    err = pfs_row_versions_read(&p->lost.versions, request);
    json_decref(request);
    return err ? err : pfs_lost_keys_collect(&p->lost);
}

/* The base lacks what was written before its point, but committed after it. */
static int read_open_transactions(struct pfs_undo_parents *p, const char *point)
{
    struct pfs_xid_set open = {0};
    int err = pfs_undo_find_overlapping(p->job, p->lost.versions.base, &open);

    if (!err && open.n)
        err = read_writes(p, point, &open);
    pfs_xid_set_release(&open);
    return err;
}

/* Whether one batch may insert a parent, which other work can replace before the next. */
static bool restores_parents_in_batches(const struct pfs_undo_parents *p)
{
    const struct pfs_undo_job *job = p->job;

    if (job->resumed_rows)
        return true;
    for (void *i = json_object_iter(p->declared); i; i = json_object_iter_next(p->declared, i))
        if (job->u->batch_rows && json_object_get(job->restored, json_object_iter_key(i)))
            return true;
    return false;
}

/* Go on from the side after a commit. The rows that earlier undos insert are followed, too. */
static int rebase(struct pfs_undo_parents *p, struct pfs_pg_side *base, const json_t *commit)
{
    const struct pfs_xid_set *neutral = &p->job->later.neutral;
    int err = pfs_lost_keys_watch(&p->lost, base);

    p->lost.versions.follows_inserts = restores_parents_in_batches(p);
    p->since = pfs_path("%s", pfs_json_string(commit, "pg_lsn"));
    for (size_t i = 0; i < neutral->n && !err; i++)
        err = pfs_xid_set_add(&p->lost.versions.neutral, neutral->runs[i].first,
                              neutral->runs[i].last);
    return err ? err : read_open_transactions(p, pfs_json_string(commit, "after"));
}

/* Returns 1 if a query about a table has another answer on `to` than on the base, and has one. */
static int differs(struct pfs_undo_parents *p, const struct pfs_pg_side *to, const char *query,
                   const char *oid)
{
    struct pfs_pg_session *base = p->lost.versions.base->sql;
    int err;

    if ((err = pfs_pg_sql_run(base, query, 1, &oid)) ||
        (err = pfs_pg_sql_run(to->sql, query, 1, &oid)))
        return err;
    const char *answer = pfs_pg_sql_value(to->sql, 0, 0);

    return *answer && strcmp(answer, pfs_pg_sql_value(base, 0, 0)) != 0;
}

/* Compare the parents that have left the followed files, unless an undo brings their rows back. */
static int compare_unfollowed(struct pfs_undo_parents *p, unsigned side)
{
    static const char file_query[] =
        "select pg_relation_filepath(typrelid) from pg_type t where typrelid = $1 and not exists "
        "(select from pg_replication_origin o where o.xmin = t.xmin)";
    const struct pfs_pg_side *to = &p->job->sides[side];
    const bool in_window = side == PFS_UNDO_AFTER;
    int err = 0;

    for (void *i = json_object_iter(p->declared); i && !err;
         i = json_object_iter_next(p->declared, i)) {
        const char *oid = json_object_iter_key(i);

        if (in_window && (p->job->migration || json_object_get(p->job->restored, oid)))
            continue;
        if ((err = differs(p, to, file_query, oid)) > 0)
            err = pfs_lost_keys_compare(&p->lost, p->lost.versions.base, to, oid, p->lost.near_xid,
                                        in_window ? "mistake" : "later");
    }
    return err;
}

/* A parent may go before the last mistake ends: by other work, or by a part that isn't undone. */
static int read_window(struct pfs_undo_parents *p)
{
    struct pfs_undo_job *job = p->job;
    int err;

    if (pfs_xid_set_count(&job->window) == pfs_xid_set_count(&job->own) && !takes_back_part(job))
        return 0;
    if ((err = pfs_lost_keys_watch(&p->lost, &job->sides[PFS_UNDO_BEFORE])))
        return err;
    p->lost.versions.committed = &job->window;
    p->lost.versions.follows_inserts = true;
    if ((err = pfs_undo_read_window(job, NULL, &p->lost.versions)) ||
        (err = pfs_lost_keys_collect(&p->lost)))
        return err;
    return compare_unfollowed(p, PFS_UNDO_AFTER);
}

/* --- commits that give a parent a new file ---------------------------------------------------- */

static int start_side(const struct pfs_undo_job *job, const char *point, struct pfs_pg_side *side)
{
    const int err = pfs_pg_sides_start(job->sides[0].branch.volume, &point, 1, &job->u->pg, side);

    return err ? err : pfs_undo_load_survey(job, side);
}

/* Returns 1 if a transaction has deleted rows or changed unique values in files that it made. */
static int removes_from_new_files(const struct pfs_undo_parents *p, uint64_t xid)
{
    json_t *request = pfs_undo_request(p->job, "pg.transaction", "branch"), *reply = NULL;
    const json_t *file;
    int found;

    pfs_json_set_uint(request, "xid", xid);
    found = ask(p, request, &reply);
    for (size_t i = 0; !found && (file = item(reply, "files", i)); i++)
        found = pfs_json_bool(file, "created") &&
                (pfs_json_uint(file, "deleted") || pfs_json_uint(file, "moved"));
    json_decref(reply);
    return found;
}

/* Returns 1 unless it is certain that each row has kept its keys in the new file. */
static int may_lose_keys(struct pfs_undo_parents *p, uint64_t xid, const json_t *ddl,
                         const struct pfs_pg_side *after)
{
    static const char columns_query[] =
        "select array_agg(distinct attnum || ' ' || a.xmin::text) from pg_attribute a join "
        "pg_index "
        "on indrelid = attrelid and indisunique and attnum = any (indkey) where attrelid = $1";
    const struct pfs_path oid = refiled(p, ddl, "rewrite");
    const int altered = *oid.s ? differs(p, after, columns_query, oid.s) : 1;

    return altered ? altered : removes_from_new_files(p, xid);
}

static int cross(struct pfs_undo_parents *p, const json_t *commit)
{
    struct pfs_pg_side *bases = &p->job->sides[PFS_UNDO_BASES];
    const bool turn = p->lost.versions.base == &bases[0];
    const uint64_t xid = pfs_json_uint(commit, "xid");
    const char *point = pfs_json_string(commit, "after");
    struct pfs_pg_side before = {0}, *after = &bases[turn];
    const json_t *ddl;
    int err = 0;

    for (size_t i = 0; !err && (ddl = item(commit, "ddl", i)); i++) {
        const struct pfs_path oid = refiled(p, ddl, "truncate,rewrite");

        if (!json_object_get(p->declared, oid.s))
            continue;
        err = after->sql ? 0 : start_side(p->job, point, after);
        if (err || (err = may_lose_keys(p, xid, ddl, after)) <= 0)
            continue;
        err = before.sql ? 0 : start_side(p->job, pfs_json_string(commit, "before"), &before);
        if (!err)
            err = pfs_lost_keys_compare(&p->lost, &before, after, oid.s, xid,
                                        classify(p->job, (uint32_t)xid, false));
    }
    if ((err = pfs_pg_sides_end(&before, 1, err)) || !after->sql)
        return err;
    if ((err = read_writes(p, point, NULL)) || (err = rebase(p, after, commit)))
        return err;
    return pfs_pg_sides_end(&bases[!turn], 1, 0);
}

/* --- the whole -------------------------------------------------------------------------------- */

/* Reading the WAL is only worth it if a table has got a new file. */
static int read_log(struct pfs_undo_parents *p)
{
    static const char files_query[] =
        "select sum(hashtextextended(oid || ' ' || relfilenode, 0)) from pg_class "
        "where relkind = 'r' and relpersistence <> 't'";
    char files[2][64];
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_sql(p->job->sides[i ? PFS_UNDO_NOW : PFS_UNDO_AFTER].sql, files_query, NULL,
                         files[i], sizeof(files[i]));
    if (err || strcmp(files[0], files[1]) == 0)
        return err;
    json_t *request = pfs_undo_request(p->job, "pg.log", "until");

    pfs_json_set_text(request, "since", pfs_json_string(p->job->transaction, "after"));
    pfs_json_set_text(request, "kinds", "truncate,rewrite");
    return ask(p, request, &p->log);
}

static int read_later(struct pfs_undo_parents *p)
{
    const json_t *commit;
    int err = rebase(p, &p->job->sides[PFS_UNDO_AFTER], p->job->transaction);

    for (size_t i = 0; !err && (commit = item(p->log, "transactions", i)); i++)
        if (pfs_json_uint(commit, "xid") < p->job->now_xid)
            err = cross(p, commit);
    if (err || (err = read_writes(p, NULL, NULL)) || (err = compare_unfollowed(p, PFS_UNDO_NOW)))
        return err;
    return pfs_lost_keys_put_files(&p->lost);
}

static bool restores_values(const struct pfs_undo_job *job)
{
    for (void *i = json_object_iter(job->restored); i; i = json_object_iter_next(job->restored, i))
        if (json_object_size(json_object_iter_value(i)) > 0)
            return true;
    return false;
}

static int search(struct pfs_undo_parents *p)
{
    int err = add_declared(p);

    if (err || (!restores_values(p->job) && json_object_size(p->declared) == 0))
        return err;
    err = read_log(p);
    if (!err)
        err = add_undeclared(p);
    if (err || json_object_size(p->lost.tables) == 0)
        return err;
    err = read_window(p);
    return err ? err : read_later(p);
}

static int explain(int err)
{
    if (!err || err == PFS_ECANCELED)
        return err;
    return pfs_context(err, "can't tell whether the rows' parents are still the same; "
                            "--on-conflict merge goes by their keys");
}

int pfs_undo_parents_begin(struct pfs_undo_job *job)
{
    struct pfs_undo_parents *p = job->parents = calloc(1, sizeof(*p));
    int err;

    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    p->job = job;
    p->lost = (struct pfs_lost_keys){
        .classify = classify, .ctx = job, .near_xid = pfs_json_uint(job->transaction, "xid")};
    err = pfs_lost_keys_init(&p->lost);
    return err || job->u->merge ? err : explain(search(p));
}

int pfs_undo_parents_read(struct pfs_undo_job *job, bool flush)
{
    struct pfs_undo_parents *p = job->parents;

    if (json_object_size(p->declared) == 0 || p->lost.versions.n_heaps == 0)
        return 0;
    const int err = flush ? pfs_live_server_flush(&job->live) : 0;

    return err ? err : explain(read_writes(p, NULL, NULL));
}

int pfs_undo_parents_announce(struct pfs_undo_job *job, struct pfs_pg_session *source)
{
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    const struct pfs_undo_parents *p = job->parents;

    if (json_object_size(p->declared) == 0)
        return 0;
    char *keys = json_dumps(p->declared, 0), *watched = json_dumps(p->lost.watched, 0);
    int err = keys && watched ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err)
        err = pfs_pg_sql_run(now, source_watched_sql, 2, PFS_ARGS(keys, watched));
    if (!err)
        err = pfs_pg_sql_run(source, "CALL pg_temp.undo_watch($1)", 1,
                             PFS_ARGS(pfs_pg_sql_value(now, 0, 0)));
    free(keys);
    free(watched);
    return err;
}

int pfs_undo_parents_next(struct pfs_undo_job *job, off_t *offset, char **out)
{
    return pfs_lost_keys_next(&job->parents->lost, offset, out);
}

void pfs_undo_parents_destroy(struct pfs_undo_parents *p)
{
    if (!p)
        return;
    pfs_lost_keys_release(&p->lost);
    json_decref(p->declared);
    json_decref(p->log);
    free(p);
}
