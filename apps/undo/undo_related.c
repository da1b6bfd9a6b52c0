/* Reports *related work*: other transactions, shortly before the mistakes and since, that have
 * written rows containing the keys of the rows that the undo changes. The undo leaves that work
 * alone, and only the user can know whether it belongs to the mistakes. Also reports later rows
 * that equal a restored row in a column whose values were all different.
 *
 * The rows come from the WAL, and related.sql says which columns to compare. Only integers, UUIDs
 * and short texts are compared, by a hash of the text that Postgres would print. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/array.h"
#include "base/checksum.h"
#include "base/embed.h"
#include "base/json.h"
#include "fs/api/api.h"
#include "fs/client/client.h"

PFS_EMBED(related_sql, "apps/undo/related.sql");

#define BEFORE_NS        UINT64_C(2000000000) /* how far the search goes back before the mistake */
#define TRANSACTIONS_MAX 100000
#define HASHES_MAX       4000000 /* after half as many, only values of keys are added */
#define LISTED_MAX       6       /* a longer list of XIDs is written as differences, as in +7+2 */
#define VALUE_BYTES      300

/* A row of related_columns(). */
struct related_column {
    size_t heap;
    unsigned index;    /* attnum - 1 */
    char type, role;   /* the first letters of `class` and `role`; 'b' is bigint */
    uint64_t seeds[2]; /* of the hashes in which its values are looked up; see seed_of() */
    json_t *about;     /* {"table", "column", "keys": {the key of a duplicate: true}} */
};

/* A transaction or a subtransaction. */
struct related_writer {
    uint32_t xid;
    bool is_before;
    uint64_t top_xid;
};

struct related_search {
    struct pfs_undo_job *job;
    json_t *report;
    struct pfs_xid_set undone, committed; /* `undone`: earlier undos, and what they took back */
    struct pfs_xid_set since;             /* of `committed`, those from the first mistake on */
    uint64_t mistake_ns;
    bool lists_before;
    struct pfs_path base, end; /* the points before the first commit and after the last */
    size_t n_writers, n_columns;
    struct related_writer *writers;
    struct related_column *columns;
    struct pfs_row_versions versions;
    struct related_tally {
        size_t first_column;
        uint64_t inserted, updated, deleted;
        struct pfs_xid_set xids;
    } (*tallies)[2]; /* for each table in `versions`: [0] since the first mistake, [1] before it */
};

static void note_gap(struct pfs_undo_job *job, const char *text)
{
    json_array_append_new(json_object_get(json_object_get(job->result, "related"), "gaps"),
                          pfs_json_text(text));
}

/* --- the values of the affected rows ---------------------------------------------------------- */

/* The seed for hashing a column's values. Old values have another seed than those that the mistakes
 * wrote (is_new), since only old values can have duplicates after the undo. */
static uint64_t seed_of(uint32_t table, const char *column, bool is_new)
{
    const uint32_t place[] = {table, is_new};

    return pfs_hash(column, strlen(column), pfs_checksum(place, sizeof(place)));
}

int pfs_undo_note_values(struct pfs_undo_job *job, uint32_t oid, const struct pfs_pg_table *t,
                         const struct pfs_pg_row_change *change)
{
    for (unsigned i = 0; i < 2 * t->n_columns && !job->is_retry; i++) {
        const struct pfs_pg_column *c = &t->columns[i / 2];
        const char *const *row = i % 2 ? change->new_row : change->old_row;
        const char *value = row ? row[i / 2] : NULL;

        if (!value || strnlen(value, VALUE_BYTES) == VALUE_BYTES ||
            (i % 2 && change->old_row && change->old_row[i / 2] &&
             strcmp(value, change->old_row[i / 2]) == 0) ||
            job->n_hashes >= (c->key ? HASHES_MAX : HASHES_MAX / 2))
            continue;
        const int err = pfs_array_grow(&job->hashes, job->n_hashes, 1, sizeof(*job->hashes));

        if (err)
            return err;
        job->hashes[job->n_hashes++] = pfs_hash(value, strlen(value), seed_of(oid, c->name, i % 2));
    }
    return 0;
}

