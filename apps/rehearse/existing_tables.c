/* Surveys the tables before the migration. Reading each table warms the cache, as in production,
 * and counts what the migration might destroy. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "apps/rehearse/rehearsal_impl.h"
#include "base/array.h"
#include "base/embed.h"
#include "base/notice.h"

#define NOTICE_BYTES (UINT64_C(1) << 30)

PFS_EMBED(list_tables, "apps/rehearse/existing_tables.sql");
PFS_EMBED(list_indexes, "apps/rehearse/existing_indexes.sql");

static const char list_columns[] =
    "select attrelid, attnum, quote_ident(attname) from pg_attribute "
    "where attrelid in (select unnest($1::oid[])) and attnum > 0 and not attisdropped "
    "order by attrelid, attnum";

static const char list_parents[] =
    "select c.oid, inhparent, encode(textsend(format('%I.%I', nspname, relname)), 'hex') "
    "from pg_class c join pg_namespace n on n.oid = relnamespace "
    "left join pg_inherits on inhrelid = c.oid and inhseqno = 1 "
    "where c.oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'f')";

struct pfs_existing_table *pfs_existing_table(const struct pfs_rehearsal *r, uint32_t oid)
{
    const size_t *index = pfs_oid_map_get(&r->index_by_oid, oid);

    assert(!index || r->tables[*index]->facts.oid == oid);
    return index ? r->tables[*index] : NULL;
}

/* A query that has to wait until the result that gave it has been read. */
struct read_query {
    const char *sql;                  /* "": the table isn't to be read */
    struct pfs_existing_table *table; /* NULL: it reads an index */
};

struct survey {
    struct pfs_rehearsal *r;
    struct pfs_pg_session *sql;
    const char *pattern;
    bool is_first;

    struct pfs_oid_map added; /* the tables that it has found, as keys */
    struct read_query *queries;
    size_t n_queries;
    struct pfs_memory_pool pool; /* has their texts */
    uint64_t read_bytes;
};

static const char *text(const struct survey *s, int row, int column)
{
    return pfs_pg_sql_value(s->sql, row, column);
}

static uint64_t number(const struct survey *s, int row, int column)
{
    return strtoull(text(s, row, column), NULL, 10);
}

static struct pfs_existing_table *table_in(const struct survey *s, int row, int column)
{
    return pfs_existing_table(s->r, (uint32_t)number(s, row, column));
}

static int out_of_memory(void)
{
    return pfs_fail(PFS_ENOMEM, "out of memory");
}

static int add_query(struct survey *s, const char *sql, struct pfs_existing_table *table)
{
    const int err = pfs_array_grow(&s->queries, s->n_queries, 1, sizeof(*s->queries));

    if (err)
        return err;
    s->queries[s->n_queries++] = (struct read_query){pfs_memory_pool_copy(&s->pool, sql), table};
    return s->pool.has_failed ? out_of_memory() : 0;
}

/* --- tables ----------------------------------------------------------------------------------- */

/* Production would write to it as it does to the table that had its name. Under mu. */
static void inherit_from_predecessor(struct pfs_rehearsal *r, struct pfs_existing_table *t)
{
    const size_t *index = pfs_name_map_get(&r->index_by_name, t->name_key);

    if (!index)
        return;
    struct pfs_existing_table *predecessor = r->tables[*index];

    predecessor->has_successor = true;
    t->facts.is_successor = true;
    t->facts.name = pfs_rehearsal_text(r, pfs_path("%s (new)", predecessor->facts.name).s);
    t->facts.production_writes = predecessor->facts.production_writes;
}

/* Under mu. */
static int register_table(struct pfs_rehearsal *r, struct pfs_existing_table *t)
{
    int err = pfs_array_grow(&r->tables, r->n_tables, 1, sizeof(*r->tables));
    size_t *index;

    if (!err)
        err = pfs_oid_map_put(&r->index_by_oid, t->facts.oid, sizeof(*index), &index);
    if (err)
        return err;
    *index = t->index = r->n_tables;
    r->tables[r->n_tables++] = t;
    (void)pfs_rehearsal_set_size(r, t->facts.oid, t->facts.bytes);
    index = pfs_name_map_put(&r->index_by_name, t->name_key, sizeof(*index));
    if (!index)
        return out_of_memory();
    *index = t->index;
    return 0;
}

