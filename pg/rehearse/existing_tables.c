/* Looks at the copy before the migration does. Reading each table brings it into memory, as
 * production has it, and counts what the migration might destroy. */
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "base/notice.h"
#include "pg/rehearse/rehearsal_impl.h"

#define NOTICE_BYTES (UINT64_C(1) << 30)

PFS_EMBED(list_tables, "pg/rehearse/existing_tables.sql");
PFS_EMBED(list_indexes, "pg/rehearse/existing_indexes.sql");

enum { OID, NAME, IS_VIEW, FILE_NUMBER, BYTES, PARENT, COUNT_QUERY, HAS_STORAGE };

static const char list_columns[] =
    "select attrelid, attnum, quote_ident(attname) from pg_attribute "
    "where attrelid >= 16384 and attnum > 0 and not attisdropped order by attrelid, attnum";

static const char describe_server[] =
    "select current_setting('server_version'), current_setting('shared_buffers'), "
    "current_setting('track_counts'), pg_current_wal_insert_lsn() - '0/0', "
    "(select oid from pg_database where datname = current_database()), "
    "(select system_identifier from pg_control_system())";

/* --- finding ---------------------------------------------------------------------------------- */

static int by_oid(const void *key, const void *element)
{
    const uint64_t a = *(const uint64_t *)key, b = *(const uint32_t *)element;

    return (a > b) - (a < b);
}

struct pfs_existing_table *pfs_existing_table(const struct pfs_rehearsal *r, uint64_t oid)
{
    return bsearch(&oid, r->tables, r->n_tables, sizeof(*r->tables), by_oid);
}

struct pfs_existing_table *pfs_existing_indexed(const struct pfs_rehearsal *r, uint64_t oid)
{
    const struct pfs_existing_index *i =
        bsearch(&oid, r->indexes, r->n_indexes, sizeof(*r->indexes), by_oid);

    return i ? pfs_existing_table(r, i->table) : NULL;
}

const char *pfs_existing_mention(struct pfs_rehearsal *r, const struct pfs_existing_table *t)
{
    const char *name = pfs_json_string(t->facts, "name");

    json_object_set(json_object_get(r->facts, "tables"), name, t->facts);
    return name;
}

/* --- listing ---------------------------------------------------------------------------------- */

struct survey {
    struct pfs_rehearsal *r;
    struct pfs_pg_session *sql;
    const char *pattern;
    json_t *counts, *reads; /* queries: one for each table, or ""; those for indexes */
    uint64_t *parents;      /* of each table */
    uint64_t read_bytes;
};

static uint64_t number(const struct survey *s, int row, int column)
{
    return strtoull(pfs_pg_sql_value(s->sql, row, column), NULL, 10);
}

static void add_table(struct survey *s, int row)
{
    struct pfs_existing_table *t = &s->r->tables[s->r->n_tables++];
    const char *query = pfs_pg_sql_value(s->sql, row, COUNT_QUERY);
    const bool has_storage = *pfs_pg_sql_value(s->sql, row, HAS_STORAGE) == 't';

    *t = (struct pfs_existing_table){.oid = (uint32_t)number(s, row, OID),
                                     .is_view = *pfs_pg_sql_value(s->sql, row, IS_VIEW) == 't',
                                     .facts = json_object(),
                                     .columns = json_array(),
                                     .file = number(s, row, FILE_NUMBER)};
    t->committed_file = t->file;
    pfs_json_set_text(t->facts, "name", pfs_pg_sql_value(s->sql, row, NAME));
    pfs_json_set_uint(t->facts, "bytes", number(s, row, BYTES));
    pfs_json_set_bool(t->facts, "cold", has_storage);
    pfs_json_set_uint(s->r->sizes, pfs_pg_sql_value(s->sql, row, OID), number(s, row, BYTES));
    json_array_append_new(s->counts, json_string_nocheck(query));
    s->parents[row] = number(s, row, PARENT);
    s->read_bytes += *query ? number(s, row, BYTES) : 0;
}

static int find_tables(struct survey *s)
{
    const int err = pfs_pg_sql_run(s->sql, list_tables, 1, &s->pattern);
    const int n = pfs_pg_sql_rows(s->sql);

    if (err)
        return err;
    s->r->tables = calloc((size_t)n + 1, sizeof(*s->r->tables));
    s->parents = calloc((size_t)n + 1, sizeof(*s->parents));
    if (!s->r->tables || !s->parents)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (int row = 0; row < n; row++)
        add_table(s, row);
    return 0;
}

static int find_columns(struct survey *s)
{
    const int err = pfs_pg_sql_run(s->sql, list_columns, 0, NULL);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s->sql); row++) {
        const struct pfs_existing_table *t = pfs_existing_table(s->r, number(s, row, 0));

        if (t)
            json_array_append_new(t->columns,
                                  json_pack("{s:i, s:o}", "number", (int)number(s, row, 1), "name",
                                            pfs_json_text(pfs_pg_sql_value(s->sql, row, 2))));
    }
    return err;
}