static int by_hash(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Print a column of a row. Returns "" for NULL, and for a text that is long or compressed. */
static const char *text_of(const struct related_column *c, const struct pfs_datum *row,
                           char text[VALUE_BYTES])
{
    const struct pfs_datum value = row ? row[c->index] : (struct pfs_datum){0};
    uint64_t number = 0;

    *text = '\0';
    if (value.bytes && c->type == 'b' && value.len <= sizeof(number)) {
        memcpy(&number, value.bytes, value.len);
        snprintf(text, VALUE_BYTES, "%" PRId64,
                 (int64_t)(number << (64 - 8 * value.len)) >> (64 - 8 * value.len));
    } else if (value.bytes && c->type == 'u' && value.len == 16) {
        for (size_t i = 0, at = 0; i < 16; i++)
            at += (size_t)snprintf(text + at, 4, i >= 4 && i <= 10 && i % 2 == 0 ? "-%02x" : "%02x",
                                   value.bytes[i]);
    } else if (value.bytes && value.len < VALUE_BYTES && pfs_datum_is_plain(value)) {
        const struct pfs_datum content = pfs_datum_content(value);

        snprintf(text, VALUE_BYTES, "%.*s", (int)content.len, content.bytes);
    }
    return text;
}

/* Whether an affected row had this value before the mistakes or, with `or_after`, after them. */
static bool is_known(const struct related_search *s, const struct related_column *c,
                     const struct pfs_datum *row, bool or_after)
{
    char text[VALUE_BYTES];
    const size_t len = strlen(text_of(c, row, text));

    for (unsigned is_after = 0; len && is_after < (or_after ? 2 : 1); is_after++) {
        const uint64_t hash = pfs_hash(text, len, c->seeds[is_after]);

        if (bsearch(&hash, s->job->hashes, s->job->n_hashes, sizeof(hash), by_hash))
            return true;
    }
    return false;
}

/* --- the transactions ------------------------------------------------------------------------- */

static int on_list(void *ctx, json_t *answer, const char *key)
{
    (void)ctx, (void)answer, (void)key;
    return 0;
}

static int on_commit(void *ctx, json_t *commit)
{
    struct related_search *s = ctx;
    const uint64_t xid = pfs_json_uint(commit, "xid");
    const bool is_other = !pfs_xid_set_has(&s->job->own, (uint32_t)xid) &&
                          !pfs_xid_set_has(&s->undone, (uint32_t)xid);
    struct pfs_xid_set parts = {0};
    int err = pfs_xid_set_add(&parts, xid, xid);

    if (!err && json_object_get(commit, "subxids"))
        err = pfs_xid_set_add_json(&parts, json_object_get(commit, "subxids"), xid);
    if (!s->mistake_ns)
        s->mistake_ns = pfs_json_uint(commit, "time_ns");
    if (!s->lists_before)
        s->end = pfs_path("%s", pfs_json_string(commit, "after"));
    else if (!*s->base.s)
        s->base = pfs_path("%s", pfs_json_string(commit, "before"));
    for (const struct pfs_xid_run *r = parts.runs; !err && r < parts.runs + parts.n; r++) {
        err = pfs_xid_set_add(&s->committed, r->first, r->last);
        for (uint64_t x = r->first; !err && is_other && x <= r->last; x++)
            if (!(err = pfs_array_grow(&s->writers, s->n_writers, 1, sizeof(*s->writers))))
                s->writers[s->n_writers++] =
                    (struct related_writer){(uint32_t)x, s->lists_before, xid};
    }
    pfs_xid_set_release(&parts);
    json_decref(commit);
    return err;
}

/* List the commits from the first mistake on, or else those shortly before it. */
static int list_commits(struct related_search *s, bool before)
{
    const struct pfs_api_list list = {on_list, on_commit, s};
    const struct pfs_pg_side *sides = s->job->sides;
    json_t *request = pfs_undo_request(s->job, "pg.log", "until"), *reply = NULL;
    struct pfs_client *client = NULL;
    int err = pfs_client_open(s->job->u->volume, &client);

    s->lists_before = before;
    pfs_json_set_text(request, before ? "until" : "since",
                      pfs_json_string(s->job->transaction, "before"));
    if (before)
        pfs_json_set_uint(request, "since_ns", s->mistake_ns - BEFORE_NS);
    if (strcmp(sides[PFS_UNDO_BEFORE].database, sides[PFS_UNDO_NOW].database) == 0)
        pfs_json_set_text(request, "database", sides[PFS_UNDO_NOW].database);
    pfs_json_set_uint(request, "limit", TRANSACTIONS_MAX);
    if (!err && !(err = pfs_client_stream(client, request, &list, &reply)) &&
        pfs_json_bool(reply, "more"))
        note_gap(s->job, pfs_path("transactions after %s", s->end.s).s);
    if (!err && !s->mistake_ns)
        err = pfs_fail(PFS_ENOENT, "the mistake isn't among the listed commits");
    pfs_client_close(client);
    json_decref(request);
    json_decref(reply);
    return err;
}

static json_t *request_for(const struct related_search *s, const char *op,
                           const struct pfs_xid_set *xids)
{
    json_t *request = pfs_undo_request(s->job, op, "branch");

    pfs_json_set_text(request, "branch", s->end.s);
    json_object_set_new(request, "xids", pfs_xid_set_text(xids));
    return request;
}

static int by_xid(const void *a, const void *b)
{
    const struct related_writer *x = a, *y = b;

    return (x->xid > y->xid) - (x->xid < y->xid);
}

/* --- their rows ------------------------------------------------------------------------------- */

/* A row's primary key, as in "id=7". Returns "" if the row is an affected one. */
static struct pfs_path label_of(const struct related_search *s, size_t heap,
                                const struct pfs_datum *row)
{
    struct pfs_path label = {""};
    char text[VALUE_BYTES];
    bool is_affected = true;

    for (const struct related_column *c = s->columns + s->tallies[heap]->first_column;
         c < s->columns + s->n_columns && c->heap == heap; c++) {
        if (c->role != 'l')
            continue;
        label = pfs_path("%s%s%s=%s", label.s, *label.s ? ", " : "",
                         pfs_json_string(c->about, "column"), text_of(c, row, text));
        is_affected &= is_known(s, c, row, true);
    }
    if (is_affected)
        *label.s = '\0';
    return label;
}

/* Track the later rows that have a value in column c which the undo restores. */
static void track_duplicate(struct related_search *s, const struct related_column *c,
                            const struct pfs_row_step *step)
{
    const bool was = is_known(s, c, step->before, false), is = is_known(s, c, step->after, false);
    json_t *keys = json_object_get(c->about, "keys");

    if (was == is)
        return;
    const struct pfs_path label = label_of(s, c->heap, is ? step->after : step->before);

    if (is && *label.s)
        json_object_set_new_nocheck(keys, label.s, json_true());
    else
        json_object_del(keys, label.s);
}

static int on_step(void *ctx, const struct pfs_row_step *step)
{
    struct related_search *s = ctx;
    const struct related_writer *w = bsearch(&(struct related_writer){.xid = step->xid}, s->writers,
                                             s->n_writers, sizeof(*w), by_xid);
    bool has_key = false;

    for (const struct related_column *c = s->columns + s->tallies[step->heap]->first_column;
         w && c < s->columns + s->n_columns && c->heap == step->heap; c++) {
        if (c->role == 'k' && !has_key)
            has_key = is_known(s, c, step->before, true) || is_known(s, c, step->after, true);
        else if (c->role == 'i' && !w->is_before)
            track_duplicate(s, c, step);
    }
    if (!has_key)
        return 0;
    struct related_tally *t = &s->tallies[step->heap][w->is_before];

    t->inserted += !step->before;
    t->deleted += !step->after;
    t->updated += step->before && step->after;
    return t->xids.n && t->xids.runs[t->xids.n - 1].last == w->top_xid
               ? 0
               : pfs_xid_set_add(&t->xids, w->top_xid, w->top_xid);
}

/* Take in the result of related_columns(), and watch its tables. */
static int take_columns(struct related_search *s, const struct pfs_pg_session *sql)
{
    const int n = pfs_pg_sql_rows(sql);
    int err = 0;

    s->columns = calloc((size_t)n + 1, sizeof(*s->columns));
    s->tallies = calloc((size_t)n + 1, sizeof(*s->tallies));
    if (!s->columns || !s->tallies)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (int i = 0; i < n && !err; i++) {
        const char *oid = pfs_pg_sql_value(sql, i, 0), *source_column = pfs_pg_sql_value(sql, i, 7);
        const uint32_t source = (uint32_t)strtoul(pfs_pg_sql_value(sql, i, 6), NULL, 10);

        if (i == 0 || strcmp(oid, pfs_pg_sql_value(sql, i - 1, 0)) != 0) {
            s->tallies[s->versions.n_heaps]->first_column = s->n_columns;
            err = pfs_row_versions_watch(&s->versions, s->job->sides[PFS_UNDO_NOW].sql,
                                         (uint32_t)strtoul(oid, NULL, 10), NULL);
        }
        s->columns[s->n_columns++] = (struct related_column){
            .heap = s->versions.n_heaps - 1,
            .index = (unsigned)strtoul(pfs_pg_sql_value(sql, i, 2), NULL, 10) - 1,
            .type = *pfs_pg_sql_value(sql, i, 4),
            .role = *pfs_pg_sql_value(sql, i, 5),
            .seeds = {seed_of(source, source_column, false), seed_of(source, source_column, true)},
            .about =
                json_pack("{s:o, s:o, s:{}}", "table", pfs_json_text(pfs_pg_sql_value(sql, i, 1)),
                          "column", pfs_json_text(pfs_pg_sql_value(sql, i, 3)), "keys")};
    }
    return err;
}

/* Query today's catalog about the tables that these transactions have written. `what` is the select
 * list, in which c is a table's row in pg_class. */
static int query_tables(struct related_search *s, const struct pfs_xid_set *xids, const char *what)
{
    json_t *request = request_for(s, "pg.pages", xids), *pages = NULL;
    int err = pfs_client_ask_new(s->job->u->volume, request, &pages);
    char *files = json_dumps(json_object_get(pages, "files"), JSON_COMPACT);
    const struct pfs_path query = pfs_path(
        "select %s from jsonb_to_recordset($1) f(database oid, number oid) "
        "join pg_class c on relfilenode = number and relkind = 'r' and c.oid >= 16384 "
        "where database = (select oid from pg_database where datname = current_database()) "
        "order by 1",
        what);

    if (!err)
        err = pfs_pg_sql_run(s->job->sides[PFS_UNDO_NOW].sql, query.s, 1, PFS_ARGS(files));
    free(files);
    json_decref(pages);
    return err;
}

/* Today's side knows which tables the transactions have written, and the earlier one what their
 * columns mean. */
static int choose_columns(struct related_search *s)
{
    struct pfs_pg_session *before = s->job->sides[PFS_UNDO_BEFORE].sql;
    int err = query_tables(s, &s->committed, "coalesce(jsonb_object_agg(c.oid, number), '{}')");
    char *changes = json_dumps(s->job->changes, JSON_COMPACT);
    const char *const args[] = {changes, pfs_pg_sql_value(s->job->sides[PFS_UNDO_NOW].sql, 0, 0),
                                pfs_undo_typed(s->job, "given_references")};

    if (!err)
        err = pfs_pg_sql_run(before, related_sql, 0, NULL);
    if (!err)
        err = pfs_pg_sql_run(before, "select pg_temp.related_gaps($1, $2)", 2, args);
    for (int i = 0; !err && i < pfs_pg_sql_rows(before); i++)
        note_gap(s->job, pfs_pg_sql_value(before, i, 0));
    if (!err)
        err = pfs_pg_sql_run(before, "select * from pg_temp.related_columns($1, $2, $3)", 3, args);
    free(changes);
    return err ? err : take_columns(s, before);
}

/* Updates and deletes name their rows by position, so following them needs the state before the
 * first of the transactions. */
static int read_rows(struct related_search *s)
{
    struct pfs_undo_job *job = s->job;
    struct pfs_pg_side earlier = {0};
    bool has_earlier = *s->base.s;
    int err = 0;

    if (has_earlier)
        err = pfs_pg_sides_start(job->u->volume, PFS_ARGS(s->base.s), 1, &job->u->pg, &earlier);
    if (err == PFS_ENOENT) { /* for example, an import was still making the cluster */
        note_gap(job, "the transactions before the mistake, since history lacks the cluster as it "
                      "was before them");
        has_earlier = false;
        err = 0;
    }
    if (!err && has_earlier)
        err = pfs_pg_side_connect(&earlier, NULL, true);
    json_t *request = request_for(s, "pg.writes", has_earlier ? &s->committed : &s->since);

    s->versions.base = has_earlier ? &earlier : &job->sides[PFS_UNDO_BEFORE];
    s->versions.follows_inserts = true;
    s->versions.on_step = on_step;
    s->versions.ctx = s;
    if (!err)
        err = pfs_row_versions_read(&s->versions, request);
    json_decref(request);
    return pfs_pg_sides_end(&earlier, 1, err);
}

/* --- the report ------------------------------------------------------------------------------- */

/* Format sorted XIDs as the option --with takes them. Returns JSON's null if there are none. */
static json_t *list_of(const struct pfs_xid_set *xids)
{
    struct pfs_path list = {""};

    if (pfs_xid_set_count(xids) > LISTED_MAX)
        return pfs_xid_set_text(xids);
    for (size_t i = 0; i < xids->n; i++)
        for (uint64_t xid = xids->runs[i].first; xid <= xids->runs[i].last; xid++)
            list = pfs_path("%s%s%" PRIu64, list.s, *list.s ? "," : "", xid);
    return xids->n ? json_string(list.s) : json_null();
}

/* What later work has derived from a wrong row needn't contain that row's key. So this names all
 * tables that the related transactions since the mistakes have written. */
static int report_other_tables(struct related_search *s, const struct pfs_xid_set *xids)
{
    const struct pfs_pg_session *now = s->job->sides[PFS_UNDO_NOW].sql;
    const json_t *tables = json_object_get(s->report, "tables"), *listed;
    struct pfs_xid_set parts = {0};
    int err = 0;

    for (const struct related_writer *w = s->writers; !err && w < s->writers + s->n_writers; w++)
        if (pfs_xid_set_has(xids, (uint32_t)w->top_xid))
            err = pfs_undo_add_xid(s->job, &parts, w->xid);
    pfs_xid_set_sort(&parts);
    if (!err)
        err = query_tables(s, &parts, "c.oid::regclass::text");
    for (int i = 0; !err && i < pfs_pg_sql_rows(now); i++) {
        json_t *name = pfs_json_text(pfs_pg_sql_value(now, i, 0));

        for (size_t k = 0; (listed = json_array_get(tables, k)); k++)
            if (json_equal(json_object_get(listed, "table"), name))
                break;
        if (!listed)
            json_array_append(json_object_get(s->report, "other_tables"), name);
        json_decref(name);
    }
    pfs_xid_set_release(&parts);
    return err;
}

static int report_tallies(struct related_search *s)
{
    struct pfs_xid_set all = {0};
    int err = 0;

    for (unsigned before = 0; before < 2; before++) {
        for (size_t i = 0; i < s->versions.n_heaps; i++) {
            struct related_tally *t = &s->tallies[i][before];

            pfs_xid_set_sort(&t->xids);
            if (t->xids.n && !err && !(err = pfs_xid_set_add_all(&all, &t->xids)))
                json_array_append_new(
                    json_object_get(s->report, "tables"),
                    json_pack(
                        "{s:O, s:s, s:I, s:I, s:I, s:I, s:o}", "table",
                        json_object_get(s->columns[s->tallies[i]->first_column].about, "table"),
                        "when", before ? "before" : "since", "inserted", (json_int_t)t->inserted,
                        "updated", (json_int_t)t->updated, "deleted", (json_int_t)t->deleted,
                        "transactions", (json_int_t)pfs_xid_set_count(&t->xids), "xids",
                        list_of(&t->xids)));
        }
        if (!err && !before && all.n)
            err = report_other_tables(s, &all);
        if (!err)
            err = pfs_xid_set_remove(&all, &s->job->u->excepted);
        json_object_set_new(s->report, before ? "with" : "since", list_of(&all));
    }
    pfs_xid_set_release(&all);
    return err;
}

static void report_duplicates(struct related_search *s)
{
    for (const struct related_column *c = s->columns; c && c < s->columns + s->n_columns; c++) {
        json_t *keys = json_object_get(c->about, "keys");

        if (json_object_size(keys)) {
            pfs_json_set_uint(c->about, "rows", json_object_size(keys));
            json_object_set_new(c->about, "key",
                                pfs_json_text(json_object_iter_key(json_object_iter(keys))));
            json_object_del(c->about, "keys");
            json_array_append(json_object_get(s->report, "duplicates"), c->about);
        }
        json_decref(c->about);
    }
}

static int search(struct related_search *s)
{
    struct pfs_undo_job *job = s->job;
    int err = pfs_undo_query_xids(job, PFS_UNDO_NOW,
                                  "select writer from pg_temp.undo_marks() union "
                                  "select xid from pg_temp.undo_marks() where part is null",
                                  &s->undone);

    if (err || (err = list_commits(s, false)) ||
        (err = pfs_xid_set_add_all(&s->since, &s->committed)) || (err = list_commits(s, true)) ||
        s->n_writers == 0 || job->n_hashes == 0)
        return err;
    if (job->n_hashes >= HASHES_MAX / 2)
        note_gap(job, "some rows of the mistakes, since they are so many");
    qsort(job->hashes, job->n_hashes, sizeof(*job->hashes), by_hash);
    qsort(s->writers, s->n_writers, sizeof(*s->writers), by_xid);
    pfs_xid_set_sort(&s->committed);
    pfs_xid_set_sort(&s->since);
    err = choose_columns(s);
    return err || s->n_columns == 0 ? err : read_rows(s);
}

int pfs_undo_find_related(struct pfs_undo_job *job)
{
    struct related_search s = {.job = job,
                               .report = json_pack("{s:[], s:[], s:[], s:[]}", "tables",
                                                   "other_tables", "duplicates", "gaps")};

    json_object_set_new(job->result, "related", s.report);
    pfs_progress_show(job->u->progress, "looking for related work");
    int err = search(&s);

    if (!err)
        err = report_tallies(&s);
    if (err && err != PFS_ECANCELED) /* the undo itself is right without this report */
        note_gap(job, pfs_path("the transactions, because of an error: %s", pfs_err_message()).s);
    report_duplicates(&s);
    for (size_t i = 0; s.tallies && i < 2 * s.versions.n_heaps; i++)
        pfs_xid_set_release(&s.tallies[i / 2][i % 2].xids);
    pfs_row_versions_release(&s.versions);
    pfs_xid_set_release(&s.undone);
    pfs_xid_set_release(&s.committed);
    pfs_xid_set_release(&s.since);
    free(s.writers);
    free(s.columns);
    free(s.tallies);
    return err == PFS_ECANCELED ? err : 0;
}