/* Under mu. */
static int add_table(struct survey *s, int row)
{
    enum {
        OID,
        NAME,
        NAME_KEY,
        KIND,
        BYTES,
        COUNT_QUERY,
        HAS_STORAGE,
        STATE,
        BARE_NAME,
        OWNER,
        HAS_DEFAULT_PARTITION,
        HAS_EXCLUSION,
        IS_UNLOGGED
    };
    enum { RELKIND_VIEW = 'v', RELKIND_MATVIEW = 'm', RELKIND_PARTITIONED = 'p' };
    struct pfs_existing_table *t;
    int err;

    if (table_in(s, row, OID)) /* another connection's survey was faster */
        return 0;
    t = pfs_rehearsal_alloc(s->r, sizeof(*t));
    if (!t)
        return out_of_memory();
    err = pfs_survey_reading_decode(text(s, row, STATE), &t->first);
    if (err)
        return err;
    t->facts = (struct pfs_table_facts){.oid = (uint32_t)number(s, row, OID),
                                        .name = pfs_rehearsal_text(s->r, text(s, row, NAME)),
                                        .bytes = number(s, row, BYTES),
                                        .is_materialized = *text(s, row, KIND) == RELKIND_MATVIEW,
                                        .is_cold = *text(s, row, HAS_STORAGE) == 't'};
    t->facts.known_as = t->facts.name;
    t->facts.bare_name = pfs_rehearsal_text(s->r, text(s, row, BARE_NAME));
    t->facts.owner = pfs_rehearsal_text(s->r, text(s, row, OWNER));
    t->facts.is_partitioned = *text(s, row, KIND) == RELKIND_PARTITIONED;
    t->facts.has_default_partition = *text(s, row, HAS_DEFAULT_PARTITION) == 't';
    t->facts.has_exclusion = *text(s, row, HAS_EXCLUSION) == 't';
    t->facts.is_unlogged = *text(s, row, IS_UNLOGGED) == 't';
    t->name_key = pfs_rehearsal_text(s->r, text(s, row, NAME_KEY));
    t->is_view = t->facts.is_materialized || *text(s, row, KIND) == RELKIND_VIEW;
    t->state = t->committed_state = t->first.state;
    inherit_from_predecessor(s->r, t);
    err = register_table(s->r, t);
    if (err)
        return err;
    (void)pfs_rehearsal_map_entry(s->r, &s->added, t->facts.oid, 1);
    if (*text(s, row, COUNT_QUERY))
        s->read_bytes += t->facts.bytes;
    return add_query(s, text(s, row, COUNT_QUERY), t);
}

/* The known tables' names as an array for Postgres, which the caller frees. Under mu. */
static char *name_array_text(const struct pfs_rehearsal *r)
{
    size_t size = sizeof("{}");
    char *array, *end;

    for (size_t i = 0; i < r->n_tables; i++)
        size += strlen(r->tables[i]->name_key) + 1;
    array = malloc(size);
    if (!array)
        return NULL;
    end = stpcpy(array, "{");
    for (size_t i = 0; i < r->n_tables; i++)
        end += sprintf(end, "%s%s", i ? "," : "", r->tables[i]->name_key);
    strcpy(end, "}");
    return array;
}

static int find_tables(struct survey *s)
{
    struct pfs_rehearsal *r = s->r;
    int err;

    pthread_mutex_lock(&r->mu);
    char *oids = pfs_oid_array_text(&r->index_by_oid);
    char *names = name_array_text(r);
    const char *const args[] = {s->pattern, s->is_first ? NULL : oids, names, r->config->ignore};

    pthread_mutex_unlock(&r->mu);
    err = oids && names ? pfs_pg_sql_run(s->sql, list_tables, 4, args) : out_of_memory();
    free(oids);
    free(names);
    if (err)
        return err;
    pthread_mutex_lock(&r->mu);
    for (int row = 0; !err && row < pfs_pg_sql_rows(s->sql); row++)
        err = add_table(s, row);
    pthread_mutex_unlock(&r->mu);
    return err;
}

/* --- parents and columns ---------------------------------------------------------------------- */

/* Under mu. */
static void note_parent(struct survey *s, int row)
{
    enum { OID, PARENT, NAME_KEY };
    struct pfs_existing_table *t = table_in(s, row, OID);

    if (!t)
        return;
    t->parent = table_in(s, row, PARENT);
    /* Queries still find a renamed table through a parent, or if it has swapped names. */
    t->is_retired = t->has_successor && number(s, row, PARENT) == 0 &&
                    !pfs_name_map_get(&s->r->index_by_name, text(s, row, NAME_KEY));
}

/* Under mu. */
static void note_whole_table(const struct survey *s, struct pfs_existing_table *t)
{
    if (t->parent && !t->facts.partition_of)
        t->facts.is_attached_later = !pfs_oid_map_get(&s->added, t->facts.oid);
    for (const struct pfs_existing_table *up = t->parent; up; up = up->parent)
        t->facts.partition_of = &up->facts;
}

