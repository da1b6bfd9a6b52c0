/* Finds the later transactions that depend on the mistakes (the transactions to undo), by running
 * dependents.sql on the temporary server with the current state. This file loads its input: the
 * dependencies between rows (*ties*; see plan_ties.sql) that a refused rehearsal found, which XID
 * has written which row since the first mistake, and the transactions to which these XIDs
 * belong. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/cancel.h"
#include "base/embed.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/postgres/wal/pg_xact_record.h"

PFS_EMBED(dependents_sql, "apps/undo/dependents.sql");

#define VERSIONS_MAX    1000000
#define WRITERS_MAX     5000 /* each is looked up in the WAL */
#define STATEMENT_BYTES (1 << 20)
#define LISTED_MAX      6 /* more XIDs get the shorter form */

struct dependents_search {
    struct pfs_undo_job *job;
    struct pfs_pg_session *sql;
    struct pfs_row_versions versions;
    struct pfs_buf statement, rows[2];
    struct pfs_datum values[2][PFS_ROW_COLUMNS_MAX];
};

static int no_memory(void)
{
    return pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Replace *text with the last result, unless that is NULL. */
static int keep_result(const struct pfs_pg_session *sql, char **text)
{
    if (!pfs_pg_sql_nullable(sql, 0, 0))
        return 0;
    free(*text);
    *text = strdup(pfs_pg_sql_value(sql, 0, 0));
    return *text ? 0 : no_memory();
}

/* Carry the plan's question to an earlier side, and the answer back. */
static int consult_side(struct pfs_undo_job *job, unsigned side, const char *shared_files)
{
    struct pfs_pg_session *earlier = job->sides[side].sql, *now = job->sides[PFS_UNDO_NOW].sql;
    const char *answer = NULL;
    int err = pfs_pg_sql_run(
        now, "SELECT pg_temp.undo_earlier_query($1, $2, $3)", 3,
        PFS_ARGS(side == PFS_UNDO_AFTER ? "t" : "f", shared_files, job->u->script ? "t" : "f"));

    if (!err && pfs_pg_sql_nullable(now, 0, 0)) {
        err = pfs_pg_sql_run(earlier, pfs_pg_sql_value(now, 0, 0), 0, NULL);
        if (!err)
            answer = pfs_pg_sql_nullable(earlier, 0, 0);
        else if (strncmp(pfs_pg_sql_state(earlier), "42", 2) == 0)
            err = pfs_pg_sql_run(now, "CALL pg_temp.undo_doubt_earlier_names()", 0, NULL);
    }
    if (!err)
        err = pfs_pg_sql_run(now, "SELECT pg_temp.undo_all_ties($1)", 1, &answer);
    return err ? err : keep_result(now, &job->ties);
}

int pfs_undo_list_ties(struct pfs_undo_job *job)
{
    struct pfs_pg_session *now = job->sides[PFS_UNDO_NOW].sql;
    const bool is_partial = job->u->tables[0] || job->u->where;
    const json_t *files =
        is_partial ? json_object_get(json_object_get(job->transaction, "others"), "files") : NULL;
    char *shared_files = files ? json_dumps(files, JSON_COMPACT) : strdup("[]");
    int err = shared_files ? consult_side(job, PFS_UNDO_BEFORE, shared_files) : no_memory();

    if (!err && is_partial)
        err = consult_side(job, PFS_UNDO_AFTER, shared_files);
    free(shared_files);
    if (err || !job->u->script)
        return err;
    err = pfs_pg_sql_run(now, "SELECT pg_temp.undo_doubts_to_print()", 0, NULL);
    return err ? err : keep_result(now, &job->doubts);
}

/* Run a statement with one argument, which it takes. */
static int run_with_json(struct pfs_pg_session *sql, const char *statement, json_t *argument)
{
    char *text = json_dumps(argument, JSON_COMPACT);
    const int err = text ? pfs_pg_sql_run(sql, statement, 1, PFS_ARGS(text)) : no_memory();

    free(text);
    json_decref(argument);
    return err;
}

/* The numbers in the first column of the last result. */
static int take_numbers(const struct pfs_pg_session *sql, struct pfs_xid_set *out)
{
    int err = 0;

    for (int i = 0; !err && i < pfs_pg_sql_rows(sql); i++) {
        const uint64_t n = strtoull(pfs_pg_sql_value(sql, i, 0), NULL, 10);

        err = pfs_xid_set_add(out, n, n);
    }
    pfs_xid_set_sort(out);
    return err;
}

/* --- who has written which row ---------------------------------------------------------------- */

/* All tables that were written are read, since a follow-up must have done nothing else. */
static int watch_tables(struct dependents_search *s)
{
    const json_t *later;
    int err = pfs_undo_later_files(s->job, &later);

    if (!err)
        err = run_with_json(
            s->sql, "select pg_temp.written_tables($1)",
            json_pack("[O, O?]", json_object_get(s->job->transaction, "files"), later));
    json_t *oids = err ? NULL : json_loads(pfs_pg_sql_value(s->sql, 0, 0), 0, NULL);

    for (size_t i = 0; i < json_array_size(oids) && !err; i++) {
        json_t *oid = json_array_get(oids, i);

        err = pfs_row_versions_watch(&s->versions, s->sql, (uint32_t)json_integer_value(oid), NULL);
        if (!err)
            json_object_set(s->versions.heaps[i].file, "oid", oid);
    }
    json_decref(oids);
    return err;
}

static int read_versions(struct dependents_search *s)
{
    struct pfs_undo_job *job = s->job;
    json_t *request = pfs_undo_request(job, "pg.writes", "branch");
    struct pfs_xid_set xids = {0};
    int err = pfs_xid_set_add(&xids, job->window.runs[0].first, job->now_xid - 1);

    s->versions.base = &job->sides[PFS_UNDO_BEFORE];
    if (!err)
        err = pfs_xid_set_add_all(&xids, &job->open);
    if (!err)
        err = watch_tables(s);
    json_object_set_new(request, "xids", pfs_xid_set_text(&xids));
    if (!err)
        err = pfs_row_versions_read(&s->versions, request);
    json_decref(request);
    pfs_xid_set_release(&xids);
    if (!err && s->versions.n > VERSIONS_MAX)
        return pfs_fail(PFS_ENOTSUP, "too many rows were written since");
    return err;
}

static int send_versions(struct dependents_search *s)
{
    if (s->statement.len == 0)
        return 0;
    const int err = pfs_buf_add(&s->statement, "", 1);

    s->statement.len = 0;
    return err ? err : pfs_pg_sql_run(s->sql, (const char *)s->statement.data, 0, NULL);
}

/* action: as SQL. A delete has the place of the version that it ends. */
static int add_version(struct dependents_search *s, size_t row_id, const struct pfs_row_version *v,
                       const char *action, int64_t changed, uint32_t writer)
{
    const uint64_t tid = v->tid;
    const struct pfs_path text = pfs_path(
        "%s(%" PRIu64 ",%zu,'(%" PRIu64 ",%u)',%u,%s,%" PRId64 ",%" PRIu64 ")",
        s->statement.len ? "," : "INSERT INTO pg_temp.versions VALUES ",
        pfs_json_uint(s->versions.heaps[v->heap].file, "oid"), row_id, tid >> 16, (uint16_t)tid,
        writer, action, changed, pfs_pg_xid_with_epoch(writer, s->job->now_xid));
    const int err = pfs_buf_add(&s->statement, text.s, strlen(text.s));

    return err || s->statement.len < STATEMENT_BYTES ? err : send_versions(s);
}

/* The update that has replaced `old`. */
static int add_update(struct dependents_search *s, size_t row_id, const struct pfs_row_version *old)
{
    const struct pfs_row_version *new = &s->versions.all[old->next];
    const struct pfs_row_layout *layout = &s->versions.heaps[old->heap].layout;
    int64_t changed = 0;
    int err = pfs_row_versions_get(&s->versions, old, &s->rows[0], s->values[0]);

    if (!err)
        err = pfs_row_versions_get(&s->versions, new, &s->rows[1], s->values[1]);
    for (unsigned i = 0; i < layout->n && !err; i++)
        if (!pfs_datum_is_same(&layout->columns[i], s->values[0][i], s->values[1][i]))
            changed |= INT64_C(1) << i % PFS_ROW_MASK_BITS;
    return err ? err : add_version(s, row_id, new, "'update'", changed, new->xmin);
}

/* If an update was rolled back and a delete followed, `next` leads to a dead version. */
static int add_row(struct dependents_search *s, size_t first)
{
    const struct pfs_row_version *all = s->versions.all, *v = &all[first];
    int err = add_version(s, first, v, v->in_base ? "NULL" : "'insert'", -1, v->xmin);

    for (; !err && v->next && all[v->next].xmin == v->xmax; v = &all[v->next])
        err = add_update(s, first, v);
    return err || !v->xmax ? err : add_version(s, first, v, "'delete'", -1, v->xmax);
}

static int give_versions(struct dependents_search *s)
{
    int err = read_versions(s);

    for (size_t i = 0; i < s->versions.n && !err; i++)
        if (s->versions.all[i].is_first)
            err = add_row(s, i);
    return err ? err : send_versions(s);
}

/* --- transactions ----------------------------------------------------------------------------- */

static int give_transaction(struct dependents_search *s, uint64_t part)
{
    json_t *request = pfs_undo_request(s->job, "pg.transaction", "branch"), *reply = NULL;
    struct pfs_xid_set parts = {0};

    pfs_json_set_uint(request, "xid", part);
    int err = pfs_client_ask_new(s->job->u->volume, request, &reply);
    const uint64_t whole = pfs_json_uint(reply, "xid");

    if (!err)
        err = pfs_xid_set_add(&parts, whole, whole);
    if (!err)
        err = pfs_xid_set_add_json(&parts, json_object_get(reply, "subxids"), whole);
    if (!err)
        err = run_with_json(
            s->sql,
            pfs_path("insert into pg_temp.transactions select pg_temp.in_runs($1), %" PRIu64
                     " on conflict do nothing",
                     whole)
                .s,
            pfs_xid_set_json(&parts));
    pfs_xid_set_release(&parts);
    json_decref(reply);
    return err ? err : pfs_canceled();
}

static int give_transactions(struct dependents_search *s)
{
    struct pfs_xid_set writers = {0};
    int err = pfs_pg_sql_run(s->sql, "analyze pg_temp.versions, pg_temp.ties", 0, NULL);

    if (!err)
        err = pfs_pg_sql_run(s->sql, "select pg_temp.tied_writers($1)", 1,
                             PFS_ARGS(pfs_path("%" PRIu64, s->job->now_xid).s));
    if (!err)
        err = take_numbers(s->sql, &writers);
    if (!err && pfs_xid_set_count(&writers) > WRITERS_MAX)
        err = pfs_fail(PFS_ENOTSUP, "there are more than %d", WRITERS_MAX);
    for (size_t i = 0; i < writers.n; i++)
        for (uint64_t xid = writers.runs[i].first; xid <= writers.runs[i].last && !err; xid++)
            err = give_transaction(s, xid);
    pfs_xid_set_release(&writers);
    return err;
}

static int give_input(struct dependents_search *s)
{
    const char *const setup[] = {"rollback", pfs_undo_names_sql, dependents_sql};
    int err = 0;

    for (size_t i = 0; i < sizeof(setup) / sizeof(*setup) && !err; i++)
        err = pfs_pg_sql_run(s->sql, setup[i], 0, NULL);
    if (!err)
        err = pfs_pg_sql_run(s->sql,
                             "insert into pg_temp.ties select * from "
                             "jsonb_populate_recordset(null::pg_temp.ties, $1)",
                             1, PFS_ARGS(s->job->ties));
    if (!err)
        err = run_with_json(s->sql, "insert into pg_temp.mistakes select pg_temp.in_runs($1)",
                            pfs_xid_set_json(&s->job->xids));
    if (!err)
        err = run_with_json(s->sql, "insert into pg_temp.excepted select pg_temp.in_runs($1)",
                            pfs_xid_set_json(&s->job->u->excepted));
    if (!err)
        err = give_versions(s);
    return err ? err : give_transactions(s);
}

/* --- the answer ------------------------------------------------------------------------------- */

json_t *pfs_undo_xid_list(const struct pfs_xid_set *xids)
{
    struct pfs_path list = {""};

    if (pfs_xid_set_count(xids) > LISTED_MAX)
        return pfs_xid_set_text(xids);
    for (size_t i = 0; i < xids->n; i++)
        for (uint64_t xid = xids->runs[i].first; xid <= xids->runs[i].last; xid++)
            list = pfs_path("%s%s%" PRIu64, list.s, *list.s ? "," : "", xid);
    return json_string(list.s);
}

/* roles: an array's literal. */
static int take_roles(struct dependents_search *s, const char *roles, struct pfs_xid_set *out)
{
    const int err =
        pfs_pg_sql_run(s->sql, "select xid from pg_temp.roles where role = any ($1)", 1, &roles);

    return err ? err : take_numbers(s->sql, out);
}

/* Make it the first choice to take all dependents back. */
static int offer(struct dependents_search *s, const struct pfs_xid_set *all, bool are_follow_ups)
{
    const int err = pfs_pg_sql_run(s->sql, "select pg_temp.summary()", 0, NULL);

    if (err)
        return err;
    json_t *list = pfs_undo_xid_list(all);
    const struct pfs_path meaning =
        pfs_path("%s (%s)",
                 are_follow_ups ? "takes the application's follow-ups back, too"
                                : "discards the later work that depends on it",
                 pfs_pg_sql_value(s->sql, 0, 0));

    json_array_insert_new(json_object_get(s->job->result, "choices"), 0,
                          json_pack("{s:s+,s:o}", "options", "--with ", json_string_value(list),
                                    "meaning", pfs_json_text(meaning.s)));
    json_decref(list);
    return 0;
}

int pfs_undo_find_dependents(struct pfs_undo_job *job, struct pfs_undo_verdicts *out)
{
    struct dependents_search *s = calloc(1, sizeof(*s));
    struct pfs_xid_set all = {0};

    if (!s)
        return no_memory();
    s->job = job;
    s->sql = job->sides[PFS_UNDO_NOW].sql;
    pfs_buf_init(&s->statement, (size_t)2 * STATEMENT_BYTES);
    pfs_buf_init(&s->rows[0], STATEMENT_BYTES);
    pfs_buf_init(&s->rows[1], STATEMENT_BYTES);
    pfs_progress_show(job->u->progress, "finding the transactions that depend on it");
    int err = give_input(s);

    if (!err)
        err = pfs_pg_sql_run(s->sql, "insert into pg_temp.roles table pg_temp.verdicts", 0, NULL);
    if (!err)
        err = take_roles(s, "{stays}", &out->staying);
    if (!err)
        err = take_roles(s, "{follow-up}", &out->follow_ups);
    if (!err)
        err = take_roles(s, "{follow-up,dependent}", &all);
    if (!err && all.n)
        err = offer(s, &all, pfs_xid_set_count(&all) == pfs_xid_set_count(&out->follow_ups));
    pfs_xid_set_release(&all);
    pfs_row_versions_release(&s->versions);
    pfs_buf_release(&s->statement);
    pfs_buf_release(&s->rows[0]);
    pfs_buf_release(&s->rows[1]);
    free(s);
    return err;
}