static int find_indexes(struct survey *s)
{
    const int err = pfs_pg_sql_run(s->sql, list_indexes, 1, &s->pattern);
    const int n = pfs_pg_sql_rows(s->sql);

    if (err)
        return err;
    if (!(s->r->indexes = calloc((size_t)n + 1, sizeof(*s->r->indexes))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (int row = 0; row < n; row++) {
        s->r->indexes[s->r->n_indexes++] =
            (struct pfs_existing_index){(uint32_t)number(s, row, 0), (uint32_t)number(s, row, 1)};
        if (*pfs_pg_sql_value(s->sql, row, 2))
            json_array_append_new(s->reads, json_string_nocheck(pfs_pg_sql_value(s->sql, row, 2)));
    }
    return 0;
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool goes_on(const struct survey *s)
{
    return s->r->config->go_on(s->r->config->ctx);
}

static void while_waiting(void *survey)
{
    const struct survey *s = survey;

    if (!goes_on(s))
        pfs_pg_sql_cancel(s->sql);
}

/* One that the role can't read stays cold, and the report says so. */
static void read_table(struct survey *s, struct pfs_existing_table *t, const char *query)
{
    json_t *counts, *column;
    size_t i;

    if (!*query || pfs_pg_sql_run(s->sql, query, 0, NULL))
        return;
    counts = json_loads(pfs_pg_sql_value(s->sql, 0, 0), 0, NULL);
    pfs_json_set_bool(t->facts, "cold", false);
    json_object_set(t->facts, "rows", json_array_get(counts, 0));
    json_array_foreach(t->columns, i, column)
        json_object_set(column, "values", json_array_get(counts, i + 1));
    json_decref(counts);
}

static int read_all(struct survey *s)
{
    int err;

    if (s->read_bytes >= NOTICE_BYTES)
        pfs_notice("Reading the copy's tables first; --warm limits that to some of them.");
    for (size_t i = 0; i < s->r->n_tables && goes_on(s); i++)
        read_table(s, &s->r->tables[i], json_string_value(json_array_get(s->counts, i)));
    err = pfs_pg_sql_run(s->sql, "set enable_seqscan = off", 0, NULL);
    for (size_t i = 0; !err && i < json_array_size(s->reads) && goes_on(s); i++)
        (void)!pfs_pg_sql_run(s->sql, json_string_value(json_array_get(s->reads, i)), 0, NULL);
    return goes_on(s) ? err : pfs_fail(PFS_ECANCELED, "interrupted");
}

/* --- the server, and production --------------------------------------------------------------- */

/* What is written to a partition is written to its parents, too. */
static void add_traffic(struct survey *s, const json_t *traffic, uint64_t database)
{
    const json_t *entry;
    size_t i;

    for (i = 0; i < s->r->n_tables; i++)
        if (!s->r->tables[i].is_view)
            pfs_json_set_uint(s->r->tables[i].facts, "production_writes", 0);
    json_array_foreach(json_object_get(traffic, "tables"), i, entry)
    {
        const struct pfs_existing_table *t = pfs_existing_table(s->r, pfs_json_uint(entry, "oid"));

        if (pfs_json_uint(entry, "database_oid") != database)
            continue;
        for (; t; t = pfs_existing_table(s->r, s->parents[t - s->r->tables]))
            pfs_rehearsal_add(t->facts, "production_writes",
                              (int64_t)pfs_json_uint(entry, "transactions"));
    }
}

static int describe(struct survey *s)
{
    const json_t *traffic = s->r->config->traffic;
    const char *unknown = pfs_json_string(traffic, "unknown");
    const int err = pfs_pg_sql_run(s->sql, describe_server, 0, NULL);
    json_t *facts = s->r->facts;

    if (err)
        return err;
    pfs_json_set_text(facts, "postgres", pfs_pg_sql_value(s->sql, 0, 0));
    pfs_json_set_text(facts, "shared_buffers", pfs_pg_sql_value(s->sql, 0, 1));
    pfs_json_set_bool(facts, "exact_counts",
                      s->r->version >= 15 && strcmp(pfs_pg_sql_value(s->sql, 0, 2), "on") == 0);
    s->r->wal_lsn = number(s, 0, 3);
    if (!*unknown &&
        strcmp(pfs_json_string(traffic, "system_id"), pfs_pg_sql_value(s->sql, 0, 5)) != 0)
        unknown = "the default branch has another cluster";
    if (*unknown) {
        json_object_set_new(facts, "production", json_pack("{s:s}", "unknown", unknown));
        return 0;
    }
    json_object_set_new(facts, "production",
                        json_pack("{s:I, s:I}", "span_ns",
                                  (json_int_t)pfs_json_uint(traffic, "span_ns"), "until_ns",
                                  (json_int_t)pfs_json_uint(traffic, "until_ns")));
    add_traffic(s, traffic, number(s, 0, 4));
    return 0;
}

int pfs_existing_survey(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    struct survey s = {.r = r,
                       .sql = sql,
                       .pattern = r->config->warm ? r->config->warm : "",
                       .counts = json_array(),
                       .reads = json_array()};
    int err;

    pfs_pg_sql_on_wait(sql, while_waiting, &s);
    if (!(err = find_tables(&s)) && !(err = find_columns(&s)) && !(err = find_indexes(&s)) &&
        !(err = read_all(&s)))
        err = describe(&s);
    pfs_pg_sql_on_wait(sql, NULL, NULL);
    json_decref(s.counts);
    json_decref(s.reads);
    free(s.parents);
    return err ? pfs_context(err, "reading the copy's tables") : 0;
}