/* Note under which name and parent each table is now. */
static int find_parents(struct survey *s)
{
    struct pfs_rehearsal *r = s->r;
    const int err = pfs_pg_sql_run(s->sql, list_parents, 0, NULL);

    if (err)
        return err;
    pthread_mutex_lock(&r->mu);
    for (size_t i = 0; i < r->n_tables; i++) /* one snapshot has no cycle, but two may */
        r->tables[i]->parent = NULL;
    for (int row = 0; row < pfs_pg_sql_rows(s->sql); row++)
        note_parent(s, row);
    for (size_t i = 0; i < r->n_tables; i++)
        note_whole_table(s, r->tables[i]);
    pthread_mutex_unlock(&r->mu);
    return 0;
}

/* Under mu. */
static int prepend_column(struct survey *s, int row)
{
    enum { OID, NUMBER, NAME };
    struct pfs_existing_table *t = table_in(s, row, OID);
    struct pfs_column_facts *column = pfs_rehearsal_alloc(s->r, sizeof(*column));

    assert(t);
    if (!column)
        return out_of_memory();
    column->number = (unsigned)number(s, row, NUMBER);
    column->name = pfs_rehearsal_text(s->r, text(s, row, NAME));
    column->next = t->facts.columns;
    t->facts.columns = column;
    return 0;
}

static int find_columns(struct survey *s)
{
    char *oids = pfs_oid_array_text(&s->added);
    int err = oids ? pfs_pg_sql(s->sql, list_columns, oids, NULL, 0) : out_of_memory();

    free(oids);
    if (err)
        return err;
    pthread_mutex_lock(&s->r->mu);
    for (int row = pfs_pg_sql_rows(s->sql) - 1; !err && row >= 0; row--)
        err = prepend_column(s, row);
    pthread_mutex_unlock(&s->r->mu);
    return err;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Only the first survey runs in the caller's thread. */
static bool goes_on(const struct survey *s)
{
    return !s->is_first || s->r->config->go_on(s->r->config->ctx);
}

static void while_waiting(void *survey)
{
    const struct survey *s = survey;

    if (!goes_on(s))
        pfs_pg_sql_cancel(s->sql);
}

/* A table that the role can't read stays cold, and the report says so. */
static void run_queries(struct survey *s)
{
    for (size_t i = 0; i < s->n_queries && goes_on(s); i++) {
        const struct read_query *q = &s->queries[i];

        if (!*q->sql)
            continue;
        if (pfs_pg_sql_run(s->sql, q->sql, 0, NULL) != 0 || !q->table)
            continue;
        pthread_mutex_lock(&s->r->mu);
        q->table->facts.is_cold = false;
        pfs_table_counts_decode(text(s, 0, 0), &q->table->facts);
        pthread_mutex_unlock(&s->r->mu);
    }
    s->n_queries = 0;
}

static int read_tables(struct survey *s)
{
    const int err = find_columns(s);

    if (err)
        return err;
    if (s->is_first && s->read_bytes >= NOTICE_BYTES)
        pfs_notice("Reading the copy's tables first; --warm limits that to some of them.");
    run_queries(s);
    return 0;
}

static int read_indexes(struct survey *s)
{
    int err = pfs_pg_sql_run(s->sql, list_indexes, 1, &s->pattern);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s->sql); row++)
        err = add_query(s, text(s, row, 0), NULL);
    if (!err)
        err = pfs_pg_sql_run(s->sql, "set enable_seqscan = off", 0, NULL);
    if (!err)
        run_queries(s);
    return goes_on(s) ? err : pfs_fail(PFS_ECANCELED, "interrupted");
}

/* --- surveys ---------------------------------------------------------------------------------- */

static struct survey survey_of(struct pfs_rehearsal *r, struct pfs_pg_session *sql, bool is_first)
{
    const char *pattern = r->config->warm ? r->config->warm : "";

    return (struct survey){.r = r, .sql = sql, .pattern = pattern, .is_first = is_first};
}

static void release(struct survey *s)
{
    pfs_oid_map_release(&s->added, free);
    pfs_memory_pool_release(&s->pool);
    free(s->queries);
}

int pfs_existing_survey(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    struct survey s = survey_of(r, sql, true);
    int err;

    assert(r->n_tables == 0);
    pfs_pg_sql_on_wait(sql, while_waiting, &s);
    err = find_tables(&s);
    if (!err)
        err = find_parents(&s);
    if (!err)
        err = read_tables(&s);
    if (!err)
        err = read_indexes(&s);
    pfs_pg_sql_on_wait(sql, NULL, NULL);
    release(&s);
    return err ? pfs_context(err, "reading the copy's tables") : 0;
}

int pfs_existing_adopt(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    struct survey s = survey_of(r, sql, false);
    int err;

    /* Each round finds one more level of partitions. */
    do
        err = find_tables(&s);
    while (!err && pfs_pg_sql_rows(sql) > 0);
    if (!err)
        err = find_parents(&s);
    if (!err && s.added.n > 0)
        err = read_tables(&s);
    release(&s);
    return err;
}
