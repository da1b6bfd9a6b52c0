/* Looks at tables before the migration does. Reading each brings it into memory, as production has
 * it, and counts what the migration might destroy. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "base/notice.h"
#include "pg/rehearse/rehearsal_impl.h"

#define NOTICE_BYTES (UINT64_C(1) << 30)

PFS_EMBED(list_tables, "pg/rehearse/existing_tables.sql");
PFS_EMBED(list_indexes, "pg/rehearse/existing_indexes.sql");

enum { OID, NAME, NAME_KEY, KIND, BYTES, COUNT_QUERY, HAS_STORAGE, STATE };

static const char list_columns[] =
    "select attrelid, attnum, quote_ident(attname) from pg_attribute "
    "where attrelid in (select unnest($1::oid[])) and attnum > 0 and not attisdropped "
    "order by attrelid, attnum";

static const char list_places[] =
    "select c.oid, inhparent, encode(textsend(format('%I.%I', nspname, relname)), 'hex') "
    "from pg_class c join pg_namespace n on n.oid = relnamespace "
    "left join pg_inherits on inhrelid = c.oid and inhseqno = 1 "
    "where c.oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'f')";

static const char describe_server[] =
    "select current_setting('server_version'), current_setting('shared_buffers'), "
    "current_setting('track_counts'), pg_current_wal_insert_lsn() - '0/0', "
    "(select oid from pg_database where datname = current_database()), "
    "(select system_identifier from pg_control_system()), "
    "(select min(srvname) from pg_foreign_server join pg_foreign_data_wrapper w "
    "   on w.oid = srvfdw where fdwname <> 'file_fdw')";

/* --- finding; the caller holds mu ------------------------------------------------------------- */

static struct pfs_existing_table *table_at(const struct pfs_rehearsal *r, const json_t *place)
{
    return place ? r->tables[json_integer_value(place)] : NULL;
}

struct pfs_existing_table *pfs_existing_table(const struct pfs_rehearsal *r, uint64_t oid)
{
    char key[24];

    snprintf(key, sizeof(key), "%" PRIu64, oid);
    return table_at(r, json_object_get(r->places_by_oid, key));
}

const char *pfs_existing_mention(struct pfs_rehearsal *r, const struct pfs_existing_table *t)
{
    for (const struct pfs_existing_table *up = t; up; up = pfs_existing_table(r, up->parent))
        json_object_set(json_object_get(r->facts, "tables"), pfs_json_string(up->facts, "name"),
                        up->facts);
    return pfs_json_string(t->facts, "name");
}

bool pfs_existing_lacks(const json_t *state, const json_t *column)
{
    const json_t *dropped = json_object_get(state, "dropped");

    for (size_t i = 0; i < json_array_size(dropped); i++)
        if (json_equal(json_array_get(dropped, i), json_object_get(column, "number")))
            return true;
    return false;
}

char *pfs_rehearsal_key_list(const json_t *object)
{
    const char *key, *comma = "";
    char *list = NULL;
    json_t *value;
    size_t len;
    FILE *f = open_memstream(&list, &len);

    if (!f)
        return NULL;
    fputc('{', f);
    json_object_foreach((json_t *)object, key, value) {
        fprintf(f, "%s%s", comma, key);
        comma = ",";
    }
    fputc('}', f);
    if (fclose(f) == 0)
        return list;
    free(list);
    return NULL;
}

/* --- listing ---------------------------------------------------------------------------------- */

struct survey {
    struct pfs_rehearsal *r;
    struct pfs_pg_session *sql;
    const char *pattern;
    bool is_first;
    json_t *counts; /* by oid, for each table that it has added: the query that reads it, or "" */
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

/* Production would write to it as it does to the table that had its name. */
static void succeed(struct pfs_existing_table *t, struct pfs_existing_table *predecessor)
{
    json_t *writes = json_object_get(predecessor->facts, "production_writes");

    pfs_json_set_text(t->facts, "name",
                      pfs_path("%s (new)", pfs_json_string(predecessor->facts, "name")).s);
    predecessor->has_successor = true;
    if (writes)
        json_object_set(t->facts, "production_writes", writes);
}

/* Under mu. Another connection's survey may have been faster. */
static int add_table(struct survey *s, int row)
{
    struct pfs_rehearsal *r = s->r;
    const char *oid = text(s, row, OID), *query = text(s, row, COUNT_QUERY);
    struct pfs_existing_table *predecessor =
        table_at(r, json_object_get(r->places_by_name, text(s, row, NAME_KEY)));
    struct pfs_existing_table **tables, *t;

    if (json_object_get(r->places_by_oid, oid))
        return 0;
    if ((tables = reallocarray(r->tables, r->n_tables + 1, sizeof(struct pfs_existing_table *))))
        r->tables = tables;
    if (!tables || !(t = malloc(sizeof(*t))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *t = (struct pfs_existing_table){.oid = (uint32_t)number(s, row, OID),
                                     .place = r->n_tables,
                                     .is_view = strchr("vm", *text(s, row, KIND)) != NULL,
                                     .facts = json_object(),
                                     .columns = json_array(),
                                     .first_state = json_loads(text(s, row, STATE), 0, NULL)};
    t->state = json_incref(t->first_state);
    t->committed_state = json_incref(t->first_state);
    r->tables[r->n_tables++] = t;

    pfs_json_set_text(t->facts, "name", text(s, row, NAME));
    pfs_json_set_uint(t->facts, "bytes", number(s, row, BYTES));
    pfs_json_set_bool(t->facts, "cold", *text(s, row, HAS_STORAGE) == 't');
    if (*text(s, row, KIND) == 'm')
        pfs_json_set_bool(t->facts, "materialized", true);
    if (predecessor)
        succeed(t, predecessor);
    pfs_json_set_uint(r->places_by_oid, oid, t->place);
    pfs_json_set_uint(r->places_by_name, text(s, row, NAME_KEY), t->place);
    pfs_json_set_uint(r->sizes, oid, number(s, row, BYTES));
    json_object_set_new(s->counts, oid, json_string_nocheck(query));
    s->read_bytes += *query ? number(s, row, BYTES) : 0;
    return 0;
}

static int find_tables(struct survey *s)
{
    struct pfs_rehearsal *r = s->r;
    int err;

    pthread_mutex_lock(&r->mu);
    char *oids = pfs_rehearsal_key_list(r->places_by_oid);
    char *names = pfs_rehearsal_key_list(r->places_by_name);
    const char *const args[] = {s->pattern, s->is_first ? NULL : oids, names, r->config->ignore};

    pthread_mutex_unlock(&r->mu);
    err = oids && names ? pfs_pg_sql_run(s->sql, list_tables, 4, args)
                        : pfs_fail(PFS_ENOMEM, "out of memory");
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

static void note_place(struct survey *s, int row)
{
    struct pfs_existing_table *t = pfs_existing_table(s->r, number(s, row, 0));

    if (!t)
        return;
    t->parent = (uint32_t)number(s, row, 1);
    t->is_retired =
        t->has_successor && !t->parent && !json_object_get(s->r->places_by_name, text(s, row, 2));
}

/* Note under which name and parent each table is now. A partition that is detached still counts for
 * the limits of the table that it was part of. */
static int find_places(struct survey *s)
{
    struct pfs_rehearsal *r = s->r;
    const int err = pfs_pg_sql_run(s->sql, list_places, 0, NULL);

    if (err)
        return err;
    pthread_mutex_lock(&r->mu);
    for (size_t i = 0; i < r->n_tables; i++) /* one snapshot has no cycle, but two may */
        r->tables[i]->parent = 0;
    for (int row = 0; row < pfs_pg_sql_rows(s->sql); row++)
        note_place(s, row);
    for (size_t i = 0; i < r->n_tables; i++)
        for (const struct pfs_existing_table *up = r->tables[i];
             (up = pfs_existing_table(r, up->parent));)
            json_object_set(r->tables[i]->facts, "partition_of",
                            json_object_get(up->facts, "name"));
    pthread_mutex_unlock(&r->mu);
    return 0;
}

static int find_columns(struct survey *s)
{
    char *oids = pfs_rehearsal_key_list(s->counts);
    const int err = oids ? pfs_pg_sql(s->sql, list_columns, oids, NULL, 0)
                         : pfs_fail(PFS_ENOMEM, "out of memory");

    free(oids);
    pthread_mutex_lock(&s->r->mu);
    for (int row = 0; !err && row < pfs_pg_sql_rows(s->sql); row++)
        json_array_append_new(pfs_existing_table(s->r, number(s, row, 0))->columns,
                              json_pack("{s:i, s:o}", "number", (int)number(s, row, 1), "name",
                                        pfs_json_text(text(s, row, 2))));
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

/* One that the role can't read stays cold, and the report says so. */
static void read_table(struct survey *s, const char *oid, const char *query)
{
    if (!*query || !goes_on(s) || pfs_pg_sql_run(s->sql, query, 0, NULL))
        return;
    json_t *counts = json_loads(text(s, 0, 0), 0, NULL);

    pthread_mutex_lock(&s->r->mu);
    const struct pfs_existing_table *t = pfs_existing_table(s->r, strtoull(oid, NULL, 10));

    pfs_json_set_bool(t->facts, "cold", false);
    json_object_set(t->facts, "rows", json_array_get(counts, 0));
    for (size_t i = 0; i < json_array_size(t->columns); i++)
        json_object_set(json_array_get(t->columns, i), "values", json_array_get(counts, i + 1));
    pthread_mutex_unlock(&s->r->mu);
    json_decref(counts);
}

static int read_tables(struct survey *s)
{
    const int err = find_columns(s);
    const char *oid;
    json_t *query;

    if (err)
        return err;
    if (s->is_first && s->read_bytes >= NOTICE_BYTES)
        pfs_notice("Reading the copy's tables first; --warm limits that to some of them.");
    json_object_foreach(s->counts, oid, query)
        read_table(s, oid, json_string_value(query));
    return 0;
}

static int read_indexes(struct survey *s)
{
    json_t *queries = json_array();
    int err = pfs_pg_sql_run(s->sql, list_indexes, 1, &s->pattern);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s->sql); row++)
        json_array_append_new(queries, json_string_nocheck(text(s, row, 0)));
    if (!err)
        err = pfs_pg_sql_run(s->sql, "set enable_seqscan = off", 0, NULL);
    for (size_t i = 0; !err && i < json_array_size(queries) && goes_on(s); i++)
        (void)!pfs_pg_sql_run(s->sql, json_string_value(json_array_get(queries, i)), 0, NULL);
    json_decref(queries);
    return goes_on(s) ? err : pfs_fail(PFS_ECANCELED, "interrupted");
}

/* --- the server, and production --------------------------------------------------------------- */

/* What is written to a partition is written to its parents, too. */
static void add_traffic(struct survey *s, const json_t *traffic, uint64_t database)
{
    const json_t *entry;
    size_t i;

    for (i = 0; i < s->r->n_tables; i++)
        if (!s->r->tables[i]->is_view)
            pfs_json_set_uint(s->r->tables[i]->facts, "production_writes", 0);
    json_array_foreach(json_object_get(traffic, "tables"), i, entry) {
        const struct pfs_existing_table *t = pfs_existing_table(s->r, pfs_json_uint(entry, "oid"));

        if (pfs_json_uint(entry, "database_oid") != database)
            continue;
        for (; t; t = pfs_existing_table(s->r, t->parent))
            pfs_rehearsal_add(t->facts, "production_writes",
                              (int64_t)pfs_json_uint(entry, "transactions"));
    }
}

static int describe(struct survey *s)
{
    enum { VERSION, BUFFERS, TRACKS_COUNTS, WAL_LSN, DATABASE, SYSTEM_ID, FOREIGN_SERVER };
    const json_t *traffic = s->r->config->traffic;
    const char *unknown = pfs_json_string(traffic, "unknown");
    const int err = pfs_pg_sql_run(s->sql, describe_server, 0, NULL);
    json_t *facts = s->r->facts;

    if (err)
        return err;
    if (*text(s, 0, FOREIGN_SERVER) && s->r->config->refuses_foreign_servers)
        return pfs_fail(PFS_EPERM,
                        "the migration could change the real foreign server %s, since this copy "
                        "isn't cut off from the network: to allow that, add --foreign-servers",
                        text(s, 0, FOREIGN_SERVER));
    pfs_json_set_text(facts, "postgres", text(s, 0, VERSION));
    pfs_json_set_text(facts, "shared_buffers", text(s, 0, BUFFERS));
    pfs_json_set_bool(facts, "exact_counts",
                      s->r->version >= 15 && strcmp(text(s, 0, TRACKS_COUNTS), "on") == 0);
    s->r->wal_lsn = number(s, 0, WAL_LSN);
    if (!*unknown && strcmp(pfs_json_string(traffic, "system_id"), text(s, 0, SYSTEM_ID)) != 0)
        unknown = "the default branch has another cluster";
    if (*unknown) {
        json_object_set_new(facts, "production", json_pack("{s:s}", "unknown", unknown));
        return 0;
    }
    json_object_set_new(facts, "production",
                        json_pack("{s:I, s:I}", "span_ns",
                                  (json_int_t)pfs_json_uint(traffic, "span_ns"), "until_ns",
                                  (json_int_t)pfs_json_uint(traffic, "until_ns")));
    add_traffic(s, traffic, number(s, 0, DATABASE));
    return 0;
}

/* --- surveys ---------------------------------------------------------------------------------- */

static struct survey survey_of(struct pfs_rehearsal *r, struct pfs_pg_session *sql, bool is_first)
{
    return (struct survey){.r = r,
                           .sql = sql,
                           .pattern = r->config->warm ? r->config->warm : "",
                           .is_first = is_first,
                           .counts = json_object()};
}

int pfs_existing_survey(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    struct survey s = survey_of(r, sql, true);
    int err;

    pfs_pg_sql_on_wait(sql, while_waiting, &s);
    if (!(err = find_tables(&s)) && !(err = find_places(&s)) && !(err = read_tables(&s)))
        err = read_indexes(&s);
    pfs_pg_sql_on_wait(sql, NULL, NULL);
    err = err ? pfs_context(err, "reading the copy's tables") : describe(&s);
    json_decref(s.counts);
    return err;
}

/* Each round finds one more level of partitions. */
int pfs_existing_adopt(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    struct survey s = survey_of(r, sql, false);
    int err;

    do
        err = find_tables(&s);
    while (!err && pfs_pg_sql_rows(sql) > 0);
    if (!err)
        err = find_places(&s);
    if (!err && json_object_size(s.counts) > 0)
        err = read_tables(&s);
    json_decref(s.counts);
    return err;
}

void pfs_existing_release(struct pfs_rehearsal *r)
{
    for (size_t i = 0; i < r->n_tables; i++) {
        struct pfs_existing_table *t = r->tables[i];

        json_decref(t->facts);
        json_decref(t->columns);
        json_decref(t->first_state);
        json_decref(t->state);
        json_decref(t->committed_state);
        free(t);
    }
    free(r->tables);
}
